//! A restore and a recovery that are requested in `spec.procedure`.

use std::fs;
use std::path::PathBuf;

use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::Management;
use crate::Operator;

const PROD: &str = "kubernetesclusters/prod";

/// Prints the event log from its Secrets.
const PRINT_LOG: &str = r#"kubectl get secrets --output=json | jq --raw-output '.items[].data["events.jsonl"] // empty | @base64d'"#;

/// Creates a cluster with backups and five control planes, so that a second control plane survives the loss of the quorum.
fn create_cluster(management: &Management<'_>) {
    let machine = |number| {
        format!(
            "{{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: {{ name: cp{number} }}, spec: {{ ipAddress: 10.0.0.1{number} }} }}\n---\n"
        )
    };
    let machines: String = (1..=5).map(machine).collect();
    let cluster = "apiVersion: nico.homystack.com/v1alpha1
kind: KubernetesCluster
metadata: { name: prod }
spec:
  controlPlane: { machines: [cp1, cp2, cp3, cp4, cp5] }
  configuration:
    cluster:
      version: '1.34'
      ha: { vip: 10.0.0.9, interface: eth0 }
      backup: { schedule: 24h, to: 'ssh://backup@127.0.0.1/backups' }
      secrets: { recipients: [age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj] }
";
    management.apply(&format!("---\n{machines}{cluster}")).unwrap();
    management.wait_until(PROD, r#".status.phase == "Ready""#);
}

fn set_request(management: &Management<'_>, request: &Value) -> Result<String, String> {
    let patch = json!([{ "op": "add", "path": "/spec/procedure", "value": request }]);
    management.kubectl(&["patch", PROD, "--type=json", &format!("--patch={patch}")])
}

/// Sets a request, waits until it has this phase, and returns its status.
fn submit_request(management: &Management<'_>, request: &Value, phase: &str) -> Value {
    set_request(management, request).unwrap();
    let filter = format!(
        r#".status.observedGeneration == .metadata.generation and .status.procedure.phase == "{phase}""#
    );
    management.wait_until(PROD, &filter);
    let status = management.field(PROD, ".status.procedure");
    serde_json::from_str(&status).unwrap()
}

fn count_completions(management: &Management<'_>, action: &str) -> usize {
    management
        .script(PRINT_LOG)
        .lines()
        .filter(|event| event.contains(r#""done":"#) && event.contains(action))
        .count()
}

fn locate_workspace(management: &Management<'_>, instance: &str) -> PathBuf {
    management.lab.home().join(instance).join("operator.d/default/prod")
}

/// Starts another instance, which gets nothing from the killed instance except the simulated machines.
fn start_successor(management: &Management<'_>, [killed, next]: [&str; 2], pace: &str) -> Operator {
    let [from, to] =
        [killed, next].map(|name| locate_workspace(management, name).join("state/prod.sim/world.jsonl"));
    fs::create_dir_all(to.parent().unwrap()).unwrap();
    fs::copy(from, to).unwrap();
    // Otherwise the next instance would wait for the Lease to expire.
    management.script("kubectl delete leases --all-namespaces --field-selector=metadata.name=nix8s-operator");
    management.operator_with(next, &["--simulate", "--pace", pace])
}

#[test]
fn a_requested_restore_survives_a_killed_operator_and_is_never_repeated() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let first = management.operator("one");
    create_cluster(&management);
    for backup in [Value::Null, json!("../prod.tar.gz.age")] {
        let error = set_request(&management, &json!({ "id": "a", "action": "Restore", "backup": backup }))
            .unwrap_err();
        assert!(error.contains("procedure.backup"), "{error}");
    }
    let mut request = json!({ "id": "a", "action": "Restore", "backup": "newest", "controlPlane": "cp2", "confirm": "prod" });
    let plan = submit_request(&management, &request, "WaitingForConfirmation");
    assert!(plan["controlPlane"] == "cp2" && plan["backup"].as_str().unwrap().starts_with("prod-"), "{plan}");
    assert_eq!(count_completions(&management, r#""procedure""#), 0);

    // The second instance is slow enough to be killed halfway.
    first.kill();
    let second = start_successor(&management, ["one", "two"], "0.05");
    request["confirm"] = plan["confirmation"].clone();
    submit_request(&management, &request, "Running");
    management
        .wait_until(PROD, r#".status.procedure.message | test("remove Kubernetes|restore the cluster")"#);
    second.kill();
    assert_eq!(
        management.field(PROD, r#".status.conditions[?(@.type=="ProcedureUnfinished")].status"#),
        "True"
    );
    assert_eq!(count_completions(&management, r#""stage":"finished""#), 0);
    let _third = start_successor(&management, ["two", "three"], "30");
    submit_request(&management, &request, "Succeeded");
    management.wait_until(PROD, r#".status | .phase == "Ready" and .controlPlaneReady == "5/5""#);
    let restores = count_completions(&management, "restore-backup");
    assert!(restores > 0);

    // The confirmed manifest returns, as after a revert in Git: first directly, and then after another request.
    submit_request(&management, &Value::Null, "Succeeded");
    submit_request(&management, &request, "Succeeded");
    submit_request(&management, &json!({ "id": "b", "action": "Restore", "backup": "missing" }), "Refused");
    let again = submit_request(&management, &request, "WaitingForConfirmation");
    assert_ne!(again["confirmation"], plan["confirmation"]);
    submit_request(&management, &Value::Null, "Withdrawn");
    assert_eq!(count_completions(&management, "restore-backup"), restores);
}

#[test]
fn a_requested_recovery_is_refused_until_the_quorum_is_lost_and_the_lost_machines_are_named() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let first = management.operator("one");
    create_cluster(&management);
    let refusal = submit_request(&management, &json!({ "id": "a", "action": "Recover" }), "Refused");
    assert!(refusal["message"].to_string().contains("has a quorum"), "{refusal}");

    first.kill();
    management.script(&format!(
        "cd {}; for machine in cp3 cp4 cp5; do {} --config project/nix8s.operator.yaml --state-dir state simulate power-off $machine; done",
        locate_workspace(&management, "one").display(),
        management.program().display()
    ));
    let _second = start_successor(&management, ["one", "two"], "30");
    let mut request = json!({ "id": "b", "action": "Recover" });
    let refusal = submit_request(&management, &request, "Refused");
    assert!(refusal["message"].to_string().contains("list them in `lost`"), "{refusal}");

    request["lost"] = json!(["cp3", "cp4", "cp5"]);
    request["confirm"] =
        submit_request(&management, &request, "WaitingForConfirmation")["confirmation"].take();
    let result = submit_request(&management, &request, "Succeeded");
    assert_eq!(result["message"], "The recovery has finished.");
    management.wait_until(PROD, r#".status.controlPlane.readyMachines == ["cp1", "cp2"]"#);
    assert_eq!(count_completions(&management, "reset-etcd"), 1);

    let patch = json!({
        "metadata": { "annotations": { "nix8s.io/approve": "lost/cp3,lost/cp4,lost/cp5,remove/cp3,remove/cp4,remove/cp5" } },
        "spec": { "controlPlane": { "machines": ["cp1", "cp2"] } },
    });
    management.kubectl(&["patch", PROD, "--type=merge", &format!("--patch={patch}")]).unwrap();
    management.wait_until(PROD, r#".status | .phase == "Ready" and .controlPlaneReady == "2/2""#);
}
