//! `doctor`, `status` and `kubeconfig` for a running cluster, and what another computer does to the cluster.

use std::fs::File;
use std::path::Path;
use std::process::Child;
use std::time::Duration;

use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::created;
use crate::kubeconfig;
use crate::real::command;
use crate::real::edit;
use crate::real::json;
use crate::real::kubectl;
use crate::real::nix8s;

#[test]
fn a_running_cluster_is_reachable_and_its_health_checks_pass() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    lab.write_k3s_cluster(&[]);
    // One check of the user on this computer, and one on the machine.
    let checks =
        r#"[{ run: 'kubectl get node "$NODE"' }, { run: [systemctl, is-active, k3s.service], where: node }]"#;
    edit(&lab, |text| text.replace("soak: 2s", &format!("soak: 2s, script: {checks}")));
    created::install(&lab, "tofu");
    let diagnosis = json(&lab, &["doctor", "-o", "json"]);
    let findings = diagnosis["clusters"][0]["findings"].as_array().unwrap();
    let about = |check: &str| {
        let found = findings.iter().find(|finding| finding["check"] == check && finding["machine"].is_null());
        found.map(|finding| format!("{}: {}", finding["verdict"], finding["text"])).unwrap_or_default()
    };
    let address = lab.host("cp1").address().to_owned();
    assert!(
        about("port").contains(&format!("the API server can be reached at {address}:6443")),
        "{diagnosis}"
    );
    assert!(about("kubeconfig").contains("its certificate expires on 20"), "{diagnosis}");
    assert!(about("certs").contains("the first certificate expires on 20"), "{diagnosis}");
    let certificates = nix8s(&lab, &["certs", "check"], 0);
    assert!(certificates.contains("The certificate authority of prod expires on 20"), "{certificates}");
    let gates = nix8s(&lab, &["status", "--probe", "-v"], 0);
    let own = ["passed     kubectl get node", "passed     systemctl is-active k3s.service"];
    for gate in ["passed     installed", "passed     Ready", "passed     etcd"].iter().chain(&own) {
        assert!(gates.contains(gate), "{gates}");
    }
    edit(&lab, |text| text.replace("is-active, k3s.service", "is-active, no-such.service"));
    let gates = nix8s(&lab, &["status", "--probe", "-v"], 1);
    assert!(gates.contains("systemctl is-active no-such.service") && gates.contains("inactive"), "{gates}");
    edit(&lab, |text| text.replace("is-active, no-such.service", "is-active, k3s.service"));
    rule_11_another_computer_is_waited_for(&lab);
    kubeconfig::check_fetching(&lab);
}

/// `apply` changes nothing while another computer changes the cluster. It goes on when that one has ended, or has been silent for a
/// minute.
fn rule_11_another_computer_is_waited_for(lab: &Lab) {
    let renewed = |time: &str| {
        let holder = "office/0123456789abcdef";
        let spec = format!(r#"{{ "spec": {{ "holderIdentity": "{holder}", "renewTime": {time} }} }}"#);
        kubectl(
            lab,
            &["patch", "lease", "nix8s", "--namespace=kube-system", "--type=merge", "--patch", &spec],
        );
    };
    let tier = || kubectl(lab, &["get", "node", "prod-cp1", "--output=jsonpath={.metadata.labels.tier}"]);
    edit(lab, |text| text.replace("labels: { ", "labels: { tier: none, "));
    let path = lab.home().join("apply.log");
    let read_log = || std::fs::read_to_string(&path).unwrap();
    for (before, after, ends) in [("none", "front", true), ("front", "back", false)] {
        renewed(r#""2026-01-31T12:00:00.000000Z""#);
        edit(lab, |text| text.replace(&format!("tier: {before}"), &format!("tier: {after}")));
        let mut running =
            begun_until(lab, &["apply", "--yes"], &path, "nix8s on office is changing this cluster");
        assert_ne!(tier(), after);
        if ends {
            renewed("null");
        }
        assert!(running.wait().unwrap().success(), "{}", read_log());
        assert_eq!(tier(), after, "{}", read_log());
    }
    // So do commands that change machines without a plan. There is no colmena here, which this one finds out afterwards.
    renewed(r#""2026-01-31T12:00:00.000000Z""#);
    let waits = "nix8s on office is changing prod: waiting for it to finish";
    let mut running = begun_until(lab, &["hive", "deploy"], &path, waits);
    renewed("null");
    running.wait().unwrap();
    assert!(read_log().contains("colmena is not installed"), "{}", read_log());
}

/// Begins a command whose output goes to a file, and returns when it contains these words.
fn begun_until(lab: &Lab, args: &[&str], log: &Path, words: &str) -> Child {
    let file = File::create(log).unwrap();
    let mut command = command(lab, args);
    let mut running = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
    let read_log = || std::fs::read_to_string(log).unwrap();
    while !read_log().contains(words) {
        assert!(running.try_wait().unwrap().is_none(), "{}", read_log());
        std::thread::sleep(Duration::from_millis(100));
    }
    running
}
