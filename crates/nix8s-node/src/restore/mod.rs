//! Restarts a cluster on this control plane: from a backup, or from its existing data.

mod k0s;
mod k3s;
pub mod keys;
mod kubeadm;

use std::fs;
use std::fs::File;
use std::io;
use std::io::Read;
use std::io::Seek;
use std::io::SeekFrom;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;
use std::time::Instant;

use flate2::read::GzDecoder;
use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::distribution::ROWS;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::secret::procedure::ProcedureStage;
use nix8s_core::secret::procedure::RECORD_FILE;
use nix8s_core::state::shared_record::SHARED_FILE;
use nix8s_core::state::vitals::BACKUP_ATTEMPT_FILE;
use nix8s_core::tool::backup;
use nix8s_core::tool::backup::ARCHIVE;
use nix8s_core::tool::backup::REPLACED_ETCD_DIR;
use nix8s_core::tool::etcd_wal;
use serde_json::Value;

use super::backup::ScratchDirectory;
use super::failed;
use super::kubernetes;
use super::machine::Machine;
use crate::archive;
use crate::error::NodeError;
use crate::file::PRIVATE;
use crate::secrets_key::KeyFile;

/// The directory of the unpacked backup, while it is needed.
const UNPACKED: &str = "/var/lib/nix8s/restored";

/// k3s's key for Secrets, next to the data that was set aside.
const K3S_KEY_COPY: &str = "/var/lib/nix8s/replaced-etcd/encryption-config.json";

/// Unpacks the backup that nix8s has sent to this machine, and deletes the archive. nix8s sends the backup again for another
/// attempt.
fn unpack_backup(machine: &Machine) -> Result<ScratchDirectory, NodeError> {
    let directory = ScratchDirectory::new(machine, UNPACKED)?;
    let archive = machine.resolve_path(ARCHIVE);
    let cannot = |error: io::Error| failed("could not unpack the backup").because(error);
    let file = File::open(&archive).map_err(cannot)?;
    // The archive has the cluster's keys in clear text, so it must not stay if a later step fails.
    fs::remove_file(archive).map_err(cannot)?;
    // The disk needs room for the unpacked archive, and for the data that is restored from it.
    directory.ensure_free_space(read_unpacked_size(&file).map_err(cannot)?.saturating_mul(2))?;
    tar::Archive::new(GzDecoder::new(file)).unpack(directory.join("")).map_err(cannot)?;
    let manifest: Value =
        serde_json::from_slice(&fs::read(directory.join(archive::MANIFEST)).unwrap_or_default())
            .unwrap_or_default();
    if manifest["encryptsSecrets"] == true
        && !crate::secrets_key::is_enabled(machine)
        && machine.probe()?.secrets_key.is_none()
    {
        let message = "the Secrets in the backup are encrypted, and this machine's system lacks `secrets.encryptionAtRest`";
        return Err(failed(message).hint("Run `nix8s apply` first."));
    }
    Ok(directory)
}

/// The uncompressed size of a gzip file, from its last four bytes (RFC 1952). etcd's databases are too small to
/// overflow that field.
fn read_unpacked_size(mut file: &File) -> io::Result<u64> {
    let mut size = [0; 4];
    file.seek(SeekFrom::End(-4))?;
    file.read_exact(&mut size)?;
    file.rewind()?;
    Ok(u32::from_le_bytes(size).into())
}

/// Restores etcd's data from a snapshot into a directory. The revision is bumped and marked as compacted, so that clients that
/// know later revisions list everything again instead of continuing with their old state.
fn restore_etcd(machine: &Machine, snapshot: &Path, into: &Path, member: &[String]) -> Result<(), NodeError> {
    let status: Value = serde_json::from_str(&read_snapshot_status(machine, snapshot)?).unwrap_or_default();
    let revision =
        status["revision"].as_i64().ok_or_else(|| failed("etcdutl reported no revision of the snapshot"))?;
    let bump = nix8s_core::secret::backup::compute_revision_bump(revision, Timestamp::now()).to_string();
    let (from, into) = (snapshot.display().to_string(), into.display().to_string());
    // A new token gives the cluster a new ID. With the old ID, members of the old cluster could take part in the restored cluster
    // when they return (etcd-io/etcd#9096). k3s restores the data once more, without a token.
    let token = format!("--initial-cluster-token=restored-{}", Timestamp::now().as_millisecond());
    let how = [
        "etcdutl",
        "snapshot",
        "restore",
        &from,
        "--data-dir",
        &into,
        "--bump-revision",
        &bump,
        "--mark-compacted",
        &token,
    ];
    machine.run(&how.into_iter().chain(as_strs(member)).collect::<Vec<_>>())
}

