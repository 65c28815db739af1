//! Makes a backup on a control plane, and copies the backup to every destination.

use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use age::x25519;
use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::secret::backup;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::secret::backup::retention;
use nix8s_core::state::observed::is_healthy_voter;
use nix8s_core::tool;
use nix8s_core::tool::backup::BackupRequest;
use nix8s_core::tool::backup::download_backup;
use nix8s_core::tool::backup::parse_digest;
use nix8s_core::tool::backup::parse_uid;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node;
use nix8s_engine::observe::survey::read_stdout;
use nix8s_engine::port::Exec;
use nix8s_engine::real::Machines;
use nix8s_engine::state::file;
use nix8s_node::archive;

use super::find;
use super::place;
use super::place::BackupPlace;
use super::record;
use crate::cluster::OpenCluster;
use crate::computer::askpass;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::changed;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::vault;
use crate::context::vault::age_keys;
use crate::context::vault::recipients;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The warning for a team in which some members have no age key.
pub const UNREADABLE_FOR_SOME: &str = "backups are encrypted only for age recipients: the secrets' PGP, SSH and KMS keys cannot decrypt backups";

/// Makes a backup, trying the candidate control planes one after another, and prunes old backups.
pub fn create_backup(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    candidates: &[&Machine],
) -> Result<LastBackup, CliError> {
    if cx.global.simulate {
        return create_simulated_backup(cx, cluster, candidates);
    }
    let result = create_real_backup(cx, cluster, candidates);
    record::note_attempt(cx, cluster, candidates, result.as_ref().err());
    result
}

