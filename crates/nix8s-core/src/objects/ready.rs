//! Whether an object is ready.

use serde_json::Value;

use super::ObjectId;
use super::ObjectKind;

/// Whether objects of a kind report a status.
pub fn has_status(kind: &ObjectKind) -> bool {
    matches!(kind.group(), "apps" | "batch" | "apiextensions.k8s.io") || kind.is_third_party()
}

/// Whether Kubernetes deletes the object once it has finished. The absence of such an object does not count as drift.
pub fn is_deleted_when_finished(object: &Value) -> bool {
    object["kind"] == "Job" && object["spec"]["ttlSecondsAfterFinished"].is_number()
}

/// Lists the kinds that a CRD defines, one for each served version. The list is empty for any other object.
pub fn list_defined_kinds(id: &ObjectId, live: &Value) -> Vec<ObjectKind> {
    let spec = &live["spec"];
    let versions = spec["versions"].as_array().filter(|_| id.kind.is_crd()).into_iter().flatten();
    let kind = |version: &Value| {
        let api_version = format!("{}/{}", spec["group"].as_str()?, version["name"].as_str()?);
        Some(ObjectKind::new(&api_version, spec["names"]["kind"].as_str()?))
    };
    versions.filter(|version| version["served"] == true).filter_map(kind).collect()
}

/// Whether a Job or a Pod has failed permanently.
pub fn has_failed(id: &ObjectId, live: &Value) -> bool {
    let status = &live["status"];
    (id.kind.is_kind("batch", "Job") && is_condition_true(status, "Failed"))
        || (id.kind.is_kind("", "Pod") && status["phase"] == "Failed")
}

/// Returns the reason why an object is not ready, for display, or `None` if the object is ready. An object whose kind has no
/// status is ready as soon as it exists.
pub fn find_unready_reason(id: &ObjectId, live: &Value) -> Option<String> {
    let status = &live["status"];
    let observed = status["observedGeneration"].as_i64();
    if observed.is_some_and(|seen| live["metadata"]["generation"].as_i64().is_some_and(|now| seen < now)) {
        return Some("its controller has not observed the latest generation yet".to_owned());
    }
    let number = |value: &Value| value.as_i64().unwrap_or_default();
    let enough = |has: i64, wants: i64| (has < wants).then(|| format!("{has} of {wants} pods are ready"));
    match (id.kind.group(), id.kind.kind.as_str()) {
        // A paused Deployment and an OnDelete DaemonSet update their pods only when the user acts, so the update is not awaited.
        ("apps", "Deployment") if live["spec"]["paused"] == true => None,
        ("apps", "DaemonSet") if live["spec"]["updateStrategy"]["type"] == "OnDelete" => {
            enough(number(&status["numberAvailable"]), number(&status["desiredNumberScheduled"]))
        }
        ("apps", "Deployment") => {
            let wants = live["spec"]["replicas"].as_i64().unwrap_or(1);
            // Available pods may be old ones, which stay until the new ones are ready.
            let updated = number(&status["updatedReplicas"]);
            let old = (number(&status["replicas"]) - updated).max(0);
            enough(updated.min(number(&status["availableReplicas"]) - old).max(0), wants).map(|text| {
                match find_rollout_failure(status) {
                    Some(why) => format!("{text}: {why}"),
                    None => text,
                }
            })
        }
        ("apps", "StatefulSet") => {
            let wants = live["spec"]["replicas"].as_i64().unwrap_or(1);
            let update = &live["spec"]["updateStrategy"];
            // Old pods count as ready until the update reaches them. Pods with an ordinal below the partition are not updated.
            let updates =
                status["currentRevision"] != status["updateRevision"] && update["type"] != "OnDelete";
            let new = wants - number(&update["rollingUpdate"]["partition"]).min(wants);
            let updated = number(&status["updatedReplicas"]);
            match updates && updated < new {
                true => Some(format!("{updated} of {new} pods are updated")),
                false => enough(number(&status["readyReplicas"]), wants),
            }
        }
        ("apps", "DaemonSet") if status["desiredNumberScheduled"].is_null() => {
            Some("its controller has not observed the latest generation yet".to_owned())
        }
        ("apps", "DaemonSet") => {
            let ready = number(&status["updatedNumberScheduled"]).min(number(&status["numberAvailable"]));
            enough(ready, number(&status["desiredNumberScheduled"]))
        }
        ("batch", "Job") => match find_condition(status, "Failed") {
            Some(failed) if failed["status"] == "True" => {
                Some(format!("it failed: {}", describe_condition(failed)))
            }
            _ => (!is_condition_true(status, "Complete")).then(|| "it has not finished yet".to_owned()),
        },
        ("apiextensions.k8s.io", "CustomResourceDefinition") => {
            (!is_condition_true(status, "Established")).then(|| "it is not established".to_owned())
        }
        // Only pods that are hooks get here: they are ready when they have finished.
        ("", "Pod") => (status["phase"] != "Succeeded").then(|| "it has not finished yet".to_owned()),
        ("", _) => None,
        // The condition that most controllers set on custom resources.
        _ => match find_condition(status, "Ready") {
            Some(ready) if ready["status"] != "True" => {
                Some(format!("it is not Ready: {}", describe_condition(ready)))
            }
            _ => None,
        },
    }
}