/// The revision and the number of keys in a database of etcd, as JSON.
fn read_snapshot_status(machine: &Machine, database: &Path) -> Result<String, NodeError> {
    let database = database.display().to_string();
    let status = machine.capture_stdout(&["etcdutl", "snapshot", "status", &database, "--write-out", "json"]);
    status.ok_or_else(|| failed("etcdutl could not read etcd's data in the backup"))
}

/// Restores the backup that was sent to this machine with etcd's own program, and prints how many keys it contains.
pub fn verify_backup(machine: &Machine) -> Result<(), NodeError> {
    let directory = unpack_backup(machine)?;
    let restored = directory.join("restored");
    restore_etcd(machine, &directory.join(archive::ETCD), &restored, &[])?;
    print!("{}", read_snapshot_status(machine, &restored.join("member/snap/db"))?);
    Ok(())
}

/// Restores the backup that was sent to this machine and starts its cluster, with this machine as its only control
/// plane.
pub fn restore_backup(machine: &Machine, distribution: Distribution, name: &str) -> Result<(), NodeError> {
    let directory = unpack_backup(machine)?;
    match distribution {
        Distribution::K3s => k3s::restore_backup(machine, &directory)?,
        Distribution::Kubeadm => kubeadm::restore_backup(machine, &directory)?,
        Distribution::K0s => k0s::restore_backup(machine, &directory)?,
    }
    delete_other_control_plane_nodes(machine, distribution, name)?;
    if distribution == Distribution::Kubeadm {
        // kube-proxy reads the API address once, and has started before kubeadm replaced the address from the backup.
        let here = format!("--field-selector=spec.nodeName={name}");
        let delete = [
            "--namespace=kube-system",
            "delete",
            "pod",
            "--selector=k8s-app=kube-proxy",
            &here,
            "--wait=false",
        ];
        machine.run(&as_strs(&backup::build_kubectl_argv(distribution, &delete)))?;
    }
    if crate::secrets_key::is_enabled(machine) {
        crate::secrets_key::store_in_datastore(machine, distribution)?;
    }
    // The backup contains the Lease that `apply` or `run` held while making it. nix8s on another computer would wait a minute for
    // that run.
    delete_leases(machine, distribution, &["nix8s"])
}

/// The mode of files that every user of a machine may read.
const PUBLIC: u32 = 0o644;

/// Copies the certificate authorities from a backup to their directory. The distribution creates everything else from them.
fn restore_authorities(machine: &Machine, directory: &ScratchDirectory, pki: &str) -> Result<(), NodeError> {
    let cannot = |error: io::Error| failed("could not restore the cluster's CAs").because(error);
    let kept = directory.join(archive::FILES).join(pki.trim_start_matches('/'));
    for name in ["", "etcd"] {
        for entry in fs::read_dir(kept.join(name)).map_err(cannot)?.filter_map(Result::ok) {
            let file = entry.file_name().to_string_lossy().into_owned();
            if entry.path().is_file() {
                let path = format!("{pki}/{name}/{file}").replace("//", "/");
                // Certificates are world-readable, because the API server of k0s runs as its own user.
                let mode = if file.ends_with(".crt") || file.ends_with(".pub") { PUBLIC } else { PRIVATE };
                machine
                    .write_with_mode(&path, mode, &fs::read(entry.path()).map_err(cannot)?)
                    .map_err(cannot)?;
            }
        }
    }
    Ok(())
}

/// Moves files aside that will be replaced: until the cluster works again, they may be the only copy. Each call creates a new
/// directory, which nix8s never removes.
fn move_aside(machine: &Machine, paths: &[PathBuf]) -> Result<(), NodeError> {
    let there: Vec<String> =
        paths.iter().filter(|path| path.exists()).map(|path| path.display().to_string()).collect();
    if there.is_empty() {
        return Ok(());
    }
    let kept = machine
        .resolve_path(REPLACED_ETCD_DIR)
        .join(Timestamp::now().strftime("%Y%m%dT%H%M%S.%3fZ").to_string());
    crate::file::make_directory(&kept)
        .map_err(|error| failed(format!("could not create {}", kept.display())).because(error))?;
    // `mv` is used because the new directory may be on another disk.
    let kept = kept.display().to_string();
    let argv: Vec<&str> = ["mv", "--target-directory", &kept].into_iter().chain(as_strs(&there)).collect();
    machine.run(&argv)
}

