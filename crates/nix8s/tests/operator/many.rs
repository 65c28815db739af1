//! What a thousand machines cost the API server and the operator's node.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::thread::sleep;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Lab;
use serde_json::json;

use crate::Management;

/// The machines of a cluster, of which three are control planes.
const SIZE: u32 = 20;

/// Machines, and the clusters that choose them by their labels.
fn resources(clusters: u32) -> String {
    let mut all = String::new();
    for cluster in 0..clusters {
        let address = |last: u32| format!("10.{}.{}.{last}", cluster / 250 + 1, cluster % 250);
        for number in 0..SIZE {
            let role = if number < 3 { "control-plane" } else { "worker" };
            let metadata = json!({ "name": format!("m{cluster}-{number}"), "labels": { "rack": format!("{role}-{cluster}") } });
            let spec = json!({ "ipAddress": address(number + 10) });
            let _ = writeln!(
                all,
                "{}",
                json!({ "apiVersion": "nio.homystack.com/v1alpha1", "kind": "Machine", "metadata": metadata, "spec": spec })
            );
        }
        let chosen = |role: &str, count: u32| json!({ "count": count, "machineSelector": { "matchLabels": { "rack": format!("{role}-{cluster}") } } });
        let spec = json!({
            "controlPlane": chosen("control-plane", 3), "dataPlane": chosen("worker", SIZE - 3),
            "configuration": { "cluster": { "version": "1.34", "ha": { "vip": address(9), "interface": "eth0" } } },
        });
        let metadata = json!({ "name": format!("c{cluster}") });
        let _ = writeln!(
            all,
            "{}",
            json!({ "apiVersion": "nico.homystack.com/v1alpha1", "kind": "KubernetesCluster", "metadata": metadata, "spec": spec })
        );
    }
    all
}

/// Waits until the operator has compared all resources once.
const IS_READY: &str = r#"until curl --silent --fail $(sed --quiet 's/^Listening on \(.*\)[.]$/\1/p' $HOME/one.log)/readyz; do sleep 0.05; done"#;

#[test]
#[ignore = "takes minutes: make test-features; NIX8S_CLUSTERS sets their number"]
fn an_idle_operator_writes_nothing_and_asks_less_than_once_a_second() {
    let clusters = std::env::var("NIX8S_CLUSTERS").map_or(50, |number| number.parse().unwrap());
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    management.create(&resources(clusters));
    let start = |what: &str, pace: &str| {
        let (operator, begun) =
            (management.operator_with("one", &["--simulate", "--pace", pace]), Instant::now());
        management.script(IS_READY);
        println!(
            "{clusters} clusters, {what}: ready after {:.1?}; {} MiB",
            begun.elapsed(),
            operator.peak_memory()
        );
        operator
    };
    let (operator, begun) = (start("new", "1"), Instant::now());
    let all_are = |kind: &str, path: &str, value: &str| {
        let others = format!(
            "kubectl get {kind} --output=jsonpath='{{.items[?(@{path}!=\"{value}\")].metadata.name}}'"
        );
        let runs = "if grep 'no longer the leader' one.log >&2; then exit 1; fi";
        management.script(&format!("until [ -z \"$({others})\" ]; do {runs}; sleep 5; done"));
    };
    all_are("kcluster", ".status.phase", "Ready");
    println!("all are installed after {:.0?}; {} MiB", begun.elapsed(), operator.peak_memory());
    operator.kill();
    management.kubectl(&["delete", "lease", "nix8s-operator", "--namespace=nix8s-system"]).unwrap();
    // In real time.
    let operator = start("installed", "0.017");

    // Metrics are made every 15 seconds, and machines are looked at every minute.
    let minute = Duration::from_secs(60);
    sleep(2 * minute);
    let before = (management.versions(), management.requests());
    sleep(minute);
    let after = (management.versions(), management.requests());
    let sent = |requests: &BTreeMap<String, u64>| requests.values().sum::<u64>();
    let requests = sent(&after.1) - sent(&before.1);
    println!("{requests} requests in a minute; {} MiB", operator.peak_memory());
    assert!(after.0 == before.0, "something was written: {:?}, then {:?}", before.1, after.1);
    assert!(requests > 0 && requests < 60, "{requests}");
}
