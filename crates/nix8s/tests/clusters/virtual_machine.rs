//! A cluster in a real virtual machine that the real Lima creates, from `nix8s lima up` to a Ready node, and after it was switched off.

use std::fs;
use std::process::Command;
use std::process::Output;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::real::DISABLE_LEADER_ELECTION;
use crate::real::text;

/// What `nix/nixos/lima.nix` does on NixOS.
const BOOT: &str = include_str!("../../../../nix/nixos/lima-boot.sh");
const SERVICE: &str = "[Unit]\nWants=dev-disk-by\\x2dlabel-cidata.device\nAfter=dev-disk-by\\x2dlabel-cidata.device\n[Service]\nType=oneshot\nRemainAfterExit=yes\nEnvironment=PATH=/usr/bin:/usr/sbin\n\
    ExecStart=/run/current-system/sw/bin/lima-boot\n[Install]\nWantedBy=multi-user.target\n";
const ACTIVATION: &str = "id lima > /dev/null 2>&1 || useradd --create-home --shell /bin/bash lima
    echo 'lima ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/lima
    echo 'AuthorizedKeysFile .ssh/authorized_keys /etc/ssh/nix8s_authorized_keys' > /etc/ssh/sshd_config.d/nix8s.conf
    printf '[Match]\\nType=ether\\n[Network]\\nDHCP=yes\\nAddress=192.168.104.101/24\\n[DHCPv4]\\nClientIdentifier=mac\\n' > /etc/systemd/network/05-lima.network
    touch /etc/cloud/cloud-init.disabled";

/// Runs nix8s as a user, and prints its output.
fn run(lab: &Lab, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
    command.args(args).current_dir(lab.home().join("flake"));
    let output = lab.as_user(&command).output().unwrap();
    println!("{args:?}\n{}", text(&output));
    output
}

/// Runs a command that has to succeed.
#[track_caller]
fn nix8s(lab: &Lab, args: &[&str]) -> String {
    let output = run(lab, args);
    assert_eq!(output.status.code(), Some(0), "{args:?}");
    text(&output)
}

#[test]
#[ignore = "takes many minutes: make test-features"]
fn a_virtual_machine_of_lima_becomes_a_cluster_and_can_be_switched_off() {
    let Some((lab, image)) = Lab::with_virtual_machines_or_skip(FIRST) else { return };
    let version = Distribution::K3s.version(FIRST);
    let machine = json!({
        "kubernetes": { "distribution": "k3s", "role": "control-plane", "address": "192.168.104.101" },
        "activation": format!("{ACTIVATION}\n{DISABLE_LEADER_ELECTION}"),
        "units": { "lima-boot.service": SERVICE },
        "programs": ["lima-boot"],
    });
    let flake = lab.write_flake(
        &json!({ "prod": { "versions": [version], "machines": { "prod-cp1": machine } } }).to_string(),
    );
    fs::write(flake.join("programs/lima-boot"), BOOT).unwrap();
    let settings: Value = serde_json::from_str(nix8s_lab::SETTINGS).unwrap();
    let configuration = json!({
        "nodes": { "vm": { "role": "control-plane", "install": { "disk": "/dev/vda" } } },
        "clusters": { "prod": {
            "version": version,
            "distribution": "k3s",
            "k3s": settings["k3s"]["k3s"],
            "gates": { "soak": "2s" },
            "members": { "cp1": { "node": "vm", "ip": "192.168.104.101" } },
        } },
        "provisioning": { "lima": { "cpus": 2, "memory": "4GiB", "disk": "12GiB", "image": image } },
    });
    fs::write(flake.join("nix8s.yaml"), configuration.to_string()).unwrap();
    nix8s(&lab, &["init", "../other"]);
    nix8s(&lab, &["secrets", "generate"]);
    nix8s(&lab, &["lima", "up", "--yes"]);
    let ready = |lab: &Lab| {
        let mut kubectl = Command::new("timeout");
        let kubeconfig = lab.home().join(".local/state/nix8s/prod/k8s/kubeconfig");
        // `kubectl wait` gives up at once while the API server is starting.
        let wait = "until kubectl wait --for=condition=Ready node/prod-cp1; do sleep 5; done";
        kubectl.args(["10m", "sh", "-c", wait]).env("KUBECONFIG", kubeconfig);
        let output = lab.operator(&kubectl).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    };
    ready(&lab);
    nix8s(&lab, &["lima", "down"]);
    assert!(nix8s(&lab, &["lima", "status"]).contains("stopped"));
    nix8s(&lab, &["lima", "up", "--yes"]);
    ready(&lab);
    // While Kubernetes starts its pods, the emulated machine can be too busy to answer a probe in time.
    assert!((0..20).any(|_| run(&lab, &["plan", "--detailed-exitcode"]).status.success()));
}
