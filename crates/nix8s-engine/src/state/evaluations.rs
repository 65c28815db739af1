//! The cache of evaluated systems: a file with the recent evaluations of each machine, and an index for flakes that have not changed.
//!
//! Several processes may write these files at once. A lost or damaged file only makes the next plan slower.

use std::collections::BTreeMap;
use std::path::Path;

use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::evaluation::difference::Contents;
use nix8s_core::model::evaluation::origin::Origin;
use nix8s_core::value::digest;
use serde::Deserialize;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::file;
use super::file::Durability;
use super::layout;

/// How many evaluations are cached for each machine: enough for the running system, the wanted system, the end of an upgrade, and
/// one change that was undone.
const EVALUATIONS_MAX: usize = 4;

/// How many flake states the index keeps. An upgrade over several releases evaluates two Kubernetes versions of the same flake.
const STATES_MAX: usize = 2;

/// The beginning of the index. Its first field is the SHA-256 of the text after that field, which earlier builds ignore.
const CHECKSUM_PREFIX: &str = "{\"sha256\":\"";

/// One evaluation of one machine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Evaluation {
    /// Everything that the system depends on.
    pub origin: Origin,
    /// The system as Nix has described it.
    pub system: Value,
    /// The derivation, which the garbage collector may have deleted since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub derivation: Option<StorePath>,
    /// The packages and units.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<Contents>,
    /// Whether the machine itself has reported this evaluation. A machine is believed only about the system that it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_machine: bool,
}

impl Evaluation {
    /// Splits Nix's output for one machine into the system, its derivation and its contents.
    pub fn new(origin: Origin, mut system: Value) -> Self {
        let mut take = |key| system.as_object_mut().and_then(|fields| fields.remove(key)).unwrap_or_default();
        let derivation = serde_json::from_value(take("derivation")).ok();
        let contents = serde_json::from_value(take("contents")).ok();
        Self { origin, system, derivation, contents, is_from_machine: false }
    }

    /// Whether the result is this system.
    pub fn has_path(&self, path: &StorePath) -> bool {
        self.system["path"] == path.as_str()
    }
}

/// Reads a machine's evaluations, with the newest first.
pub fn read_evaluations(state: &Path, machine: &MachineName) -> Vec<Evaluation> {
    read_json(&state.join(layout::evaluations_path(machine)))
}

/// Finds the evaluation that has produced a system.
pub fn find_evaluation(state: &Path, machine: &MachineName, system: &StorePath) -> Option<Evaluation> {
    read_evaluations(state, machine).into_iter().find(|evaluation| evaluation.has_path(system))
}

/// Adds an evaluation. The evaluation of the running system always stays, because plans compare new systems with it.
pub fn add_evaluation(state: &Path, machine: &MachineName, new: Evaluation, running: Option<&StorePath>) {
    let mut all = read_evaluations(state, machine);
    all.retain(|old| old.system["path"] != new.system["path"]);
    all.insert(0, new);
    let mut count = 0;
    all.retain(|evaluation| {
        count += 1;
        count <= EVALUATIONS_MAX || running.is_some_and(|path| evaluation.has_path(path))
    });
    write_json(&state.join(layout::evaluations_path(machine)), &all);
}

/// The current system of each machine, so that an unchanged flake costs one file read.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Index {
    /// The systems for each digest of a flake and its output, with the newest digest first.
    states: Vec<(String, BTreeMap<MachineName, IndexEntry>)>,
    /// Identifies the evaluation that each machine is known to have a record of.
    pub recorded: BTreeMap<MachineName, String>,
}

/// The part of an [`Evaluation`] that every observation needs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct IndexEntry {
    /// The system as Nix has described it.
    pub system: Value,
    /// The digest of the system's origin.
    pub origin: String,
    /// Whether the machine itself has reported the evaluation.
    pub is_from_machine: bool,
}

impl IndexEntry {
    /// Summarises an evaluation.
    pub fn from_evaluation(evaluation: &Evaluation) -> Self {
        let origin = serde_json::to_vec(&evaluation.origin).expect("an origin is plain data");
        Self {
            system: evaluation.system.clone(),
            origin: digest::short_sha256(&origin),
            is_from_machine: evaluation.is_from_machine,
        }
    }
}

impl Index {
    /// Reads the index. A damaged file, or a file of another version of nix8s, counts as empty.
    pub fn read(state: &Path) -> Self {
        let text = std::fs::read_to_string(state.join(layout::EVALUATED)).unwrap_or_default();
        let parts = text.strip_prefix(CHECKSUM_PREFIX).and_then(|rest| rest.split_once("\","));
        if parts.is_some_and(|(checksum, fields)| digest::sha256(fields.as_bytes()) != checksum) {
            return Self::default();
        }
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// The systems of the flake with this digest.
    pub fn select_state(&mut self, digest: &str) -> &mut BTreeMap<MachineName, IndexEntry> {
        let position = self.states.iter().position(|(known, _)| known == digest).unwrap_or_else(|| {
            self.states.truncate(STATES_MAX - 1);
            self.states.insert(0, (digest.to_owned(), BTreeMap::new()));
            0
        });
        &mut self.states[position].1
    }

    /// Replaces the index.
    pub fn write(&self, state: &Path) {
        let json = serde_json::to_string(self).expect("the cache is plain data");
        let fields = json.strip_prefix('{').expect("the index is an object");
        let text = format!("{CHECKSUM_PREFIX}{}\",{fields}", digest::sha256(fields.as_bytes()));
        let _ = file::replace_private_files(
            &[(state.join(layout::EVALUATED), text.as_bytes())],
            Durability::PageCache,
        );
    }
}

fn read_json<T: DeserializeOwned + Default>(path: &Path) -> T {
    std::fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

fn write_json(path: &Path, value: &impl Serialize) {
    let bytes = serde_json::to_vec(value).expect("the cache is plain data");
    let _ = file::replace_private_files(&[(path.to_owned(), &bytes)], Durability::PageCache);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_index_counts_as_empty() {
        let (state, mut index) = (tempfile::tempdir().unwrap(), Index::default());
        index.select_state("flake");
        index.write(state.path());
        assert_eq!(Index::read(state.path()), index);
        let path = state.path().join(layout::EVALUATED);
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("flake", "flaky")).unwrap();
        assert_eq!(Index::read(state.path()), Index::default());
    }
}
