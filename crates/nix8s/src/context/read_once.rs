//! The user's project, as one command or one reload of the service sees it.
//!
//! Each part is read when it is first needed, and never again, so a later edit cannot reach a run. Keys, the secrets file and Terraform's
//! directory are not among the parts, because runs write them or must notice their rotation.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::OnceLock;
use std::sync::PoisonError;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Loaded;
use nix8s_core::config::input::Source;
use nix8s_core::model::ClusterName;
use nix8s_core::tool::Output;
use nix8s_engine::real::private::PrivateDir;
use nix8s_engine::source::ConfigLocation;
use nix8s_engine::source::FoundConfiguration;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use tempfile::TempDir;

use super::file_tree::FileTree;

/// The text of nix8s.lock.
#[derive(Clone)]
pub(super) struct Lock {
    pub text: String,
    /// Whether Nix has just made the text, because the project has no lock for its release.
    pub is_new: bool,
}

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
    /// The directory of the project's own flake, if that flake has the systems.
    pub(super) user_flake: ReadOnce<Option<PathBuf>>,
    /// What is wrong with the files that the configuration names.
    pub(super) unusable: ReadOnce<BTreeSet<String>>,
    /// The lock of the generated flake.
    pub(super) lock: ReadOnce<Lock>,
    pub(super) modules: Mutex<BTreeMap<ClusterName, Arc<FileTree>>>,
    /// The flakes from which runs take their systems.
    pub(super) flakes: Mutex<BTreeMap<ClusterName, Arc<Flake>>>,
    /// The commit that is read instead of the working tree.
    pub export: Option<Arc<Export>>,
    /// The snapshot of the parent process, which this process reads instead of the project.
    pub(super) inherited: Option<(PathBuf, SnapshotIndex)>,
}

impl Project {
    /// A project that is read from a commit.
    pub fn from_export(export: Export) -> Self {
        Self { export: Some(export.into()), ..Self::default() }
    }

    /// Returns a project with the same configuration, which reads all files again.
    pub fn reread_files(&self) -> Self {
        Self {
            sources: self.sources.get().cloned().map(ReadOnce::from).unwrap_or_default(),
            export: self.export.clone(),
            ..Self::default()
        }
    }
}

/// A clean checkout of a commit.
pub struct Export {
    pub commit: String,
    /// The project directory in the checkout.
    pub directory: PathBuf,
    /// Deletes the checkout when it is dropped.
    pub _root: PrivateDir,
}

/// A flake with a cluster's systems.
pub struct Flake {
    /// The flake reference for Nix.
    pub reference: String,
    /// The directory of a generated flake.
    pub directory: Option<PathBuf>,
    /// The state of the user's flake when it was pinned.
    pub origin: Option<String>,
    /// Nix's answer if the user's flake could not be pinned. No run may evaluate the flake then.
    pub failure: Option<Output>,
    /// Keeps a generated flake from being deleted.
    pub(super) _in_use: Option<(File, Option<TempDir>)>,
}

impl Flake {
    pub(super) fn new(reference: String) -> Self {
        Self { reference, directory: None, origin: None, failure: None, _in_use: None }
    }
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
