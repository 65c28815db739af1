//! Formats the data disks that were added to a running machine, and reports the disks that are not as configured.

use super::assessment::change::ChangeClass;
use super::assessment::context::PlanContext;
use super::assessment::disk::list_candidates;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::approval::Risk;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::observed::DiskProblem;

/// The first step of an update whose system mounts a disk that is still blank.
pub(super) fn plan_formatting(view: &MachineView<'_>) -> Option<PlannedEffect> {
    let disks = Some(view.survey_disks().blank).filter(|disks| !disks.is_empty())?;
    Some((
        Effect::FormatDataDisks { machine: view.name.clone(), system: view.wanted?.path.clone(), disks },
        Purpose::DataDiskIsBlank,
    ))
}

/// Plans what needs no new system.
pub(super) fn plan(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let is_running =
        matches!(view.situation, Situation::Same | Situation::Update | Situation::NotReady | Situation::Join);
    let known = view
        .probe
        .zip(view.machine)
        .filter(|_| is_running && cx.approval.task.is_none() && cx.is_selected(view.name));
    let Some((probe, machine)) = known.filter(|_| view.find_layout_change().is_none()) else { return };
    let name = view.name.clone();
    let reason = if let Some((path, problem)) = view.survey_disks().problem {
        let (path, has) = (path.to_owned(), list_candidates(probe));
        match problem {
            DiskProblem::Moved => Reason::DiskNameIsUnreliable { name, path, has },
            DiskProblem::Missing => Reason::DataDiskIsMissing { name, path, has },
            DiskProblem::NotBlank => Reason::DataDiskIsNotBlank { name, path, has },
            DiskProblem::Ambiguous => Reason::DataDiskIsAmbiguous { name, path, has },
            DiskProblem::Stranger => Reason::DataDiskIsOfAnother { name, path, has },
            DiskProblem::Pool => Reason::DataPoolChanges { name, path },
        }
    } else if view.class != ChangeClass::Same {
        return;
    } else if let Some((effect, purpose)) = plan_formatting(view) {
        out.add_step(Risk::None, effect, purpose);
        return;
    } else if let Some(at) = probe.unmounted.first() {
        Reason::DataDiskIsNotMounted { name, at: at.clone() }
    } else if let Some((path, disk)) = probe.list_moved_names(&machine.disks).next() {
        Reason::DiskHasOtherName { name, path: path.to_owned(), is: disk.find_lasting_path().to_owned() }
    } else {
        return;
    };
    out.add_wait(Some(view.name), reason);
}