pub(super) fn find_condition<'v>(status: &'v Value, kind: &str) -> Option<&'v Value> {
    status["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

fn is_condition_true(status: &Value, kind: &str) -> bool {
    find_condition(status, kind).is_some_and(|condition| condition["status"] == "True")
}

fn find_rollout_failure(status: &Value) -> Option<String> {
    let progressing =
        find_condition(status, "Progressing").filter(|condition| condition["status"] == "False");
    progressing.or_else(|| find_condition(status, "ReplicaFailure")).map(describe_condition)
}

pub(super) fn describe_condition(condition: &Value) -> String {
    let text = |key: &str| condition[key].as_str().filter(|text| !text.is_empty());
    text("message").or_else(|| text("reason")).unwrap_or("no reason is given").to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn why(api: &str, kind: &str, live: impl Into<Value>) -> Option<String> {
        let id = ObjectId { kind: ObjectKind::new(api, kind), namespace: None, name: "a".to_owned() };
        find_unready_reason(&id, &live.into())
    }

    #[test]
    fn a_deployment_is_ready_when_its_new_pods_are() {
        let of = |updated: i64, available: i64| {
            let status = json!({ "observedGeneration": 2, "updatedReplicas": updated, "availableReplicas": available });
            json!({ "metadata": { "generation": 2 }, "spec": { "replicas": 2 }, "status": status })
        };
        assert_eq!(why("apps/v1", "Deployment", of(2, 2)), None);
        assert_eq!(why("apps/v1", "Deployment", of(1, 2)).as_deref(), Some("1 of 2 pods are ready"));
        let mut broken = of(2, 2);
        broken["status"]["replicas"] = json!(4);
        assert_eq!(why("apps/v1", "Deployment", broken).as_deref(), Some("0 of 2 pods are ready"));
        let mut old = of(2, 2);
        old["metadata"]["generation"] = json!(3);
        assert_eq!(
            why("apps/v1", "Deployment", old).as_deref(),
            Some("its controller has not observed the latest generation yet")
        );
        let mut failed = of(0, 0);
        failed["status"]["conditions"] =
            json!([{ "type": "ReplicaFailure", "status": "True", "message": "exceeded quota" }]);
        assert_eq!(
            why("apps/v1", "Deployment", failed).as_deref(),
            Some("0 of 2 pods are ready: exceeded quota")
        );
    }

    #[test]
    fn a_stateful_set_is_ready_when_its_pods_are_updated() {
        let of = |updated: i64, partition: i64| {
            let status = json!({ "readyReplicas": 3, "updatedReplicas": updated, "currentRevision": "a", "updateRevision": "b" });
            let update = json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": partition } });
            json!({ "spec": { "replicas": 3, "updateStrategy": update }, "status": status })
        };
        assert_eq!(why("apps/v1", "StatefulSet", of(0, 0)).as_deref(), Some("0 of 3 pods are updated"));
        assert_eq!(why("apps/v1", "StatefulSet", of(1, 2)), None);
        assert_eq!(why("apps/v1", "StatefulSet", of(3, 0)), None);
    }

    #[test]
    fn updates_that_wait_for_the_user_are_not_waited_for() {
        assert_eq!(why("apps/v1", "Deployment", json!({ "spec": { "paused": true } })), None);
        let status = json!({ "desiredNumberScheduled": 2, "numberAvailable": 2 });
        let by_hand = json!({ "spec": { "updateStrategy": { "type": "OnDelete" } }, "status": status });
        assert_eq!(why("apps/v1", "DaemonSet", by_hand), None);
    }

    #[test]
    fn a_definition_has_a_kind_for_each_served_version() {
        let versions = json!([{ "name": "v1", "served": false }, { "name": "v2", "served": true }]);
        let live = json!({ "spec": { "group": "a.b", "names": { "kind": "C" }, "versions": versions } });
        let id =
            |api, kind| ObjectId { kind: ObjectKind::new(api, kind), namespace: None, name: "a".to_owned() };
        let definition = id("apiextensions.k8s.io/v1", "CustomResourceDefinition");
        assert_eq!(list_defined_kinds(&definition, &live), [ObjectKind::new("a.b/v2", "C")]);
        assert_eq!(list_defined_kinds(&id("a.b/v1", "Template"), &live), []);
    }

    #[test]
    fn jobs_end_and_kinds_are_established() {
        let status = |kind: &str, status: &str| json!({ "status": { "conditions": [{ "type": kind, "status": status, "message": "no" }] } });
        assert_eq!(why("batch/v1", "Job", status("Complete", "True")), None);
        assert_eq!(why("batch/v1", "Job", status("Failed", "True")).as_deref(), Some("it failed: no"));
        assert_eq!(why("batch/v1", "Job", json!({})).as_deref(), Some("it has not finished yet"));
        let crd = |live: Value| why("apiextensions.k8s.io/v1", "CustomResourceDefinition", live);
        assert_eq!(crd(status("Established", "True")), None);
        assert!(crd(json!({})).is_some());
        assert_eq!(why("a.b/v1", "C", status("Ready", "False")).as_deref(), Some("it is not Ready: no"));
        assert_eq!(why("v1", "ConfigMap", json!({})), None);
    }
}
