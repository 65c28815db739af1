//! power: shuts a whole cluster down, and starts the cluster again.

use jiff::SignedDuration;

use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::assessment::waiting;
use super::builder::PlanBuilder;
use crate::model::List;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::model::approval::Task;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::Cordon;

/// How long the first nodes stay cordoned after a start while other nodes are missing. Most servers boot within this time.
const START_CORDON_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// Plans the power steps for a cluster that is not shut down.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    super::power_control::plan(cx, out);
    super::out_of_service::plan(cx, out);
    if cx.approval.task.is_none() {
        return;
    }
    if super::power_control::is_started_without_state(cx) {
        let is_missing = |view: &&MachineView<'_>| view.situation == Situation::NotThereYet;
        for view in cx.views.values().filter(is_missing) {
            let has_turn_later =
                out.has_step(EffectKind::PowerOn) && view.machine.is_some_and(|it| it.power.is_some());
            if !has_turn_later {
                out.add_wait(Some(view.name), Reason::MayBeSwitchedOff { name: view.name.clone() });
            }
        }
    }
    // The `machine` reconciler, which usually reports these machines, does not run during a task.
    for view in list_installed(cx).filter(|view| cx.is_selected(view.name)) {
        if let Some(reason) = waiting::find_wait_reason(view, cx).filter(|_| !out.brings_up(view.name)) {
            out.add_wait(Some(view.name), reason);
        }
    }
}

/// Plans a shutdown, or the end of a shutdown. Only `nix8s shutdown` switches machines off: a service that did so would undo the work of
/// a user who has just switched the machines on.
pub(super) fn plan_shutdown(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    match cx.approval.task {
        Some(Task::Shutdown) if cx.seen.history.is_shut_down => plan_power_off(cx, out),
        Some(Task::Shutdown) => plan_shutdown_start(cx, out),
        Some(Task::Start) => drop(out.add_step(Risk::None, Effect::EndShutdown, Purpose::StartWasRequested)),
        _ => {
            let cluster = cx.cluster.name.to_string();
            let machines = List::new(list_running(cx).map(|view| view.name));
            let reason = match machines.is_empty() {
                true => Reason::ClusterIsShutDown { cluster },
                false => Reason::ShutDownClusterRuns { cluster, machines },
            };
            out.add_wait(None, reason);
        }
    }
}

/// Returns whether a node stays cordoned because other nodes are still starting, and reports that wait. The shutdown has ended all
/// pods, and their replacements would otherwise all be scheduled on the first node.
pub(super) fn await_other_nodes(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    out: &mut PlanBuilder<'_, '_>,
) -> bool {
    let until = cx.seen.history.started_at.map(|at| at + START_CORDON_TIMEOUT);
    let Some(until) = until.filter(|until| cx.now < *until && !cx.foresee) else { return false };
    // The API server shows the status from before the shutdown for another 40 seconds.
    let is_starting = |other: &&MachineView<'_>| {
        other.is_our_cordon()
            && (other.probe.is_none_or(|probe| !probe.kubelet) || other.node.is_seen_as(|node| !node.ready))
    };
    let Some(other) = cx.views.values().find(is_starting) else { return false };
    let reason = match other.name == view.name {
        true => Reason::NodeStarts { name: view.name.clone() },
        false => Reason::AwaitsOtherNodes { name: view.name.clone(), other: other.name.clone() },
    };
    out.add_wait_until(Some(view.name), reason, until.min(cx.next_observation_time()));
    true
}

fn plan_shutdown_start(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if !super::backup::plan_before_shutdown(cx, out) {
        out.add_step(Risk::None, Effect::BeginShutdown, Purpose::ShutdownWasRequested);
    }
}

fn plan_power_off(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    // A computer that has only ever reached workers cannot know which other machines are running.
    let control_planes = || cx.views.values().filter(|view| view.is_configured_as_control_plane());
    if list_installed(cx).next().is_some() && !control_planes().any(|view| view.was_provisioned()) {
        for view in control_planes().filter(|view| view.situation == Situation::NotThereYet) {
            out.add_wait(Some(view.name), Reason::IsSilentInShutdown { name: view.name.clone() });
        }
    }
    for view in list_installed(cx).filter(|view| view.probe.is_none() && !view.history.is_powered_off) {
        out.add_wait(Some(view.name), Reason::IsSilentInShutdown { name: view.name.clone() });
    }
    for view in list_installed(cx).filter(|view| view.probe.is_some() && !is_ours(cx, view)) {
        out.add_wait(Some(view.name), Reason::IsUnrecognisedInShutdown { name: view.name.clone() });
    }
    for view in cx.views.values().filter(|view| view.situation == Situation::Skip && view.was_provisioned()) {
        out.add_wait(Some(view.name), Reason::IsSkippedAndMayRun { name: view.name.clone() });
    }
    // Pods of the first workers must not move to machines that are about to stop. A failed cordon is not worth a delay.
    let needs_cordon = |view: &&MachineView<'_>| {
        view.node.is_seen_as(|node| node.cordon == Cordon::None)
            && !view.history.failures.contains_key(&EffectKind::Cordon)
    };
    for view in list_running(cx).filter(needs_cordon) {
        out.add_step(
            Risk::Interrupts,
            Effect::Cordon { machine: view.name.clone() },
            Purpose::ShutdownWasRequested,
        );
    }
    if out.has_step(EffectKind::Cordon) {
        return;
    }
    let first = list_running(cx).map(rank_for_shutdown).min();
    for view in list_running(cx).filter(|view| Some(rank_for_shutdown(view)) == first) {
        out.add_step(
            Risk::Interrupts,
            Effect::PowerOff { machine: view.name.clone() },
            Purpose::ShutdownWasRequested,
        );
    }
}

/// Machines outside Kubernetes stop last, because they may provide storage or the network.
fn rank_for_shutdown(view: &MachineView<'_>) -> u8 {
    let has_datastore = view.probe.is_some_and(|probe| probe.datastore);
    match view.current_role().or(view.machine.map(|machine| machine.role)) {
        Some(Role::Worker) if !has_datastore => 0,
        Some(Role::Worker | Role::ControlPlane) => 1,
        Some(Role::None) | None => 2,
    }
}

fn list_installed<'c, 'a>(cx: &'c PlanContext<'a>) -> impl Iterator<Item = &'c MachineView<'a>> {
    cx.views.values().filter(|view| {
        view.was_provisioned()
            && (!view.standing.is_gone() || view.holds_kubernetes())
            && !matches!(view.situation, Situation::Skip | Situation::Away)
    })
}

/// Lists the installed machines that answer. A different machine at the same address is left out, so that it is never switched
/// off.
fn list_running<'c, 'a>(cx: &'c PlanContext<'a>) -> impl Iterator<Item = &'c MachineView<'a>> {
    list_installed(cx).filter(|view| is_ours(cx, view))
}

fn is_ours(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    view.is_provisioned(cx.cluster) && !view.is_other_hardware()
}
