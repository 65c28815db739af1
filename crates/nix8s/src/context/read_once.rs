//! The user's project, as one command or one reload of the service sees it.
//!
//! Each part is read when it is first needed, and never again, so a later edit cannot reach a run. Keys, the secrets file and Terraform's
//! directory are not among the parts, because runs write them or must notice their rotation.

use std::sync::Mutex;
use std::sync::OnceLock;
use std::sync::PoisonError;

use nix8s_core::input::Loaded;
use nix8s_core::input::Source;
use nix8s_engine::source::ConfigLocation;
use nix8s_engine::source::FoundConfiguration;
use serde_json::Value;

/// The parts of a project that have been read.
#[derive(Default)]
pub struct Project {
    /// Where the configuration is; `None` if there is none, or if it is standard input.
    pub(super) location: ReadOnce<Option<ConfigLocation>>,
    /// The files of the configuration, before Nix has evaluated any.
    pub(super) found: ReadOnce<FoundConfiguration>,
    pub(super) sources: ReadOnce<Vec<Source>>,
    pub(super) loaded: ReadOnce<Loaded>,
    /// The resolved document, without secrets.
    pub(super) document: ReadOnce<Value>,
}

/// A value that the first successful reader determines. Other threads wait for that reader.
pub(super) struct ReadOnce<T> {
    value: OnceLock<T>,
    reading: Mutex<()>,
}

impl<T> Default for ReadOnce<T> {
    fn default() -> Self {
        Self { value: OnceLock::new(), reading: Mutex::new(()) }
    }
}

impl<T> ReadOnce<T> {
    pub(super) fn get_or_read<E>(&self, read: impl FnOnce() -> Result<T, E>) -> Result<&T, E> {
        let _reading = self.reading.lock().unwrap_or_else(PoisonError::into_inner);
        match self.value.get() {
            Some(value) => Ok(value),
            None => read().map(|value| self.value.get_or_init(|| value)),
        }
    }
}
