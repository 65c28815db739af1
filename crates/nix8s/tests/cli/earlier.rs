//! Each example in the documents of earlier tools ends as configured, on simulated machines.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::claim::assign_machines;
use nix8s_core::operator::convert;
use serde_json::Value;
use serde_json::json;

use crate::import::import;
use crate::import::project;
use crate::project::Project;

/// Documents of other tools, which are imported first.
const IMPORTED: &[(&str, &str)] = &[
    ("cluster-config", "cluster-config/minimal.json"),
    ("cluster-config", "cluster-config/full.json"),
    ("cluster-config", "cluster-config/hybrid.json"),
    ("cluster-config", "cluster-config/every-key.json"),
    ("cluster-nix", "cluster-nix/ha.json"),
    ("cluster-nix", "cluster-nix/function.json"),
    ("hive", "hive/hive.json"),
    ("hive", "hive/folder.json"),
];

/// Documents that are read as they are.
const READ: &[&str] = &[
    "minimal.yaml",
    "ha.yaml",
    "lima.yaml",
    "kubeadm-minimal.yaml",
    "kubeadm-full.yaml",
    "kubeadm-hybrid.yaml",
];

#[track_caller]
fn converges(project: &Project, name: &str) {
    // No release of Cozystack that nix8s supports runs on the Kubernetes of these documents, so the plan asks for a newer one.
    let text = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
    if text.contains("cozystack:") {
        project.write("nix8s.yaml", text.replace("v1.31.0", "v1.33.0").replace("1.29", "1.33").as_bytes());
    }
    let ran = project.run(&["apply", "--simulate", "--yes", "--quiet"]);
    assert!(ran.code == 0 && ran.all().contains(" is as configured"), "{name}: {}", ran.all());
    let plan = project.run(&["plan", "--simulate", "-o", "json"]);
    for plan in plan.json()["plans"].as_array().unwrap() {
        let is_later = |wait: &Value| wait["cause"] == "later-version";
        assert!(
            plan["steps"] == json!([]) && !plan["waits"].as_array().unwrap().iter().any(is_later),
            "{name}: {plan}"
        );
    }
}

#[test]
fn imported_examples_end_as_configured() {
    for (design, name) in IMPORTED {
        let (project, file) = project(name);
        let ran = import(&project, design, &file);
        assert_eq!(ran.code, 0, "{name}: {}", ran.all());
        converges(&project, name);
    }
}

#[test]
fn examples_that_are_read_as_they_are_end_as_configured() {
    for name in READ {
        let path = format!("{}/../../examples/{name}", env!("CARGO_MANIFEST_DIR"));
        converges(&Project::new(&std::fs::read_to_string(path).unwrap()), name);
    }
}

#[test]
fn clusters_of_the_nico_operator_end_as_configured() {
    let machine = |name: String, number: u8, role: &str| {
        let machine = json!({
            "metadata": { "name": name, "labels": { "role": role } },
            "spec": { "hostname": format!("192.168.1.{number}"), "ipAddress": format!("192.168.1.{number}") },
            "status": { "discoverable": true, "hardwareFacts": { "systemDisk": "/dev/sda" } },
        });
        (name, serde_json::from_value::<Machine>(machine).unwrap())
    };
    let control = (1..=3).map(|n| machine(format!("cp-0{n}"), 100 + n, "control-plane"));
    let workers = (1..=5).map(|n| machine(format!("worker-0{n}"), 200 + n, "worker"));
    let machines: BTreeMap<_, _> = control.chain(workers).collect();
    let objects = include_str!("../../../nix8s-core/tests/operator/nico.yaml").split("\n---\n");
    let objects = objects.map(|one| serde_saphyr::from_str::<Value>(one).unwrap());
    let clusters: Vec<Value> = objects.filter(|one| one["kind"] == "KubernetesCluster").collect();
    assert_eq!(clusters.len(), 3);
    for cluster in clusters {
        let cluster: KubernetesCluster = serde_json::from_value(cluster).unwrap();
        let claim = &assign_machines(&[&cluster], &machines, &BTreeSet::new())[&cluster.metadata.name];
        let document = convert::build_cluster_document(&cluster, claim, &machines, None).unwrap();
        converges(&Project::new(&document.to_string()), &cluster.metadata.name);
    }
}