/// Stops every program that uses the data of etcd on this control plane.
pub fn stop_control_plane(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    match distribution {
        Distribution::Kubeadm => kubeadm::stop_control_plane(machine)?,
        Distribution::K3s => machine.run(&["systemctl", "stop", "k3s.service"])?,
        Distribution::K0s => machine.run(&["systemctl", "stop", "k0s.service"])?,
    }
    Ok(())
}

/// Stops this control plane and removes its state, but keeps its copies of etcd's data.
pub fn clean_keeping_data(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    stop_control_plane(machine, distribution)?;
    // Cleaning would delete the keys without which the kept data cannot be read.
    let keys = super::backup::find_encryption_config(machine, distribution)
        .filter(|path| path.starts_with("/etc/kubernetes/pki/") || path.starts_with("/var/lib/k0s/"));
    let data = machine.resolve_path(distribution.row().etcd_data).join("member");
    // The datastore lacks a key that k3s has generated after the cluster was created.
    if let Some(key) = KeyFile::read(machine, Distribution::K3s)? {
        machine
            .write(K3S_KEY_COPY, key.0.as_bytes())
            .map_err(|error| failed("could not keep the key for Secrets").because(error))?;
    }
    let kept = keys
        .map(|path| machine.resolve_path(&path))
        .into_iter()
        .chain([data])
        .chain(k3s::list_data_copies(machine));
    move_aside(machine, &kept.collect::<Vec<_>>())?;
    kubernetes::clean_for_rejoining(machine, distribution)?;
    if distribution == Distribution::K3s { k3s::undo_killed_reset(machine) } else { Ok(()) }
}

/// Writes the record of a procedure. When the procedure has finished, no copy of a backup is needed any more.
pub fn write_procedure_record(machine: &Machine, text: &str) -> Result<(), NodeError> {
    if serde_json::from_str::<ProcedureRecord>(text)
        .is_ok_and(|record| record.stage == ProcedureStage::Finished)
    {
        delete_backup_copies(machine)?;
    }
    crate::files::write_managed_file(machine, RECORD_FILE, text.as_bytes())
}

/// Deletes the copies of a backup that a killed restore has left. They contain the cluster's keys in clear text.
fn delete_backup_copies(machine: &Machine) -> Result<(), NodeError> {
    let (archive, unpacked) = (machine.resolve_path(ARCHIVE), machine.resolve_path(UNPACKED));
    archive
        .parent()
        .into_iter()
        .chain([unpacked.as_path()])
        .filter(|directory| directory.exists())
        .try_for_each(|directory| {
            fs::remove_dir_all(directory)
                .map_err(|error| failed(format!("could not remove {}", directory.display())).because(error))
        })
}

/// Deletes the procedure record and the shared record from a machine that leaves its cluster, so that they mislead no later cluster.
pub fn delete_cluster_records(machine: &Machine) -> Result<(), NodeError> {
    delete_backup_copies(machine)?;
    // Data that a restore has set aside cannot be read without the key.
    let key = (!machine.resolve_path(REPLACED_ETCD_DIR).exists())
        .then_some(nix8s_core::tool::kubeadm::ENCRYPTION_FILE);
    [RECORD_FILE, SHARED_FILE, BACKUP_ATTEMPT_FILE, crate::own_kubernetes::TURN_FILE]
        .into_iter()
        .chain(key)
        .try_for_each(|path| match fs::remove_file(machine.resolve_path(path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(failed(format!("could not remove {path}")).because(error))
            }
            Ok(()) | Err(_) => Ok(()),
        })
}

/// Prints the position at which the write-ahead log of this machine's etcd ends, or `null` if there is no log that a cluster could
/// continue with.
pub fn print_etcd_log_end(machine: &Machine) -> Result<(), NodeError> {
    let directories = ROWS.iter().map(|row| row.etcd_data);
    let logs =
        directories.map(|data| machine.resolve_path(data).join("member/wal")).find(|logs| logs.is_dir());
    let mut files: Vec<PathBuf> = logs
        .into_iter()
        .flat_map(|logs| fs::read_dir(logs).into_iter().flatten().filter_map(Result::ok))
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "wal"))
        .collect();
    // The names of WAL files begin with a sequence number.
    files.sort();
    let end = files.iter().rev().find_map(|path| etcd_wal::find_log_end(&fs::read(path).ok()?));
    let end = end.filter(|_| !etcd_wal::is_learner(files.iter().filter_map(|path| fs::read(path).ok())));
    println!("{}", serde_json::to_string(&end).expect("plain data"));
    Ok(())
}

