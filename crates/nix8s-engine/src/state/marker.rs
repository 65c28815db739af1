//! Markers that users create in the state directory: DELETE, UNDELETE, a removed config-hash, and requests made while
//! another process had the lock.
//!
//! Writing a marker needs no lock (rule 11): the next planner reads the markers.

use std::collections::BTreeSet;
use std::io;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use serde::Deserialize;
use serde::Serialize;

use super::export;
use super::journal::Journal;
use super::layout;
use crate::port::Store;

#[derive(Serialize, Deserialize)]
struct DeleteMarker {
    /// The user has confirmed that the machine is permanently gone.
    #[serde(default)]
    lost: bool,
    /// Another machine replaces this machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    replace: bool,
}

/// How a member is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalMode {
    /// The machine is drained and cleaned.
    InOrder,
    /// The user has confirmed that the machine is permanently gone, so nothing on the machine is touched (rule 1).
    Lost,
    /// The user has confirmed that the machine is permanently gone, and another machine replaces it.
    Replaced,
}

/// Marks a member for removal.
///
/// # Errors
/// When the marker could not be written.
pub fn mark_for_removal(store: &dyn Store, machine: &MachineName, leaving: RemovalMode) -> io::Result<()> {
    store.remove(&layout::undelete_marker_path(machine))?;
    let replace = leaving == RemovalMode::Replaced;
    let marker = DeleteMarker { lost: replace || leaving == RemovalMode::Lost, replace };
    let bytes = serde_json::to_vec(&marker).map_err(io::Error::other)?;
    store.write(&layout::delete_marker_path(machine), &bytes)?;
    store.write(layout::WAKE, b"")
}

/// Withdraws a removal, or allows a removed member to join again.
///
/// # Errors
/// When the marker could not be written.
pub fn withdraw_removal(store: &dyn Store, machine: &MachineName) -> io::Result<()> {
    store.write(&layout::undelete_marker_path(machine), b"{}")?;
    store.write(layout::WAKE, b"")
}

/// Records a user's request for the owner of the lock. `name` is new for every request, and sorts by time.
///
/// # Errors
/// When the request could not be written, or contains an event that users may not request.
pub fn record_request(store: &dyn Store, name: &str, whats: &[What]) -> io::Result<()> {
    if let Some(other) = whats.iter().find(|what| !is_user_request(what)) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{other:?} cannot be requested by a user"),
        ));
    }
    store.write(&layout::request_path(name), &serde_json::to_vec(whats).map_err(io::Error::other)?)?;
    store.write(layout::WAKE_FOR_REQUEST, b"")
}

fn is_user_request(what: &What) -> bool {
    matches!(
        what,
        What::Retry { .. }
            | What::Rebuild { .. }
            | What::Reinstall { .. }
            | What::Renew { .. }
            | What::Reboot { .. }
            | What::HardwareRecorded { .. }
    )
}

