//! `kubeadm config validate` accepts the files that systems pass to kubeadm: the program in `$NIX8S_KUBEADM`, or the
//! lab's kubeadm. The scripts that run next to it find etcd.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use nix8s_core::tool::kubeadm;
use serde_json::json;

use super::evaluate;
use super::report_skipped;

/// The files of clusters with few and with many settings, at the version of this kubeadm.
const FILES: &str = r#"
  let
    t = import (root + "/nix/tests/harness.nix") { inherit nixpkgs disko lib; };
    package = {
      type = "derivation";
      name = "kubernetes";
      outPath = "/nix/store/00000000000000000000000000000000-kubernetes";
      inherit (given) version;
    };
    cluster = {
      distribution = "kubeadm";
      version = lib.versions.majorMinor given.version;
      kubeadm = { inherit package; };
    };
    files = more: (t.config (more // { cluster = lib.recursiveUpdate cluster (more.cluster or { }); })).nix8s.kubeadm.files;
  in {
    little = files { };
    worker = files (t.worker { });
    much = files {
      cluster = {
        domain = "k.example.com";
        ha = { vip = "10.0.0.5"; mode = "haproxy"; };
        network = { podCidr = "10.244.0.0/16"; serviceCidr = "10.96.0.0/16"; };
        kubeadm = {
          disable = [ "kube-proxy" "coredns" ];
          extraArgs.control-plane = [ "--v=2" ];
          config = {
            KubeletConfiguration.maxPods = 220;
            controllerManager.extraArgs = [ { name = "bind-address"; value = "0.0.0.0"; } ];
          };
        };
      };
      member.kubernetes = { labels.pool = "general"; taints = [ "x=y:NoExecute" "z:NoSchedule" ]; };
    };
    cozystack = files { cluster.cozystack = { enable = true; host = "example.com"; }; };
  }
"#;

/// The output of etcdctl 3.4 for two members.
const MEMBERS: &str = r#"[{"Endpoint":"https://10.0.0.11:2379","Status":{"header":{"cluster_id":1,"member_id":2,"revision":1,"raft_term":2},"version":"ONE","dbSize":20480,"leader":3}},{"Endpoint":"https://10.0.0.12:2379","Status":{"header":{"cluster_id":1,"member_id":3,"revision":1,"raft_term":2},"version":"OTHER","dbSize":20480,"leader":3}}]"#;

#[test]
fn kubeadm_upgrades_etcd_only_from_a_safe_version() {
    let directory = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().expect("it is in the directory")).expect("it can be made");
        std::fs::write(path, text).expect("it can be written");
    };
    let manifest = "metadata:\n  annotations:\n    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.11:2379\n";
    write("manifests/etcd.yaml", manifest);
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../nix/distributions/kubeadm/etcd/goes-on.sh");
    let script = std::fs::read_to_string(script).expect("it is there");
    write("goes-on.sh", &script.replace("/etc/kubernetes", &directory.path().display().to_string()));
    let goes_on = |one: &str, other: &str, status: u8| {
        let members = MEMBERS.replace("ONE", one).replace("OTHER", other);
        let asked = "case $1 in --endpoints=https://10.0.0.11:2379) ;; *) exit 9 ;; esac";
        // bash prefers functions to programs.
        let etcdctl = format!("() {{ {asked}; echo '{members}'; return {status}; }}");
        let mut bash = Command::new("bash");
        bash.arg(directory.path().join("goes-on.sh"))
            .env("IMAGE", "registry/etcd:3.5.27")
            .env("BASH_FUNC_etcdctl%%", etcdctl);
        let ran = bash.output().expect("bash is there");
        (ran.status.success(), String::from_utf8_lossy(&ran.stderr).into_owned())
    };
    if !Command::new("jq").arg("--version").output().is_ok_and(|output| output.status.success()) {
        return report_skipped("there is no jq on the PATH");
    }
    for (one, other) in [("3.5.26", "3.5.27"), ("3.6.5", "3.5.31"), ("3.6.0-rc.1", "3.7.0")] {
        assert_eq!(goes_on(one, other, 0), (true, String::new()), "{one}, {other}");
    }
    let (is_safe, output) = goes_on("3.5.27", "3.5.21", 0);
    assert!(
        !is_safe && output.contains("https://10.0.0.12:2379 has 3.5.21. On one control plane"),
        "{output}"
    );
    assert!(!goes_on("3.4.23", "3.6.5", 0).0);
    // The state of a member that does not answer is unknown.
    assert!(!goes_on("3.5.27", "3.5.27", 1).0);
}

fn validate(program: &Path, file: &Path) -> Result<(), String> {
    let mut command = Command::new(program);
    let output = command.args(["config", "validate", "--config"]).arg(file).output().expect("it was there");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    // Unknown fields only cause a warning.
    if output.status.success() && !stderr.contains("unknown field") { Ok(()) } else { Err(stderr) }
}

