//! The record that every control plane keeps of the decisions of nix8s, so that a state directory is only a cache.
//!
//! Each fact has its own revision. Copies are merged fact by fact, and the higher revision wins, so neither the order of merges
//! nor the clocks of computers matter. A closed request also wins over an open request with a higher revision.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use crate::model::ClusterName;
use crate::state::history::Fact;

/// The path of the record on a control plane.
pub const SHARED_FILE: &str = "/var/lib/nix8s/shared.json";

/// The version of the format, which a new kind of fact must raise. A record with a higher version is neither used nor overwritten.
pub const VERSION: u32 = 2;

/// One copy of the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedRecord {
    version: u32,
    /// The cluster that the record belongs to.
    pub cluster: ClusterName,
    /// When the record was created. The revisions of two records with different times cannot be compared.
    pub created: Timestamp,
    /// Whether `nix8s destroy` has created the record, so that everything from before that time is void.
    pub follows_destroy: bool,
    /// The facts by their keys, each with its revision.
    facts: BTreeMap<String, (u64, Fact)>,
}

impl SharedRecord {
    /// A record without facts.
    pub fn new(cluster: ClusterName, created: Timestamp) -> Self {
        Self { version: VERSION, cluster, created, follows_destroy: false, facts: BTreeMap::new() }
    }

    /// Creates the empty record that replaces this record when the cluster has been destroyed.
    pub fn create_successor(&self, now: Timestamp) -> Self {
        let created = now.max(self.created.checked_add(jiff::SignedDuration::from_secs(1)).unwrap_or(now));
        Self { follows_destroy: true, ..Self::new(self.cluster.clone(), created) }
    }

    /// All facts.
    pub fn list_facts(&self) -> impl Iterator<Item = &Fact> {
        self.facts.values().map(|(_, fact)| fact)
    }

    /// Merges another copy into this copy, and returns the facts that have changed.
    pub fn merge(&mut self, other: Self) -> Vec<Fact> {
        if other.created < self.created {
            return Vec::new();
        }
        self.version = self.version.max(other.version);
        let mut changed = BTreeMap::new();
        if other.created > self.created {
            let before = std::mem::take(&mut self.facts).into_iter().filter(|_| other.follows_destroy);
            changed.extend(before.map(|(key, (_, fact))| (key, fact.to_empty())));
            (self.created, self.follows_destroy) = (other.created, other.follows_destroy);
        }
        // If two computers have written the same revision, all computers must choose the same fact.
        let render = |fact: &Fact| serde_json::to_string(fact).expect("a fact is plain data");
        for (key, (revision, fact)) in other.facts {
            let is_newer = |(own_revision, own): &(u64, Fact)| {
                let (rank, own_rank) = ((is_closed(&fact), revision), (is_closed(own), *own_revision));
                rank > own_rank || (rank == own_rank && fact != *own && render(&fact) > render(own))
            };
            if self.facts.get(&key).is_none_or(is_newer) {
                changed.insert(key.clone(), fact.clone());
                self.facts.insert(key, (revision, fact));
            }
        }
        for key in self.prune_requests() {
            changed.remove(&key);
        }
        changed.into_values().collect()
    }

    /// Lists the facts in which this computer's knowledge differs from the record. A fact that `current` lacks has become empty.
    pub fn list_differences(&self, current: Vec<Fact>) -> Vec<Fact> {
        let mut current: BTreeMap<String, Fact> =
            current.into_iter().map(|fact| (fact.format_key(), fact)).collect();
        let compare = |(key, (_, recorded)): (&String, &(u64, Fact))| {
            let fact = current.remove(key).unwrap_or_else(|| recorded.to_empty());
            (fact != *recorded && !is_closed(recorded)).then_some(fact)
        };
        let changed: Vec<Fact> = self.facts.iter().filter_map(compare).collect();
        changed.into_iter().chain(current.into_values()).collect()
    }

    /// Stores facts with new revisions.
    pub fn revise(&mut self, facts: Vec<Fact>) {
        for fact in facts {
            self.version = VERSION;
            let key = fact.format_key();
            let revision = self.facts.get(&key).map_or(1, |(revision, _)| revision.saturating_add(1));
            self.facts.insert(key, (revision, fact));
        }
        self.prune_requests();
    }

    /// Deletes the requests that a higher number has superseded, and returns their keys. The record therefore grows with the
    /// machines, and not with time.
    fn prune_requests(&mut self) -> Vec<String> {
        let requests = || {
            self.facts.iter().filter_map(|(key, (_, fact))| {
                if let Fact::Request(request) = fact { Some((key, request)) } else { None }
            })
        };
        let mut latest = BTreeMap::new();
        for (_, request) in requests() {
            let number = latest.entry(request.series()).or_default();
            *number = request.number.max(*number);
        }
        let superseded = requests().filter(|(_, request)| request.number < latest[&request.series()]);
        let keys: Vec<String> = superseded.map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| drop(self.facts.remove(key)));
        keys
    }
}

fn is_closed(fact: &Fact) -> bool {
    matches!(fact, Fact::Request(request) if !request.is_open())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn make_fact((machine, release): (u8, u8)) -> Fact {
        Fact::StateVersion(format!("w{machine}").parse().unwrap(), Some(release.to_string()))
    }

    fn make_record(changes: &[(u8, u8)]) -> SharedRecord {
        let mut record = SharedRecord::new("prod".parse().unwrap(), Timestamp::UNIX_EPOCH);
        record.revise(changes.iter().copied().map(make_fact).collect());
        record
    }

    proptest! {
        #[test]
        fn the_order_of_merges_does_not_matter(changes in prop::array::uniform3(prop::collection::vec((0..3_u8, 0..3_u8), 0..6))) {
            let merge = |order: &[usize]| {
                let mut record = make_record(&[]);
                order.iter().for_each(|index| drop(record.merge(make_record(&changes[*index]))));
                record
            };
            prop_assert_eq!(merge(&[0, 1, 2]), merge(&[2, 0, 1, 0]));
        }
    }

    #[test]
    fn a_forgotten_fact_does_not_return_from_an_old_copy() {
        let (old, mut record) = (make_record(&[(1, 1)]), make_record(&[(1, 1)]));
        record.revise(record.list_differences(Vec::new()));
        assert_eq!(record.merge(old), []);
        assert_eq!(record.list_differences(Vec::new()), []);
    }

    #[test]
    fn a_destruction_voids_earlier_facts_whatever_the_clock_says() {
        let mut old = make_record(&[(1, 1), (1, 2)]);
        let mut new = old.create_successor(Timestamp::MIN);
        assert_eq!(new.merge(old.clone()), []);
        assert_eq!(old.merge(new), [make_fact((1, 2)).to_empty()]);
    }
}
