//! The journal of one run: appends events, and keeps the history that results from them.

use std::io;
use std::sync::Arc;

use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;

use super::snapshot;
use super::truncation;
use crate::port::Clock;
use crate::port::Store;

/// The author of the requests that nix8s makes itself, such as a renewal after a restore.
pub const OWN_AUTHOR: &str = "nix8s";

/// Appends events and keeps the history.
pub struct Journal {
    store: Arc<dyn Store>,
    clock: Arc<dyn Clock>,
    run: String,
    seq: u64,
    history: History,
    snapshot: u64,
}

impl Journal {
    /// Reads the history. `run` is the run's name in every event that is recorded.
    ///
    /// # Errors
    /// When the log cannot be read, or is damaged.
    pub fn open(store: Arc<dyn Store>, clock: Arc<dyn Clock>, run: String) -> io::Result<Self> {
        let snapshot::LoadedHistory { history, end, snapshot, cut } = snapshot::read_history(&*store)?;
        let mut journal = Self { store, clock, run, seq: end.seq, history, snapshot };
        if let Some(orders) = cut {
            // Otherwise the shortened history would look like a change, and would be shared.
            journal.store.remove(super::layout::SHARED_RECORD)?;
            journal.record(orders)?;
            truncation::record_log_end(&*journal.store, journal.store.log_end().unwrap_or(end))?;
        }
        Ok(journal)
    }

    /// The history according to the events.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The number of events in the log.
    pub fn count_events(&self) -> u64 {
        self.seq
    }

    /// The run's name.
    pub fn run(&self) -> &str {
        &self.run
    }

    /// Records events, all with the current time; they are durable when this returns.
    ///
    /// # Errors
    /// When the events could not be written. The caller must stop, because its further actions would not be recorded.
    pub fn record(&mut self, whats: impl IntoIterator<Item = What>) -> io::Result<()> {
        self.record_as(OWN_AUTHOR, whats)
    }

    /// Like [`Self::record`], and names the author of the requests among the events.
    ///
    /// # Errors
    /// When the events could not be written.
    pub fn record_as(&mut self, author: &str, whats: impl IntoIterator<Item = What>) -> io::Result<()> {
        let at = self.clock.now();
        let first = self.seq + 1;
        let events: Vec<Event> = whats
            .into_iter()
            .zip(first..)
            .map(|(what, seq)| Event {
                v: EVENT_VERSION,
                seq,
                at,
                run: self.run.clone(),
                author: what.has_author().then(|| author.to_owned()),
                what,
            })
            .collect();
        if events.is_empty() {
            return Ok(());
        }
        self.store.append(&events)?;
        self.seq += events.len() as u64;
        for event in &events {
            self.history.apply(event);
        }
        Ok(())
    }

    /// Saves a snapshot of the history if the last one is old, so that the next start reads little.
    ///
    /// # Errors
    /// When the snapshot could not be written. The journal is complete without a snapshot.
    pub fn save_snapshot_if_due(&mut self) -> io::Result<()> {
        self.snapshot = snapshot::save_if_due(&*self.store, &self.history, self.snapshot)?;
        Ok(())
    }
}
