//! A store for commands that only read: it discards everything that is written.

use std::io;
use std::sync::Arc;

use nix8s_core::state::event::Event;
use nix8s_engine::port::Store;
use nix8s_engine::port::StoreLocation;

/// Reads from a store and changes nothing in it, so that reading commands can use the same code as `apply`.
pub struct DiscardingStore(pub Arc<dyn Store>);

impl Store for DiscardingStore {
    fn root(&self) -> Option<&std::path::Path> {
        self.0.root()
    }

    fn append(&self, _events: &[Event]) -> io::Result<()> {
        Ok(())
    }

    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)> {
        self.0.read_events_after(place)
    }

    fn take_warnings(&self) -> Vec<String> {
        self.0.take_warnings()
    }

    fn warn(&self, text: String) {
        self.0.warn(text);
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        self.0.read(path)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.0.exists(path)
    }

    fn write(&self, _path: &str, _bytes: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.0.list(path)
    }
}
