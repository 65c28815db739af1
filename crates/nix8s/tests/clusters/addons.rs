//! What runs on a cluster, with the real Helm, MetalLB, GoBGP and local-path-provisioner. nix8s is killed in each change.

use nix8s_lab::CHARTS;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::background::Apply;
use crate::chart;
use crate::monitoring::prometheus_reads_machines_and_nix8s;
use crate::real::Server;
use crate::real::edit;
use crate::real::eventually;
use crate::real::is_well;
use crate::real::k3s;
use crate::real::nix8s;
use crate::real::secrets;
use crate::real::set;
use crate::real::sh;

/// The settings of a router at the operator's address, for both nodes.
const ROUTER: &str = r#"
global: { config: { as: 64500, router-id: 10.80.0.2 } }
neighbors:
  - config: { neighbor-address: 10.80.0.11, peer-as: 64501 }
  - config: { neighbor-address: 10.80.0.12, peer-as: 64501 }
"#;

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_chart_lives_behind_metallb_and_on_local_storage() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    lab.write_k3s_cluster(&[]);
    secrets(&lab);
    sh(
        &lab,
        &format!("helm package {CHARTS}/metallb --destination ~/repository; helm repo index ~/repository"),
    );
    let _repository = Server::start(&lab, "busybox httpd -f -p 127.0.0.1:8879 -h ~/repository");
    set(&lab, "metallb", "{ addresses: [10.80.0.200-10.80.0.209] }");
    set(&lab, "localStorage", "{ path: /opt/disk/volumes }");

    chart::is_installed(&lab);
    assert_eq!(eventually(&lab, "curl --silent --fail --max-time 5 http://10.80.0.200/colour"), "blue");
    let volume = chart::is_changed(&lab);
    assert_eq!(
        eventually(&lab, "curl --silent --fail --max-time 5 http://10.80.0.200/colour | grep red"),
        "red"
    );
    chart::is_broken_and_rolled_back(&lab);
    chart::returns_when_it_is_deleted(&lab);
    a_router_learns_the_address(&lab);
    chart::is_removed(&lab, &volume);
    the_device_plugin_goes_to_machines_with_a_gpu(&lab);
    prometheus_reads_machines_and_nix8s(&lab);
    is_well(&lab, &["prod-cp1", "prod-w1"], &k3s());
}

fn a_router_learns_the_address(lab: &Lab) {
    if !lab.provide_program_or_skip("gobgpd") || !lab.provide_program_or_skip("gobgp") {
        return;
    }
    std::fs::write(lab.home().join("router.yaml"), ROUTER).unwrap();
    let _router = Server::start(lab, "gobgpd --config-type yaml --config-file ~/router.yaml");
    let peers = "[{ address: 10.80.0.2, asn: 64500, myAsn: 64501 }]";
    set(lab, "metallb", &format!("{{ addresses: [10.90.0.1/32], mode: bgp, peers: {peers} }}"));
    Apply::begin(lab).succeeds();
    let hop = r#"gobgp global rib --json | jq --exit-status --raw-output '."10.90.0.1/32"[0].attrs[] | .nexthop // empty'"#;
    sh(lab, &format!("ip route add 10.90.0.1 via {}", eventually(lab, hop)));
    assert_eq!(eventually(lab, "curl --silent --fail --max-time 5 http://10.90.0.1/colour"), "red");
    assert_eq!(sh(lab, "kubectl get l2advertisements --all-namespaces --output=name"), "");
}

/// There is no GPU here, so its pod does not start.
fn the_device_plugin_goes_to_machines_with_a_gpu(lab: &Lab) {
    edit(lab, |text| {
        text.replace("role: worker", "role: worker, extensions: { gpu: { devicePlugin: true } }")
    });
    nix8s(lab, &["apply", "--yes"], 0);
    let pods =
        "kubectl get pods --namespace=kube-system --selector=app.kubernetes.io/name=nvidia-device-plugin";
    let places = format!(
        "{pods} --output='jsonpath={{.items[*].spec.nodeName}} {{.items[*].spec.runtimeClassName}}' | grep prod"
    );
    assert_eq!(eventually(lab, &places), "prod-w1 nvidia");
}