fn create_real_backup(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    candidates: &[&Machine],
) -> Result<LastBackup, CliError> {
    let places = place::list_places(cx, cluster)?;
    let vault = vault::open_vault(cx, cluster)?;
    let recipients = vault.list_readers()?;
    let encryptor = age_keys::create_encryptor(&recipients)?;
    if recipients::has_keys_without_age(&vault) {
        cx.out.print_message(&format!("warning: {UNREADABLE_FOR_SOME}"));
    }
    // Machines have no age plugins. If a recipient needs a plugin, the machine encrypts the backup for a temporary key, and this
    // computer encrypts it again for the real recipients.
    let transport_key =
        (!recipients.iter().all(|text| age_keys::is_native(text))).then(x25519::Identity::generate);
    let recipients = transport_key.as_ref().map_or(recipients, |key| vec![key.to_public().to_string()]);
    let configuration = changed::resolve_cluster_config(cx, &cluster.name)?;
    askpass::ask_sudo_password(cx.global)?;
    let machines = environment::connect_machines(cx, cluster)?;
    let wanted = |machine: &Machine| BackupRequest {
        cluster: cluster.name.clone(),
        machine: machine.name.clone(),
        distribution: cluster.distribution,
        recipients: recipients.clone(),
        configuration: configuration.clone(),
    };
    let work = WorkDirectory::lock(cx, cluster)?;
    let (at, received) = (Timestamp::now(), work.locate_file("received"));
    let uid = fetch_backup(&machines, &sort_by_health(&machines, candidates.to_vec())?, wanted, &received)?;
    // A service that only makes backups cannot decrypt them, so the digest is its only check.
    if let Some(key) = transport_key {
        encrypt_again(&received, key, encryptor, &work.locate_file("encrypted"))
            .map_err(|error| CliError::new(ErrorKind::File, "could not encrypt the backup").because(error))?;
    } else if vault.list_own_recipients()?.iter().any(|own| recipients.contains(own)) {
        find::read_archive(cx, &received)?;
    }
    let name = backup::format_name(&cluster.name, at, uid.as_deref());
    let size = fs::metadata(&received).map_or(0, |file| file.len());
    let (mut there, mut missed, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (place, kept) in &places {
        let stored = kept.store_and_verify(&received, &name, &work.locate_file("verified"));
        if stored.is_ok() { &mut there } else { &mut missed }.push(place.clone());
        failed.extend(stored.err());
    }
    let made = LastBackup { at, name, size, places: there, missed, last_complete: None, checked: None };
    let last = backup::record_backup(record::read_last_backup(cx, cluster)?, made);
    if !last.places.is_empty() {
        record::save_last_backup(cx, cluster, &last)?;
    }
    let reached = places.iter().filter(|(place, _)| last.places.contains(place));
    failed.extend(reached.filter_map(|(_, kept)| prune_backups(cx, cluster, &last, kept, &work).err()));
    let complaints: Vec<String> = failed.iter().map(ToString::to_string).collect();
    if let Some(first) = failed.into_iter().next() {
        let what = if last.missed.is_empty() {
            "old backups were not removed"
        } else if last.places.is_empty() {
            "the backup was not stored in any destination"
        } else {
            "the backup was not stored in every destination"
        };
        let message = format!("{what}: {}", complaints.join("; "));
        return Err(CliError { message, source: None, ..first });
    }
    Ok(last)
}

fn create_simulated_backup(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    candidates: &[&Machine],
) -> Result<LastBackup, CliError> {
    let made = OpenCluster::lock(cx, cluster, "backup now")?.change(async |world| {
        for machine in candidates {
            let stdout = read_stdout(world, &tool::backup::create_backup(&cluster.name, &machine.name)).await;
            if let Some(made) =
                stdout.ok().and_then(|stdout| tool::backup::parse_created_backup(&stdout).ok())
            {
                return Ok(made);
            }
        }
        Err(CliError::new(ErrorKind::MachineFailed, "no control plane could make a backup").hint(
            "A backup needs a running cluster with an etcd quorum. `nix8s plan` shows what is missing.",
        ))
    })?;
    let last = backup::record_backup(record::read_last_backup(cx, cluster)?, made);
    record::save_last_backup(cx, cluster, &last).map(|()| last)
}

/// Checks that a backup is complete, and replaces its encryption. The plain text is never written to the disk.
fn encrypt_again(
    path: &Path,
    key: x25519::Identity,
    encryptor: age::Encryptor,
    temporary: &Path,
) -> io::Result<()> {
    let keys = [Box::new(key) as Box<dyn age::Identity>];
    archive::read_backup(archive::open_decrypted(File::open(path)?, &keys)?)?;
    let mut encrypted = encryptor.wrap_output(file::private_open_options().open(temporary)?)?;
    io::copy(&mut archive::open_decrypted(File::open(path)?, &keys)?, &mut encrypted)?;
    encrypted.finish()?;
    fs::rename(temporary, path)
}

/// The directory for the temporary files of one backup. A second backup on this computer waits for its lock.
struct WorkDirectory {
    path: PathBuf,
    _lock: File,
}

impl WorkDirectory {
    fn lock(cx: &Cx<'_>, cluster: &Cluster) -> Result<Self, CliError> {
        let path = state_dir::find_state_base(cx.global)?.join(format!("{}.backups", cluster.name));
        let lock = file::lock_directory(&path).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not create {}", path.display())).because(error)
        })?;
        let work = Self { path, _lock: lock };
        work.remove_temporary_files();
        Ok(work)
    }

    fn locate_file(&self, purpose: &str) -> PathBuf {
        // The ssh of a killed process may still be writing its own file.
        self.path.join(format!(".{}-{purpose}.part", std::process::id()))
    }

    /// Removes the files of this backup and of killed commands. The files are encrypted, so a failure only costs space.
    fn remove_temporary_files(&self) {
        /// A restore keeps its download, without the lock, while it waits for approval.
        const DOWNLOAD_AGE_MAX: std::time::Duration = std::time::Duration::from_secs(24 * 3600);
        for entry in fs::read_dir(&self.path).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let age = entry.metadata().and_then(|file| file.modified()).ok().and_then(|at| at.elapsed().ok());
            let is_abandoned = name.ends_with(".fetched") && age > Some(DOWNLOAD_AGE_MAX);
            if name.starts_with('.') && (name.ends_with(".part") || name.ends_with(".sent") || is_abandoned) {
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        self.remove_temporary_files();
    }
}

