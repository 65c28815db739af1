//! Rollouts on real hosts, and failures of small clusters.

use std::fs;
use std::io::BufRead;
use std::io::BufReader;
use std::process::Command;
use std::process::Stdio;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::background::Apply;
use crate::real::WELL;
use crate::real::apply;
use crate::real::assert_nothing_to_apply;
use crate::real::assert_plan_waits;
use crate::real::command;
use crate::real::json;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::secrets;
use crate::real::text;

/// An activation script that enables the network, even if the previous system has disabled it.
const UP: &str = r#""activation": "ip link set eth0 up""#;

/// A pod that the budget `web` covers, and that never starts. The budget then has a pod to spare in theory, and holds up the drain.
/// Without this pod, the plan would refuse to begin the drain.
pub const PENDING_POD: &str = r#"{ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "pending", "labels": { "app": "web" } },
    "spec": { "nodeSelector": { "example.com/lab": "no" }, "containers": [{ "name": "web", "image": "lab/web:1" }] } }"#;

/// A cluster of the lab's hosts, with an age identity and secrets.
fn project(lab: &Lab) {
    lab.write_k3s_cluster(&[("w1", UP)]);
    secrets(lab);
}

/// Updates the kernel of every machine, while a budget blocks the eviction of a pod. nix8s is killed during that drain.
pub fn rolls_out_under_a_budget(lab: &Lab, distribution: Distribution) {
    let kubernetes = lab.kubernetes();
    // For some time, the number of running pods must not decrease.
    let web = r#"{ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" }, "spec": { "replicas": 5,
        "selector": { "matchLabels": { "app": "web" } }, "template": { "metadata": { "labels": { "app": "web" } }, "spec": {
          "terminationGracePeriodSeconds": 1, "containers": [{ "name": "web", "image": "lab/web:1" }],
          "topologySpreadConstraints": [{ "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": { "matchLabels": { "app": "web" } } }] } } } }"#;
    apply(lab, "web", web);
    kubernetes.wait_until("/apis/apps/v1/namespaces/default/deployments/web", ".status.readyReplicas == 5");
    let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    let budget = r#"{ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "web" },
        "spec": { "minAvailable": 5, "selector": { "matchLabels": { "app": "web" } } } }"#;
    apply(lab, "budget", budget);
    apply(lab, "pending", PENDING_POD);
    kubernetes.wait_until(&format!("{budgets}/web"), ".status.expectedPods == 6");

    let kernel = r#""kernel": "6.18""#;
    let hosts = ["cp1", "cp2", "cp3", "w1", "w2"];
    lab.write_cluster(distribution, FIRST, &hosts.map(|host| (host, kernel)));
    let apply = Apply::begin(lab);
    kubernetes.wait_until("/api/v1/nodes", "[.items[] | select(.spec.unschedulable)] | length > 0");
    // `apply` prints what it waits for, and so do other commands at the same time.
    let held = (0..600).find_map(|_| {
        std::thread::sleep(std::time::Duration::from_millis(100));
        let status = json(lab, &["status", "-o", "json"]);
        let held = &status["clusters"][0]["machines"]["prod-w1"]["held"];
        held["why"].as_str().map(str::to_owned)
    });
    let held = held.expect("a drain that is held up says so within a minute");
    assert!(held.starts_with("pod default/web-") && held.ends_with("is blocked by budget web"), "{held}");
    apply.gets_killed();
    let mut apply = Apply::begin(lab);
    apply.wait_for(&format!("prod-w1: drain with a 5m timeout: {held}"));
    kubectl(
        lab,
        &[
            "patch",
            "poddisruptionbudget",
            "web",
            "--type=merge",
            r#"--patch={ "spec": { "minAvailable": 4 } }"#,
        ],
    );
    apply.succeeds();
    for host in hosts {
        let kernel = lab.host(host).sh("cat /run/current-system/kernel");
        assert_eq!(kernel, "6.18", "{host}");
    }
    kubernetes.wait_until("/api/v1/nodes", &format!("{WELL} | length == 5"));
    kubernetes.wait_until("/apis/apps/v1/namespaces/default/deployments/web", ".status.readyReplicas == 5");
}

