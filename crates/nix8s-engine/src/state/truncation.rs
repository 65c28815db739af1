//! An event log that ends earlier than expected: it was shortened, replaced by an older one, or lost.
//!
//! Observing the machines restores the missing facts. Earlier requests may have been carried out already, so they are
//! dropped: nothing is erased or removed twice because of one request.

use std::io;

use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::request::RequestKind;
use serde::Deserialize;

use super::layout;
use crate::port::Store;
use crate::port::StoreLocation;

/// Files that contain the length of the log; the smallest first.
const FILES_WITH_LOG_POSITION: [&str; 2] = [layout::OVERVIEW, layout::LAST_OBSERVATION];

#[derive(Deserialize)]
struct SavedLogPosition {
    place: StoreLocation,
}

/// The number of events according to the files next to the log. To be called before the log is read, because another
/// process may be writing.
pub fn read_known_event_count(store: &dyn Store) -> u64 {
    let place = |path: &&str| serde_json::from_slice::<SavedLogPosition>(&store.read(path).ok()??).ok();
    FILES_WITH_LOG_POSITION.iter().find_map(place).map_or(0, |placed| placed.place.seq)
}

/// Events that withdraw the destructive requests of this computer. A removal is still wanted as long as its marker exists.
///
/// # Errors
/// When the state directory cannot be read.
pub fn build_withdrawal_events(store: &dyn Store, history: &History) -> io::Result<Vec<What>> {
    let mut taken_back = Vec::new();
    for request in history.list_open_requests().filter(|request| request.is_local || request.author.is_none())
    {
        let (machine, kind) = (&request.subject.machine, request.work.kind());
        let stays = kind == RequestKind::Remove
            && (history.is_removed(machine) || store.exists(&layout::delete_marker_path(machine))?);
        if kind.row().is_destructive && !stays {
            taken_back.push(What::for_cancellation(machine.clone(), kind));
        }
    }
    Ok(taken_back)
}

/// Warns the user that the event log was truncated, and names the requests that were dropped.
pub fn warn_about_truncation(store: &dyn Store, known: u64, end: StoreLocation, orders: &[What]) {
    let log = store.root().map_or_else(|| layout::LOG.into(), |root| root.join(layout::LOG));
    let log = log.display();
    let is = match end.seq {
        0 => format!("{log} is missing or empty, but had {known} events before"),
        seq => format!("{log} ends with event {seq}, but had {known} events before"),
    };
    let named = |what: &What| match what {
        What::Reinstall { machine, .. } => Some(format!("`nix8s node reinstall {machine}`")),
        What::Undeleted { machine } => Some(format!("`nix8s node delete {machine}`")),
        _ => None,
    };
    let dropped: Vec<String> = orders.iter().filter_map(named).collect();
    let dropped = match dropped.as_slice() {
        [] => String::new(),
        all => {
            format!(
                " Earlier requests were dropped, because they may have been completed already: {}.",
                all.join(", ")
            )
        }
    };
    store.warn(format!("{is}. nix8s reads the missing information from the machines.{dropped}"));
}

/// Writes the current end of the log into the overview and the last observation.
///
/// # Errors
/// When these files cannot be written.
pub fn record_log_end(store: &dyn Store, end: StoreLocation) -> io::Result<()> {
    for path in FILES_WITH_LOG_POSITION {
        let Some(bytes) = store.read(path)? else { continue };
        let Ok(mut content) = serde_json::from_slice::<serde_json::Value>(&bytes) else { continue };
        content["place"] = serde_json::to_value(end)?;
        store.write(path, &serde_json::to_vec(&content)?)?;
    }
    Ok(())
}
