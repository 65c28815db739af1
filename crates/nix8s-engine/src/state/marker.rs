//! Requests that arrive as files: DELETE, UNDELETE, a removed config-hash, and commands that ran while another process had the lock.
//!
//! Writing such a file needs no lock (rule 11). The owner of the lock converts the file into events once, and removes it.

use std::collections::BTreeSet;
use std::io;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::request::RemovalMode;
use nix8s_core::state::request::Work;
use serde::Deserialize;
use serde::Serialize;

use super::export;
use super::journal::Journal;
use super::journal::OWN_AUTHOR;
use super::layout;
use crate::port::Store;

const MARKER_AUTHOR: &str = "a marker file";

/// The content of a DELETE file from an earlier release.
#[derive(Default, Deserialize)]
#[serde(default)]
struct DeleteMarker {
    lost: bool,
    replace: bool,
}

/// The events of one command or marker.
#[derive(Serialize, Deserialize)]
struct Submission {
    author: String,
    events: Vec<What>,
    /// The files to remove once the events are recorded.
    #[serde(skip)]
    paths: Vec<String>,
}

/// Leaves a user's events for the owner of the lock. `name` is new for every request, and sorts by time.
///
/// # Errors
/// When the request could not be written, or contains an event that users may not request.
pub fn record_request(store: &dyn Store, name: &str, author: &str, whats: &[What]) -> io::Result<()> {
    if let Some(other) = whats.iter().find(|what| !is_user_request(what)) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{other:?} cannot be requested by a user"),
        ));
    }
    let submission = Submission { author: author.to_owned(), events: whats.to_vec(), paths: Vec::new() };
    store.write(&layout::request_path(name), &serde_json::to_vec(&submission)?)?;
    // These events approve nothing, so the service need not start its loop again.
    let is_plain = whats.iter().all(|what| {
        matches!(
            what,
            What::MarkedDelete { .. }
                | What::Undeleted { .. }
                | What::Paused { .. }
                | What::RequestCancelled { .. }
        )
    });
    store.write(if is_plain { layout::WAKE } else { layout::WAKE_FOR_REQUEST }, b"")
}

/// Converts all files into events. If nix8s is killed before it has removed a file, the next run repeats the conversion.
///
/// # Errors
/// When the state directory could not be read or written.
pub fn record_markers(store: &dyn Store, cluster: &Cluster, journal: &mut Journal) -> io::Result<()> {
    let mut rebuilds = Vec::new();
    for name in list_candidates(store, cluster.machines.keys(), journal.history())? {
        // A machine that nix8s never installed, recognised or joined has no hash yet.
        let history = journal.history().machines.get(&name);
        if history.is_some_and(|history| history.provisioned.is_some() || history.joined.is_some()) {
            rebuilds.extend(export::find_removed_hash(store, &name)?);
        }
    }
    let events = rebuilds.iter().map(|(machine, _)| What::Rebuild { machine: machine.clone(), action: None });
    journal.record_as(MARKER_AUTHOR, events)?;
    for (machine, hash) in rebuilds {
        store.write(&layout::config_hash_path(&machine), hash.as_bytes())?;
    }
    record_submissions(store, Some(cluster), journal)
}

/// Converts the files that must precede a new event, because a later conversion would undo that event. `cluster` is `None` if the
/// configuration is not at hand.
///
/// # Errors
/// When the state directory could not be read or written.
pub fn record_submissions(
    store: &dyn Store,
    cluster: Option<&Cluster>,
    journal: &mut Journal,
) -> io::Result<()> {
    for Submission { author, events, paths } in read_submissions(store, cluster, journal.history())? {
        journal.record_as(&author, events)?;
        paths.iter().try_for_each(|path| store.remove(path))?;
    }
    Ok(())
}

/// Returns the history as it will be once the requests that wait for the lock are recorded.
///
/// # Errors
/// When the state directory cannot be read.
pub fn add_pending_requests(store: &dyn Store, cluster: &Cluster, history: &History) -> io::Result<History> {
    preview_submissions(store, Some(cluster), history.clone())
}

