//! Why the pods of a workload do not run.
//!
//! The messages stay the same while the kubelet retries, so that a run can measure how long a problem has lasted.

use serde_json::Value;

/// Formats the label selector for the pods of a workload, such as a Deployment or a Job.
pub fn format_pod_selector(workload: &Value) -> Option<String> {
    let labels =
        workload["spec"]["selector"]["matchLabels"].as_object().filter(|labels| !labels.is_empty())?;
    let pair = |(key, value): (&String, &Value)| Some(format!("{key}={}", value.as_str()?));
    Some(labels.iter().filter_map(pair).collect::<Vec<_>>().join(","))
}

/// Describes the problem of the newest pod that has a problem.
pub fn find_pod_problem(pods: &[Value]) -> Option<String> {
    let staying = pods.iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    let troubled = staying.filter_map(|pod| Some((&pod["metadata"], diagnose_pod(&pod["status"])?)));
    let (metadata, why) =
        troubled.max_by_key(|(metadata, _)| str_or_empty(&metadata["creationTimestamp"]))?;
    Some(format!("pod {}: {why}", str_or_empty(&metadata["name"])))
}

fn diagnose_pod(status: &Value) -> Option<String> {
    let items = |key: &str| status[key].as_array().into_iter().flatten();
    let is_unplaced =
        |condition: &&Value| condition["type"] == "PodScheduled" && condition["status"] == "False";
    if let Some(condition) = items("conditions").find(is_unplaced) {
        return Some(format!("cannot be scheduled: {}", str_or_empty(&condition["message"])));
    }
    let is_unready =
        |container: &&Value| container["ready"] != true && container["state"]["running"].is_object();
    items("initContainerStatuses").chain(items("containerStatuses")).find_map(diagnose_container).or_else(
        || {
            let container = items("containerStatuses").find(is_unready)?;
            Some(format!(
                "its container {} is running, but fails its readiness probe",
                str_or_empty(&container["name"])
            ))
        },
    )
}

fn diagnose_container(container: &Value) -> Option<String> {
    if container["ready"] == true {
        return None;
    }
    let (name, state) = (str_or_empty(&container["name"]), &container["state"]);
    let (reason, message) =
        (str_or_empty(&state["waiting"]["reason"]), str_or_empty(&state["waiting"]["message"]));
    match reason {
        "ErrImagePull" | "ImagePullBackOff" => {
            let cause = message.rsplit_once(": ").map(|(_, cause)| format!(": {cause}")).unwrap_or_default();
            Some(format!("the image {} cannot be pulled{cause}", str_or_empty(&container["image"])))
        }
        "" | "ContainerCreating" | "PodInitializing" | "CrashLoopBackOff" => {
            let ended = state.get("terminated").unwrap_or(&container["lastState"]["terminated"]);
            let code =
                ended["exitCode"].as_i64().filter(|code| *code != 0 || reason == "CrashLoopBackOff")?;
            Some(match str_or_empty(&ended["reason"]) {
                "OOMKilled" => format!("its container {name} ran out of memory"),
                "StartError" => {
                    format!("its container {name} cannot start: {}", str_or_empty(&ended["message"]))
                }
                _ => format!("its container {name} exits with code {code}"),
            })
        }
        _ => Some(format!("its container {name} cannot start: {reason}: {message}")),
    }
}

fn str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, created: &str, container: &Value) -> Value {
        let mut container = container.clone();
        (container["name"], container["image"]) = ("web".into(), "shop:2".into());
        json!({ "metadata": { "name": name, "creationTimestamp": created }, "status": { "containerStatuses": [container] } })
    }

    fn why(container: &Value) -> Option<String> {
        Some(find_pod_problem(&[pod("a", "1", container)])?.replace("pod a: ", ""))
    }

    fn waiting(reason: &str, message: &str) -> Value {
        json!({ "state": { "waiting": { "reason": reason, "message": message } } })
    }

    #[test]
    fn a_cause_reads_the_same_between_two_tries() {
        let failed = r#"failed to resolve reference "shop:2": not found"#;
        let paused = format!(r#"Back-off pulling image "shop:2": ErrImagePull: {failed}"#);
        for container in [waiting("ErrImagePull", failed), waiting("ImagePullBackOff", &paused)] {
            assert_eq!(why(&container).unwrap(), "the image shop:2 cannot be pulled: not found");
        }
        let ended = json!({ "terminated": { "exitCode": 3, "reason": "Error" } });
        let mut paused = waiting("CrashLoopBackOff", "back-off 20s");
        paused["lastState"] = ended.clone();
        let restarted = json!({ "state": { "running": {} }, "lastState": ended });
        for container in [json!({ "state": ended }), paused, restarted] {
            assert_eq!(why(&container).unwrap(), "its container web exits with code 3");
        }
    }

    #[test]
    fn other_causes_are_named() {
        let secret = waiting("CreateContainerConfigError", r#"secret "key" not found"#);
        assert!(why(&secret).unwrap().ends_with(r#"secret "key" not found"#));
        let killed = json!({ "state": { "terminated": { "exitCode": 137, "reason": "OOMKilled" } } });
        assert_eq!(why(&killed).unwrap(), "its container web ran out of memory");
        assert!(why(&json!({ "state": { "running": {} } })).unwrap().ends_with("readiness probe"));
        let condition = json!({ "type": "PodScheduled", "status": "False", "message": "Insufficient cpu" });
        let pending = json!({ "metadata": { "name": "a" }, "status": { "conditions": [condition] } });
        assert_eq!(find_pod_problem(&[pending]).unwrap(), "pod a: cannot be scheduled: Insufficient cpu");
    }

    #[test]
    fn pods_that_start_work_or_have_finished_have_no_problem() {
        let recovered = json!({ "ready": true, "state": { "running": {} }, "lastState": { "terminated": { "exitCode": 1 } } });
        let finished = json!({ "state": { "terminated": { "exitCode": 0 } } });
        for container in [waiting("ContainerCreating", ""), recovered, finished] {
            assert_eq!(why(&container), None, "{container}");
        }
    }

    #[test]
    fn the_newest_pod_is_explained() {
        let broken = waiting("InvalidImageName", "");
        let why = find_pod_problem(&[pod("new", "2", &broken), pod("old", "1", &broken)]).unwrap();
        assert!(why.starts_with("pod new: "), "{why}");
    }
}
