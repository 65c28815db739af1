//! Tracks how many more machines can be interrupted without losing etcd's quorum or exceeding `maxUnavailable` (rules 4 and 5).

use std::collections::BTreeSet;

use super::Candidate;
use super::ChangeClass;
use super::Disruption;
use super::MachineView;
use super::Machines;
use super::Situation;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Transition;
use crate::model::approval::Risk;
use crate::planner::plan::Reason;
use crate::planner::plan::TruncatedNames;
use crate::planner::plan::rule::Rule;
use crate::state::observed::Cordon;
use crate::state::observed::EtcdMember;
use crate::state::observed::compute_quorum;
use crate::state::observed::is_healthy_voter;
use crate::state::observed::list_voters;

/// The remaining budget for interruptions.
pub(super) struct Budget {
    control_plane_taken: Option<MachineName>,
    /// A control plane that is being reinstalled or is joining again.
    comes_back: Option<MachineName>,
    join_first: bool,
    workers_down: BTreeSet<MachineName>,
    /// A worker that the user has paused.
    paused: Option<MachineName>,
    /// Workers that are being changed, whether they are down or not.
    workers_taken: u32,
    workers_max: u32,
}

impl Budget {
    pub(super) fn new(cx: &Machines<'_>, candidates: &[Candidate<'_, '_>]) -> Self {
        let worker = |v: &&MachineView<'_>| {
            // A node that only a shutdown has cordoned does not count as down: it still has to get a slot in the budget.
            let awaits_turn =
                v.is_our_cordon() && candidates.iter().any(|c| c.view.name == v.name && !c.begun);
            let is_down = v.current_role() == Some(Role::Worker) && v.is_down() && !awaits_turn;
            !v.machine.is_some_and(|m| m.skip) && (is_down || is_returning_worker(v))
        };
        // A control plane that an earlier run left cordoned, or that is rolling back, is in progress even if it runs the desired
        // system.
        let busy = cx.views.values().filter(|v| {
            (v.is_our_cordon() || v.has_unconfirmed_switch()) && v.current_role() == Some(Role::ControlPlane)
        });
        let is_candidate = |name: &MachineName| candidates.iter().any(|c| c.view.name == name);
        Self {
            control_plane_taken: busy.map(|v| v.name).find(|n| !is_candidate(n)).cloned(),
            comes_back: cx.find_returning_control_plane().map(|v| v.name.clone()),
            join_first: crate::planner::reconcile::assessment::joining::find_next_join(cx).is_some(),
            workers_down: cx.views.values().filter(worker).map(|v| v.name.clone()).collect(),
            paused: cx.views.values().filter(worker).find(|v| v.is_paused()).map(|v| v.name.clone()),
            workers_taken: 0,
            workers_max: if cx.foresee { u32::MAX } else { cx.cluster.upgrade.max_unavailable_workers() },
        }
    }

    /// Takes a slot from the budget, or returns why there is none.
    pub(super) fn take_slot(&mut self, cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
        let refusal =
            if c.control_plane { self.check_control_plane_slot(cx, c) } else { self.check_worker_slot(c) };
        if refusal.is_none() {
            if c.control_plane {
                self.control_plane_taken = Some(c.view.name.clone());
            } else {
                self.workers_taken += 1;
                if !c.kind.keeps_pods_running() {
                    self.workers_down.insert(c.view.name.clone());
                }
            }
        }
        refusal
    }

    fn check_worker_slot(&self, c: &Candidate<'_, '_>) -> Option<Reason> {
        let max = self.workers_max;
        let (name, down) = (c.view.name, self.workers_down.len());
        let is_counted = self.workers_down.contains(name);
        // Pods keep serving without their kubelet, so draining such a worker needs a slot too.
        let still_serves =
            c.view.is_ready_without_kubelet() && c.view.node.is_seen_as(|node| node.cordon == Cordon::None);
        let adds = !c.kind.keeps_pods_running() && (!is_counted || still_serves);
        let is_free = self.workers_taken < max && (!adds || (down as u32) - u32::from(is_counted) < max);
        Rule::MaxUnavailable.forbids(!is_free).then(|| {
            let named = List::new(self.workers_down.iter().filter(|n| *n != name).take(NAMED_MAX));
            let others = TruncatedNames { named, more: down.saturating_sub(NAMED_MAX) };
            let name = name.clone();
            match self.paused.clone() {
                Some(paused) => Reason::OthersAreDownOrPaused { name, others, max, paused },
                None => Reason::OthersAreDown { name, others, max },
            }
        })
    }

    fn check_control_plane_slot(&self, cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
        let name = c.view.name.clone();
        if cx.foresee {
            // A forecast plans all control planes in one round, but must not list a healthy member before a lost member.
            let lost = self
                .control_plane_taken
                .clone()
                .filter(|other| cx.views[other].is_lost() && !c.view.is_lost());
            return lost.map(|other| Reason::OneControlPlane { name, other });
        }
        let comes_back =
            self.comes_back.as_ref().filter(|other| **other != name && must_await_return(cx, c, other));
        let reason = match (comes_back, &self.control_plane_taken) {
            (Some(other), _) => Some(Reason::OtherComesBack { name, other: other.clone() }),
            (None, Some(other)) => Some(Reason::OneControlPlane { name, other: other.clone() }),
            (None, None) if self.join_first && c.kind != Disruption::Leave => {
                Some(Reason::JoiningComesFirst { name })
            }
            (None, None) if c.kind == Disruption::System(ChangeClass::InPlace) => None,
            (None, None) => check_quorum(cx, c.view, c.kind),
        };
        Rule::EtcdQuorum.refuses(reason)
    }
}

