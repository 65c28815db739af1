//! Finds the disruptions that need the user's approval or attention: too many machines at once, a changed role, or a machine that
//! was declared lost but still answers.

use std::collections::BTreeSet;

use super::Candidate;
use super::Disruption;
use super::MachineView;
use super::Machines;
use super::Situation;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::planner::reconcile::assessment::disk::check_required_disks;
use crate::planner::reconcile::assessment::disk::find_unresolved_rule;
use crate::planner::reconcile::assessment::foundation::is_endpoint;
use crate::planner::reconcile::assessment::hardware::find_install_block;
use crate::state::observed::NodeState;
use crate::state::roster::Standing;

/// How many machines would be affected, if that exceeds the limit.
pub(super) fn count_affected_over_limit(cx: &Machines<'_>, candidates: &[Candidate<'_, '_>]) -> Option<u32> {
    let interrupted = candidates.iter().filter(|c| !c.kind.keeps_pods_running()).map(|c| c.view.name);
    // Leftovers of earlier memberships are removed in the same plan.
    let cleaned =
        cx.views.values().filter(|view| view.situation == Situation::Orphan && cx.is_selected(view.name));
    let cleaned = cleaned.map(|view| view.name);
    // A removal that has started continues when the machine answers again, whatever else happens.
    let leaving = |view: &&MachineView<'_>| {
        view.situation == Situation::Leave && view.is_our_cordon() && cx.is_selected(view.name)
    };
    let leaving = cx.views.values().filter(leaving).map(|view| view.name);
    let counts = |name: &&MachineName| cx.seen.history.counts_as_affected(cx.cluster, cx.approval, name);
    let affected: BTreeSet<&MachineName> =
        interrupted.chain(&cx.seen.history.affected).filter(counts).chain(cleaned).chain(leaving).collect();
    let count = affected.len() as u32;
    Rule::BlastRadius.forbids(count > cx.approval.affected_max(cx.cluster)).then_some(count)
}

/// Why this change needs the user's approval, regardless of the order of machines.
pub(super) fn check_user_approval(cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
    let (view, name) = (c.view, c.view.name.clone());
    if view.is_lost() && cx.is_data_gone() {
        // There is nothing to remove, so nix8s only forgets the machine.
        return None;
    }
    let joins_again = view.situation == Situation::WithoutData;
    let removes = c.kind == Disruption::Leave && !joins_again;
    let risk = if removes { Risk::Removes } else { Risk::Interrupts };
    if !cx.approval.allows_on(view.name, risk) {
        return Some(Reason::for_missing_approval(view.name, risk));
    }
    let named = cx.approval.allows_role_change(view.name);
    if Rule::BlastRadius.forbids(view.changes_role() && view.situation != Situation::Leave && !named) {
        let is = view.current_role().unwrap_or(Role::None);
        let wanted = view.machine.map_or(Role::None, |m| m.role);
        return Some(Reason::GetsAnotherRole { name, is, wanted });
    }
    if c.kind == Disruption::Leave
        && !view.is_lost()
        && let (Some(api), NodeState::Present(node)) = (cx.api, view.node)
        && is_endpoint(api, node)
        && api.nodes.len() > 1
    {
        return Some(Reason::IsEndpoint { name });
    }
    if view.situation == Situation::LeaveToErase
        && let Some(reason) = find_unresolved_rule(view)
            .or_else(|| check_required_disks(cx, view))
            .or_else(|| find_install_block(cx, view))
    {
        return Some(reason);
    }
    if let Some(other) = find_foreseen_return(cx, c) {
        return Some(Reason::OtherComesBack { name, other: other.clone() });
    }
    // The installation is what was lost, so an installer on the same hardware does not contradict the user.
    if view.is_lost()
        && view.probe.is_some_and(|probe| probe.os.nixos_release().is_some())
        && !view.is_other_hardware()
    {
        return Some(match view.history.is_being_replaced() {
            true => Reason::ReplacedAnswers { name },
            false => Reason::LostAnswers { name },
        });
    }
    match view.node {
        NodeState::Present(node) => (view.is_lost() && node.ready).then_some(Reason::LostIsReady { name }),
        NodeState::Absent => None,
        NodeState::Unknown => (view.is_lost() && cx.seen.history.initialized.is_some())
            .then_some(Reason::LeavesWhenApiAnswers { name }),
    }
}

/// A forecast ignores the quorum, so it would promise to upgrade the others while a control plane that is reinstalled has no vote.
fn find_foreseen_return<'a>(cx: &Machines<'a>, c: &Candidate<'_, '_>) -> Option<&'a MachineName> {
    if !(cx.foresee && c.control_plane && c.kind == Disruption::Version) {
        return None;
    }
    let is_away = |view: &&MachineView<'a>| match view.situation {
        Situation::LeaveToErase => !view.node.is_seen_as(|node| node.ready),
        Situation::Provision(_) | Situation::Join => view.standing == Standing::Returning,
        _ => false,
    };
    cx.views.values().filter(|view| view.is_configured_as_control_plane()).find(is_away).map(|view| view.name)
}