/// Sorts the healthy voting members of etcd first. A member that is cut off from the quorum also makes snapshots, but of stale
/// data.
fn sort_by_health<'c>(
    machines: &Machines,
    candidates: Vec<&'c Machine>,
) -> Result<Vec<&'c Machine>, CliError> {
    if candidates.len() == 1 {
        return Ok(candidates);
    }
    let probe = async |machine: &&Machine| {
        on_node::parse_probe(&access::run_for_output(machines, &on_node::probe(machine)).await.ok()?.0).ok()
    };
    let probes = real_time::block_on(join_all(candidates.iter().map(probe)))?;
    let mut all: Vec<_> = candidates.into_iter().zip(probes).collect();
    all.sort_by_key(|(machine, probe)| {
        let members = probe.as_ref().and_then(|probe| probe.etcd.as_deref());
        !members.is_some_and(|members| is_healthy_voter(members, &machine.name))
    });
    Ok(all.into_iter().map(|(machine, _)| machine).collect())
}

/// Fetches a backup from the first control plane that can make one. Returns the UID of the cluster, if its API server
/// answered.
fn fetch_backup(
    machines: &Machines,
    candidates: &[&Machine],
    wanted: impl Fn(&Machine) -> BackupRequest,
    into: &Path,
) -> Result<Option<String>, CliError> {
    let mut why = Vec::new();
    for machine in candidates {
        let command = download_backup(machine, &wanted(machine), &into.display().to_string());
        let outcome = real_time::block_on(async {
            tokio::time::timeout(command.timeout, machines.run(&command)).await
        });
        let cause = match outcome? {
            Ok(Ok(output)) if output.status == 0 => {
                let arrived = archive::hash_file(into).map_err(|error| {
                    CliError::new(ErrorKind::File, "could not read the received backup").because(error)
                })?;
                if parse_digest(&output.stderr) == Some(arrived.as_str()) {
                    return Ok(parse_uid(&output.stderr).map(str::to_owned));
                }
                "the backup arrived incomplete; is this computer's disk full?".to_owned()
            }
            Ok(Ok(output)) => last_lines(&output.stderr),
            Ok(Err(error)) => error.describe_with_advice(),
            Err(_) => "it timed out".to_owned(),
        };
        why.push(format!("{}: {cause}", machine.name));
    }
    Err(CliError::new(ErrorKind::MachineFailed, "no control plane could make a backup").with_output(why))
}

/// Marks the new backup if it is incomplete, and removes the backups beyond `backup.keep`.
fn prune_backups(
    cx: &Cx<'_>,
    cluster: &Cluster,
    new: &LastBackup,
    place: &BackupPlace<'_>,
    work: &WorkDirectory,
) -> Result<(), CliError> {
    let marker = (!new.missed.is_empty()).then(|| retention::format_marker_name(&new.name));
    if let Some(marker) = &marker {
        let path = work.locate_file("marker");
        fs::write(&path, format!("This backup did not reach {}.\n", new.missed.join(", "))).map_err(
            |error| {
                CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
            },
        )?;
        place.put(&path, marker)?;
    }
    let stored = place.list()?;
    // The listing may lag behind the upload of the marker.
    let names: BTreeSet<&str> =
        stored.iter().map(|stored| stored.name.as_str()).chain(marker.as_deref()).collect();
    let is_in_future = |name: &&str| {
        backup::parse_name(&cluster.name, name).is_some_and(|named| backup::is_in_future(named.at, new.at))
    };
    find::warn_about_future_dates(cx, names.iter().copied().filter(is_in_future));
    retention::select_files_to_prune(&cluster.name, &new.name, &names, cluster.backup.keep)
        .into_iter()
        .try_for_each(|name| place.remove(name))
}
