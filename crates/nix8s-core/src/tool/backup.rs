//! `nix8s backup`: runs as a separate program, so that the planning process never contains the content of a
//! backup. Also the commands for backups on machines.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::Serialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::Upload;
use super::on_node::NodeRequest;
use super::on_node::request::RecoveryArgs;
use super::parse_json;
use crate::model::ClusterName;
use crate::model::Distribution;
use crate::model::Machine;
use crate::model::MachineName;
use crate::secret::backup::BackupCheck;
use crate::secret::backup::LastBackup;
use crate::value::redacted::Redacted;

/// Enough for some gigabytes over a slow connection.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(3600);

/// Backs up a control plane and copies the backup to its destinations.
pub fn create_backup(cluster: &ClusterName, via: &MachineName) -> Command {
    Command::local(
        ["nix8s", "-o", "json", "backup", "now", cluster.as_str(), "--from", via.as_str()],
        BACKUP_TIMEOUT,
    )
}

/// Reads what [`create_backup`] printed.
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_created_backup(stdout: &str) -> Result<LastBackup, UnexpectedOutput> {
    parse_json("nix8s backup now", stdout)
}

/// Checks that the newest backup can be restored, on a control plane that answers.
pub fn check_newest(cluster: &ClusterName) -> Command {
    Command::local(["nix8s", "-o", "json", "backup", "check", cluster.as_str()], BACKUP_TIMEOUT)
}

/// Reads what [`check_newest`] printed.
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_backup_check(stdout: &str) -> Result<BackupCheck, UnexpectedOutput> {
    parse_json("nix8s backup check", stdout)
}

/// What a control plane needs to know to make a backup.
#[derive(Debug, Serialize, Deserialize)]
pub struct BackupRequest {
    /// The cluster that is backed up.
    pub cluster: ClusterName,
    /// The name of the control plane.
    pub machine: MachineName,
    /// The cluster's Kubernetes distribution.
    pub distribution: Distribution,
    /// The age recipients that the backup is encrypted for.
    pub recipients: Vec<String>,
    /// The configuration of the cluster, without secrets.
    pub configuration: serde_json::Value,
}

/// Writes an encrypted backup into a file on this computer. The backup's SHA-256 and the cluster's UID are printed to stderr,
/// where [`parse_digest`] and [`parse_uid`] read them.
pub fn download_backup(machine: &Machine, wanted: &BackupRequest, into: &str) -> Command {
    let wanted = serde_json::to_string(wanted).expect("plain data");
    let command = NodeRequest::BackUp.to_command(machine, BACKUP_TIMEOUT).with_stdin(wanted);
    Command { saves: Some(into.to_owned()), ..command }
}

/// The prefix of the digest.
pub const DIGEST_PREFIX: &str = "sha256:";

/// The digest of what [`download_backup`] printed.
pub fn parse_digest(stderr: &str) -> Option<&str> {
    stderr.lines().rev().find_map(|line| line.strip_prefix(DIGEST_PREFIX)).map(str::trim)
}

/// The prefix of the cluster's UID.
pub const UID_PREFIX: &str = "uid:";

/// The UID of the cluster that [`download_backup`] has backed up, if its API server answered.
pub fn parse_uid(stderr: &str) -> Option<&str> {
    stderr.lines().rev().find_map(|line| line.strip_prefix(UID_PREFIX)).map(str::trim)
}

/// Prints the cluster's UID, on a control plane. Kubernetes has no cluster ID, so the UID of the namespace `kube-system` is used.
pub fn print_uid(distribution: Distribution) -> Vec<String> {
    let words =
        ["get", "namespace", "kube-system", "--output=jsonpath={.metadata.uid}", "--request-timeout=10s"];
    build_kubectl_argv(distribution, &words)
}

/// The file on a machine from which a backup is restored: decrypted, readable only by root.
pub const ARCHIVE: &str = "/var/lib/nix8s/restore/backup.tar.gz";

/// Copies a decrypted backup to [`ARCHIVE`].
pub fn send_archive(machine: &Machine, content: Arc<Vec<u8>>) -> Command {
    Command {
        upload: Some(Upload { path: ARCHIVE, content }),
        ..Command::on_machine(machine, ["upload", ARCHIVE], BACKUP_TIMEOUT)
    }
}

