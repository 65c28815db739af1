//! A cluster's life as a resource: it becomes Ready, grows, shrinks, outlives the operator's node, and lets its machines go.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use nix8s_lab::Lab;

use crate::Management;
use crate::faults;

const PROD: &str = "kubernetesclusters/prod";

fn machines() -> String {
    let mut all = String::new();
    for (role, first, count) in [("control-plane", 10, 3), ("worker", 20, 4)] {
        for number in 1..=count {
            let name = format!("{}{number}", if role == "worker" { "w" } else { "cp" });
            let address = first + number;
            let _ = writeln!(
                all,
                "---\n{{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: {{ name: {name}, labels: {{ role: {role} }} }}, \
                 spec: {{ ipAddress: 10.0.0.{address} }} }}"
            );
        }
    }
    all
}

/// Adds the Machines and waits until all answer, so that a cluster chooses them by name and not in the order of their answers.
fn add_machines(management: &Management<'_>) {
    management.apply(&machines()).unwrap();
    let all = "/apis/nio.homystack.com/v1alpha1/namespaces/default/machines";
    management.server.wait_until(all, ".items | all(.status.discoverable)");
}

fn cluster(workers: u32) -> String {
    format!(
        "apiVersion: nico.homystack.com/v1alpha1
kind: KubernetesCluster
metadata: {{ name: prod }}
spec:
  controlPlane: {{ count: 3, machineSelector: {{ matchLabels: {{ role: control-plane }} }} }}
  dataPlane: {{ count: {workers}, machineSelector: {{ matchLabels: {{ role: worker }} }} }}
  configuration: {{ cluster: {{ version: '1.34', ha: {{ vip: 10.0.0.9, interface: eth0 }} }} }}
"
    )
}

