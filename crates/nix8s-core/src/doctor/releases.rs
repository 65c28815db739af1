//! Checks whether the configured and the running releases of NixOS and Kubernetes still get security fixes.

use std::collections::BTreeSet;

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Cluster;
use crate::model::Role;
use crate::model::end_of_support::Release;
use crate::model::end_of_support::Support;

/// Returns one finding for each release.
pub fn check_releases(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let mut releases = BTreeSet::new();
    releases.extend(facts.nixpkgs.as_deref().and_then(Release::parse_nixos));
    if cluster.machines.values().any(|machine| machine.role != Role::None) {
        releases.extend(Release::from_kubernetes(&cluster.version));
    }
    for probe in facts.machines.values().filter_map(|probed| probed.seen.probe.as_ref()) {
        releases.extend(probe.os.nixos_release().and_then(Release::parse_nixos));
        releases.extend(probe.components.as_ref().and_then(Release::from_kubernetes));
    }
    let judge = |release: Release| match release.support_at(facts.at) {
        Support { text, advice: Some(advice) } => Finding::warning(Check::Support, text, advice),
        Support { text, advice: None } => Finding::ok(Check::Support, text),
    };
    releases.into_iter().map(judge).collect()
}
