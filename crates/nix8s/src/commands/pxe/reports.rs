//! Reports of machines that booted over the network. They are in the state directory, one file for each network card.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::SystemTime;

use nix8s_boot::script::dashed;
use nix8s_boot::server::AcceptedReport;
use nix8s_boot::server::Keep;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::secret::known_hosts::booted;
use nix8s_engine::state::created;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::file;

use super::server;
use crate::commands::Cx;
use crate::commands::known_hosts;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Their subdirectory of the boot server's directory.
const DIRECTORY: &str = "discovered";

/// The directory with the reports.
pub fn directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    Ok(server::directory(cx)?.join(DIRECTORY))
}

/// The current configuration, shared with other threads.
pub type Current = Arc<Mutex<Fleet>>;

/// Locks what threads share. A thread that panicked has left it whole.
pub fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the function that stores reports. The reported host key of a configured machine is accepted from then on:
/// the report contains a token that only the installer of this machine got.
pub fn keep(cx: &Cx<'_>, fleet: &Current) -> Result<Keep, CliError> {
    let (base, directory) = (state_dir::state_base(cx.global)?, directory(cx)?);
    let fleet = Arc::clone(fleet);
    Ok(Box::new(move |reported| {
        put(&directory, reported)?;
        let fleet = lock(&fleet);
        let machine = reported
            .machine
            .as_ref()
            .and_then(|(cluster, name)| fleet.clusters.get(cluster)?.machines.get(name));
        let (Some(machine), Some((cluster, _))) = (machine, &reported.machine) else { return Ok(()) };
        let state = base.join(StateKind::Real.directory(cluster));
        file::make_directory(&state)?;
        // `ip: auto`: the address that it got.
        if machine.vm.as_ref().is_some_and(|vm| vm.ip.is_none()) {
            created::report(&state, &machine.name, reported.ip)?;
        }
        let mut machine = Machine::clone(machine);
        machine.ssh.host.get_or_insert_with(|| reported.ip.to_string());
        let key = &reported.report.host_key;
        known_hosts::change(&state, |existing| booted(existing, &machine, key.as_str()))
            .map_err(|error| io::Error::other(error.to_string()))
    }))
}

fn put(directory: &Path, reported: &AcceptedReport) -> io::Result<()> {
    let text = serde_json::to_vec_pretty(reported).map_err(io::Error::other)?;
    file::make_directory(directory)?;
    file::replace(&[(directory.join(format!("{}.json", dashed(reported.mac))), &text)], Durability::Fsync)
}

/// Stores the report of a simulated machine.
pub fn write(cx: &Cx<'_>, reported: &AcceptedReport) -> Result<(), CliError> {
    let directory = directory(cx)?;
    put(&directory, reported).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not write to {}", directory.display())).because(error)
    })
}

/// A value that changes whenever a machine reports.
pub fn stamp(cx: &Cx<'_>) -> Option<SystemTime> {
    let directory = directory(cx).ok()?;
    std::fs::metadata(directory).and_then(|about| about.modified()).ok()
}

/// Every report, by network card. Damaged files cause a warning and are left out.
pub fn read(cx: &Cx<'_>) -> Result<Vec<AcceptedReport>, CliError> {
    let mut damaged = |path: &Path, error: serde_json::Error| {
        let head = cx.out.paint_err.yellow("warning:");
        cx.out.say(&format!("{head} {} is damaged and ignored: {error}", path.display()));
    };
    let found = each(&directory(cx)?, &mut damaged)?;
    Ok(found.into_iter().map(|(_, reported)| reported).collect())
}

/// Every report, with its file. Damaged ones are left out.
pub fn all(directory: &Path) -> Result<Vec<(PathBuf, AcceptedReport)>, CliError> {
    each(directory, &mut |_, _| {})
}

fn each(
    directory: &Path,
    damaged: &mut dyn FnMut(&Path, serde_json::Error),
) -> Result<Vec<(PathBuf, AcceptedReport)>, CliError> {
    let failed = |path: &Path, error: io::Error| {
        CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error)
    };
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed(directory, error)),
    };
    let paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<PathBuf>, _>>();
    let mut paths = paths.map_err(|error| failed(directory, error))?;
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    paths.sort();
    let mut all = Vec::new();
    for path in paths {
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            // The boot server has just forgotten it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(failed(&path, error)),
        };
        match serde_json::from_slice(&bytes) {
            Ok(reported) => all.push((path, reported)),
            Err(error) => damaged(&path, error),
        }
    }
    Ok(all)
}

/// Tells which machines that have reported are not configured, compared by all their network cards.
pub fn unknown_in(fleet: &Fleet) -> impl Fn(&AcceptedReport) -> bool + use<> {
    let machines = fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
    let known: BTreeSet<MacAddr> = machines.filter_map(|machine| machine.mac).collect();
    move |reported| {
        let cards = reported.report.hardware.nics.iter().filter_map(|nic| nic.mac.parse().ok());
        cards.chain([reported.mac]).all(|mac| !known.contains(&mac))
    }
}
