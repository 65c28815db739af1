//! Requests and time for 2,000 objects, next to kubectl, Helm and Flux on the same cluster.

use std::time::Instant;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::real::DISABLE_LEADER_ELECTION;
use crate::real::install;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

const OBJECTS: usize = 2000;

/// Each tool, and how it applies and removes the objects of its file. kubectl would take minutes to check that they are gone.
const TOOLS: [(&str, &str, &str); 4] = [
    ("nix8s", "nix8s apply --yes", "sed -i '/^    manifests:/d' nix8s.yaml; nix8s apply --yes"),
    (
        "kubectl",
        "kubectl apply --server-side --filename ~/maps/templates",
        "kubectl delete --wait=false --filename ~/maps/templates",
    ),
    ("helm", "helm upgrade --install maps ~/maps", "helm uninstall maps"),
    ("flux", "~/flux apply ~/maps/templates/all.yaml", "~/flux delete ~/maps/templates/all.yaml"),
];

/// What something cost.
#[derive(Debug, Clone, Copy)]
struct Cost {
    /// Requests about ConfigMaps, and about Secrets, in which Helm and nix8s keep their records.
    requests: u64,
    /// Those of them that are neither reads nor dry runs.
    writes: u64,
    seconds: f64,
}

fn counted(lab: &Lab) -> (u64, u64) {
    let lines = sh(
        lab,
        r#"kubectl get --raw /metrics | grep -E '^apiserver_request_total\{.*resource="(configmaps|secrets)"'"#,
    );
    let number = |line: &str| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap();
    let all = lines.lines().filter(|line| !line.contains(r#"verb="WATCH""#));
    let writes = |line: &&str| !["\"GET\"", "\"LIST\"", "\"All\""].iter().any(|word| line.contains(word));
    (all.clone().map(number).sum(), all.filter(writes).map(number).sum())
}

fn cost(lab: &Lab, script: &str) -> Cost {
    let (before, begun) = (counted(lab), Instant::now());
    sh(lab, script);
    let (seconds, after) = (begun.elapsed().as_secs_f64(), counted(lab));
    Cost { requests: after.0 - before.0, writes: after.1 - before.1, seconds }
}

fn maps(lab: &Lab, tool: &str, colour: &str) {
    let map = |number| {
        format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: {tool}-{number}, namespace: default }}\ndata: {{ colour: {colour} }}\n"
        )
    };
    write(lab, "../maps/templates/all.yaml", &(0..OBJECTS).map(map).collect::<String>());
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn many_objects_are_applied_next_to_other_tools() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    std::fs::copy(nix8s_lab::build_flux_applier().unwrap(), lab.home().join("flux")).unwrap();
    // Helm creates and deletes all objects of one kind at the same time.
    let activation = format!(r#""activation": {}"#, serde_json::json!(DISABLE_LEADER_ELECTION));
    lab.write_k3s_cluster(&[("cp1", &activation)]);
    install(&lab, Distribution::K3s);
    write(&lab, "../maps/Chart.yaml", "apiVersion: v2\nname: maps\nversion: 1.0.0\n");
    set(&lab, "manifests", "{ resources: { maps: { dir: ~/maps/templates } } }");
    let costs = TOOLS.map(|(tool, apply, remove)| {
        maps(&lab, tool, "blue");
        sh(&lab, apply);
        let unchanged = cost(&lab, apply);
        maps(&lab, tool, "red");
        let costs = [unchanged, cost(&lab, apply), cost(&lab, remove)];
        assert_eq!(sh(&lab, "kubectl get configmaps --output=name"), "configmap/kube-root-ca.crt");
        println!("{tool}: unchanged, changed, removed: {costs:.2?}");
        costs
    });
    assert_eq!(costs[0][0].writes, 0);
    let requests = costs.map(|costs| costs.iter().map(|cost| cost.requests).sum::<u64>());
    let [nix8s, kubectl, helm, flux] = requests;
    // kubectl makes no dry runs. Those of nix8s cost what it saves on unchanged objects.
    assert!(nix8s < helm && nix8s < flux && nix8s < kubectl + kubectl / 50, "{requests:?}");
    let seconds = costs.map(|costs| costs.iter().map(|cost| cost.seconds).sum::<f64>());
    println!("nix8s takes {:.2?} of the time of each", seconds.map(|other| seconds[0] / other));
}
