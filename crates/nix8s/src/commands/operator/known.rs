//! The resources as last received from the API server.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::NixosConfiguration;
use nix8s_engine::operator::resources::Change;
use serde::de::DeserializeOwned;

/// Every resource in a namespace.
#[derive(Default)]
pub struct Known {
    pub machines: Objects<Machine>,
    pub configurations: Objects<NixosConfiguration>,
    pub clusters: Objects<KubernetesCluster>,
}

/// Objects of one kind, by name.
pub struct Objects<T> {
    pub all: BTreeMap<String, T>,
    /// Whether every object was received once.
    pub is_complete: bool,
    /// What was received since a watch began again.
    announced: Option<BTreeSet<String>>,
}

impl<T> Default for Objects<T> {
    fn default() -> Self {
        Self { all: BTreeMap::new(), is_complete: false, announced: None }
    }
}

impl Known {
    /// Whether everything was received once. Before that, what is missing may be there.
    pub fn is_complete(&self) -> bool {
        self.machines.is_complete && self.configurations.is_complete && self.clusters.is_complete
    }
}

impl<T: DeserializeOwned> Objects<T> {
    /// Takes in what a watch tells; returns what is wrong with it.
    pub fn hear(&mut self, change: Change) -> Option<String> {
        match change {
            Change::Begins => self.announced = Some(BTreeSet::new()),
            Change::Is(value) => {
                let name = value["metadata"]["name"].as_str().unwrap_or_default().to_owned();
                if let Some(announced) = &mut self.announced {
                    announced.insert(name.clone());
                }
                match serde_json::from_value(value) {
                    Ok(object) => drop(self.all.insert(name, object)),
                    // Only objects from before the definition had a schema.
                    Err(error) => return Some(format!("{name} cannot be read and is ignored: {error}")),
                }
            }
            Change::Gone(_, name) => drop(self.all.remove(&name)),
            Change::Complete => {
                if let Some(announced) = self.announced.take() {
                    self.all.retain(|name, _| announced.contains(name));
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
            assert_eq!(machines.hear(change), None);
        }
        assert_eq!(machines.all.len(), 2, "it may still come");
        machines.hear(Change::Complete);
        assert_eq!(machines.all.keys().collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn an_object_that_cannot_be_read_stops_nothing() {
        let mut machines = Objects::<Machine>::default();
        let change = Change::Is(json!({ "metadata": { "name": "a" }, "spec": { "hostname": 7 } }));
        assert!(machines.hear(change).unwrap().starts_with("a cannot be read"));
        assert!(machines.all.is_empty());
    }
}
