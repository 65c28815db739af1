//! What a rollout owes to the applications: each workload recovers before the next machine is interrupted, and keeps a ready pod.

use std::collections::BTreeMap;

use super::Candidate;
use super::Disruption;
use super::Disruptions;
use super::MachineView;
use super::Machines;
use super::Situation;
use crate::model::EraseScope;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Strategy;
use crate::planner::plan::Reason;
use crate::planner::reconcile::assessment::disk::find_unmounting;
use crate::planner::reconcile::assessment::disk::list_unmounted_claims;
use crate::planner::reconcile::assessment::situation::is_installed;
use crate::state::observed::Cordon;
use crate::state::observed::LocalVolume;
use crate::state::observed::ObservedWorkloads;
use crate::state::observed::Workload;
use crate::state::observed::WorkloadKind;

/// A workload that has fewer ready pods than before a machine was interrupted.
#[derive(Debug)]
pub struct Shortfall<'a> {
    /// The machine that was interrupted.
    pub machine: &'a MachineName,
    /// The workload's name.
    pub name: &'a str,
    /// The workload as it is now.
    pub workload: &'a Workload,
    /// How many ready pods the workload has.
    pub ready: u32,
    /// How many ready pods the workload needs.
    pub needed: u32,
    /// Whether waiting is of no use: a pod finds no node, and the user has removed or cordoned its machine.
    pub is_final: bool,
}

/// Lists the workloads that have not recovered. A workload that was deleted or scaled down meanwhile needs only what is left of it.
pub(super) fn list_shortfalls<'a>(cx: &Machines<'a>) -> Vec<Shortfall<'a>> {
    let Some(api) = cx.api.filter(|_| !cx.foresee) else { return Vec::new() };
    let mut shortfalls = Vec::new();
    for (machine, before) in &api.watched {
        let view = cx.find_view(machine);
        // The pods of a lost machine will never return to it.
        if view.is_some_and(|view| view.is_lost()) {
            continue;
        }
        let is_up = view.is_some_and(|view| view.node.is_seen_as(|node| node.ready));
        let stays_closed = view.is_none_or(|view| {
            view.situation == Situation::Away || view.node.is_seen_as(|node| node.cordon == Cordon::Foreign)
        });
        for (name, before) in
            before.iter().filter(|(name, _)| !cx.cluster.gates.workloads.accepts_outage(name))
        {
            let Some(workload) = api.workloads.by_name.get(name) else { continue };
            let is_complete = workload.wanted.is_some_and(|wanted| workload.count_ready() >= wanted);
            // A machine that is down already counts against `maxUnavailable`.
            if is_complete || (workload.kind == WorkloadKind::PerNode && !is_up) {
                continue;
            }
            let ready = workload.count_ready_for(machine);
            let needed = workload.wanted.map_or(*before, |wanted| wanted.min(*before));
            if ready < needed {
                let is_final = workload.is_unschedulable && stays_closed;
                shortfalls.push(Shortfall { machine, name, workload, ready, needed, is_final });
            }
        }
    }
    shortfalls
}

/// Whether removing or installing this machine can destroy volumes. A machine that was never installed has none.
pub(super) fn may_lose_volumes(view: &MachineView<'_>) -> bool {
    match view.situation {
        // A machine that has left already was approved when it left.
        Situation::Leave => view.node.is_seen() || view.holds_kubernetes(),
        Situation::LeaveToErase | Situation::Provision(_) => view.was_provisioned() || is_installed(view),
        _ => false,
    }
}

