//! The steps that keep the key slots of encrypted disks as configured.
//!
//! A new method is added before the update that needs it. The other methods are removed only after the update has passed its health checks,
//! because a machine that rolls back must still be able to open its disks.

use super::assessment::change::needs_reboot;
use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::StorePath;
use crate::model::Unlock;
use crate::model::approval::Risk;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::state::effect::Effect;
use crate::state::observed::System;

/// The first step of an update that reboots, or that brings a new unlock method.
pub(super) fn prepare_update(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    wanted: &System,
) -> Option<PlannedEffect> {
    let (unlock, is_enrolled) = find_unlock_method(view)?;
    (!is_enrolled || needs_reboot(cx.cluster, view, wanted))
        .then(|| plan_enrolment(view, unlock, &wanted.path))?
}

/// The first step of a reboot. A Tang server that is down, or a TPM that was cleared, is noticed while the machine still runs.
pub(super) fn prepare_reboot(view: &MachineView<'_>, system: &StorePath) -> Option<PlannedEffect> {
    let (unlock, is_enrolled) = find_unlock_method(view)?;
    is_enrolled.then(|| plan_enrolment(view, unlock, system))?
}

/// Plans the removal of the other methods.
pub(super) fn plan_enrolment_finish(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    out: &mut PlanBuilder<'_, '_>,
) {
    let (Some((unlock, false)), Some(wanted)) = (find_unlock_method(view), view.wanted) else { return };
    let is_proven = view.situation == Situation::Same
        && view.running_system().is_some_and(|running| running.path == wanted.path)
        && view.history.good.as_ref() == Some(&wanted.path);
    if is_proven
        && cx.is_selected(view.name)
        && cx.seen.history.hold.is_none()
        && !cx.disruptions.granted.contains_key(view.name)
    {
        let effect =
            Effect::EnrolDisks { machine: view.name.clone(), system: wanted.path.clone(), finish: true };
        out.add_step(Risk::None, effect, Purpose::UnlockMethodIsNew { method: unlock.as_str() });
    }
}

fn plan_enrolment(view: &MachineView<'_>, unlock: &Unlock, system: &StorePath) -> Option<PlannedEffect> {
    let effect = Effect::EnrolDisks { machine: view.name.clone(), system: system.clone(), finish: false };
    (*unlock != Unlock::Console).then(|| (effect, Purpose::MustUnlockAtBoot { method: unlock.as_str() }))
}

/// The configured method, and whether the disks are enrolled for it.
fn find_unlock_method<'a>(view: &MachineView<'a>) -> Option<(&'a Unlock, bool)> {
    let encryption = view.machine?.encryption.as_ref()?;
    Some((encryption.unlock.as_ref()?, encryption.is_enrolled(&view.probe?.disk_tokens)))
}
