//! Restarts a kubeadm cluster on one control plane: restores etcd's data and the certificate authorities, or removes the other
//! members from etcd.

use std::fs;
use std::io;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::model::Distribution;
use nix8s_core::tool::on_node::ETCD_SCRIPT;

use super::IS_ONLY_MEMBER_SCRIPT;
use super::RESTART_TIMEOUT;
use super::SNAPSHOT_AT_ONCE;
use super::clean_keeping_data;
use super::restore_authorities;
use super::restore_etcd;
use crate::archive;
use crate::backup::ScratchDirectory;
use crate::error::NodeError;
use crate::failed;
use crate::kubeadm;
use crate::kubeadm::etcd::MANIFEST;
use crate::machine::Machine;
use crate::secrets_key;
use crate::secrets_key::KeyFile;

/// Restores etcd's data and the certificate authorities, from which kubeadm creates everything else.
pub fn restore_backup(machine: &Machine, directory: &ScratchDirectory) -> Result<(), NodeError> {
    clean_keeping_data(machine, Distribution::Kubeadm)?;
    restore_authorities(machine, directory, "/etc/kubernetes/pki")?;
    super::keys::restore_unpacked_files(machine, directory)?;
    // A backup from before the encryption has no key, and the API server would not start without one.
    if secrets_key::is_enabled(machine) && KeyFile::read(machine, Distribution::Kubeadm)?.is_none() {
        secrets_key::create_for_kubeadm(machine)?;
    }
    let (name, url) = read_etcd_member(machine)?;
    let member = [
        format!("--name={name}"),
        format!("--initial-cluster={name}={url}"),
        format!("--initial-advertise-peer-urls={url}"),
    ];
    restore_etcd(machine, &directory.join(archive::ETCD), &machine.resolve_path("/var/lib/etcd"), &member)?;
    let words = [
        "init",
        "--config",
        INIT,
        "--skip-token-print",
        "--ignore-preflight-errors=DirAvailable--var-lib-etcd",
    ];
    kubeadm::init_cluster(machine, &words)
}

/// The machine's configuration for initialising a cluster: JSON documents.
const INIT: &str = "/etc/kubernetes/kubeadm.yaml";

/// The name and the peer address that kubeadm gives to etcd for this machine.
fn read_etcd_member(machine: &Machine) -> Result<(String, String), NodeError> {
    let unclear = || failed(format!("{INIT} does not have this machine's name and address"));
    let text = fs::read_to_string(machine.resolve_path(INIT)).map_err(|error| unclear().because(error))?;
    let documents =
        text.split("\n---\n").filter_map(|text| serde_json::from_str::<serde_json::Value>(text).ok());
    let init =
        documents.into_iter().find(|document| document["kind"] == "InitConfiguration").ok_or_else(unclear)?;
    let name = init["nodeRegistration"]["name"].as_str().ok_or_else(unclear)?;
    let address = init["localAPIEndpoint"]["advertiseAddress"].as_str().ok_or_else(unclear)?;
    let host = if address.contains(':') { format!("[{address}]") } else { address.to_owned() };
    Ok((name.to_owned(), format!("https://{host}:2380")))
}

/// Stops every program that uses etcd's data.
pub fn stop_control_plane(machine: &Machine) -> Result<(), NodeError> {
    kubeadm::ensure_not_running(machine)?;
    machine.run(&["systemctl", "stop", "kubelet.service"])?;
    // containerd has to run, because containers are removed through it. A failure is ignored, because the machine may use another
    // runtime.
    machine.run_for_status(&["systemctl", "start", "containerd.service"])?;
    stop_static_pod(machine, "etcd", "TERM")
}

/// Starts etcd once with `--force-new-cluster` to remove its other members, and then again without the flag.
pub fn reset_etcd_membership(machine: &Machine) -> Result<(), NodeError> {
    let cannot = |error: io::Error| failed(format!("could not change {MANIFEST}")).because(error);
    let text = fs::read_to_string(machine.resolve_path(MANIFEST)).map_err(cannot)?;
    let usual: String = text
        .lines()
        .filter(|line| !line.trim_end().ends_with(FORCE_NEW_CLUSTER))
        .map(|line| format!("{line}\n"))
        .collect();
    let ordered: String = usual.lines().map(add_reset_flags).collect();
    if !usual.lines().any(|line| line.trim_start() == "- etcd") {
        return Err(failed(format!("{MANIFEST} does not start etcd as kubeadm configures it")));
    }
    let begin = |manifest: &str| {
        machine.run(&["systemctl", "stop", "kubelet.service"])?;
        stop_static_pod(machine, "kube-apiserver", "KILL")?;
        stop_static_pod(machine, "etcd", "TERM")?;
        machine.write(MANIFEST, manifest.as_bytes()).map_err(cannot)?;
        machine.run(&["systemctl", "start", "kubelet.service"])
    };
    let outcome = begin(&ordered).and_then(|()| wait_for_etcd(machine, IS_ONLY_MEMBER_SCRIPT));
    begin(&usual)?;
    outcome?;
    wait_for_etcd(machine, IS_HEALTHY_SCRIPT)
}

/// Returns a line of etcd's manifest, followed by the flags that a reset needs there. Each added line ends with
/// [`FORCE_NEW_CLUSTER`], by which it is removed after an interruption.
fn add_reset_flags(line: &str) -> String {
    let (indent, item) = line.split_at(line.len() - line.trim_start().len());
    let snapshot = format!("{indent}- --{SNAPSHOT_AT_ONCE} # only with {FORCE_NEW_CLUSTER}\n");
    match item {
        "- etcd" => format!("{line}\n{indent}- {FORCE_NEW_CLUSTER}\n{snapshot}"),
        // The last value of a flag wins.
        _ if item.starts_with("- --snapshot-count=") => format!("{line}\n{snapshot}"),
        _ => format!("{line}\n"),
    }
}

/// Stops a control plane pod. The pod stays stopped as long as the kubelet is stopped.
///
/// The API server must be killed whenever etcd is restarted. Without etcd, it accepts connections but does not answer, so the
/// kubelet waits a minute before it starts each pod. If the connection is refused, the kubelet continues at once. Such an API
/// server also ignores SIGTERM, and has no data of its own.
fn stop_static_pod(machine: &Machine, program: &str, signal: &str) -> Result<(), NodeError> {
    const END: &str = r#"pkill "-$2" -x "$1"; while pgrep -x "$1" >/dev/null; do sleep 0.2; done"#;
    machine.run(&["sh", "-c", END, "sh", program, signal])
}

/// The flag that removes the other etcd members.
const FORCE_NEW_CLUSTER: &str = "--force-new-cluster";

/// A shell command that succeeds when etcd answers, and the etcd process with `--force-new-cluster` has ended.
const IS_HEALTHY_SCRIPT: &str =
    r#"! pgrep -f -- '--force-new-cluste[r]' >/dev/null && etcd_find "$1" && etcd_ctl endpoint health"#;

fn wait_for_etcd(machine: &Machine, until: &str) -> Result<(), NodeError> {
    let script = format!("{ETCD_SCRIPT}\nexport ETCDCTL_API=3\n{until}");
    let (begun, root) = (Instant::now(), machine.resolve_path("/").display().to_string());
    while begun.elapsed() < RESTART_TIMEOUT {
        if machine.capture_stdout(&["sh", "-c", &script, "sh", &root]).is_some() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_secs(2));
    }
    Err(failed("etcd did not start again: `crictl logs` on the machine shows why"))
}