#[test]
fn kubeadm_accepts_what_it_is_given() {
    let Some(_) = super::inputs() else { return };
    let named = std::env::var_os("NIX8S_KUBEADM").map(PathBuf::from);
    let program = match named.map_or_else(nix8s_lab::build_kubeadm, Ok) {
        Ok(program) => program,
        Err(why) => {
            return report_skipped(&format!("$NIX8S_KUBEADM names no kubeadm, and the lab has none: {why}"));
        }
    };
    let output = Command::new(&program).args(["version", "--output=short"]).output().expect("kubeadm runs");
    let version = String::from_utf8_lossy(&output.stdout).trim().trim_start_matches('v').to_owned();
    let Some(clusters) = evaluate(&json!({ "version": version }), FILES) else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path().join("kubeadm.yaml");
    let join = [
        "10.0.0.11:6443",
        "--token",
        "abcdef.0123456789abcdef",
        "--discovery-token-ca-cert-hash",
        "sha256:7c1f0e5b9a7c1f0e5b9a7c1f0e5b9a7c1f0e5b9a7c1f0e5b9a7c1f0e5b9a7c1f",
    ];
    for (cluster, files) in clusters.as_object().expect("a map") {
        for (name, text) in files.as_object().expect("a map") {
            let text = text.as_str().expect("a string");
            let text = match name.as_str() {
                "kubeadm-join.json" => {
                    kubeadm::render_join_configuration(&join, Some(text)).expect("it is JSON")
                }
                // It is a part of kubeadm.yaml.
                "kubelet.json" => continue,
                _ => text.to_owned(),
            };
            std::fs::write(&at, &text).expect("it can be written");
            let validated = validate(&program, &at);
            assert_eq!(validated, Ok(()), "{cluster}, {name}:\n{text}");
        }
    }
    std::fs::write(
        &at,
        r#"{"apiVersion":"kubeadm.k8s.io/v1beta4","kind":"InitConfiguration","nodeName":"x"}"#,
    )
    .expect("it can be written");
    assert!(validate(&program, &at).is_err(), "it accepts anything");
}

const SNAPSHOT: &str = r#"
  let
    t = import (root + "/nix/tests/harness.nix") { inherit nixpkgs disko lib; };
    cluster = {
      distribution = "kubeadm";
      etcd.snapshot = { interval = "6h"; dir = given.directory; };
    };
  in (t.config { inherit cluster; }).systemd.services.nix8s-etcd-snapshot.script
"#;

/// With an advertised IPv6 address, kubeadm's etcd listens only on the IPv6 loopback address.
#[test]
fn snapshots_are_made_whichever_loopback_etcd_listens_on() {
    let directory = tempfile::tempdir().expect("a directory");
    let (root, kept) = (directory.path().join("root"), directory.path().join("kept"));
    let Some(script) = evaluate(&json!({ "directory": kept }), SNAPSHOT) else { return };
    let script = script.as_str().expect("a string");
    let find = format!("etcd_find {}", root.display());
    assert!(script.contains("etcd_find \"\""), "{script}");
    let keys = root.join("etc/kubernetes/pki/etcd");
    std::fs::create_dir_all(&keys).expect("a directory");
    std::fs::write(keys.join("ca.crt"), "").expect("it can be written");
    let program = |name: &str, text: &str| {
        let at = directory.path().join(name);
        std::fs::write(&at, format!("#!/bin/sh\n{text}\n")).expect("it can be written");
        std::fs::set_permissions(&at, PermissionsExt::from_mode(0o755)).expect("the test made the file");
    };
    program("curl", "for url; do :; done; case $url in \"https://$LISTENS/\"*) ;; *) exit 7 ;; esac");
    program("etcdctl", "for file; do :; done; echo \"$1\" >\"$file\"");
    for listens in ["127.0.0.1:2379", "[::1]:2379"] {
        let path = format!("{}:{}", directory.path().display(), std::env::var("PATH").expect("there is one"));
        let mut sh = Command::new("sh");
        sh.args(["-e", "-c", &script.replace("etcd_find \"\"", &find)]);
        let output = sh.env("PATH", path).env("LISTENS", listens).output().expect("there is a shell");
        assert!(output.status.success(), "{listens}: {}", String::from_utf8_lossy(&output.stderr));
        let files = std::fs::read_dir(&kept).expect("it was made");
        let files: Vec<_> = files.map(|file| file.expect("it can be read").path()).collect();
        assert_eq!(files.len(), 1, "{files:?}");
        let made = std::fs::read_to_string(&files[0]).expect("it is there");
        assert_eq!(made, format!("--endpoints=https://{listens}\n"));
        std::fs::remove_file(&files[0]).expect("it is there");
    }
}
