//! NICO's resources as its documents print them, with a flake that runs real k3s and keepalived and knows nothing about nix8s.

use std::process::Command;

use nix8s_lab::Lab;

use crate::Management;
use crate::git;

const CLUSTER: &str = "kubernetesclusters/prod";

struct Hold;
impl Drop for Hold {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::thread::park();
        }
    }
} // TEMP

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_cluster_of_a_plain_flake_is_created_updated_scaled_and_deleted() {
    let Some(lab) = Lab::with_nixos_or_skip(&["cp1", "w1", "cp2"]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let _git = publish_flake(&lab, &management);
    let _operator = management.operator_with("real", &["--unattended"]);
    let _hold = Hold; // TEMP
    for host in lab.hosts() {
        let (name, address) = (host.name(), host.address());
        let role = if name == "w1" { "worker" } else { "control-plane" };
        let machine = format!(
            "apiVersion: nio.homystack.com/v1alpha1\nkind: Machine\nmetadata: {{ name: {name}, labels: {{ role: {role} }} }}\n\
             spec: {{ hostname: {name}.local, ipAddress: {address}, sshUser: root, sshKeySecretRef: {{ name: keys }} }}"
        );
        management.apply(&machine).unwrap();
    }
    management.wait_until("machines/cp1", ".status.discoverable");
    let list_nodes = || {
        management.script("kubectl get secret prod-kubeconfig -o jsonpath={.data.kubeconfig} | base64 -d >prod; kubectl --kubeconfig=prod get nodes -o name | xargs")
    };
    let (cp1, w1) = (lab.host("cp1"), lab.host("w1"));

    converge(&management, "first", [1, 1]);
    assert_eq!(list_nodes(), "node/cp1 node/w1\n");
    assert!(cp1.sh("ip -brief address").contains("10.80.0.100"));
    assert_eq!(w1.read("/etc/machine-key"), std::fs::read_to_string(lab.home().join(".ssh/id_ed25519")).ok());

    management.script("sed -i s/first/second/ flake/nix/nodes/common.nix");
    git::tag(&lab, "second");
    converge(&management, "second", [1, 1]);
    assert_eq!([&cp1, &w1].map(|host| host.sh("cat /etc/release")), ["second"; 2]);
    let log = std::fs::read_to_string(lab.home().join("real.log")).unwrap();
    assert!(
        log.rfind("w1: switch").unwrap() < log.find("cp1: switch").unwrap()
            && log.contains("reads join-token"),
        "{log}"
    );

    converge(&management, "second", [2, 0]);
    management.wait_until("machines/w1", ".status.claimedBy == null");
    assert_eq!(list_nodes(), "node/cp1 node/cp2\n");
    w1.reboot();
    assert_eq!(w1.sh("systemctl start k3s; systemctl is-active k3s || true"), "inactive");

    management.kubectl(&["delete", CLUSTER, "--timeout=600s"]).unwrap();
    for host in [cp1, lab.host("cp2")] {
        assert!(host.sh("readlink /run/current-system").contains("nixos-system-minimal"));
        assert_eq!(host.read("/var/lib/rancher/k3s/server/token"), None);
        management.wait_until(&format!("machines/{}", host.name()), ".status.hasConfiguration | not");
    }
}

/// Serves designs/nico as the directory `nix` of a repository. The operator refuses local inputs, so nixpkgs comes over HTTP.
fn publish_flake(lab: &Lab, management: &Management<'_>) -> crate::Operator {
    let flake = lab.home().join("flake/nix");
    std::fs::create_dir(lab.home().join("flake")).unwrap();
    assert!(
        Command::new("cp")
            .args(["-r", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/designs/nico")])
            .arg(&flake)
            .status()
            .unwrap()
            .success()
    );
    std::fs::write(flake.join("nodes/hardware.nix"), include_str!("container.nix")).unwrap();
    management.script(
        r"cp project/host.nix flake/nix/nodes; rm .ssh/known_hosts; mkdir inputs
          for input in nixpkgs disko; do tar -cf inputs/$input.tar $input; done
          busybox httpd -p 8419 -h inputs >/dev/null 2>&1
          sed -i 's|path:@\(.*\)@|http://10.80.0.2:8419/\1.tar|' flake/nix/flake.nix",
    );
    let server = git::serve(lab);
    git::tag(lab, "first");
    management.script(git::CREDENTIALS);
    management.add_keys();
    server
}

fn converge(management: &Management<'_>, tag: &str, [control_planes, workers]: [u8; 2]) {
    let cluster = format!(
        "apiVersion: nico.homystack.com/v1alpha1
kind: KubernetesCluster
metadata: {{ name: prod }}
spec:
  gitRepo: {}
  ref: {tag}
  credentialsRef: {{ name: git-http }}
  configurationSubdir: nix
  controlPlane: {{ machineSelector: {{ matchLabels: {{ role: control-plane }} }}, count: {control_planes} }}
  dataPlane: {{ machineSelector: {{ matchLabels: {{ role: worker }} }}, count: {workers} }}",
        git::HTTP
    );
    management.apply(&cluster).unwrap();
    let commit = management.script(&format!("git -C flake rev-parse {tag}"));
    management.wait_within(
        "900",
        &format!("machines/cp{control_planes}"),
        &format!(".status.appliedCommit == {:?}", commit.trim()),
    );
    management.wait_until(CLUSTER, r#".status.phase == "Ready""#);
}
