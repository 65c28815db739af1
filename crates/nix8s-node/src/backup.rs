//! A backup of this control plane as one encrypted stream: etcd's data, and the files without which that data is
//! useless.

use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::secret::backup::FORMAT;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::tool::backup::BackupRequest;
use nix8s_core::tool::backup::DIGEST_PREFIX;
use nix8s_core::tool::backup::UID_PREFIX;
use nix8s_core::tool::backup::print_uid;
use nix8s_core::tool::k3s;
use nix8s_core::tool::on_node::ETCD_SCRIPT;
use nix8s_core::value::redacted::Redacted;

use super::failed;
use super::machine::Machine;
use crate::archive;
use crate::archive::Content;
use crate::error::NodeError;

/// The temporary directory that holds the etcd snapshot until it has been read.
const DIRECTORY: &str = "/var/lib/nix8s/backup";

/// k3s keeps its certificate authorities in etcd, encrypted with this token.
const K3S_FILES: [&str; 1] = ["/var/lib/rancher/k3s/server/token"];

/// The certificate authorities of a kubeadm cluster. All other certificates are created from them.
const KUBEADM_FILES: [&str; 8] = [
    "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/ca.key",
    "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/ca.key",
    "/etc/kubernetes/pki/front-proxy-ca.crt",
    "/etc/kubernetes/pki/front-proxy-ca.key",
    "/etc/kubernetes/pki/sa.key",
    "/etc/kubernetes/pki/sa.pub",
];

/// The certificate authorities of a k0s cluster. k0s creates everything else from them.
const K0S_FILES: [&str; 8] = [
    "/var/lib/k0s/pki/ca.crt",
    "/var/lib/k0s/pki/ca.key",
    "/var/lib/k0s/pki/etcd/ca.crt",
    "/var/lib/k0s/pki/etcd/ca.key",
    "/var/lib/k0s/pki/front-proxy-ca.crt",
    "/var/lib/k0s/pki/front-proxy-ca.key",
    "/var/lib/k0s/pki/sa.key",
    "/var/lib/k0s/pki/sa.pub",
];

/// A temporary directory that only root can read. It is removed on drop.
pub struct ScratchDirectory(PathBuf);

impl ScratchDirectory {
    /// Creates the directory, and removes the files of an earlier run.
    pub fn new(machine: &Machine, path: &str) -> Result<Self, NodeError> {
        let at = machine.resolve_path(path);
        let made = match fs::remove_dir_all(&at) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => crate::file::make_directory(&at),
        };
        made.map_err(|error| failed(format!("could not create {path}")).because(error))?;
        Ok(Self(at))
    }

    /// Fails if the directory's disk has no room for this many bytes. The disk may be etcd's, which must not fill up.
    pub fn ensure_free_space(&self, bytes: u64) -> Result<(), NodeError> {
        let cannot = |error: rustix::io::Errno| failed("could not check the free disk space").because(error);
        let disk = rustix::fs::statvfs(&self.0).map_err(cannot)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free >= bytes {
            return Ok(());
        }
        let (free, needed) = (free >> 20, bytes >> 20);
        Err(failed(format!("{} has {free} MB free, but {needed} MB are needed", self.0.display())))
    }

    /// The path of a file in the directory.
    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // If this fails, the next run removes the directory.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Prints a backup, and then the UID of the cluster and the SHA-256 on stderr.
