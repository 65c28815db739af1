//! Clusters that start with one machine.

use std::time::Duration;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::VERSIONS;

use crate::api::Watch;
use crate::real::WELL;
use crate::real::apply;
use crate::real::edit;
use crate::real::install;
use crate::real::is_well;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::run_everywhere;
use crate::removal::is_clean;

/// Pods move away from a paused machine, and plans do not touch it until the pause ends.
#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn a_machine_is_paused_and_a_cluster_is_taken_down() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.cluster(&[]);
    install(&lab, Distribution::K3s);
    // A pod that may run on a cordoned node, and on no other than this: whenever it is evicted, it returns.
    run_everywhere(&lab, "Deployment", "agent", "nodeName: prod-w1");
    kubectl(&lab, &["wait", "deployment/agent", "--for=condition=Available", "--timeout=120s"]);
    nix8s(&lab, &["node", "drain", "w1", "--timeout", "3m"], 0);
    kubectl(&lab, &["delete", "deployment/agent"]);
    let closed = || kubectl(&lab, &["get", "node", "prod-w1", "--output=jsonpath={.spec.unschedulable}"]);
    assert_eq!(closed(), "true");
    lab.cluster(&[("w1", r#""release": "26.11""#)]);
    nix8s(&lab, &["apply", "--yes"], 0);
    let w1 = lab.host("w1");
    assert_eq!(
        (closed().as_str(), w1.sh("cat /run/current-system/nixos-version").as_str()),
        ("true", "26.05")
    );
    nix8s(&lab, &["node", "undrain", "w1"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(w1.sh("cat /run/current-system/nixos-version"), "26.11");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));

    // Kubernetes is removed from a worker by hand, and its Node stays.
    w1.sh("systemctl stop k3s; /run/current-system/sw/bin/k3s-killall.sh; rm -rf /var/lib/rancher/k3s /etc/rancher");
    lab.kubernetes().wait_until("/api/v1/nodes", &format!("{WELL} == [\"prod-cp1\"]"));
    nix8s(&lab, &["apply", "--yes"], 0);
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));

    let said = nix8s(&lab, &["destroy", "prod"], 4);
    assert!(said.contains("prod-cp1") && said.contains("prod-w1"), "{said}");
    nix8s(&lab, &["destroy", "prod", "--confirm", "prod"], 0);
    lab.hosts().for_each(|host| is_clean(&host));
}

/// The configuration without these members.
pub fn without(configuration: &str, hosts: &[&str]) -> String {
    let is_gone = |line: &&str| !hosts.iter().any(|host| line.contains(&format!(" {host}: ")));
    configuration.lines().filter(is_gone).map(|line| format!("{line}\n")).collect()
}

#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn one_server_becomes_three() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "cp2", "cp3"]) else { return };
    let version = Distribution::K3s.version(FIRST);
    lab.cluster(&[]);
    let mut all = String::new();
    edit(&lab, |configuration| {
        all.clone_from(&configuration);
        without(&configuration, &["cp2", "cp3"])
    });
    install(&lab, Distribution::K3s);
    is_well(&lab, &["prod-cp1"], &version);
    edit(&lab, |_| all);
    let watch = Watch::begin(&lab);
    nix8s(&lab, &["apply", "--yes"], 0);
    watch.was_answered();
    is_well(&lab, &["prod-cp1", "prod-cp2", "prod-cp3"], &version);
    // Until an API server answers at the new address, the cluster is observed and used at its current ones.
    edit(&lab, |configuration| {
        configuration.replace("    members:\n", "    ha: { mode: external, vip: 10.80.0.6 }\n    members:\n")
    });
    let plan = nix8s(&lab, &["plan"], 0);
    assert!(!plan.contains("unknown"), "{plan}");
    assert_eq!(kubectl(&lab, &["get", "nodes", "--output=name"]).lines().count(), 3);
}

/// With one control plane, the plan announces how long the API is away.
fn is_away_no_longer_than_announced(distribution: Distribution) {
    let releases = &VERSIONS[..2];
    let Some(lab) = Lab::with_kubernetes_or_skip(releases, &["cp1", "w1"]) else { return };
    let [before, after] = [0, 1].map(|release| distribution.version(releases[release]));
    lab.cluster_of(distribution, releases[0], &[]);
    install(&lab, distribution);
    is_well(&lab, &["prod-cp1", "prod-w1"], &before);
    // There is no place for a new pod while the control plane is drained.
    kubectl(&lab, &["taint", "node", "prod-w1", "example.com/gpu=yes:NoSchedule"]);
    edit(&lab, |configuration| configuration.replace(&before, &after) + "policy: { interrupt: true }\n");
    let plan = nix8s(&lab, &["plan"], 0);
    let announced = plan.lines().find(|line| line.contains("the API does not answer")).expect(&plan);
    let words: Vec<&str> = announced.split(' ').collect();
    let minutes = words.windows(2).find(|pair| pair[1].starts_with("minutes")).expect(announced)[0];
    let watch = Watch::begin(&lab);
    nix8s(&lab, &["apply", "--yes"], 0);
    let away = watch.longest_outage();
    println!("the API was away for {} s, and {minutes} minutes were announced", away.as_secs());
    let limit = Duration::from_secs(60 * minutes.parse::<u64>().unwrap());
    assert!(away < limit, "{away:?}, and {announced}");
    is_well(&lab, &["prod-cp1", "prod-w1"], &after);
}

