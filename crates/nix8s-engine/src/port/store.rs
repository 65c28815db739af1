//! The state directory: the event log and the files next to it.

use std::io;

use nix8s_core::state::event::Event;

/// A position in the event log: between two events.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
pub struct StoreLocation {
    /// The number of bytes before it.
    pub offset: u64,
    /// The number of events before it.
    pub seq: u64,
}

/// The state directory of one cluster. A writer must hold the directory's lock.
///
/// Paths are relative, with `/`, made of plain names.
pub trait Store: Send + Sync {
    /// The path of the directory, if it is on disk. Users' scripts receive this path.
    fn root(&self) -> Option<&std::path::Path> {
        None
    }

    /// Appends events. They are durable when this returns.
    fn append(&self, events: &[Event]) -> io::Result<()>;

    /// Every complete event; an incomplete last line is ignored (and cut off by the next append).
    fn read_events(&self) -> io::Result<Vec<Event>> {
        Ok(self.read_events_after(StoreLocation::default())?.0)
    }

    /// Reads the events after the position where an earlier read ended. Also returns the position where this read ends.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] when the log is damaged, or is shorter than the position.
    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)>;

    /// The end of the log, if it is known without reading the log; otherwise no snapshot of the history is saved.
    fn log_end(&self) -> Option<StoreLocation> {
        None
    }

    /// Warnings about the directory since the last call: an incomplete last line, for example.
    fn take_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Adds a warning, unless it was given before.
    fn warn(&self, _text: String) {}

    /// The content of a file, or `None` if it does not exist.
    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>>;

    /// Whether a file exists.
    fn exists(&self, path: &str) -> io::Result<bool> {
        Ok(self.read(path)?.is_some())
    }

    /// Writes a file atomically: temporary file, fsync, rename, fsync of the directory.
    fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()>;

    /// Writes several files, each atomically. All of them are durable when this returns.
    fn write_all(&self, files: &[(String, Vec<u8>)]) -> io::Result<()> {
        files.iter().try_for_each(|(path, bytes)| self.write(path, bytes))
    }

    /// Removes a file or an empty directory; a missing one is no error.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// The names in a directory, sorted; none if it does not exist.
    fn list(&self, path: &str) -> io::Result<Vec<String>>;
}
