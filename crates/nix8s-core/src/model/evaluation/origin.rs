//! The origin of a system: everything that its evaluation depends on. Two systems with the same origin are identical, on every
//! computer.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use super::sources::Sources;
use crate::model::ClusterName;
use crate::model::MachineName;
use crate::value::digest;

/// The digests of a system's inputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// nix8s's Nix files.
    pub nix8s: String,
    /// The locked nixpkgs.
    pub nixpkgs: String,
    /// The other locked inputs, such as disko.
    pub inputs: String,
    /// The machine's modules, or the whole flake if the user supplies the flake.
    pub files: String,
    /// The settings that the evaluation has read, by the names that `nix/lib/tracked.nix` reports. Empty if the user supplies the
    /// flake.
    pub settings: BTreeMap<String, String>,
}

/// Where the difference between two systems comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeSource {
    /// A setting or a NixOS module has changed.
    Configuration,
    /// A file or the revision of the user's flake has changed. That includes the lock file.
    Flake,
    /// Another nixpkgs is locked.
    Nixpkgs,
    /// Another input, such as disko, is locked at another revision.
    Inputs,
    /// Another version of nix8s generates the system.
    Nix8s,
    /// No record says how the running system was evaluated: an earlier nix8s or another tool has built that system.
    Unrecorded,
}

impl Origin {
    /// The origin of a flake's systems before any setting is read. `lock` is a `flake.lock`. `None` if an input has no hash, and may
    /// therefore change at any time.
    pub fn from_lock(lock: &Value, files: String) -> Option<Self> {
        let nodes = lock["nodes"].as_object()?;
        if nodes.values().any(|node| !node["locked"].is_null() && !node["locked"]["narHash"].is_string()) {
            return None;
        }
        let mut rest = lock.clone();
        let mut take = |input: &str| {
            let node = lock["nodes"]["root"]["inputs"][input].as_str().unwrap_or(input);
            digest_value(&rest["nodes"].as_object_mut().and_then(|nodes| nodes.remove(node)).into())
        };
        let (nix8s, nixpkgs) = (take("nix8s"), take("nixpkgs"));
        Some(Self { nix8s, nixpkgs, inputs: digest_value(&rest), files, settings: BTreeMap::new() })
    }

    /// The origin of a flake, from the output of `nix flake metadata`. A system may contain `self.rev` or `self.lastModified`, so a
    /// commit changes the origin even if no file changes. The flake's location is left out, because it differs between computers.
    pub fn from_metadata(stdout: &str, has_own_times: bool) -> Option<Self> {
        let metadata: Value = serde_json::from_str(stdout).ok()?;
        let locked = &metadata["locked"];
        let time = if has_own_times { &locked["lastModified"] } else { &Value::Null };
        let revision =
            [&locked["rev"], &locked["dirtyRev"], &metadata["dirtyRevision"], &locked["revCount"], time];
        let source = serde_json::json!([
            // With the lazy trees of Determinate Nix, a flake has only a fingerprint.
            locked["narHash"].as_str().or(metadata["fingerprint"].as_str())?,
            locked["dir"],
            metadata["resolved"]["dir"],
            revision
        ]);
        Self::from_lock(&metadata["locks"], digest_value(&source))
    }

    /// Lists the inputs that differ from those of an earlier system.
    pub fn list_changes_since(&self, earlier: &Self) -> Vec<ChangeSource> {
        // Another version of nix8s reads other settings, and may add keys.
        let is_comparable = |name: &str| self.nix8s == earlier.nix8s || !name.starts_with("keys");
        let is_changed = |(name, digest): (&String, &String)| {
            is_comparable(name) && earlier.settings.get(name).is_some_and(|it| it != digest)
        };
        let own = if self.settings.is_empty() { ChangeSource::Flake } else { ChangeSource::Configuration };
        let sources = [
            (own, self.files != earlier.files || self.settings.iter().any(is_changed)),
            (ChangeSource::Nixpkgs, self.nixpkgs != earlier.nixpkgs),
            (ChangeSource::Inputs, self.inputs != earlier.inputs),
            (ChangeSource::Nix8s, self.nix8s != earlier.nix8s),
        ];
        sources.into_iter().filter_map(|(source, differs)| differs.then_some(source)).collect()
    }
}

/// The current inputs of a cluster's systems.
#[derive(Debug)]
pub struct CurrentInputs {
    flake: Origin,
    tracked: Option<TrackedInputs>,
}

/// The inputs of a generated flake, which are known for each machine.
#[derive(Debug)]
struct TrackedInputs {
    sources: Sources,
    cluster: ClusterName,
    /// The resolved configuration, as NixOS modules get it.
    fleet: Value,
    /// The digests of settings that all machines share.
    shared: BTreeMap<String, Option<String>>,
}

impl CurrentInputs {
    /// The inputs of systems that may depend on any part of their flake. `output` is the evaluated attribute.
    pub fn for_whole_flake(flake: &Origin, output: &str) -> Self {
        let files = digest::short_sha256(format!("{} {output}", flake.files).as_bytes());
        Self { flake: Origin { files, ..flake.clone() }, tracked: None }
    }

    /// The inputs of systems whose evaluation reports the settings that it reads.
    pub fn for_tracked_flake(flake: &Origin, sources: Sources, cluster: ClusterName, fleet: Value) -> Self {
        Self {
            flake: flake.clone(),
            tracked: Some(TrackedInputs { sources, cluster, fleet, shared: BTreeMap::new() }),
        }
    }

