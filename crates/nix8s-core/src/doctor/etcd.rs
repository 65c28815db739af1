//! Reports unhealthy etcd members, whose Nodes may still be Ready, and a lost quorum.

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Cluster;
use crate::model::List;
use crate::state::observed::KubeconfigSeen;

pub fn check_etcd(cluster: &Cluster, facts: &Facts) -> Option<Finding> {
    let probes = facts
        .machines
        .iter()
        .filter(|(name, _)| !facts.history.has_former_etcd(name))
        .filter_map(|(_, probed)| probed.seen.probe.as_ref());
    let members: Vec<_> = probes
        .filter(|probe| {
            probe.datastore
                && !probe.sqlite
                && probe.mark.as_ref().is_some_and(|mark| mark.cluster == cluster.name.as_str())
        })
        .collect();
    let Some(view) = members.iter().find(|probe| probe.sees_quorum()) else {
        let advice = format!(
            "Start the missing control planes. If most of them have lost their data or are gone for good, run `nix8s recover {}`.",
            cluster.name
        );
        // An API server that works has a datastore, which may be on other machines.
        return members
            .first()
            .filter(|_| {
                facts.kubeconfig != Ok(KubeconfigSeen::Works)
                    || facts.history.api_silent_since.is_some()
                    || members.iter().any(|probe| probe.etcd.is_some())
            })
            .map(|_| Finding::problem(Check::Etcd, "no etcd member reports a quorum".to_owned(), advice));
    };
    let unhealthy = List::new(
        view.etcd
            .iter()
            .flatten()
            .filter(|member| !member.healthy && !member.learner)
            .map(|member| &member.name),
    );
    let advice = "`nix8s logs NODE` shows the cause, and `nix8s plan` the next step.".to_owned();
    (!unhealthy.is_empty())
        .then(|| Finding::problem(Check::Etcd, format!("etcd is not healthy on {unhealthy}"), advice))
}