#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn an_upgrade_of_the_only_server_of_k3s_takes_no_longer_than_announced() {
    is_away_no_longer_than_announced(Distribution::K3s);
}

#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn an_upgrade_of_the_only_control_plane_of_kubeadm_takes_no_longer_than_announced() {
    is_away_no_longer_than_announced(Distribution::Kubeadm);
}

#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn a_control_plane_of_kubeadm_alone_runs_pods_when_the_configuration_says_so() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    lab.cluster_of(Distribution::Kubeadm, FIRST, &[]);
    let (version, address) = (Distribution::Kubeadm.version(FIRST), lab.host("cp1").address().to_owned());
    let runs = format!(
        r#""distribution": "kubeadm", "role": "control-plane", "address": "{address}", "open": true"#
    );
    lab.flake(&format!(
        r#"{{ "prod": {{ "versions": ["{version}"], "machines": {{ "prod-cp1": {{ "kubernetes": {{ {runs} }} }} }} }} }}"#
    ));
    edit(&lab, |configuration| {
        configuration.replace("role: control-plane", "role: control-plane, kubernetes: { taints: [] }")
    });
    install(&lab, Distribution::Kubeadm);
    is_well(&lab, &["prod-cp1"], &version);
    // There is no worker to answer for the addresses of Services.
    let labels = kubectl(&lab, &["get", "node", "prod-cp1", "--output=jsonpath={.metadata.labels}"]);
    assert!(labels.contains("control-plane") && !labels.contains("exclude-from-external"), "{labels}");
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: { name: web }\nspec: { containers: [{ name: web, image: \"lab/web:1\" }] }\n";
    apply(&lab, "pod", pod);
    kubectl(&lab, &["wait", "pod/web", "--for=condition=Ready", "--timeout=120s"]);
    edit(&lab, |configuration| configuration.replace("10.80.0.5", "10.80.0.6"));
    let plan = nix8s(&lab, &["plan"], 0);
    assert!(plan.contains("the API of prod is at 10.80.0.5:6443, which kubeadm cannot change"), "{plan}");
}

/// Every certificate of the cluster has expired, those of the kubelets included, which renew theirs only while they run.
#[test]
#[ignore = "takes minutes: make test-clusters ALL=1"]
fn a_cluster_of_kubeadm_that_was_switched_off_for_a_year_comes_back() {
    const EXPIRED: &str = r#"set -eu
        printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v%s\ncertificateValidityPeriod: 10s\n' "$1" > /tmp/short.yaml
        kubeadm certs renew all --config /tmp/short.yaml >&2
        kubeadm kubeconfig user --config /etc/kubernetes/kubeadm.yaml --org system:nodes --client-name system:node:prod-w1 --validity-period 10s |
          sed -n 's/.*client-.*-data: //p' | while read -r data; do echo "$data" | base64 -d; done | tee /var/lib/kubelet/pki/short.pem
        ln -sfn /var/lib/kubelet/pki/short.pem /var/lib/kubelet/pki/kubelet-client-current.pem"#;
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.cluster_of(Distribution::Kubeadm, FIRST, &[]);
    install(&lab, Distribution::Kubeadm);
    let made = lab.host("cp1").run(&["sh", "-c", EXPIRED, "sh", FIRST]);
    assert_eq!(made.code, 0, "{}", made.stderr);
    let take = "printf %s \"$1\" > /var/lib/kubelet/pki/kubelet-client-current.pem";
    assert_eq!(lab.host("w1").run(&["sh", "-c", take, "sh", &made.stdout]).code, 0);
    for host in lab.hosts() {
        host.sh(
            "while openssl x509 -checkend 0 -noout -in /var/lib/kubelet/pki/kubelet-client-current.pem; do sleep 1; done",
        );
        host.reboot();
    }
    let said = nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(said.matches("the certificate of its kubelet had expired").count(), 2, "{said}");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::Kubeadm.version(FIRST));
}