/// After a kill, the next run continues, and a machine that answers at the address of another one is not trusted.
#[test]
#[ignore = "takes minutes: make test-features"]
fn a_small_cluster_survives_a_kill_a_broken_system_and_an_impostor() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    let kubernetes = lab.kubernetes();
    project(&lab);
    // A user's script that runs on each machine after it has joined.
    let file = lab.home().join("flake/nix8s.yaml");
    let text = fs::read_to_string(&file).unwrap();
    let script = r#"{ name: greet, when: post-join, where: node, text: 'log "hello $NODE of $CLUSTER"; echo "$NODE_IP" > /root/greeted' }"#;
    fs::write(&file, text.replace("    members:\n", &format!("    scripts: [{script}]\n    members:\n")))
        .unwrap();
    let mut apply =
        command(&lab, &["apply", "--yes"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    kubernetes.wait_until("/api/v1/nodes", r#"[.items[].metadata.name] == ["prod-cp1"]"#);
    apply.kill().unwrap();
    apply.wait().unwrap();
    nix8s(&lab, &["apply", "--yes"], 0);
    let well = format!(r#"{WELL} == ["prod-cp1", "prod-w1"]"#);
    kubernetes.wait_until("/api/v1/nodes", &well);
    let events = nix8s(&lab, &["events"], 0);
    for host in lab.hosts() {
        assert_eq!(host.sh("cat /root/greeted"), host.address(), "{events}");
    }
    let installs = events.matches("done     prod-w1: install NixOS").count();
    assert_eq!(installs, 1, "what was done is not done again: {events}");

    // A system that disables the network.
    lab.write_k3s_cluster(&[("w1", r#""activation": "ip link set eth0 down""#)]);
    let output = nix8s(&lab, &["apply", "--yes"], 6);
    assert!(output.contains("Rolled back: prod-w1."), "{output}");
    kubernetes.wait_until("/api/v1/nodes", &well);
    lab.write_k3s_cluster(&[("w1", UP)]);
    nix8s(&lab, &["apply", "--yes"], 0);

    // Another machine answers at its address.
    let w1 = lab.host("w1");
    w1.replace_host_key();
    // An open connection was made to the right machine.
    let _ = lab.operator(Command::new("pkill").args(["-x", "ssh"])).status();
    nix8s(&lab, &["apply", "--yes"], 1);
    assert_plan_waits(&lab, "host-key-changed");
    w1.restore_host_key();
    assert_nothing_to_apply(&lab);
    let config = fs::read_to_string(lab.home().join("flake/nix8s.yaml")).unwrap();
    assert!(config.contains("w1:"), "the user's file is unchanged: {config}");
}

/// `nix8s run` repairs failures, and reports them.
#[test]
#[ignore = "takes minutes: make test-features"]
fn a_loop_repairs_what_was_broken() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    let kubernetes = lab.kubernetes();
    project(&lab);
    let mut keeper = command(&lab, &["run", "prod", "-o", "json", "--listen", "127.0.0.1:9108"]);
    let mut keeper = keeper.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(keeper.stdout.take().unwrap()).lines();
    let mut until = |is_it: &dyn Fn(&Value) -> bool| loop {
        let line = lines.next().expect("it goes on").unwrap();
        if is_it(&serde_json::from_str(&line).unwrap()) {
            break;
        }
    };
    let rests = |line: &Value| line["type"] == "rested" && line["ending"] == "converged";
    // It creates the cluster first, and then keeps it.
    until(&rests);

    let w1 = lab.host("w1");
    w1.disconnect();
    w1.sh("systemctl stop k3s");
    until(&|line| line["type"] == "waiting" && line["waits"][0]["cause"] == "silent");
    w1.reconnect();
    until(&|line| line["type"] == "step-done" && line["kind"] == "restart" && line["machine"] == "prod-w1");
    until(&rests);
    kubernetes.wait_until("/api/v1/nodes", &format!(r#"{WELL} == ["prod-cp1", "prod-w1"]"#));

    let mut curl = Command::new("curl");
    let response = lab.operator(curl.args(["--silent", "http://127.0.0.1:9108/metrics"])).output().unwrap();
    let metrics = text(&response);
    for metric in [
        r#"nix8s_steps_total{kind="restart",result="done",cluster="prod"} 1"#,
        r#"nix8s_converged{cluster="prod"} 1"#,
        r#"nix8s_machines{role="worker",stage="ready",cluster="prod"} 1"#,
        r#"nix8s_waits_for_a_person{cluster="prod"} 0"#,
    ] {
        assert!(metrics.lines().any(|line| same_metric(line, metric)), "{metric}: {metrics}");
    }
    assert!(lab.operator(Command::new("pkill").args(["-TERM", "-x", "nix8s"])).status().unwrap().success());
    assert_eq!(keeper.wait().unwrap().code(), Some(0));
}

/// Whether two lines are the same metric, whatever the order of their labels.
fn same_metric(a: &str, b: &str) -> bool {
    let parts = |line: &str| {
        let mut parts: Vec<String> =
            line.split(['{', '}', ',', ' ']).filter(|part| !part.is_empty()).map(str::to_owned).collect();
        parts.sort();
        parts
    };
    parts(a) == parts(b)
}
