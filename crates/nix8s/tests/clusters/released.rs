//! A cluster that an earlier release has installed is managed with this build. `$NIX8S_RELEASED` names the binary of `2ce9bccf`.

use std::path::PathBuf;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::real::assert_nothing_to_apply;
use crate::real::is_well;
use crate::real::json;
use crate::real::k3s;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::real::write;
use crate::recovery;

const CHART: &str =
    "{ apiVersion: v1, kind: ConfigMap, metadata: { name: shop }, data: { key: {{ randAlpha 9 }} } }";

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_cluster_of_an_earlier_release_keeps_its_chart_its_backup_and_its_request() {
    let Some(released) = std::env::var_os("NIX8S_RELEASED").map(PathBuf::from) else {
        return nix8s_lab::report_skipped("NIX8S_RELEASED names no earlier nix8s");
    };
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    for name in ["nix8s", "nix8s-node"] {
        std::fs::copy(released.with_file_name(name), lab.home().join(name)).unwrap();
    }
    lab.write_cluster(Distribution::K3s, FIRST, &[]);
    write(&lab, "shop/Chart.yaml", "{ apiVersion: v2, name: shop, version: 1.0.0 }");
    write(&lab, "shop/templates/map.yaml", CHART);
    set(&lab, "helm", "{ charts: { shop: { chart: ./shop, namespace: default } } }");
    sh(&lab, "~/nix8s init ../other; ~/nix8s secrets generate; ~/nix8s apply --yes");
    recovery::deploy(&lab);
    sh(&lab, "~/nix8s backup now; ~/nix8s node rebuild w1; ~/nix8s plan --out ~/saved.plan");
    let read_chart = || sh(&lab, "kubectl get configmap shop --output=jsonpath={.metadata.uid}{.data.key}");
    let chart = read_chart();

    println!("{}", nix8s(&lab, &["plan", "-v"], 0));
    let plans = json(&lab, &["plan", "-o", "json"]);
    let steps = plans["plans"][0]["steps"].as_array().unwrap();
    assert!(steps.iter().any(|step| step["id"] == "switch:prod-w1"), "{plans:#}");
    assert!(steps.iter().all(|step| step["risk"] == "none" || step["risk"] == "interrupts"), "{plans:#}");
    assert!(steps.iter().all(|step| step["reason"].as_str().is_some_and(|why| !why.is_empty())), "{plans:#}");
    let read_request = || json(&lab, &["node", "show", "w1", "-o", "json"])["rebuild"].clone();
    assert_eq!(read_request(), true);
    nix8s(&lab, &["apply", "--yes", "--plan", "../saved.plan"], 0);
    assert_eq!(read_request(), false);
    assert_eq!(read_chart(), chart);

    sh(&lab, "kubectl delete secret/word configmap/shop");
    nix8s(&lab, &["restore", "prod", "--from", "newest", "--confirm", "prod"], 0);
    recovery::runs(&lab);
    assert_nothing_to_apply(&lab);
    assert_eq!(read_chart(), chart);
    is_well(&lab, &["prod-cp1", "prod-w1"], &k3s());
}
