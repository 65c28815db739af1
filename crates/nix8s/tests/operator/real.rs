//! A cluster of hosts with real k3s, as a resource: it becomes Ready, its kubeconfig works, and its machines are released.

use std::process::Command;
use std::process::Stdio;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::Management;
use crate::Operator;
use crate::system::SERVE;

/// The configuration of the flake: that of its `cluster.nix`, which the operator writes.
const CONFIGURATION: &str = r#"
      nix8s =
        let
          cluster = import ./cluster.nix;
          member = role: machine: {
            inherit (machine) name;
            value = { inherit role; inherit (machine) ip; install.disk = "/dev/sda"; };
          };
          members = map (member "control-plane") cluster.controlPlane ++ map (member "worker") cluster.workers;
        in
        {
          provisioning.nixos-anywhere = { };
          clusters.prod = (builtins.fromJSON (builtins.readFile ./settings.json)).k3s // {
            version = "VERSION";
            gates.soak = "2s";
            upgrade.pause = "0s";
            members = builtins.listToAttrs members;
          };
        };
"#;

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_cluster_of_hosts_becomes_ready_and_releases_them() {
    let names = ["cp1", "cp2", "cp3", "w1", "w2"];
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &names) else { return };
    let Some(management) = Management::install(&lab) else { return };
    // A flake with the systems of the lab's toy NixOS, and a configuration.
    let flake = lab.cluster(&[]);
    std::fs::remove_file(flake.join("nix8s.yaml")).unwrap();
    let text = std::fs::read_to_string(flake.join("flake.nix")).unwrap();
    let own = CONFIGURATION.replace("VERSION", &Distribution::K3s.version(FIRST));
    let (before, after) = text.split_once("      nix8sSystems = ").unwrap();
    std::fs::write(flake.join("flake.nix"), format!("{before}{own}      nix8sSystems = {after}")).unwrap();
    std::fs::write(flake.join("settings.json"), nix8s_lab::SETTINGS).unwrap();
    let mut serve = lab.operator(Command::new("sh").args(["-euc", SERVE]));
    let _git = Operator { process: serve.stdin(Stdio::null()).stderr(Stdio::null()).spawn().unwrap() };
    let _operator = management.operator_with("real", &[]);
    management.add_keys();
    for host in lab.hosts() {
        management.apply(&management.machine(&format!("prod-{}", host.name()), &host)).unwrap();
    }
    management
        .apply(
            "{ apiVersion: nico.homystack.com/v1alpha1, kind: KubernetesCluster, metadata: { name: prod }, spec: {
               gitRepo: 'git://127.0.0.1/flake', controlPlane: { machines: [prod-cp1, prod-cp2, prod-cp3] },
               dataPlane: { machines: [prod-w1, prod-w2] } } }",
        )
        .unwrap();
    management.wait_within("600", "kubernetesclusters/prod", r#".status.phase == "Ready""#);

    // With the kubeconfig of the Secret, as its user would.
    let script = "kubectl get secret prod-kubeconfig --output=jsonpath='{.data.kubeconfig}' | base64 -d > prod.kubeconfig
        kubectl --kubeconfig=prod.kubeconfig wait --for=condition=Ready --timeout=60s node --all";
    let ready = management.script(script);
    assert_eq!(ready.lines().filter(|line| line.contains("condition met")).count(), names.len(), "{ready}");

    management.kubectl(&["delete", "kcluster/prod", "--timeout=300s"]).unwrap();
    for host in lab.hosts() {
        assert_ne!(host.sh("systemctl is-active k3s.service || true").trim(), "active", "{}", host.name());
        assert_eq!(host.sh("ls -A /var/lib/rancher/k3s/server 2> /dev/null || true"), "", "{}", host.name());
    }
}