#[test]
fn a_cluster_becomes_ready_scales_and_releases_its_machines_although_the_api_server_is_unreliable() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let _proxy = faults::proxy(&management);
    let _operator = management.operator_at(faults::PROXY, "one", &["--simulate", "--pace", "30"]);
    add_machines(&management);
    management.apply(&cluster(2)).unwrap();
    management.wait_until(PROD, r#".status.phase == "Ready""#);
    let of = |path| management.field("kcluster/prod", path);
    assert_eq!(
        (of(".status.controlPlaneReady"), of(".status.dataPlaneReady")),
        ("3/3".to_owned(), "2/2".to_owned())
    );
    assert_eq!(of(".status.conditions[?(@.type==\"Ready\")].status"), "True");
    management
        .wait_until("machines/cp1", r#".status | .hasConfiguration and .appliedConfiguration == "prod-cp1""#);

    management.apply(&cluster(3)).unwrap();
    management.wait_until(PROD, r#".status | .phase == "Ready" and .dataPlaneReady == "3/3""#);

    // Removing a machine waits for the annotation that names it.
    management.apply(&cluster(2)).unwrap();
    management.wait_until(PROD, r#".status.plan.approve == ["remove/w3"]"#);
    management.kubectl(&["annotate", "kcluster/prod", "nix8s.io/approve=remove/w3"]).unwrap();
    management
        .wait_until(PROD, r#".status | .phase == "Ready" and .dataPlaneReady == "2/2" and .plan == null"#);

    assert_eq!(installations(&management).len(), 6);
    let refused = management.script("cut -d ' ' -f 1 proxy.txt | sort --unique");
    assert!(["429", "500"].iter().all(|status| refused.contains(status)), "{refused}");

    // Deleting alone takes nothing down, and an object that is created again goes on with the same state.
    management.kubectl(&["delete", "kcluster/prod", "--wait=false"]).unwrap();
    management.wait_until(PROD, r#".status.plan.approve == ["destroy/prod"]"#);
    management
        .kubectl(&["patch", "kcluster/prod", "--type=merge", r#"--patch={"metadata":{"finalizers":null}}"#])
        .unwrap();
    management
        .server
        .wait_until("/api/v1/namespaces/default/secrets/prod-nix8s-log-1", ".metadata.deletionTimestamp");
    management.apply(&cluster(2)).unwrap();
    management.wait_until(PROD, r#".status.phase == "Ready""#);
    assert_eq!(installations(&management).len(), 6);

    management.kubectl(&["annotate", "kcluster/prod", "nix8s.io/approve=destroy/prod"]).unwrap();
    management.kubectl(&["delete", "kcluster/prod", "--cascade=foreground", "--timeout=400s"]).unwrap();
    management.wait_until("machines/w1", ".status | .claimedBy == null and (.hasConfiguration | not)");
    // What belonged to it goes with it.
    management.server.wait_until("/api/v1/namespaces/default/secrets", ".items | length == 0");
}

#[test]
fn another_instance_goes_on_where_the_first_one_died() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let first = management.operator_with("one", &["--simulate", "--pace", "1"]);
    add_machines(&management);
    let _second = management.operator("two");
    management.apply(&cluster(2)).unwrap();
    // Midway: a machine is installed, and the cluster is not there yet.
    let log = "/api/v1/namespaces/default/secrets/prod-nix8s-log-1";
    management
        .server
        .wait_until(log, &format!(r#".data["events.jsonl"] | @base64d | contains({INSTALLED:?})"#));
    first.kill();
    // The machines stay as they are: the simulated ones are in a file.
    let world = "default/prod/state/prod.sim/world.jsonl";
    let [from, to] = ["one", "two"].map(|name| lab.home().join(name).join("operator.d").join(world));
    std::fs::create_dir_all(to.parent().unwrap()).unwrap();
    std::fs::copy(from, to).unwrap();
    management.wait_until(PROD, r#".status.phase == "Ready""#);

    // An installation that ended just before the kill is not in the log.
    let installed = installations(&management);
    assert!(installed.len() == installed.iter().collect::<BTreeSet<_>>().len(), "{installed:?}");
    assert_eq!(management.field("kcluster/prod", ".status.dataPlaneReady"), "2/2");
}

/// What the event of a finished installation contains.
const INSTALLED: &str = r#""done":{"effect":{"install":"#;

/// The machines of the installations in the event log.
fn installations(management: &Management<'_>) -> Vec<String> {
    let events = management.script(
        r#"for number in 1 2 3 4 5 6 7 8 9; do
             kubectl get secret "prod-nix8s-log-$number" --output=jsonpath='{.data.events\.jsonl}' 2> /dev/null | base64 -d
           done"#,
    );
    let machine =
        |effect: &str| effect.split_once(r#""machine":""#).unwrap().1.split('"').next().unwrap().to_owned();
    events.lines().filter_map(|line| Some(machine(line.split_once(INSTALLED)?.1))).collect()
}

#[test]
fn a_machine_of_its_own_gets_a_system_and_is_free_afterwards() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let _operator = management.operator("one");
    management.apply(&machines()).unwrap();
    let configuration = |name: &str, machine: &str| {
        format!(
            "{{ apiVersion: nio.homystack.com/v1alpha1, kind: NixosConfiguration, metadata: {{ name: {name} }}, \
             spec: {{ machineRef: {{ name: {machine} }}, fullInstall: true }} }}"
        )
    };
    management.apply(&configuration("web", "w4")).unwrap();
    let applied = |status: &str, reason: &str| {
        format!(
            r#".status.conditions[]? | select(.type == "Applied") | .status == "{status}" and .reason == "{reason}""#
        )
    };
    management.wait_until("nixosconfigurations/web", &applied("True", "Success"));
    management.wait_until("machines/w4", r#".status.appliedConfiguration == "web""#);
    // No other cluster gets the machine.
    management.apply(&configuration("zweb", "w4")).unwrap();
    management.wait_until("nixosconfigurations/zweb", &applied("False", "ConfigurationInvalid"));
    management.kubectl(&["delete", "nixconf/zweb", "nixconf/web", "--timeout=400s"]).unwrap();
    management
        .wait_until("machines/w4", ".status | .appliedConfiguration == null and (.hasConfiguration | not)");
}

#[test]
fn a_leader_that_is_cut_off_stops() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let mut operator = management.operator("one");
    let lease = "/apis/coordination.k8s.io/v1/namespaces/nix8s-system/leases/nix8s-operator";
    management.server.wait_until(lease, ".spec | .renewTime > .acquireTime");
    management.server.disconnect();
    assert_eq!(operator.process.wait().unwrap().code(), Some(1));
    let log = std::fs::read_to_string(lab.home().join("one.log")).unwrap();
    assert!(log.contains("could not be renewed"), "{log}");
}

#[test]
fn the_command_that_the_plan_prints_approves_an_upgrade_of_many_machines_and_their_only_control_plane() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let _operator = management.operator("one");
    management.apply(&machines()).unwrap();
    let prod = |configuration: &str| {
        format!(
            "{{ apiVersion: nico.homystack.com/v1alpha1, kind: KubernetesCluster, \
             metadata: {{ name: prod }}, spec: {{ controlPlane: {{ count: 1 }}, dataPlane: {{ count: 6 }}, configuration: {configuration} }} }}"
        )
    };
    let plan = format!("{} operator plan", env!("CARGO_BIN_EXE_nix8s"));
    let approve = || management.script(&format!("{plan} | grep 'kubectl annotate' | sh"));
    // One that never began can be deleted, although it is invalid.
    management.apply(&prod("{ version: '1.34' }")).unwrap();
    management.wait_until(PROD, r#".status.phase == "Failed""#);
    assert!(management.script(&plan).contains("did you mean cluster.version"));
    management.kubectl(&["delete", "kcluster/prod", "--wait=false"]).unwrap();
    management.wait_until(PROD, ".status.plan.approve");
    approve();
    management.kubectl(&["wait", "--for=delete", "kcluster/prod", "--timeout=400s"]).unwrap();

    management.apply(&prod("{ cluster: { version: '1.34' } }")).unwrap();
    management.wait_until(PROD, r#".status.phase == "Ready""#);
    management.apply(&prod("{ cluster: { version: '1.35' } }")).unwrap();
    management.wait_until(PROD, ".status.plan.approve | length == 7");
    approve();
    management.wait_until(PROD, r#".status.phase == "Ready""#);
}
