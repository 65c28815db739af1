//! Keeps nix8s from switching on control planes that another computer may have declared lost (rule 20).
//!
//! A lost control plane does not know that it is lost, and starts its former etcd when it boots. Only the remaining control planes
//! have that fact, so it is unknown for as long as none of them answers.

use super::assessment::context::PlanContext;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::approval::Task;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;

/// A machine with the step that would switch it on.
pub(super) type PowerOn<'c, 'a> = (&'c MachineView<'a>, PlannedEffect);

/// Removes the steps that could start a second cluster from `wanted`, and reports why.
pub(super) fn hold_back_control_planes(
    cx: &PlanContext<'_>,
    wanted: &mut Vec<PowerOn<'_, '_>>,
    out: &mut PlanBuilder<'_, '_>,
) {
    let members =
        || cx.views.values().filter(|view| view.probe.is_some_and(|probe| probe.distribution_state));
    if members().any(|view| view.is_configured_as_control_plane() && !view.standing.is_gone()) {
        return;
    }
    // A machine that this computer has switched off was a member at that time.
    let may_be_lost =
        |(view, _): &PowerOn<'_, '_>| view.is_configured_as_control_plane() && !view.history.is_powered_off;
    // One former member has no quorum, and neither have two members of which one has remained.
    let could_form_cluster =
        wanted.iter().filter(|it| may_be_lost(it)).count() > 1 && cx.cluster.control_planes().count() > 2;
    if cx.approval.task == Some(Task::Start) {
        if could_form_cluster {
            keep_chosen_control_plane(cx, wanted, out);
        }
        return;
    }
    let held = if members().next().is_some() {
        wanted.extract_if(.., |it| may_be_lost(it)).collect()
    } else if could_form_cluster && cx.views.values().all(|view| view.probe.is_none()) {
        // The first answer shows whether the cluster is new. A worker can give it without starting an etcd.
        let has_worker = cx.views.values().any(|view| {
            cx.is_selected(view.name)
                && !view.is_configured_as_control_plane()
                && view.machine.is_some_and(|machine| machine.power.is_some() && !machine.skip)
        });
        let mut is_one_free =
            !has_worker && cx.views.values().all(|view| view.history.power_attempt.is_none());
        let boots_disk =
            |(_, (effect, _)): &PowerOn<'_, '_>| !matches!(effect, Effect::PowerOn { netboot: true, .. });
        wanted
            .extract_if(.., |it| may_be_lost(it) && boots_disk(it) && !std::mem::take(&mut is_one_free))
            .collect()
    } else {
        Vec::new()
    };
    for (view, _) in held {
        out.add_wait(Some(view.name), Reason::MayBeLostControlPlane { name: view.name.clone() });
    }
}

/// Lets `nix8s start` switch on only the control plane that the user has named. Its shared record then says who else is a member.
fn keep_chosen_control_plane(
    cx: &PlanContext<'_>,
    wanted: &mut Vec<PowerOn<'_, '_>>,
    out: &mut PlanBuilder<'_, '_>,
) {
    let chosen = cx.approval.start_on.as_ref().and_then(|name| cx.find_view(name));
    let chosen = chosen.filter(|view| view.probe.is_none() && !view.standing.is_gone());
    for (view, _) in wanted.extract_if(.., |(view, _)| chosen.is_none_or(|it| it.name != view.name)) {
        let name = view.name.clone();
        let reason = match chosen {
            Some(chosen) => Reason::AwaitsChosenControlPlane { name, chosen: chosen.name.clone() },
            None => Reason::LostMembersAreUnknown { name, cluster: cx.cluster.name.to_string() },
        };
        out.add_wait(Some(view.name), reason);
    }
}
