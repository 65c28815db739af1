//! A member that is replaced is removed after its replacement has joined.

use super::Candidate;
use super::Disruption;
use super::MachineView;
use super::Machines;
use super::Situation;
use crate::model::Role;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::planner::reconcile::assessment::situation::find_other_member;

/// Makes a removal wait until the replacement has joined. Members that the user has marked with `node delete` do not wait.
pub(super) fn await_replacement(cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
    let leaves = |view: &MachineView<'_>| view.situation == Situation::Leave && !view.history.is_leaving();
    if c.kind != Disruption::Leave || c.begun || !leaves(c.view) || !is_node_ready(c.view) {
        return None;
    }
    let role = c.view.current_role()?;
    let there = cx.views.values().filter(|view| view.current_role() == Some(role) && is_node_ready(view));
    let there = there.filter(|view| leaves(view) || is_configured_as(view, role)).count();
    let wanted = cx.views.values().filter(|view| is_configured_as(view, role)).count();
    let next =
        cx.views.values().find(|view| is_configured_as(view, role) && can_join_as_replacement(cx, view))?;
    Rule::MaxUnavailable
        .forbids(there <= wanted)
        .then(|| Reason::LeavesWhenReplaced { name: c.view.name.clone(), next: next.name.clone() })
}

/// Whether the machine's node is Ready.
fn is_node_ready(view: &MachineView<'_>) -> bool {
    view.node.is_seen_as(|node| node.ready)
}

/// Whether the machine is configured with this role, and is neither skipped nor leaving.
fn is_configured_as(view: &MachineView<'_>, role: Role) -> bool {
    view.machine.is_some_and(|machine| machine.role == role && !machine.skip)
        && !matches!(view.situation, Situation::Leave | Situation::Away)
}

/// Whether the machine is not a member yet, and can join before the old members are removed. A machine whose hardware is still
/// another member of this cluster cannot join.
fn can_join_as_replacement(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let is_coming = matches!(
        view.situation,
        Situation::Provision(_)
            | Situation::Adopt
            | Situation::Join
            | Situation::Orphan
            | Situation::NotThereYet
            | Situation::Silent
            | Situation::NeedsErase
    );
    // The machine reuses the hardware of a member that has already left.
    let is_freed = || view.situation == Situation::Unmanaged && find_other_member(view, cx).is_none();
    (is_coming || is_freed()) && view.is_node_absent()
}
