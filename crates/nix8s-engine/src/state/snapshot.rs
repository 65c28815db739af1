//! A snapshot of the history at some position in the event log, so that nix8s reads few events at startup. The snapshot is a
//! cache: if missing, outdated or damaged, it is rebuilt from the events.

use std::io;

use jiff::Timestamp;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use serde::Deserialize;
use serde::Serialize;

use super::layout;
use super::truncation;
use crate::port::Store;
use crate::port::StoreLocation;

/// The version of the snapshot's content. It is raised whenever [`History`] changes, or the way in which events
/// change it: older snapshots are then ignored and created again.
const VERSION: u32 = 10;

/// A snapshot is renewed after this many further events: reading them takes a few milliseconds.
const EVENTS_AFTER_MAX: u64 = 1000;

#[derive(Serialize, Deserialize)]
struct Snapshot<P> {
    schema: u32,
    nix8s: String,
    place: StoreLocation,
    #[serde(rename = "past")]
    history: P,
}

/// The history, the end of the log, and the position of the snapshot.
pub struct LoadedHistory {
    /// The history.
    pub history: History,
    /// The end of the log.
    pub end: StoreLocation,
    /// The number of events in the snapshot.
    pub snapshot: u64,
    /// If the log was shortened: the events that withdraw all requests. They are in the history already, but not in the
    /// log.
    pub cut: Option<Vec<What>>,
}

/// Reads the history: from the snapshot and the events after it, or from all events.
///
/// # Errors
/// When the event log cannot be read or is damaged.
pub fn read_history(store: &dyn Store) -> io::Result<LoadedHistory> {
    let known = truncation::read_known_event_count(store);
    let mut read = read_log(store)?;
    if known > read.end.seq {
        let orders = truncation::build_withdrawal_events(store, &read.history)?;
        truncation::warn_about_truncation(store, known, read.end, &orders);
        for (what, seq) in orders.iter().cloned().zip(read.end.seq + 1..) {
            let event = Event {
                v: EVENT_VERSION,
                seq,
                at: Timestamp::UNIX_EPOCH,
                run: String::new(),
                author: None,
                what,
            };
            read.history.apply(&event);
        }
        read.cut = Some(orders);
    }
    Ok(read)
}

fn read_log(store: &dyn Store) -> io::Result<LoadedHistory> {
    if let Some((mut history, place)) = load(store)
        && let Ok((events, end)) = store.read_events_after(place)
    {
        for event in &events {
            history.apply(event);
        }
        return Ok(LoadedHistory { history, end, snapshot: place.seq, cut: None });
    }
    let (events, end) = store.read_events_after(StoreLocation::default())?;
    Ok(LoadedHistory { history: History::from_events(&events), end, snapshot: 0, cut: None })
}

fn load(store: &dyn Store) -> Option<(History, StoreLocation)> {
    let bytes = store.read(layout::SNAPSHOT).ok()??;
    let snapshot: Snapshot<History> = serde_json::from_slice(&bytes).ok()?;
    let current = snapshot.schema == VERSION && snapshot.nix8s == env!("CARGO_PKG_VERSION");
    current.then_some((snapshot.history, snapshot.place))
}

/// Writes a snapshot if the last snapshot is old enough. Returns the number of events in the current snapshot.
///
/// # Errors
/// When it could not be written.
pub fn save_if_due(store: &dyn Store, history: &History, snapshot: u64) -> io::Result<u64> {
    let Some(end) = store.log_end() else { return Ok(snapshot) };
    if end.seq - snapshot < EVENTS_AFTER_MAX {
        return Ok(snapshot);
    }
    save(store, history)?;
    Ok(end.seq)
}

/// Writes a snapshot of the history at the end of the log.
///
/// # Errors
/// When it could not be written.
pub fn save(store: &dyn Store, history: &History) -> io::Result<()> {
    let place = store.log_end().unwrap_or_default();
    let nix8s = env!("CARGO_PKG_VERSION").to_owned();
    let content = Snapshot { schema: VERSION, nix8s, place, history };
    let bytes = serde_json::to_vec(&content).map_err(io::Error::other)?;
    store.write(layout::SNAPSHOT, &bytes)
}

#[cfg(test)]
mod tests {
    use nix8s_core::value::digest;

    use super::*;

    /// The events of a small cluster that was installed, upgraded, reinstalled in part, lost and found.
    const SAMPLE: &str = include_str!("sample.jsonl");

    #[test]
    fn a_change_of_the_history_needs_another_version() {
        let events: Vec<Event> = SAMPLE.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let history = serde_json::to_vec(&History::from_events(&events)).unwrap();
        let known = (10, "6d17fca39dd9a13c");
        assert_eq!(
            (VERSION, digest::short_sha256(&history).as_str()),
            known,
            "raise VERSION, and write both here"
        );
    }
}
