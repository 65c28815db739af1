//! The resources as last received from the API server.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::NixosConfiguration;
use nix8s_engine::operator::resources::Change;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Every resource in a namespace.
#[derive(Default)]
pub struct ResourceCache {
    pub machines: Objects<Machine>,
    pub configurations: Objects<NixosConfiguration>,
    pub clusters: Objects<KubernetesCluster>,
}

/// Objects of one kind, by name.
pub struct Objects<T> {
    pub all: BTreeMap<String, T>,
    /// Whether the watch has delivered its initial list of objects.
    pub is_complete: bool,
    /// The names of the objects received since the watch restarted; `None` once that list is complete.
    relisted: Option<BTreeSet<String>>,
    /// The resource versions of the objects that this operator wrote, until the watch reports those versions.
    ahead: BTreeMap<String, u64>,
}

impl<T> Default for Objects<T> {
    fn default() -> Self {
        Self { all: BTreeMap::new(), is_complete: false, relisted: None, ahead: BTreeMap::new() }
    }
}

impl ResourceCache {
    /// Caches an object that this operator has written.
    pub fn record_write(&mut self, kind: Kind, object: Value) {
        match kind {
            Kind::Machine => self.machines.record_write(object),
            Kind::NixosConfiguration => self.configurations.record_write(object),
            Kind::KubernetesCluster => self.clusters.record_write(object),
        }
    }

    /// Whether all watches have delivered their initial lists. Until then, an object that is missing from the cache may still
    /// exist.
    pub fn is_complete(&self) -> bool {
        self.machines.is_complete && self.configurations.is_complete && self.clusters.is_complete
    }
}

fn read_name_and_version(object: &Value) -> (String, u64) {
    let of = |key: &str| object["metadata"][key].as_str().unwrap_or_default();
    (of("name").to_owned(), of("resourceVersion").parse().unwrap_or_default())
}

impl<T: DeserializeOwned> Objects<T> {
    /// Caches an object that this operator has written. Older versions that the watch delivers later are ignored.
    pub fn record_write(&mut self, object: Value) {
        let (name, version) = read_name_and_version(&object);
        if let Ok(object) = serde_json::from_value(object) {
            self.ahead.insert(name.clone(), version);
            self.all.insert(name, object);
        }
    }

    /// Applies a watch event to the cache. Returns a message if the watch failed or the object cannot be read.
    pub fn apply_change(&mut self, change: Change) -> Option<String> {
        match change {
            // Versions start lower if the API server was restored from a backup.
            Change::Begins => (self.relisted, self.ahead) = (Some(BTreeSet::new()), BTreeMap::new()),
            Change::Is(value) => {
                let (name, version) = read_name_and_version(&value);
                if let Some(relisted) = &mut self.relisted {
                    relisted.insert(name.clone());
                }
                if self.ahead.get(&name).is_some_and(|ahead| version < *ahead) {
                    return None;
                }
                self.ahead.remove(&name);
                match serde_json::from_value(value) {
                    Ok(object) => drop(self.all.insert(name, object)),
                    // This only happens for objects that were created before the CRD had a schema.
                    Err(error) => return Some(format!("{name} cannot be read and is ignored: {error}")),
                }
            }
            Change::Gone(_, name) => {
                self.ahead.remove(&name);
                self.all.remove(&name);
            }
            Change::Complete => {
                if let Some(relisted) = self.relisted.take() {
                    self.all.retain(|name, _| relisted.contains(name));
                }
                self.is_complete = true;
            }
            Change::Failed(why) => return Some(why),
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_a_new_watch_does_not_tell_is_gone() {
        let mut machines = Objects::<Machine>::default();
        let is = |name: &str| Change::Is(json!({ "metadata": { "name": name }, "spec": {} }));
        for change in [Change::Begins, is("a"), is("b"), Change::Complete, Change::Begins, is("b")] {
            assert_eq!(machines.apply_change(change), None);
        }
        assert_eq!(machines.all.len(), 2, "it may still come");
        machines.apply_change(Change::Complete);
        assert_eq!(machines.all.keys().collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn a_late_watch_does_not_undo_what_was_written() {
        let mut machines = Objects::<Machine>::default();
        let at = |version: &str| json!({ "metadata": { "name": "a", "resourceVersion": version }, "spec": { "hostname": version } });
        machines.record_write(at("10"));
        for (heard, known) in [("9", "10"), ("11", "11")] {
            machines.apply_change(Change::Is(at(heard)));
            assert_eq!(machines.all["a"].spec.hostname.as_deref(), Some(known));
        }
    }

    #[test]
    fn an_object_that_cannot_be_read_stops_nothing() {
        let mut machines = Objects::<Machine>::default();
        let change = Change::Is(json!({ "metadata": { "name": "a" }, "spec": { "hostname": 7 } }));
        assert!(machines.apply_change(change).unwrap().starts_with("a cannot be read"));
        assert!(machines.all.is_empty());
    }
}
