//! The user's project, as one command or one reload of the service sees it.
//!
//! Each part is read when it is first needed, and never again, so a later edit cannot reach a run. Keys, the secrets file and Terraform's
//! directory are not among the parts, because runs write them or must notice their rotation.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::OnceLock;
use std::sync::PoisonError;

use nix8s_core::input::DocumentPart;
use nix8s_core::input::Loaded;
use nix8s_core::input::Source;
use nix8s_engine::real::private::PrivateDir;
use nix8s_engine::source::ConfigLocation;
use nix8s_engine::source::FoundConfiguration;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use super::file_tree::FileTree;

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
    /// The sources with the manifests, charts and scripts that they name.
    pub(super) snapshot: ReadOnce<FileTree>,
    /// The directory for the snapshot.
    pub(super) private: ReadOnce<PrivateDir>,
    pub(super) is_written: ReadOnce<()>,
    /// The snapshot of the parent process, which this process reads instead of the project.
    pub(super) inherited: Option<(PathBuf, SnapshotIndex)>,
}

/// What a subprocess needs to know about a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotIndex {
    pub project: PathBuf,
    /// The directory from which the files were copied.
    pub deployed: PathBuf,
    pub sources: Vec<(String, DocumentPart)>,
    /// The error for each named path that could not be copied.
    pub problems: BTreeMap<String, String>,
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

impl<T> From<T> for ReadOnce<T> {
    fn from(value: T) -> Self {
        Self { value: value.into(), ..Self::default() }
    }
}

impl<T> ReadOnce<T> {
    pub(super) fn get(&self) -> Option<&T> {
        self.value.get()
    }

    pub(super) fn get_or_read<E>(&self, read: impl FnOnce() -> Result<T, E>) -> Result<&T, E> {
        let _reading = self.reading.lock().unwrap_or_else(PoisonError::into_inner);
        match self.value.get() {
            Some(value) => Ok(value),
            None => read().map(|value| self.value.get_or_init(|| value)),
        }
    }
}
