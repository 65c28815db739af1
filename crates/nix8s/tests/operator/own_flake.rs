//! NICO's resources as its documents print them, with a flake that runs real k3s and keepalived and knows nothing about nix8s.

use std::process::Command;

use nix8s_lab::Lab;

use crate::Management;
use crate::git;

const CLUSTER: &str = "kubernetesclusters/prod";

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_cluster_of_a_plain_flake_is_created_updated_scaled_and_deleted() {
    let Some(lab) = Lab::with_nixos_or_skip(&["cp1", "w1", "cp2"]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let _git = publish_flake(&lab, &management);
    let _operator = management.operator_with("real", &["--unattended"]);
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
    assert_eq!(w1.sh("systemctl start k3s; systemctl is-active k3s || true"), "inactive");

    management.kubectl(&["delete", CLUSTER, "--timeout=600s"]).unwrap();
    for host in [cp1, lab.host("cp2")] {
        assert!(host.sh("readlink /run/current-system").contains("nixos-system-minimal"));
        assert_eq!(host.read("/var/lib/rancher/k3s/server/token"), None);
        management.wait_until(&format!("machines/{}", host.name()), ".status.hasConfiguration | not");
    }
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn the_command_line_adopts_a_running_cluster_of_a_plain_flake_and_rolls_back_a_bad_commit() {
    let Some(lab) = Lab::with_nixos_or_skip(&["cp1", "w1"]) else { return };
    copy_flake(&lab);
    let run = |script: &str| {
        let script = format!(
            "exec 2>&1; cd ~/flake/nix; nix8s() {{ {} \"$@\"; }}\n{script}",
            env!("CARGO_BIN_EXE_nix8s")
        );
        let output = lab.operator(Command::new("bash").args(["-euc", &script])).output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{script}: {stdout}");
        stdout
    };
    run(
        r#"git init --quiet; mv cluster.nix hosts.nix; sed -i "s/cluster.nix/hosts.nix/; s|@\(.*\)@|$(realpath ~)/\1|" flake.nix
        echo own-token >join-token; touch machine-ssh-private-key
        sed -i "1a users.users.root.openssh.authorizedKeys.keys = [ \"$(cat ~/.ssh/id_ed25519.pub)\" ];" nodes/common.nix; git add --all
        for host in cp1 w1; do
          paths=$(nix --extra-experimental-features 'nix-command flakes' build --no-link --print-out-paths .#nixosConfigurations.$host.config.system.build.{diskoScript,toplevel})
          nixos-anywhere --store-paths $paths --copy-host-keys --no-substitute-on-destination --phases disko,install,reboot root@$host
        done
        timeout 300 sh -c 'until ssh cp1 KUBECONFIG=/etc/rancher/k3s/k3s.yaml kubectl wait --for=condition=Ready node/cp1 node/w1; do sleep 2; done'"#,
    );
    let list_uids = "ssh cp1 KUBECONFIG=/etc/rancher/k3s/k3s.yaml kubectl get nodes --output=custom-columns=:metadata.uid";
    let before = run(list_uids);

    run(
        "mkdir nix8s.d; echo 'clusters: { default: { gates: { soak: 2s, timeout: 1m, retries: 1 } } }' >nix8s.d/gates.yaml",
    );
    let output = run("sed -i s/first/second/ nodes/common.nix; nix8s secrets generate; nix8s apply --yes");
    assert!(
        output.rfind("w1: switch") < output.rfind("cp1: switch") && !output.contains("erasing"),
        "{output}"
    );
    assert_eq!(run(list_uids), before);

    let output = run(
        r#"sed -i s/second/third/ nodes/common.nix; sed -i '/role =/a extraFlags = "--no-such-flag";' nodes/worker.nix; ! nix8s apply --yes"#,
    );
    assert!(lab.hosts().all(|host| host.sh("cat /etc/release") == "second"), "{output}");
    run(
        "ssh cp1 KUBECONFIG=/etc/rancher/k3s/k3s.yaml kubectl wait --for=condition=Ready --timeout=2m node/w1",
    );
}

/// Copies designs/nico to ~/flake/nix, and adapts its systems to the lab.
fn copy_flake(lab: &Lab) {
    let flake = lab.home().join("flake/nix");
    std::fs::create_dir(lab.home().join("flake")).unwrap();
    let design = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/designs/nico");
    assert!(Command::new("cp").args(["-r", design]).arg(&flake).status().unwrap().success());
    std::fs::write(flake.join("nodes/hardware.nix"), include_str!("container.nix")).unwrap();
    std::fs::copy(lab.home().join("project/host.nix"), flake.join("nodes/host.nix")).unwrap();
}

/// Serves designs/nico as the directory `nix` of a repository. The operator refuses local inputs, so nixpkgs comes over HTTP.
fn publish_flake(lab: &Lab, management: &Management<'_>) -> crate::Operator {
    copy_flake(lab);
    management.script(
        r"rm .ssh/known_hosts; mkdir inputs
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