/// How many machines a message lists by name. Further machines are only counted.
const NAMED_MAX: usize = 3;

/// Whether a control plane has to wait until `other` is back in etcd. A member without a working vote does not wait, because no
/// control plane can join before that member is repaired or removed.
fn must_await_return(cx: &Machines<'_>, c: &Candidate<'_, '_>, other: &MachineName) -> bool {
    let has_vote = cx.etcd.is_some_and(|members| is_healthy_voter(members, c.view.name));
    has_vote
        && match c.kind {
            Disruption::System(ChangeClass::InPlace) => false,
            // Certificates would expire while a spare part is on its way.
            Disruption::Renew => cx.find_view(other).is_some_and(|other| other.probe.is_some()),
            Disruption::Leave
            | Disruption::Units
            | Disruption::Components
            | Disruption::Version
            | Disruption::System(_)
            | Disruption::Reboot => true,
        }
}

/// Whether a worker is being reinstalled or is joining again.
fn is_returning_worker(view: &MachineView<'_>) -> bool {
    let is_on_its_way = matches!(
        view.situation,
        Situation::Provision(_)
            | Situation::Adopt
            | Situation::Join
            | Situation::Orphan
            | Situation::Silent
            | Situation::NotThereYet
    );
    let was_member = view.history.count_transitions(Transition::Join) > 0;
    is_on_its_way
        && was_member
        && view.is_node_absent()
        && view.machine.is_some_and(|machine| machine.role == Role::Worker)
}

/// Returns the reason to wait if etcd cannot spare this control plane.
fn check_quorum(cx: &Machines<'_>, view: &MachineView<'_>, kind: Disruption) -> Option<Reason> {
    let name = view.name.clone();
    if cx.is_data_gone() {
        return None;
    }
    let Some(members) = cx.etcd else {
        return match cx.is_without_etcd(view) {
            true => check_only_copy(cx, name, kind),
            false => Some(Reason::EtcdIsUnknown { name }),
        };
    };
    let voters = list_voters(members).count();
    let healthy = cx.count_other_healthy_voters(members, view.name);
    if cx.find_etcd_member(view.name).is_none_or(|member| member.learner) {
        return None;
    }
    if kind == Disruption::Leave && voters == 1 {
        return check_only_copy(cx, name, kind);
    }
    if let Some(other) =
        crate::planner::reconcile::assessment::restarts::find_interrupted_member(cx, view.name, members)
    {
        let is_switched = cx.find_view(other).is_some_and(|view| view.history.updating.is_some());
        let other = other.clone();
        return Some(match is_switched {
            true => Reason::SwitchedComesBack { name, other },
            false => Reason::RestartedComesBack { name, other },
        });
    }
    // A learner that has never started blocks nothing, because a failed join leaves such a member behind permanently.
    if let Some(learner) = members.iter().find(|m| m.learner && !m.name.is_empty()) {
        return Some(Reason::LearnerComesFirst { name, learner: learner.name.clone() });
    }
    // A removed member does not come back, so the other healthy members must be a quorum both after the removal and before it,
    // because the removal itself needs a quorum.
    if Rule::LeaveBeforeDelete
        .forbids(kind == Disruption::Leave && cx.find_healthy_control_plane(Some(view.name)).is_none())
    {
        // A member without data never becomes Ready, and has to leave etcd before it can join again.
        let has_to_leave = |v: &MachineView<'_>| {
            v.situation == Situation::Leave || (v.name != view.name && cx.seen.has_lost_data(v.name))
        };
        let leaves = |m: &EtcdMember| cx.views.values().any(|v| m.name == v.name.as_str() && has_to_leave(v));
        let cluster = cx.cluster.name.to_string();
        return Some(match members.iter().all(leaves) {
            true => Reason::EveryMemberLeaves { name, cluster },
            // The control plane that would remove this member may itself need the change that has to wait for the removal.
            false => Reason::NoControlPlaneToRemoveIt { name },
        });
    }
    let needed = compute_quorum(members);
    let spare = if kind == Disruption::Leave && voters <= 2 { healthy >= 1 } else { healthy >= needed };
    if voters >= 3 || (kind == Disruption::Leave && !spare) {
        return (!spare).then_some(Reason::BreaksMajority { name, healthy, voters, needed });
    }
    check_api_outage(cx, view.name, Reason::OutageOfMembers { name, voters })
}

/// Returns the reason to wait for the only machine with the cluster's data. That machine may be interrupted with approval, but is
/// never removed.
fn check_only_copy(cx: &Machines<'_>, name: MachineName, kind: Disruption) -> Option<Reason> {
    match kind == Disruption::Leave {
        true if cx.views[&name].situation == Situation::LeaveToErase => {
            Some(Reason::OnlyCopyIsNotErased { name })
        }
        true => Some(Reason::IsOnlyCopy { name, cluster: cx.cluster.name.to_string() }),
        false => check_api_outage(cx, &name, Reason::OutageOfOnlyCopy { name: name.clone() }),
    }
}

/// Returns `reason` unless the user has approved a temporary outage of the API.
fn check_api_outage(cx: &Machines<'_>, name: &MachineName, reason: Reason) -> Option<Reason> {
    (!cx.approval.allows_on(name, Risk::Interrupts)).then_some(reason)
}
