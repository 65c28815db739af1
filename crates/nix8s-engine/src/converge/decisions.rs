//! Records the decisions that a changed configuration implies. An observation must not record them, because the configuration may be a
//! draft that is never approved.

use std::io;

use nix8s_core::planner::plan::Plan;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Observed;

use crate::state::journal::Journal;
use crate::world::World;

/// Ends a hold that the configuration has superseded, and forgets the removals of machines that have left the configuration. The plan
/// is either approved, or the cluster has converged.
pub(super) fn record_decisions(
    world: &World,
    journal: &mut Journal,
    seen: &Observed,
    plan: &Plan,
) -> io::Result<()> {
    if world.approval.task.is_some() || world.approval.destroy {
        return Ok(());
    }
    let history = journal.history();
    let deploys =
        plan.steps.iter().any(|step| matches!(step.effect.kind(), EffectKind::Switch | EffectKind::Install));
    let ends_hold =
        history.hold.is_some() && seen.history.hold.is_none() && (deploys || plan.steps.is_empty());
    let forgotten = history.machines.iter().filter(|(name, known)| {
        known.removed
            && known.joined.is_none()
            && known.provisioned.is_none()
            && !world.cluster.machines.contains_key(*name)
    });
    let events = forgotten
        .map(|(name, _)| What::Undeleted { machine: name.clone() })
        .chain(ends_hold.then_some(What::HoldEnded));
    journal.record(Vec::from_iter(events))
}