/// Reads the number of keys from the output of [`check_archive`]; `None` if the backup has no keys.
pub fn count_restored_keys(stdout: &str) -> Option<u64> {
    serde_json::from_str::<serde_json::Value>(stdout).ok()?["totalKey"].as_u64().filter(|keys| *keys > 0)
}

/// Restores the cluster on this control plane from [`ARCHIVE`].
pub fn restore_cluster(machine: &Machine, distribution: Distribution) -> Command {
    NodeRequest::Restore(RecoveryArgs { distribution, node: machine.name.to_string() })
        .to_command(machine, BACKUP_TIMEOUT)
}

/// Deletes the Nodes of machines that have rejoined since a backup was made. Runs on the control plane that was restored from the
/// backup.
pub fn delete_nodes(via: &Machine, distribution: Distribution, nodes: &[&MachineName]) -> Command {
    let words = ["delete", "node", "--ignore-not-found", "--wait=false"];
    let words: Vec<&str> = words.into_iter().chain(nodes.iter().map(|name| name.as_str())).collect();
    Command::on_machine(via, build_kubectl_argv(distribution, &words), SHORT_TIMEOUT)
}

/// Prints the addresses of a control plane's own Node.
pub fn list_node_addresses(machine: &Machine, distribution: Distribution) -> Command {
    let output = "--output=jsonpath={.status.addresses[*].address}";
    Command::on_machine(
        machine,
        build_kubectl_argv(distribution, &["get", "node", machine.name.as_str(), output]),
        SHORT_TIMEOUT,
    )
}

/// Restores [`ARCHIVE`] into a temporary directory, and prints how many keys it contains.
pub fn check_archive(machine: &Machine) -> Command {
    NodeRequest::CheckBackup.to_command(machine, BACKUP_TIMEOUT)
}

/// Checks a control plane's files with encryption keys against `files`, a JSON map by path. Fails if an existing file lacks one of
/// the keys, and otherwise prints a digest of the control plane's keys.
pub fn check_keys(machine: &Machine, files: Redacted) -> Command {
    NodeRequest::EncryptionKeys { check: true }.to_command(machine, SHORT_TIMEOUT).with_stdin(files)
}

/// Writes the files with encryption keys that a control plane does not have yet.
pub fn write_missing_keys(machine: &Machine, files: Redacted) -> Command {
    NodeRequest::EncryptionKeys { check: false }.to_command(machine, SHORT_TIMEOUT).with_stdin(files)
}

/// Prints the last position of the Raft log of this machine's etcd, or `null` if the machine has no etcd or is a learner.
pub fn read_etcd_log_end(machine: &Machine) -> Command {
    NodeRequest::EtcdEnd.to_command(machine, SHORT_TIMEOUT)
}

/// Restarts etcd with this machine as its only member, keeping all data.
pub fn restart_as_only_member(machine: &Machine, distribution: Distribution) -> Command {
    NodeRequest::GoOnAlone(RecoveryArgs { distribution, node: machine.name.to_string() })
        .to_command(machine, BACKUP_TIMEOUT)
}

/// Stops a control plane, and leaves its files as they are.
pub fn stop_control_plane(machine: &Machine, distribution: Distribution) -> Command {
    NodeRequest::Stop { distribution }.to_command(machine, BACKUP_TIMEOUT)
}

/// Stops a control plane and removes its state; its etcd data is moved to [`REPLACED_ETCD_DIR`].
pub fn set_state_aside(machine: &Machine, distribution: Distribution) -> Command {
    NodeRequest::Clean { keep_data: true, destroy: false, leftovers: false, distribution }
        .to_command(machine, BACKUP_TIMEOUT)
}

/// Runs kubectl on a control plane, with administrator rights. k3s includes kubectl, even if the machine has
/// another one as well.
pub fn build_kubectl_argv(distribution: Distribution, words: &[&str]) -> Vec<String> {
    const SCRIPT: &str =
        r#"command -v kubectl >/dev/null || kubectl() { k3s kubectl "$@"; }; kubectl --kubeconfig "$@""#;
    let kubeconfig = distribution.row().kubeconfig;
    ["sh", "-c", SCRIPT, "kubectl", kubeconfig].iter().chain(words).map(|word| (*word).to_owned()).collect()
}

/// The directory for etcd data that a restore has replaced, with one subdirectory for each restore.
pub const REPLACED_ETCD_DIR: &str = "/var/lib/nix8s/replaced-etcd";
