//! Changed settings take effect on a running kubeadm cluster, and a wrong setting stops at the first control plane.

use nix8s_lab::Distribution;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use super::Site;
use super::apply;
use crate::real::is_well;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;

const NODES: [&str; 3] = ["prod-cp1", "prod-cp2", "prod-cp3"];

/// Changes the lab's settings of kubeadm.
fn configure(lab: &Lab, change: impl FnOnce(&mut Value)) {
    let mut settings =
        serde_json::from_str::<Value>(nix8s_lab::SETTINGS).unwrap()["kubeadm"]["kubeadm"].take();
    change(&mut settings);
    set(lab, "kubeadm", &settings.to_string());
}

fn add_flags(settings: &mut Value) {
    settings["apiServerAddresses"] = json!(["api.example.com"]);
    let config = &mut settings["config"];
    config["apiServer"] = json!({ "extraArgs": [{ "name": "event-ttl", "value": "7m" }] });
    // The format of an older kubeadm, with a number.
    config["scheduler"] = json!({ "extraArgs": { "kube-api-qps": 77 } });
    config["controllerManager"] =
        json!({ "extraArgs": [{ "name": "terminated-pod-gc-threshold", "value": "77" }] });
    config["etcd"] = json!({ "local": { "extraArgs": [{ "name": "heartbeat-interval", "value": "177" }] } });
    config["KubeProxyConfiguration"]["iptables"] = json!({ "syncPeriod": "77s" });
}

fn list_processes(lab: &Lab) -> Vec<String> {
    lab.hosts().map(|host| host.sh("pgrep --list-full '^(etcd|kube-(api|sche|cont))'; true")).collect()
}

#[test]
#[ignore = "takes twenty minutes: make test-features"]
fn kubeadm_applies_changed_settings_to_one_control_plane_at_a_time() {
    let Some(mut site) = Site::start(Distribution::Kubeadm, &["cp1", "cp2", "cp3"]) else { return };
    configure(&site.lab, |settings| settings["config"]["KubeletConfiguration"]["maxPods"] = 77.into());
    site.carry_bundle();
    let lab = &site.lab;
    apply(lab);
    let read_capacity =
        || kubectl(lab, &["get", "nodes", "--output=jsonpath={.items[*].status.capacity.pods}"]);
    assert_eq!(read_capacity(), "77 77 77");

    configure(lab, add_flags);
    apply(lab);
    is_well(lab, &NODES, &Distribution::Kubeadm.node_version(nix8s_lab::FIRST));
    let flags = [
        "--event-ttl=7m",
        "--kube-api-qps=77",
        "--terminated-pod-gc-threshold=77",
        "--heartbeat-interval=177",
    ];
    let processes = list_processes(lab);
    assert!(processes.iter().all(|running| flags.iter().all(|flag| running.contains(flag))), "{processes:?}");
    for host in lab.hosts() {
        let certificate = format!(
            "openssl s_client -connect {}:6443 </dev/null 2>/dev/null | openssl x509 -noout -text",
            host.address()
        );
        assert!(sh(lab, &certificate).contains("DNS:api.example.com"), "{}", host.name());
    }
    assert_eq!(read_capacity(), "110 110 110", "a removed setting of the kubelet returns to its default");
    let published = kubectl(
        lab,
        &[
            "get",
            "configmap",
            "--namespace=kube-system",
            "kubeadm-config",
            "kube-proxy",
            "--output=jsonpath={.items[*].data}",
        ],
    );
    assert!(published.contains("event-ttl") && published.contains("syncPeriod: 1m17s"), "{published}");

    configure(lab, |settings| {
        add_flags(settings);
        settings["config"]["encryptionAlgorithm"] = "ECDSA-P256".into();
    });
    let plan = sh(lab, "nix8s plan 2>&1 || true");
    assert!(plan.contains("`kubeadm.config.encryptionAlgorithm`") && !plan.contains("drain"), "{plan}");

    set(lab, "gates", "{ soak: 2s, timeout: 20s, retries: 1 }");
    configure(lab, |settings| {
        add_flags(settings);
        settings["config"]["apiServer"]["extraArgs"][0]["value"] = "soon".into();
    });
    let output = nix8s(lab, &["apply", "--yes"], 6);
    assert!(output.contains("kube-apiserver did not become ready") && output.contains("soon"), "{output}");
    let unchanged = list_processes(lab).into_iter().zip(&processes).filter(|(now, before)| now == *before);
    assert_eq!(unchanged.count(), 2);
    configure(lab, add_flags);
    apply(lab);
    is_well(lab, &NODES, &Distribution::Kubeadm.node_version(nix8s_lab::FIRST));
}
