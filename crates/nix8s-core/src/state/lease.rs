//! The Lease of a cluster: which run is changing the cluster, and towards which configuration (rule 11).

use jiff::SignedDuration;
use serde::Deserialize;
use serde::Serialize;

use super::observed::Observed;
use crate::model::Cluster;
use crate::value::digest::short_sha256;

/// How long a Lease lasts after its last renewal.
pub const LEASE_DURATION: SignedDuration = SignedDuration::from_secs(60);

/// The content of the Lease.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lease {
    /// The id of the state directory that holds the Lease, or has held it last.
    pub holder: String,
    /// The holder's host name, for messages.
    pub host: String,
    /// The holder's run. Earlier releases leave it empty.
    pub run: String,
    /// Whether the holder has not released the Lease. A killed run never does.
    pub is_held: bool,
    /// The configuration that the cluster has, or is moving to.
    pub target: Target,
    /// Changes with every write. Empty if the Lease does not exist.
    pub version: String,
}

/// A configuration that a run has begun to apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Rises whenever a run begins to apply another configuration.
    pub number: u64,
    /// The result of [`digest_configuration`]. Empty if it is unknown.
    pub digest: String,
    /// The host of that run.
    pub host: String,
}

impl Lease {
    /// Whether another run has written the Lease since this run wrote `own`. A released Lease keeps its holder for this purpose.
    pub fn was_taken_from(&self, own: &Self) -> bool {
        !self.holder.is_empty() && (&self.holder, &self.run) != (&own.holder, &own.run)
    }
}

impl Target {
    /// Whether a run must leave this configuration alone: it differs from the run's `digest`, and came after the target number `known`.
    /// Nothing tells nix8s which of two commits is newer, so a run replaces only what was there when the run began.
    pub fn supersedes(&self, known: u64, digest: &str) -> bool {
        self.number > known && self.digest != digest
    }
}

/// Digests what a configuration wants the cluster to have. The text of the configuration would miss modules, manifests and locks.
pub fn digest_configuration(cluster: &Cluster, seen: &Observed) -> String {
    let find_system = |name| Some(&seen.wanted.as_option()?.get(name)?.path);
    let machines: Vec<_> = cluster
        .machines
        .iter()
        .map(|(name, it)| (name, it.role, it.ip, &*it.node, find_system(name)))
        .collect();
    let sets = seen.api.as_option().into_iter().flat_map(|api| &api.objects);
    let sets: Vec<_> = sets.filter_map(|(name, set)| Some((name, set.digest.as_ref()?))).collect();
    short_sha256(&serde_json::to_vec(&(machines, sets, &seen.secret_files)).expect("plain data"))
}