/// The requests in order, and the files to remove once they are recorded.
fn read_requests(store: &dyn Store) -> io::Result<(Vec<What>, Vec<String>)> {
    let (mut whats, mut paths) = (Vec::new(), Vec::new());
    for file in store.list(layout::REQUESTS)? {
        let Some(name) = file.strip_suffix(".json") else { continue };
        let path = layout::request_path(name);
        let Some(bytes) = store.read(&path)? else { continue };
        let unreadable = |why: String| {
            let message = format!("{path} is not a valid request ({why}): remove it, and repeat the command");
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        let more: Vec<What> =
            serde_json::from_slice(&bytes).map_err(|error| unreadable(error.to_string()))?;
        if let Some(other) = more.iter().find(|what| !is_user_request(what)) {
            return Err(unreadable(format!("{other:?}")));
        }
        whats.extend(more);
        paths.push(path);
    }
    Ok((whats, paths))
}

/// The events that the current markers will add to the history: for commands that only read.
///
/// # Errors
/// When a marker could not be read.
pub fn read_pending_events(store: &dyn Store, cluster: &Cluster, history: &History) -> io::Result<Vec<What>> {
    let mut events = Vec::new();
    for name in list_candidates(store, cluster, history)? {
        events.extend(read_machine_markers(store, cluster, history, name)?.map(|(what, _)| what));
    }
    events.extend(read_requests(store)?.0);
    Ok(events)
}

/// Records markers: each becomes an event, and then its file is removed. If nix8s is killed in between, the next run
/// repeats both.
///
/// # Errors
/// When the state directory could not be read or written.
pub fn record_markers(store: &dyn Store, cluster: &Cluster, journal: &mut Journal) -> io::Result<()> {
    let mut whats = Vec::new();
    let mut settled = Vec::new();
    let mut rebuilds = Vec::new();
    for name in list_candidates(store, cluster, journal.history())? {
        if let Some((what, paths)) = read_machine_markers(store, cluster, journal.history(), name)? {
            whats.push(what);
            settled.extend(paths);
        }
        if is_gone(cluster, journal.history(), name) {
            settled.push(layout::delete_marker_path(name));
        }
        // A machine that nix8s never installed, recognised or joined has no hash yet.
        let history = journal.history().machines.get(name);
        if history.is_some_and(|history| history.provisioned.is_some() || history.joined.is_some()) {
            rebuilds.extend(export::find_removed_hash(store, name)?);
        }
    }
    whats
        .extend(rebuilds.iter().map(|(machine, _)| What::Rebuild { machine: machine.clone(), action: None }));
    let (asked, taken) = read_requests(store)?;
    whats.extend(asked);
    settled.extend(taken);
    journal.record(whats)?;
    for (machine, hash) in rebuilds {
        store.write(&layout::config_hash_path(&machine), hash.as_bytes())?;
    }
    settled.iter().try_for_each(|path| store.remove(path))
}

/// The machines that may have markers: those with a directory.
fn list_candidates<'a>(
    store: &dyn Store,
    cluster: &'a Cluster,
    history: &'a History,
) -> io::Result<BTreeSet<&'a MachineName>> {
    let there: BTreeSet<String> = store.list(layout::NODES)?.into_iter().collect();
    let all = cluster.machines.keys().chain(history.machines.keys());
    Ok(all.filter(|name| there.contains(name.as_str())).collect())
}

/// Whether the machine has left the cluster and is no longer configured, which makes its marker obsolete. A machine that returns
/// counts as a new machine.
fn is_gone(cluster: &Cluster, history: &History, name: &MachineName) -> bool {
    !cluster.machines.contains_key(name)
        && history
            .machines
            .get(name)
            .is_none_or(|history| history.joined.is_none() && !history.delete && !history.removed)
}

/// Reads a machine's markers. Returns the event that the history still lacks, and the files to remove once the event is recorded.
fn read_machine_markers(
    store: &dyn Store,
    cluster: &Cluster,
    history: &History,
    name: &MachineName,
) -> io::Result<Option<(What, Vec<String>)>> {
    let machine = name.clone();
    let known = history.machines.get(name);
    if store.exists(&layout::undelete_marker_path(name))? {
        let paths = vec![layout::delete_marker_path(name), layout::undelete_marker_path(name)];
        return Ok(Some((What::Undeleted { machine }, paths)));
    }
    if known.is_some_and(|history| history.removed) || is_gone(cluster, history, name) {
        return Ok(None);
    }
    let Some(bytes) = store.read(&layout::delete_marker_path(name))? else { return Ok(None) };
    // cozystack-bootstrap and users create an empty file; an unreadable one does not confirm that the machine is lost.
    let DeleteMarker { lost, replace } =
        serde_json::from_slice(&bytes).unwrap_or(DeleteMarker { lost: false, replace: false });
    if replace {
        // This is not a tombstone: the next machine with this name should stay.
        let settled = vec![layout::delete_marker_path(name)];
        return Ok(Some((What::MarkedDelete { machine, lost, replace }, settled)));
    }
    let is_known = known.is_some_and(|history| history.delete && history.lost == lost && !history.replace);
    Ok((!is_known).then(|| (What::MarkedDelete { machine, lost, replace }, Vec::new())))
}

/// Returns the history as it will be once the requests that wait for the lock are recorded.
///
/// # Errors
/// When the state directory cannot be read.
pub fn add_pending_requests(store: &dyn Store, cluster: &Cluster, history: &History) -> io::Result<History> {
    let mut history = history.clone();
    for what in read_pending_events(store, cluster, &history)? {
        history.apply(&Event {
            v: EVENT_VERSION,
            seq: 0,
            at: jiff::Timestamp::UNIX_EPOCH,
            run: String::new(),
            what,
        });
    }
    Ok(history)
}