/// Why the user has to approve the loss of volumes before this machine is removed or installed.
pub fn check_local_volumes(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    if !may_lose_volumes(view) || view.is_lost() || cx.approval.lose_volumes.contains(view.name) {
        return None;
    }
    let is_removed = view.situation == Situation::Leave;
    // The volumes of a system disk that was replaced, or is half erased, are lost already.
    let loses_system = is_removed || (is_installed(view) && !view.is_half_installed(cx.cluster));
    let loses_data = is_removed || cx.approved_erase_scope(view.name) == Some(EraseScope::All);
    let name = view.name.clone();
    let Some(seen) = cx.api.map(|api| &api.workloads) else {
        // A restore installs only control planes whose disks are blank, and so is not held up by this.
        let is_at_stake = !is_removed && (loses_system || loses_data) && may_have_run_pods(cx, view);
        return is_at_stake.then_some(Reason::VolumesAreUnknown { name });
    };
    if let Some(why) = seen.error.as_ref().filter(|_| loses_system || loses_data) {
        return Some(Reason::AwaitsUnknownWorkloads { name, why: why.clone() });
    }
    let is_lost = |volume: &&LocalVolume| match volume.is_on_data_disk(cx.cluster) {
        true => loses_data,
        // A CSI driver may keep the data on any disk.
        false => loses_system || (loses_data && volume.path.is_none()),
    };
    let lost = seen.volumes.iter().filter(|volume| volume.machine == name).filter(is_lost);
    let claims = List::new(lost.map(|volume| &volume.claim));
    (!claims.is_empty()).then_some(Reason::HasLocalVolumes { name, claims })
}

/// Why the user has to approve a system that takes a data disk away from its volumes.
fn check_unmounted_volumes(cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
    let switches = matches!(c.kind, Disruption::System(_) | Disruption::Version);
    find_unmounting(c.view).filter(|_| switches && !cx.approval.lose_volumes.contains(c.view.name))?;
    let name = c.view.name.clone();
    if let Some(why) = &cx.api?.workloads.error {
        return Some(Reason::AwaitsUnknownWorkloads { name, why: why.clone() });
    }
    let claims = List::new(list_unmounted_claims(cx, c.view));
    (!claims.is_empty()).then_some(Reason::UnmountsVolumes { name, claims })
}

/// Whether the machine may be a node of the cluster. A computer without state has not seen the machine join.
fn may_have_run_pods(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let is_unrecorded = !view.was_provisioned()
        && view.has_our_mark(cx.cluster)
        && cx.seen.list_current_probes().any(|probe| probe.datastore);
    view.history.joined.is_some() || is_unrecorded
}

