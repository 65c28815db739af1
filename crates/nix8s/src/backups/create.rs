//! Makes a backup on a control plane, and copies the backup to every destination.

use std::fs;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::backup;
use nix8s_core::backup::LastBackup;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::observed::votes;
use nix8s_core::tool;
use nix8s_core::tool::backup::BackupRequest;
use nix8s_core::tool::backup::digest;
use nix8s_core::tool::backup::take;
use nix8s_core::tool::backup::uid;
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
use crate::computer::askpass;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::changed;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Makes a backup on the first of these control planes that can, and prunes old backups.
pub fn create_backup(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    candidates: Vec<&Machine>,
) -> Result<LastBackup, CliError> {
    if cx.global.simulate {
        return create_simulated_backup(cx, cluster, &candidates);
    }
    let places = place::list_places(cx, cluster)?;
    let vault = vault::open_vault(cx, cluster)?;
    let recipients = vault.list_readers()?;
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
    let at = Timestamp::now();
    let part = Part::new(cx, cluster, at)?;
    let uid = fetch_backup(&machines, &sort_by_health(&machines, candidates)?, wanted, &part.0)?;
    // For a service that only makes backups, the digest has to be enough.
    if vault.list_own_recipients()?.iter().any(|own| recipients.contains(own)) {
        find::read_archive(cx, &part.0)?;
    }
    let name = backup::name(&cluster.name, at, uid.as_deref());
    let size = fs::metadata(&part.0).map_or(0, |file| file.len());
    let (mut there, mut missed, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (place, kept) in &places {
        let stored = kept.put(&part.0, &name);
        if stored.is_ok() { &mut there } else { &mut missed }.push(place.clone());
        failed.extend(stored.err());
    }
    let made = LastBackup { at, name, size, places: there, missed, last_complete: None, checked: None };
    let last = backup::with_made(record::read_last_backup(cx, cluster)?, made);
    if !last.places.is_empty() {
        record::save_last_backup(cx, cluster, &last)?;
    }
    let reached = places.iter().filter(|(place, _)| last.places.contains(place));
    failed.extend(reached.filter_map(|(_, kept)| prune_backups(cluster, &last, kept).err()));
    let complaints: Vec<String> = failed.iter().map(ToString::to_string).collect();
    if let Some(first) = failed.into_iter().next() {
        let what = if last.missed.is_empty() {
            "old backups were not removed"
        } else {
            "the backup was not stored everywhere"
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
    let made = environment::change_environment(cx, cluster, "backup now", async |environment| {
        for machine in candidates {
            let stdout =
                read_stdout(&environment.world, &tool::backup::now(&cluster.name, &machine.name)).await;
            if let Some(made) = stdout.ok().and_then(|stdout| tool::backup::made(&stdout).ok()) {
                return Ok(made);
            }
        }
        Err(CliError::new(ErrorKind::MachineFailed, "no control plane could make a backup"))
    })?;
    let last = backup::with_made(record::read_last_backup(cx, cluster)?, made);
    record::save_last_backup(cx, cluster, &last).map(|()| last)
}

/// An incomplete backup; dropping it removes the file.
struct Part(PathBuf);

impl Part {
    fn new(cx: &Cx<'_>, cluster: &Cluster, at: Timestamp) -> Result<Self, CliError> {
        let directory = state_dir::find_state_base(cx.global)?.join(format!("{}.backups", cluster.name));
        file::make_directory(&directory).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not create {}", directory.display())).because(error)
        })?;
        Ok(Self(directory.join(format!(".{}.part", at.as_second()))))
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        // The file has been copied by now, or is useless.
        let _ = fs::remove_file(&self.0);
    }
}

/// Puts members of etcd first that are part of a quorum. One that is cut off makes snapshots too, of its old data.
fn sort_by_health<'c>(
    machines: &Machines,
    candidates: Vec<&'c Machine>,
) -> Result<Vec<&'c Machine>, CliError> {
    if candidates.len() == 1 {
        return Ok(candidates);
    }
    let probe = async |machine: &&Machine| {
        on_node::probed(&access::run_for_output(machines, &on_node::probe(machine)).await.ok()?.0).ok()
    };
    let probes = real_time::block_on(join_all(candidates.iter().map(probe)))?;
    let mut all: Vec<_> = candidates.into_iter().zip(probes).collect();
    all.sort_by_key(|(machine, probe)| {
        let members = probe.as_ref().and_then(|probe| probe.etcd.as_deref());
        !members.is_some_and(|members| votes(members, &machine.name))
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
        let command = take(machine, &wanted(machine), &into.display().to_string());
        let outcome = real_time::block_on(async {
            tokio::time::timeout(command.timeout, machines.run(&command)).await
        });
        let reported = match outcome? {
            Ok(Ok(output)) if output.status == 0 => {
                let arrived = archive::digest(into).map_err(|error| {
                    CliError::new(ErrorKind::File, "could not read the received backup").because(error)
                })?;
                if digest(&output.stderr) == Some(arrived.as_str()) {
                    return Ok(uid(&output.stderr).map(str::to_owned));
                }
                "the backup arrived incomplete; is this computer's disk full?".to_owned()
            }
            Ok(Ok(output)) => last_lines(&output.stderr),
            Ok(Err(error)) => error.describe_with_advice(),
            Err(_) => "it timed out".to_owned(),
        };
        why.push(format!("{}: {reported}", machine.name));
    }
    Err(CliError::new(ErrorKind::MachineFailed, "no control plane could make a backup").with_output(why))
}

/// Removes the backups beyond the configured number, of the cluster that was just backed up as `new`. If that missed
/// a place it may be repeated soon, so it replaces only others that missed one.
fn prune_backups(cluster: &Cluster, new: &LastBackup, place: &BackupPlace<'_>) -> Result<(), CliError> {
    let stored = place.list()?;
    let names = stored.iter().map(|stored| stored.name.as_str());
    let is_later = |name: &&str| backup::named(&cluster.name, name).map(|named| named.at) > new.last_complete;
    backup::surplus(&cluster.name, &new.name, names.filter(is_later), cluster.backup.keep)
        .into_iter()
        .try_for_each(|name| place.remove(name))
}