/// Like [`add_pending_requests`], also without a configuration.
///
/// # Errors
/// When the state directory cannot be read.
pub fn preview_submissions(
    store: &dyn Store,
    cluster: Option<&Cluster>,
    mut history: History,
) -> io::Result<History> {
    for Submission { author, events, .. } in read_submissions(store, cluster, &history)? {
        for what in events {
            let (at, author) = (jiff::Timestamp::UNIX_EPOCH, Some(author.clone()));
            history.apply(&Event { v: EVENT_VERSION, seq: 0, at, run: String::new(), author, what });
        }
    }
    Ok(history)
}

fn is_user_request(what: &What) -> bool {
    what.has_author() || matches!(what, What::Retry { .. } | What::HardwareRecorded { .. })
}

fn read_submissions(
    store: &dyn Store,
    cluster: Option<&Cluster>,
    history: &History,
) -> io::Result<Vec<Submission>> {
    let mut all = Vec::new();
    for name in list_candidates(store, cluster.iter().flat_map(|cluster| cluster.machines.keys()), history)? {
        let is_configured = cluster.is_none_or(|cluster| cluster.machines.contains_key(&name));
        let may_leave = is_configured
            || history.machines.get(&name).is_some_and(|it| it.joined.is_some() || it.is_leaving());
        let marker = read_machine_markers(store, history, name)?;
        // A machine that returns to the configuration after it has left counts as a new machine.
        all.extend(marker.map(|mut marker| {
            marker.events.retain(|what| may_leave || matches!(what, What::Undeleted { .. }));
            marker
        }));
    }
    for file in store.list(layout::REQUESTS)? {
        let Some(path) = file.strip_suffix(".json").map(layout::request_path) else { continue };
        let Some(bytes) = store.read(&path)? else { continue };
        let submission = parse_submission(&bytes).map_err(|why| {
            let message = format!("{path} is not a valid request ({why}): remove it, and repeat the command");
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?;
        all.push(Submission { paths: vec![path], ..submission });
    }
    Ok(all)
}

fn parse_submission(bytes: &[u8]) -> Result<Submission, String> {
    // Earlier releases wrote only the events.
    let submission = match serde_json::from_slice(bytes) {
        Ok(events) => Submission { author: OWN_AUTHOR.to_owned(), events, paths: Vec::new() },
        Err(_) => serde_json::from_slice(bytes).map_err(|error| error.to_string())?,
    };
    match submission.events.iter().find(|what| !is_user_request(what)) {
        Some(other) => Err(format!("{other:?}")),
        None => Ok(submission),
    }
}

/// The machines that may have markers: those with a directory.
fn list_candidates<'a>(
    store: &dyn Store,
    configured: impl Iterator<Item = &'a MachineName>,
    history: &'a History,
) -> io::Result<BTreeSet<MachineName>> {
    let there: BTreeSet<String> = store.list(layout::NODES)?.into_iter().collect();
    Ok(configured
        .chain(history.machines.keys())
        .filter(|name| there.contains(name.as_str()))
        .cloned()
        .collect())
}

fn read_machine_markers(
    store: &dyn Store,
    history: &History,
    machine: MachineName,
) -> io::Result<Option<Submission>> {
    let (mut paths, undelete) =
        (vec![layout::delete_marker_path(&machine)], layout::undelete_marker_path(&machine));
    let event = if store.exists(&undelete)? {
        paths.push(undelete);
        Some(What::Undeleted { machine })
    } else {
        let Some(bytes) = store.read(&paths[0])? else { return Ok(None) };
        // cozystack-bootstrap and users create an empty file; an unreadable one does not confirm that the machine is lost.
        let DeleteMarker { lost, replace } = serde_json::from_slice(&bytes).unwrap_or_default();
        let mode = RemovalMode::from_flags(lost, replace);
        // Earlier releases kept the file after they had recorded it.
        let is_recorded =
            history.machines.get(&machine).is_some_and(|it| it.removed || it.find_removal() == Some(mode));
        (!is_recorded).then(|| What::for_request(machine, Work::Remove { mode }))
    };
    Ok(Some(Submission { author: MARKER_AUTHOR.to_owned(), events: Vec::from_iter(event), paths }))
}