/// The workloads of each node, for deciding on many candidates.
pub(super) struct Placement<'a> {
    seen: Option<&'a ObservedWorkloads>,
    by_node: BTreeMap<&'a MachineName, Vec<(&'a str, &'a Workload)>>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(cx: &Machines<'a>) -> Self {
        let seen = cx.api.map(|api| &*api.workloads);
        let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let all = seen.into_iter().flat_map(|seen| &seen.by_name);
        for (name, workload) in all.filter(|(_, workload)| workload.kind != WorkloadKind::PerNode) {
            for node in workload.ready.keys() {
                by_node.entry(node).or_default().push((name.as_str(), workload));
            }
        }
        Self { seen, by_node }
    }

    fn list_workloads(&self, c: &Candidate<'_, '_>) -> impl Iterator<Item = (&'a str, &'a Workload)> {
        self.by_node.get(c.view.name).into_iter().flatten().copied()
    }

    /// Why the user has to decide before the machine is touched: data would be lost, or a drain could never end.
    pub(super) fn check_obstacles(&self, cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
        check_local_volumes(cx, c.view)
            .or_else(|| check_unmounted_volumes(cx, c))
            .or_else(|| self.check_budgets(cx, c))
    }

    fn check_budgets(&self, cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
        let gates = &cx.cluster.gates.workloads;
        let mut workloads =
            self.list_workloads(c).filter(|(name, _)| c.interrupts_pods() && !gates.overrides_budget(name));
        let (workload, budget) =
            workloads.find_map(|(name, it)| Some((name.to_owned(), it.closed_budget.as_ref()?)))?;
        let is_drained = c.kind == Disruption::Leave || cx.has_room_elsewhere(c.view.name);
        let (name, has_owner, budget) = (c.view.name.clone(), budget.has_owner, budget.name.clone());
        is_drained.then_some(match has_owner {
            true => Reason::OperatorsBudgetIsClosed { name, workload, budget },
            false => Reason::BudgetNeverAllows { name, workload, budget },
        })
    }

    /// Why the machine waits for workloads that other machines' interruptions have disturbed, or will disturb in this plan.
    pub(super) fn await_recovery(
        &self,
        cx: &Machines<'_>,
        c: &Candidate<'_, '_>,
        so_far: &Disruptions<'_>,
    ) -> Option<Reason> {
        if cx.foresee || c.begun || !c.interrupts_pods() {
            return None;
        }
        let (name, seen) = (c.view.name.clone(), self.seen?);
        if let Some(why) = seen.error.as_ref().filter(|_| !cx.cluster.gates.workloads.accepts_outage("")) {
            return Some(Reason::AwaitsUnknownWorkloads { name, why: why.clone() });
        }
        if let Some(Shortfall { machine, name: workload, ready, needed, .. }) =
            so_far.shortfalls.iter().find(|short| is_held_by(cx, &name, short, so_far))
        {
            let (workload, other) = ((*workload).to_owned(), (*machine).clone());
            return Some(Reason::AwaitsWorkload { name, workload, ready: *ready, needed: *needed, other });
        }
        // The machine's last update may be the reason why a check fails.
        let is_repair = matches!(c.kind, Disruption::System(_) | Disruption::Version)
            && cx.api.is_some_and(|api| api.watched.contains_key(&name))
            && !c.view.history.is_unchanged_since_watch;
        if let Some(why) = seen.failed_check.as_ref().filter(|_| !is_repair) {
            return Some(Reason::AwaitsWorkloadCheck { name, why: why.clone() });
        }
        self.await_other_replicas(cx, c, so_far)
    }

    /// Keeps one plan from interrupting two pods of a stateful workload, or all pods of a stateless workload.
    fn await_other_replicas(
        &self,
        cx: &Machines<'_>,
        c: &Candidate<'_, '_>,
        so_far: &Disruptions<'_>,
    ) -> Option<Reason> {
        if so_far.granted.is_empty() || cx.cluster.upgrade.strategy == Strategy::Parallel {
            return None;
        }
        let goes =
            |node: &&MachineName| so_far.granted.get(node).is_some_and(|kind| !kind.keeps_pods_running());
        let mut workloads =
            self.list_workloads(c).filter(|(name, _)| !cx.cluster.gates.workloads.accepts_outage(name));
        workloads.find_map(|(name, workload)| {
            let others = || workload.ready.keys().filter(|node| *node != c.view.name);
            let is_harmed = workload.kind == WorkloadKind::Stateful || others().all(|node| goes(&node));
            let other = is_harmed.then(|| others().find(goes))??.clone();
            Some(Reason::SharesWorkload { name: c.view.name.clone(), workload: name.to_owned(), other })
        })
    }
}

/// Whether a workload that has not recovered from the work on another machine keeps this machine from being interrupted.
fn is_held_by(
    cx: &Machines<'_>,
    name: &MachineName,
    short: &Shortfall<'_>,
    so_far: &Disruptions<'_>,
) -> bool {
    let workload = short.workload;
    let has_replica = workload.kind != WorkloadKind::PerNode && workload.ready.contains_key(name);
    let is_short_here = |other: &Shortfall<'_>| other.machine == name && other.name == short.name;
    if short.machine == name {
        false
    } else if short.is_final {
        let is_needed = workload.kind == WorkloadKind::Stateful || !workload.is_ready_elsewhere(name);
        has_replica && is_needed && !cx.approval.lose_volumes.contains(name)
    } else if workload.kind == WorkloadKind::PerNode && so_far.shortfalls.iter().any(is_short_here) {
        false
    } else {
        // A machine that needs another change may have broken the workload, and its repair may have to wait for this machine.
        has_replica || !so_far.needed.contains(short.machine)
    }
}