/// The etcd flag that makes a reset write a Raft snapshot, so that later members copy the database instead of the log. Before etcd
/// 3.5.22, `--force-new-cluster` drops log entries that the member has applied, and those members would lack acknowledged writes.
const SNAPSHOT_AT_ONCE: &str = "snapshot-count=1";

/// Makes this machine the only member of etcd.
pub fn continue_as_only_member(
    machine: &Machine,
    distribution: Distribution,
    name: &str,
) -> Result<(), NodeError> {
    match distribution {
        Distribution::K3s => k3s::reset_etcd_membership(machine, None)?,
        Distribution::Kubeadm => kubeadm::reset_etcd_membership(machine)?,
        Distribution::K0s => k0s::reset_etcd_membership(machine, name)?,
    }
    delete_other_control_plane_nodes(machine, distribution, name)
}

/// A shell command that succeeds when etcd has one voter, and that voter answers. `$1` is the machine's root directory. The
/// command also removes learners, which etcd before 3.5.25 and 3.6.6 keeps (etcd-io/etcd#20896), and which would keep other
/// members from joining.
const IS_ONLY_MEMBER_SCRIPT: &str = r#"etcd_find "$1" && [ "$(etcd_ctl member list | grep -vc ', true$')" = 1 ] && etcd_ctl endpoint health >&2 &&
  for id in $(etcd_ctl member list | sed -n 's/,.*, true$//p'); do etcd_ctl member remove "$id" >&2; done"#;

/// How long restarting a cluster may take: etcd and the API server start during that time.
const RESTART_TIMEOUT: Duration = Duration::from_secs(600);

/// The pause between two checks while the cluster restarts. The API is down meanwhile, so every pause prolongs the outage.
const POLL: Duration = Duration::from_millis(500);

/// The leader election Leases of the control plane. Their holders have stopped, and the new controllers would wait for the Leases
/// to expire: 15 seconds for Kubernetes, and 45 seconds for k3s. A controller that has just become the leader recreates its Lease.
const LEADER_LEASES: [&str; 5] =
    ["kube-controller-manager", "kube-scheduler", "k3s", "k3s-etcd", "k3s-cloud-controller-manager"];

/// Deletes Leases in `kube-system`. A failure is ignored, because every Lease also expires.
fn delete_leases(machine: &Machine, distribution: Distribution, names: &[&str]) -> Result<(), NodeError> {
    let delete = ["--namespace=kube-system", "delete", "lease", "--ignore-not-found", "--wait=false"];
    machine
        .run_for_status(&as_strs(&backup::build_kubectl_argv(distribution, &[&delete, names].concat())))
        .map(drop)
}

/// Deletes the Nodes and the leader election Leases of the other control planes, which are no longer in etcd and will join again.
fn delete_other_control_plane_nodes(
    machine: &Machine,
    distribution: Distribution,
    own: &str,
) -> Result<(), NodeError> {
    let kubectl = |words: &[&str]| backup::build_kubectl_argv(distribution, words);
    let nodes = ["get", "nodes", "--selector=node-role.kubernetes.io/control-plane", "--output=name"];
    let begun = Instant::now();
    let stdout = loop {
        match machine.capture_stdout(&as_strs(&kubectl(&nodes))) {
            Some(stdout) => break stdout,
            None if begun.elapsed() > RESTART_TIMEOUT => {
                return Err(failed("the API server of the cluster did not come back"));
            }
            None => std::thread::sleep(POLL),
        }
    };
    delete_leases(machine, distribution, &LEADER_LEASES)?;
    let others: Vec<&str> = stdout.lines().filter(|node| node.strip_prefix("node/") != Some(own)).collect();
    if others.is_empty() {
        return Ok(());
    }
    machine.run(&as_strs(&kubectl(&[&["delete", "--wait=false"], &others[..]].concat())))?;
    // k3s completes the deletion once its controllers run. Until then, the Nodes still appear to be Ready. A Node that outlasts
    // the timeout is treated like any Node whose machine is gone.
    machine.run_for_status(&as_strs(&kubectl(
        &[&["wait", "--for=delete", "--timeout=2m"], &others[..]].concat(),
    )))?;
    Ok(())
}

fn as_strs(argv: &[String]) -> Vec<&str> {
    argv.iter().map(String::as_str).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_cannot_be_unpacked_does_not_stay_on_the_machine() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        let archive = machine.resolve_path(ARCHIVE);
        fs::create_dir_all(archive.parent().unwrap()).unwrap();
        fs::write(&archive, "no archive").unwrap();
        assert!(unpack_backup(&machine).is_err());
        assert!(!archive.exists() && !machine.resolve_path(UNPACKED).exists());
    }
}
