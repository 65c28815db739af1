//! A state directory in memory, for tests of the simulation: its writes can be incomplete or fail.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::sync::Mutex;

use nix8s_core::state::event::Event;

use super::layout::LOG;
use super::log;
use crate::port::Store;
use crate::port::StoreLocation;

/// The result of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The write succeeds.
    Whole,
    /// Nothing is written, and an error is returned.
    Fails,
    /// This many bytes of an append are written (at most all but one), and an error is returned, as when the process is
    /// killed halfway. Files that are replaced as a whole have no such state: they stay unchanged.
    Torn(usize),
}

/// Decides the result of each write; called with the path.
pub type Faults = Box<dyn FnMut(&str) -> WriteOutcome + Send>;

/// A state directory in memory.
#[derive(Default)]
pub struct Memory {
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    log: Vec<u8>,
    end: StoreLocation,
    files: BTreeMap<String, Vec<u8>>,
    faults: Option<Faults>,
}

impl Memory {
    /// An empty state directory.
    pub fn new() -> Self {
        Self::default()
    }

    /// A state directory with an event log and files.
    ///
    /// # Errors
    /// When the log is damaged.
    pub fn from_log_and_files(log: Vec<u8>, files: BTreeMap<String, Vec<u8>>) -> io::Result<Self> {
        let end = log::decode(&log, StoreLocation::default())?.end;
        Ok(Self { inner: Mutex::new(Inner { log, end, files, faults: None }) })
    }

    /// Every file except the event log.
    pub fn files(&self) -> BTreeMap<String, Vec<u8>> {
        self.lock().files.clone()
    }

    /// A copy whose writes succeed.
    pub fn fork(&self) -> Self {
        let inner = self.lock();
        let (log, end, files) = (inner.log.clone(), inner.end, inner.files.clone());
        Self { inner: Mutex::new(Inner { log, end, files, faults: None }) }
    }

    /// Lets `faults` decide the result of each write from now on; `None`: all succeed.
    pub fn set_faults(&self, faults: Option<Faults>) {
        self.lock().faults = faults;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Inner {
    fn decide_write_outcome(&mut self, path: &str) -> WriteOutcome {
        self.faults.as_mut().map_or(WriteOutcome::Whole, |faults| faults(path))
    }
}

fn write_error(path: &str) -> io::Error {
    io::Error::other(format!("writing {path} failed"))
}

impl Store for Memory {
    fn append(&self, events: &[Event]) -> io::Result<()> {
        let mut inner = self.lock();
        let bytes = log::encode(events);
        let whole = inner.end.offset as usize;
        inner.log.truncate(whole);
        match inner.decide_write_outcome(LOG) {
            WriteOutcome::Whole => {
                inner.log.extend_from_slice(&bytes);
                inner.end.offset += bytes.len() as u64;
                inner.end.seq += events.len() as u64;
                Ok(())
            }
            WriteOutcome::Fails => Err(write_error(LOG)),
            WriteOutcome::Torn(length) => {
                let length = length.min(bytes.len().saturating_sub(1));
                inner.log.extend_from_slice(&bytes[..length]);
                // Complete lines before the incomplete one count: the next reader of the log finds them.
                let lines = bytes[..length].iter().filter(|b| **b == b'\n').count() as u64;
                let end = bytes[..length].iter().rposition(|b| *b == b'\n').map_or(0, |at| at as u64 + 1);
                inner.end.offset += end;
                inner.end.seq += lines;
                Err(write_error(LOG))
            }
        }
    }

    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)> {
        let inner = self.lock();
        let Some(bytes) = inner.log.get(place.offset as usize..) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the event log is shorter than expected"));
        };
        let decoded = log::decode(bytes, place)?;
        Ok((decoded.events, decoded.end))
    }

    fn log_end(&self) -> Option<StoreLocation> {
        Some(self.lock().end)
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.lock().files.get(path).cloned())
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        Ok(self.lock().files.contains_key(path))
    }

    fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let mut inner = self.lock();
        match inner.decide_write_outcome(path) {
            WriteOutcome::Whole => {
                inner.files.insert(path.to_owned(), bytes.to_vec());
                Ok(())
            }
            WriteOutcome::Fails | WriteOutcome::Torn(_) => Err(write_error(path)),
        }
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.lock().files.remove(path);
        Ok(())
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let inner = self.lock();
        let prefix = format!("{path}/");
        let below = inner.files.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix));
        let names: BTreeSet<&str> =
            below.map(|(name, _)| name[prefix.len()..].split('/').next().unwrap_or_default()).collect();
        Ok(names.into_iter().map(str::to_owned).collect())
    }
}
