//! What a plan does to the applications: which workloads it interrupts, and which volumes it gives up.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Strategy;
use crate::objects::claims::ClaimAtStake;
use crate::state::effect::Effect;
use crate::state::observed::ObservedWorkloads;
use crate::state::observed::Workload;
use crate::state::observed::WorkloadKind;

/// Why a plan interrupts a workload, or leaves it with fewer replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Interruption {
    /// All ready pods are on one node, and cannot move. The workload is unavailable until that node is back.
    BoundToOneNode,
    /// The workload is unavailable while its only ready pod moves.
    SingleReplica,
    /// All ready pods are on one node. A drain keeps one pod until a replacement is ready, if another node has room.
    AllOnOneNode,
    /// `upgrade.strategy: parallel` interrupts all of its nodes at once.
    AllAtOnce,
    /// The workload is in `gates.workloads.acceptOutage`, so the rollout does not wait for it.
    Accepted,
    /// The workload stays available, but a pod that cannot move is missing until its node is back.
    FewerReplicas,
}

/// Names each workload that these effects interrupt, with the cause.
pub fn list_interruptions<'a, 'e>(
    cluster: &Cluster,
    seen: &'a ObservedWorkloads,
    effects: impl Iterator<Item = &'e Effect>,
) -> BTreeMap<&'a str, Interruption> {
    let stops_pods = |effect: &&Effect| {
        matches!(effect, Effect::Cordon { .. } | Effect::Drain { .. } | Effect::Reboot { .. })
    };
    let machines: BTreeSet<&MachineName> = effects.filter(stops_pods).filter_map(Effect::machine).collect();
    let all = seen.by_name.iter().filter(|(_, workload)| workload.kind != WorkloadKind::PerNode);
    all.filter_map(|(name, workload)| {
        Some((name.as_str(), classify_workload(cluster, name, workload, &machines)?))
    })
    .collect()
}

fn classify_workload(
    cluster: &Cluster,
    name: &str,
    workload: &Workload,
    machines: &BTreeSet<&MachineName>,
) -> Option<Interruption> {
    let nodes = || workload.ready.keys();
    if !nodes().any(|node| machines.contains(node)) {
        return None;
    }
    let is_bound = nodes().any(|node| machines.contains(node) && workload.bound_to.contains(node));
    let is_worker = |node: &MachineName| cluster.machines.get(node).is_some_and(|it| it.role == Role::Worker);
    let goes_at_once = || nodes().all(|node| machines.contains(node) && is_worker(node));
    match workload.ready.len() {
        1 if is_bound => Some(Interruption::BoundToOneNode),
        1 if workload.count_ready() == 1 => Some(Interruption::SingleReplica),
        1 => Some(Interruption::AllOnOneNode),
        _ if cluster.upgrade.strategy == Strategy::Parallel && goes_at_once() => {
            Some(Interruption::AllAtOnce)
        }
        _ if cluster.gates.workloads.accepts_outage(name) => Some(Interruption::Accepted),
        _ => is_bound.then_some(Interruption::FewerReplicas),
    }
}

/// Names the volume claims whose data these effects erase, or remove from the cluster with their machine.
pub fn list_lost_claims<'a, 'e>(
    cluster: &Cluster,
    seen: &'a ObservedWorkloads,
    effects: impl Iterator<Item = &'e Effect>,
) -> BTreeMap<&'a MachineName, Vec<&'a str>> {
    let mut keeps_data_disks: BTreeMap<&MachineName, bool> = BTreeMap::new();
    for effect in effects {
        match effect {
            Effect::Forget { machine, .. } => drop(keeps_data_disks.insert(machine, false)),
            Effect::Install { machine, scope, .. } => {
                keeps_data_disks.entry(machine).or_insert(*scope != EraseScope::All);
            }
            _ => {}
        }
    }
    let mut lost: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for volume in &seen.volumes {
        if keeps_data_disks
            .get(&volume.machine)
            .is_some_and(|keeps| !(*keeps && volume.is_on_data_disk(cluster)))
        {
            lost.entry(&volume.machine).or_default().push(volume.claim.as_str());
        }
    }
    lost
}

/// Names the claims of a set that Kubernetes deletes because of an effect on that set. Helm makes all of the set's changes in one step.
pub fn list_deleted_claims(at_stake: &[ClaimAtStake], effect: &Effect) -> BTreeSet<String> {
    let is_caused = |it: &&ClaimAtStake| match effect {
        Effect::ApplyObjects { changes, method, .. } => {
            changes.iter().any(|change| change.object == it.through) || method.name_helm_operation().is_some()
        }
        Effect::DeleteObjects { objects, .. } => objects.contains(&it.through),
        _ => false,
    };
    at_stake.iter().filter(|it| !it.is_kept).filter(is_caused).map(ClaimAtStake::format_name).collect()
}
