//! Mirrors the events of a state directory to the API server.

use std::io;
use std::path::Path;
use std::sync::Arc;

use nix8s_core::state::event::Event;

use super::state::SavedState;
use crate::port::Store;
use crate::port::StoreLocation;
use crate::state::dir::StateDir;

/// A state directory that saves each event in the API server before writing it to disk.
pub struct MirroredStore {
    /// The local state directory.
    pub local: Arc<StateDir>,
    /// The copy of the state in the API server.
    pub kept: Arc<SavedState>,
}

impl Store for MirroredStore {
    fn root(&self) -> Option<&Path> {
        Some(self.local.root())
    }

    fn append(&self, events: &[Event]) -> io::Result<()> {
        self.kept.append(events)?;
        self.local.append(events)
    }

    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)> {
        self.local.read_events_after(place)
    }

    fn log_end(&self) -> Option<StoreLocation> {
        self.local.log_end()
    }

    fn take_warnings(&self) -> Vec<String> {
        self.local.take_warnings()
    }

    fn warn(&self, text: String) {
        self.local.warn(text);
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        self.local.read(path)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.local.exists(path)
    }

    fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.local.write(path, bytes)
    }

    fn write_all(&self, files: &[(String, Vec<u8>)]) -> io::Result<()> {
        self.local.write_all(files)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.local.remove(path)
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.local.list(path)
    }
}
