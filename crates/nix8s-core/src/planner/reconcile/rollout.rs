//! The steps that update or reboot one machine during a rollout.

use super::assessment::change::ChangeClass;
use super::assessment::change::list_differences;
use super::assessment::change::needs_reboot;
use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::assessment::unattended::compute_drain_timeout;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use super::unlock;
use super::workloads;
use crate::model::Action;
use crate::model::HaMode;
use crate::model::Reboot;
use crate::model::approval::Risk;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::observed::Cordon;
use crate::state::observed::NodeState;
use crate::state::observed::System;

/// What differs between the running system and the wanted system.
pub(super) fn describe_changes(view: &MachineView<'_>, wanted: &System) -> Purpose {
    let Some(running) = view.running_system() else {
        return Purpose::ShouldRun { system: wanted.path.short().to_owned() };
    };
    let parts = list_differences(running, wanted);
    let is_reconfigured = view.is_control_plane_node()
        && running.foundation.as_ref().is_some_and(|it| it.distribution.row().upgrades_components)
        && running.version == wanted.version
        && running.parts.kubernetes != wanted.parts.kubernetes;
    match super::assessment::release::brings_etcd_3_6(view) {
        _ if parts.is_empty() => Purpose::AskedForAgain,
        true => Purpose::DiffersWithEtcd36 { parts },
        false if is_reconfigured => Purpose::DiffersInStaticPods { parts },
        false => Purpose::Differs { parts },
    }
}

pub(super) fn build_switch_effect(cx: &PlanContext<'_>, view: &MachineView<'_>, wanted: &System) -> Effect {
    // A reboot would undo a test.
    let reboot = if view.action == Action::Test { Reboot::Never } else { cx.cluster.upgrade.reboot };
    let restarts = needs_reboot(cx.cluster, view, wanted);
    Effect::Switch {
        machine: view.name.clone(),
        system: wanted.path.clone(),
        reboot,
        action: view.action,
        restarts,
    }
}

/// Plans the health checks after a switch. With the action `boot`, the checks run only after the next reboot.
pub(super) fn plan_health_checks(view: &MachineView<'_>, wanted: &System) -> Option<PlannedEffect> {
    let effect = Effect::CheckGates { machine: view.name.clone(), system: wanted.path.clone() };
    (view.action != Action::Boot).then_some((effect, Purpose::HealthChecks))
}

/// The steps that must succeed before a machine can run the wanted system.
pub(super) fn prepare_disks(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    wanted: &System,
) -> Vec<PlannedEffect> {
    super::data_disks::plan_formatting(view)
        .into_iter()
        .chain(unlock::prepare_update(cx, view, wanted))
        .collect()
}

/// Updates one machine: drains it if necessary, switches the system, runs the health checks, and uncordons
/// it.
pub(super) fn plan_update(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    wanted: &System,
    class: ChangeClass,
    out: &mut PlanBuilder<'_, '_>,
) {
    let mut links = prepare_disks(cx, view, wanted);
    let drains = class == ChangeClass::Drain;
    if drains {
        links.extend(plan_drain_if_possible(cx, view, describe_changes(view, wanted)));
        links.extend(plan_address_release(cx, view));
    }
    links.extend(super::assessment::release::plan_component_upgrade(cx, view, wanted));
    links.push((build_switch_effect(cx, view, wanted), describe_changes(view, wanted)));
    links.extend(plan_health_checks(view, wanted));
    links.extend(plan_uncordon(view).filter(|_| drains));
    out.add_chain(Risk::Interrupts, links);
}