    /// Whether evaluations report the settings that they read.
    pub fn is_tracked(&self) -> bool {
        self.tracked.is_some()
    }

    /// The origin of a system that reads these settings. `None` if one of the settings does not exist.
    pub fn find_origin<'r>(
        &mut self,
        machine: &MachineName,
        reads: impl IntoIterator<Item = &'r String>,
    ) -> Option<Origin> {
        let Some(tracked) = &mut self.tracked else { return Some(self.flake.clone()) };
        let files = tracked.sources.machines.get(machine)?.digest.clone();
        let settings =
            reads.into_iter().map(|read| Some((read.clone(), tracked.digest_setting(machine, read)?)));
        Some(Origin { files, settings: settings.collect::<Option<_>>()?, ..self.flake.clone() })
    }

    /// Whether a new evaluation would give the system that has this origin.
    pub fn would_reproduce(&mut self, machine: &MachineName, origin: &Origin) -> bool {
        self.find_origin(machine, origin.settings.keys()).as_ref() == Some(origin)
    }
}

impl TrackedInputs {
    /// The digest of a setting that an evaluation has read. `read` is `keys` or `value`, followed by a JSON pointer that begins
    /// with a module argument.
    fn digest_setting(&mut self, machine: &MachineName, read: &str) -> Option<String> {
        if let Some(known) = self.shared.get(read) {
            return known.clone();
        }
        let (kind, pointer) = read.split_once('/')?;
        let (argument, pointer) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
        let cluster = &self.fleet["clusters"][self.cluster.as_str()];
        let root = match argument {
            "fleet" => &self.fleet,
            "cluster" => cluster,
            "node" => &cluster["machines"][machine.as_str()],
            _ => return None,
        };
        let digest = root.pointer(pointer).and_then(|value| match kind {
            "keys" => Some(digest_value(&value.as_object()?.keys().cloned().collect())),
            _ => Some(digest_value(value)),
        });
        if argument != "node" {
            self.shared.insert(read.to_owned(), digest.clone());
        }
        digest
    }
}

fn digest_value(value: &Value) -> String {
    digest::short_sha256(value.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::evaluation::sources::VisibleFiles;

    fn read_metadata(locked: &Value, nixpkgs: &Value) -> Option<Origin> {
        let locks = json!({ "nodes": { "root": {}, "nixpkgs": { "locked": nixpkgs } } });
        Origin::from_metadata(&json!({ "locked": locked, "locks": locks }).to_string(), true)
    }

    #[test]
    fn the_origin_of_a_flake_has_its_files_its_revision_and_its_lock_but_not_its_location() {
        let (source, nixpkgs) =
            (json!({ "narHash": "a", "rev": "1", "url": "file:///a" }), json!({ "narHash": "b" }));
        let first = read_metadata(&source, &nixpkgs).unwrap();
        let compare = |source: &Value, nixpkgs: &Value| {
            read_metadata(source, nixpkgs).unwrap().list_changes_since(&first)
        };
        assert_eq!(compare(&json!({ "narHash": "a", "rev": "1", "url": "file:///b" }), &nixpkgs), []);
        assert_eq!(compare(&json!({ "narHash": "c", "rev": "1" }), &nixpkgs), [ChangeSource::Flake]);
        assert_eq!(compare(&json!({ "narHash": "a", "rev": "2" }), &nixpkgs), [ChangeSource::Flake]);
        assert_eq!(compare(&source, &json!({ "narHash": "d" })), [ChangeSource::Nixpkgs]);
        assert_eq!(read_metadata(&source, &json!({ "rev": "b" })), None);
    }

    #[test]
    fn a_flake_without_a_hash_is_identified_by_its_fingerprint() {
        let read = |fingerprint: Value| {
            Origin::from_metadata(
                &json!({ "locked": {}, "fingerprint": fingerprint, "locks": { "nodes": {} } }).to_string(),
                false,
            )
        };
        assert_eq!(read(Value::Null), None);
        assert_ne!(read("a".into()).unwrap(), read("b".into()).unwrap());
    }

    #[test]
    fn a_system_is_reused_until_a_setting_that_it_has_read_changes() {
        let machine: MachineName = "w1".parse().unwrap();
        let inputs = |node: Value| {
            let files = VisibleFiles { files: None, digest: String::new() };
            let sources = Sources {
                nix8s: String::new(),
                all: String::new(),
                machines: [(machine.clone(), files)].into(),
            };
            let flake = Origin::from_lock(&json!({ "nodes": {} }), String::new()).unwrap();
            let fleet = json!({ "clusters": { "c": { "machines": { "w1": node } } } });
            CurrentInputs::for_tracked_flake(&flake, sources, "c".parse().unwrap(), fleet)
        };
        let reads = ["keys/node".to_owned(), "value/node/a~1b".to_owned()];
        let origin = inputs(json!({ "a/b": 1, "labels": {} })).find_origin(&machine, &reads).unwrap();
        let is_reused = |node| inputs(node).would_reproduce(&machine, &origin);
        assert!(is_reused(json!({ "a/b": 1, "labels": { "rack": "r1" } })));
        assert!(!is_reused(json!({ "a/b": 2, "labels": {} })));
        assert!(!is_reused(json!({ "a/b": 1, "labels": {}, "added": true })));
        assert!(!is_reused(json!({ "labels": {} })));
    }
}