pub fn back_up(machine: &Machine, wanted: &BackupRequest) -> Result<(), NodeError> {
    let probe = machine.probe()?;
    if probe.sqlite {
        return Err(failed(
            "k3s stores this cluster in SQLite, and nix8s only backs up etcd: start k3s once with `--cluster-init`, \
             or remove `backup` from the configuration",
        ));
    }
    if !probe.datastore {
        return Err(failed("this machine has no etcd"));
    }
    // etcd's NOSPACE alarm would be part of the snapshot, and Kubernetes could not start from such a snapshot.
    if probe.etcd_data.is_some_and(|data| data.is_full) {
        return Err(failed(
            "etcd is full, so its backup could not be restored: run `nix8s apply` to free space",
        ));
    }
    if wanted.distribution == Distribution::K3s && !crate::own_kubernetes::is_installed(machine) {
        ensure_token_is_current(machine)?;
    }
    let version = probe.running.and_then(|system| system.version).or(probe.components);
    let directory = ScratchDirectory::new(machine, DIRECTORY)?;
    let database = machine.resolve_path(wanted.distribution.row().etcd_data).join("member/snap/db");
    directory
        .ensure_free_space(fs::metadata(database).map_or(0, |database| database.len()).saturating_mul(2))?;
    // The time is taken first, because objects that are created while the snapshot is written may be missing from it.
    let at = Timestamp::now();
    let (etcd, files): (PathBuf, &[&str]) = match wanted.distribution {
        Distribution::K3s => (snapshot_with_k3s(machine, &directory)?, &K3S_FILES),
        Distribution::Kubeadm => (snapshot_with_etcdctl(machine, &directory)?, &KUBEADM_FILES),
        Distribution::K0s => (snapshot_with_etcdctl(machine, &directory)?, &K0S_FILES),
    };
    let keys = find_encryption_config(machine, wanted.distribution);
    let files = files.iter().copied().chain(keys.as_deref());
    let print_uid = print_uid(wanted.distribution);
    let uid = machine.capture_stdout(&print_uid.iter().map(String::as_str).collect::<Vec<_>>());
    let manifest = Manifest {
        version: FORMAT,
        cluster: wanted.cluster.clone(),
        uid,
        distribution: wanted.distribution,
        kubernetes: version
            .ok_or_else(|| failed("could not determine the Kubernetes version of this machine"))?,
        etcd: probe.etcd_version,
        at,
        machine: wanted.machine.clone(),
        encrypts_secrets: probe.secrets_key.is_some_and(|key| key.is_active),
    };
    let there = files.map(|path| (path.trim_start_matches('/').to_owned(), machine.resolve_path(path)));
    let secrets_key =
        Some((archive::K3S_SECRETS_KEY.to_owned(), machine.resolve_path(crate::secrets_key::K3S_FILE)))
            .filter(|(_, path)| path.exists());
    let content = Content {
        manifest: &manifest,
        configuration: &wanted.configuration,
        etcd,
        files: there.chain(secrets_key).collect(),
    };
    let written = archive::write_and_hash(io::stdout().lock(), |out| {
        archive::write_backup(out, &wanted.recipients, &content)
    });
    let ((), digest) = written.map_err(|error| failed("could not write the backup").because(error))?;
    if let Some(uid) = &manifest.uid {
        eprintln!("{UID_PREFIX}{uid}");
    }
    eprintln!("{DIGEST_PREFIX}{digest}");
    Ok(())
}

/// The path of the API server's EncryptionConfiguration, if objects are encrypted at rest. k3s keeps its keys in etcd.
pub fn find_encryption_config(machine: &Machine, distribution: Distribution) -> Option<String> {
    const FLAG: &str = "encryption-provider-config";
    let read = |path: &str| fs::read_to_string(machine.resolve_path(path)).ok();
    match distribution {
        Distribution::K3s => None,
        Distribution::Kubeadm => {
            let manifest = read("/etc/kubernetes/manifests/kube-apiserver.yaml")?;
            let mut flags = manifest.lines().filter_map(|line| line.trim().strip_prefix("- --"));
            flags.find_map(|flag| flag.strip_prefix(FLAG)?.strip_prefix('=')).map(str::to_owned)
        }
        Distribution::K0s => {
            let all: serde_json::Value = serde_json::from_str(&read("/etc/k0s/k0s.yaml")?).ok()?;
            all["spec"]["api"]["extraArgs"][FLAG].as_str().map(str::to_owned)
        }
    }
}