/// Reboots one machine: drains the node, reboots, runs the health checks, and uncordons the node.
pub(super) fn plan_reboot(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let (Some(boot), Some(running)) = (view.find_boot_to_end(), view.running_system()) else { return };
    let machine = view.name.clone();
    let system = view.probe.and_then(|probe| probe.boots.as_ref()).unwrap_or(&running.path).clone();
    let mut links = Vec::from_iter(unlock::prepare_reboot(view, &system));
    match view.node {
        NodeState::Present(node) => {
            links.extend(plan_drain_if_possible(cx, view, Purpose::RebootWasRequested));
            // The kubelet of a node that is not Ready would never confirm that an evicted pod has ended.
            links.retain(|(effect, _)| node.ready || !matches!(effect, Effect::Drain { .. }));
        }
        NodeState::Unknown if view.history.joined.is_some() => {
            return out.add_wait(Some(view.name), Reason::MembershipIsUnknown { name: machine });
        }
        NodeState::Unknown | NodeState::Absent => {}
    }
    links.extend(plan_address_release(cx, view));
    links.push((
        Effect::Reboot { machine: machine.clone(), boot: boot.to_owned() },
        Purpose::RebootWasRequested,
    ));
    links.push((Effect::CheckGates { machine, system }, Purpose::HealthChecks));
    links.extend(plan_uncordon(view));
    out.add_chain(Risk::Interrupts, links);
}

fn plan_drain_if_possible(cx: &PlanContext<'_>, view: &MachineView<'_>, why: Purpose) -> Vec<PlannedEffect> {
    let mut links = plan_drain(cx, view, why);
    // A drain that cannot succeed would only use up its time limit.
    if !cx.has_room_elsewhere(view.name) {
        links.retain(|(effect, _)| !matches!(effect, Effect::Drain { .. }));
    }
    links
}

fn plan_uncordon(view: &MachineView<'_>) -> Option<PlannedEffect> {
    view.node
        .is_seen_as(|node| node.cordon != Cordon::Foreign)
        .then(|| (Effect::Uncordon { machine: view.name.clone() }, Purpose::PodsMayReturn))
}

/// Lets pods return to a node that was drained for its removal, if etcd or a volume needs the machine by now.
pub(super) fn plan_uncordon_of_blocked_removal(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    out: &mut PlanBuilder<'_, '_>,
) {
    let is_needed = cx.disruptions.refused.get(view.name).is_some_and(|refusal| {
        matches!(
            refusal.reason,
            Reason::BreaksMajority { .. }
                | Reason::HasLastCopyOfVolume { .. }
                | Reason::HasOnlyCopyOfVolume { .. }
        )
    });
    let leaves =
        || matches!(view.situation, Situation::Leave | Situation::LeaveToErase) || view.changes_role();
    let works = view.node.is_seen_as(|node| node.ready) && view.probe.is_some_and(|probe| probe.kubelet);
    if is_needed && leaves() && works && view.is_our_cordon() {
        out.add_step(Risk::None, Effect::Uncordon { machine: view.name.clone() }, Purpose::PodsMayReturn);
    }
}

/// Plans the cordon and drain of a node. An existing cordon, such as the user's, is not changed.
pub(super) fn plan_drain(cx: &PlanContext<'_>, view: &MachineView<'_>, why: Purpose) -> Vec<PlannedEffect> {
    let machine = view.name.clone();
    let mut links = Vec::from_iter(workloads::plan_watch(cx, view));
    if view.node.is_seen_as(|n| n.cordon == Cordon::None) {
        links.push((Effect::Cordon { machine: machine.clone() }, why));
    }
    let timeout = compute_drain_timeout(cx, view);
    let delete = workloads::list_overridden_budgets(cx, view);
    links.push((Effect::Drain { machine, timeout, delete }, Purpose::PodsMoveFirst));
    links
}

/// Plans moving the virtual IP away from a control plane whose API server is about to stop. A failover would take seconds.
pub(super) fn plan_address_release(cx: &PlanContext<'_>, view: &MachineView<'_>) -> Option<PlannedEffect> {
    let can_move = cx.cluster.ha.vip.is_some() && cx.cluster.ha.mode != HaMode::External;
    let has_successor =
        view.is_control_plane_node() && cx.find_healthy_control_plane(Some(view.name)).is_some();
    (can_move && has_successor && !cx.foresee && !view.is_lost())
        .then(|| (Effect::ReleaseAddress { machine: view.name.clone() }, Purpose::ApiServerStops))
}