/// Fails if k3s still runs with an old token: the backup would contain the old token, but the data uses the new token.
fn ensure_token_is_current(machine: &Machine) -> Result<(), NodeError> {
    let read = |path: &str| fs::read_to_string(machine.resolve_path(path)).ok().map(Redacted::new);
    // Servers that nix8s did not install have no file with the token.
    let (Some(runs), Some(given)) = (read(K3S_FILES[0]), read("/var/lib/nix8s/secrets/token")) else {
        return Ok(());
    };
    if k3s::extract_password(&runs) == k3s::extract_password(&given) {
        return Ok(());
    }
    Err(failed(
        "k3s still runs with its previous token, but its data may use the new token: `nix8s secrets deliver` \
         restarts k3s",
    ))
}

fn format_path(path: &Path) -> String {
    path.display().to_string()
}

/// Creates a snapshot with k3s. k3s keeps a record of each snapshot in the cluster, and removes it only if k3s deletes
/// the snapshot.
fn snapshot_with_k3s(machine: &Machine, directory: &ScratchDirectory) -> Result<PathBuf, NodeError> {
    let (saved, kept) = (directory.join("k3s"), directory.join("snapshot"));
    let cannot = |error: io::Error| failed("could not find the k3s snapshot").because(error);
    fs::create_dir(&saved).map_err(cannot)?;
    let dir = format!("--etcd-snapshot-dir={}", format_path(&saved));
    // `etcd-snapshot-compress` in the server's configuration would otherwise compress the snapshot.
    let plain = "--etcd-snapshot-compress=false";
    machine.run(&["k3s", "etcd-snapshot", "save", "--name=nix8s", plain, &dir])?;
    let found = fs::read_dir(&saved).map_err(cannot)?.filter_map(Result::ok).find(|entry| {
        entry.file_name().to_string_lossy().starts_with("nix8s-")
            && entry.file_type().is_ok_and(|kind| kind.is_file())
    });
    let found = found
        .ok_or_else(|| failed("k3s created no snapshot: `journalctl -u k3s` on the machine shows why"))?;
    fs::hard_link(found.path(), &kept).map_err(cannot)?;
    let name = found.file_name().to_string_lossy().into_owned();
    // A leftover snapshot record does no harm.
    let _ = machine.run_for_status(&["k3s", "etcd-snapshot", "delete", &dir, &name]);
    Ok(kept)
}

/// A script that saves a snapshot to the file in its second argument. The first argument is the machine's root directory.
const SNAPSHOT_SCRIPT: &str = r#"
etcd_find "$1" || { echo "etcd does not answer on this machine" >&2; exit 69; }
ETCDCTL_API=3 etcd_ctl snapshot save "$2""#;

fn snapshot_with_etcdctl(machine: &Machine, directory: &ScratchDirectory) -> Result<PathBuf, NodeError> {
    let at = directory.join("snapshot");
    let script = format!("{ETCD_SCRIPT}{SNAPSHOT_SCRIPT}");
    machine.run(&[
        "sh",
        "-c",
        &script,
        "etcdctl",
        &format_path(&machine.resolve_path("/")),
        &format_path(&at),
    ])?;
    Ok(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_encrypted_objects_are_found() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        assert_eq!(find_encryption_config(&machine, Distribution::Kubeadm), None);
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write(
            "etc/kubernetes/manifests/kube-apiserver.yaml",
            "    - kube-apiserver\n    - --encryption-provider-config=/etc/keys.yaml\n",
        );
        write(
            "etc/k0s/k0s.yaml",
            r#"{"spec":{"api":{"extraArgs":{"encryption-provider-config":"/etc/k"}}}}"#,
        );
        assert_eq!(
            find_encryption_config(&machine, Distribution::Kubeadm).as_deref(),
            Some("/etc/keys.yaml")
        );
        assert_eq!(find_encryption_config(&machine, Distribution::K0s).as_deref(), Some("/etc/k"));
    }
}
