//! system: updates machines to their wanted system as a rollout: builds and copies in advance, then switches
//! one machine after another.

use jiff::SignedDuration;

use super::assessment::change::ChangeClass;
use super::assessment::context::PlanContext;
use super::assessment::disruption::Disruption;
use super::assessment::joining;
use super::assessment::machines::Machines;
use super::assessment::situation::Situation;
use super::assessment::unattended::check_console_need;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use super::rollout::build_switch_effect;
use super::rollout::describe_changes;
use super::rollout::plan_health_checks;
use super::rollout::plan_reboot;
use super::rollout::plan_update;
use super::rollout::prepare_disks;
use super::unlock;
use crate::model::Action;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::guard::Absence;
use crate::planner::guard::Conditions;
use crate::planner::guard::FreshFacts;
use crate::planner::guard::check_last_copy;
use crate::planner::plan::Day;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::build_location::is_built_on_machine;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::observed::NodeState;
use crate::state::observed::Os;
use crate::state::observed::System;

/// How often volume replicas are checked while they resynchronise, which takes from seconds to hours.
const VOLUME_SYNC_INTERVAL: SignedDuration = SignedDuration::from_secs(15);

/// Plans the system updates that keep the Kubernetes version.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let runs = |view: &MachineView<'_>| {
        matches!(view.situation, Situation::Join | Situation::Update | Situation::Same | Situation::NotReady)
    };
    if let Some(reason) = &cx.other_cluster {
        out.add_wait(None, reason.clone());
    } else if let Some(error) = &cx.seen.no_systems {
        out.add_wait(None, Reason::CannotBeEvaluated { error: error.clone() });
    } else if cx.seen.wanted.as_option().is_none()
        && cx.approval.task.is_none()
        && cx.views.values().any(runs)
    {
        out.add_wait(None, Reason::SystemsAreUnknown);
    }
    if let Some(hold) = &cx.seen.history.hold {
        out.add_wait(
            None,
            Reason::IsHeld { cluster: cx.cluster.name.to_string(), run: hold.run, date: Day(hold.at) },
        );
    }
    for (&name, &volume) in &cx.disruptions.behind {
        let reason = Reason::IsBehindOnVolume { name: name.clone(), volume: volume.to_owned() };
        out.add_wait_until(Some(name), reason, cx.now + VOLUME_SYNC_INTERVAL);
    }
    for view in cx.views.values() {
        super::rollout::plan_uncordon_of_blocked_removal(cx, view, out);
        let Some(machine) = view.machine.filter(|_| view.situation != Situation::Paused) else { continue };
        if view.has_unconfirmed_switch() {
            match find_system_to_confirm(cx, view) {
                Some(system) => {
                    let effect = Effect::Confirm { machine: view.name.clone(), system: system.path.clone() };
                    out.add_step(Risk::None, effect, Purpose::WasNotConfirmed);
                }
                None => report_pending_rollback(cx, view, out),
            }
            continue;
        }
        if cx.approved_erase_scope(view.name).is_some()
            && view.history.find_requested_erasure().is_none()
            && view.node.is_seen()
            && view.probe.is_none_or(|probe| probe.os != Os::Installer)
        {
            out.add_wait(Some(view.name), Reason::NothingToErase { name: view.name.clone() });
        }
        for reason in [explain_layout_change(view), explain_address_change(cx, view)].into_iter().flatten() {
            out.add_wait(Some(view.name), reason);
        }
        super::data_disks::plan(cx, view, out);
        report_pending_activation(view, out);
        unlock::plan_enrolment_finish(cx, view, out);
        match view.situation {
            Situation::Join | Situation::Orphan | Situation::Unknown => {
                plan_update_before_join(cx, view, out);
            }
            Situation::Update | Situation::Same | Situation::NotReady if machine.role == Role::None => {
                plan_standalone_machine(cx, view, out);
            }
            Situation::Update | Situation::Same | Situation::NotReady => plan_member(cx, view, out),
            _ => {}
        }
    }
    super::workloads::plan_recovery(cx, out);
}

/// Explains that a machine keeps its system because the wanted system needs a different disk layout or disk.
fn explain_layout_change(view: &MachineView<'_>) -> Option<Reason> {
    let other = view.find_layout_change()?;
    Some(Reason::IsLaidOutOtherwise {
        name: view.name.clone(),
        key: other.key.to_owned(),
        wanted: other.wanted.to_owned(),
        is: other.is.to_owned(),
    })
}

/// Explains that a control plane keeps its address, because etcd identifies the member by that address.
fn explain_address_change(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (is, wanted) = view.find_member_address_change()?;
    let (name, cluster) = (view.name.clone(), cx.cluster.name.to_string());
    Some(match cx.control_planes().count() {
        1 => Reason::OnlyControlPlaneMoves { name, is, wanted, cluster },
        _ => Reason::ControlPlaneMoves { name, is, wanted, cluster },
    })
}

/// Reports what the next reboot will change: a pending kernel, or a system that the user activated with `boot` or `test`.
fn report_pending_activation(view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let (Some(wanted), Some(running)) = (view.wanted, view.running_system()) else { return };
    let name = view.name.clone();
    let Some(action) = view.held else {
        if running.path == wanted.path && view.probe.is_some_and(|probe| probe.needs_reboot) {
            out.add_wait(Some(view.name), Reason::RunsPreviousKernel { name });
        }
        return;
    };
    let (system, runs) = (wanted.path.short().to_owned(), running.path == wanted.path);
    let boots = view.probe.and_then(|probe| probe.boots.as_ref());
    if view.is_staged_for_next_boot()
        && !joining::may_register(view)
        && view.machine.is_some_and(|m| m.role != Role::None)
    {
        return out.add_wait(Some(view.name), Reason::JoinsAfterRestart { name, system });
    }
    let reason = match (action, runs) {
        (Action::Boot, false) => Reason::StartsLater { name, system },
        (Action::Test, true) if boots != Some(&wanted.path) => {
            let back = boots.map_or("the previous system", |boots| boots.short()).to_owned();
            Reason::RunsAsTest { name, system, back }
        }
        (Action::Test, false) => Reason::TestIsOver { name, system },
        (Action::Switch | Action::Boot | Action::Test, _) => return,
    };
    out.add_wait(Some(view.name), reason);
}

/// Finds the system that a machine has booted as intended, and would roll back only because the confirmation is missing. By now a
/// different system may be wanted, such as the next step of an upgrade over several releases.
fn find_system_to_confirm<'a>(cx: &PlanContext<'_>, view: &MachineView<'a>) -> Option<&'a System> {
    let runs = view.running_system().filter(|_| view.probe.is_some_and(|probe| probe.unconfirmed))?;
    let is_wanted = view.wanted.is_some_and(|wanted| wanted.path == runs.path);
    let stays = matches!(
        view.situation,
        Situation::Join
            | Situation::Orphan
            | Situation::Unknown
            | Situation::Update
            | Situation::Same
            | Situation::NotReady
    );
    let may = stays
        && cx.is_selected(view.name)
        && view.action.is_switch()
        && !view.history.bad.contains_key(&runs.path);
    (may && (is_wanted || view.history.updating.as_ref() == Some(&runs.path))).then_some(runs)
}

/// Reports that a machine is rolling back, because an earlier run ended between a switch and its confirmation. The rollback is
/// automatic, and until then the running system proves nothing.
pub(super) fn report_pending_rollback(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    out: &mut PlanBuilder<'_, '_>,
) {
    out.add_wait_until(
        Some(view.name),
        Reason::IsRollingBack { name: view.name.clone() },
        cx.next_observation_time(),
    );
}

/// Plans the update of a machine that has not joined yet. The machine is switched at once, because it runs no pods.
fn plan_update_before_join(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(wanted) = view.wanted else { return };
    // A machine with a running kubelet may be a member, or become a member at any moment, so it is updated as a member. A machine
    // whose version is too old or too new to join needs a different version first.
    let too_old = view.is_configured_as_control_plane() && joining::check_version_too_old(cx, view).is_some();
    let cannot_join = too_old || joining::is_newer_than_cluster(cx, view);
    let may_run = (joining::may_register(view) && !(cannot_join && cx.find_etcd_member(view.name).is_none()))
        || match view.node {
            NodeState::Present(_) => true,
            NodeState::Unknown => view.history.joined.is_some() || !view.is_provisioned(cx.cluster),
            NodeState::Absent => false,
        };
    if view.is_staged_for_next_boot() {
        return;
    }
    if may_run
        || (joining::is_ready_to_join(view) && !cannot_join)
        || view.has_wanted_system_failed()
        || !cx.is_selected(view.name)
    {
        return;
    }
    if let Some(reason) =
        check_pending_join_skew(cx, view, wanted).or_else(|| check_console_need(cx, view, true))
    {
        return out.add_wait(Some(view.name), reason);
    }
    if plan_copy_if_missing(cx, view, wanted, out) {
        let switch = (build_switch_effect(cx, view, wanted), Purpose::NotAMemberYet);
        out.add_chain(Risk::None, prepare_disks(cx, view, wanted).into_iter().chain([switch]).collect());
    }
}

/// Returns why a worker may not get its new system yet: its join was started and never confirmed, so the worker may become a Node
/// at any moment, and would be newer than a control plane.
fn check_pending_join_skew(cx: &Machines<'_>, view: &MachineView<'_>, wanted: &System) -> Option<Reason> {
    let is_worker = view.machine.is_some_and(|m| m.role == Role::Worker);
    let lowest = cx.lowest_control_plane_version().filter(|_| is_worker && view.history.joining)?;
    let wanted = wanted.version.as_ref()?;
    Rule::Order.forbids(wanted > lowest).then(|| Reason::MayJoinAhead {
        name: view.name.clone(),
        wanted: wanted.clone(),
        lowest: lowest.clone(),
    })
}

/// Plans the update or reboot of a machine that is not a Kubernetes node.
fn plan_standalone_machine(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    if !cx.is_selected(view.name) {
        return out.report_refused_disruption(view.name);
    }
    if view.changes_role() || (view.wanted.is_none() && cx.approval.task.is_none()) {
        return;
    }
    if cx.disruptions.granted.get(view.name) == Some(&Disruption::Reboot) {
        return plan_reboot(cx, view, out);
    }
    let Some(wanted) = view.wanted.filter(|_| view.class != ChangeClass::Same) else {
        out.report_refused_disruption(view.name);
        return plan_unfinished_work(cx, view, out);
    };
    let there = plan_copy_if_missing(cx, view, wanted, out);
    if !cx.disruptions.granted.contains_key(view.name) {
        return out.report_refused_disruption(view.name);
    }
    if there {
        let reason = describe_changes(view, wanted);
        let mut links = prepare_disks(cx, view, wanted);
        links.push((build_switch_effect(cx, view, wanted), reason));
        links.extend(plan_health_checks(view, wanted));
        out.add_chain(Risk::Interrupts, links);
    }
}

fn plan_member(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    plan_healing(cx, view, out);
    super::heal::report_abandoned_upkeep(cx, view, out);
    if !cx.is_selected(view.name) {
        return out.report_refused_disruption(view.name);
    }
    if view.changes_role() {
        return;
    }
    match (cx.disruptions.granted.get(view.name), view.wanted) {
        (Some(Disruption::System(class)), Some(wanted)) => {
            if Rule::CopyBeforeDrain.allows(plan_copy_if_missing(cx, view, wanted, out)) {
                plan_update(cx, view, wanted, *class, out);
            }
        }
        (Some(Disruption::Renew | Disruption::Components), _) => super::heal::plan_upkeep(cx, view, out),
        (Some(Disruption::Reboot), _) => plan_reboot(cx, view, out),
        (Some(Disruption::Units), _) => {
            if let Some((effect, purpose)) = super::assessment::upkeep::plan_stale_unit_restart(cx, view) {
                out.add_step(Risk::Interrupts, effect, purpose);
            }
        }
        (Some(Disruption::Version | Disruption::Leave), _) => {}
        (Some(Disruption::System(_)), None) | (None, _) => {
            let pointless = cx.disruptions.refused.get(view.name).is_some_and(|refusal| {
                matches!(
                    refusal.cause(),
                    Cause::VersionSkew | Cause::NeedsApproval | Cause::NotNamed | Cause::FailedSystem
                )
            });
            if let Some(wanted) = view.wanted.filter(|_| view.class != ChangeClass::Same && !pointless) {
                plan_copy_if_missing(cx, view, wanted, out);
            }
            out.report_refused_disruption(view.name);
            plan_unfinished_work(cx, view, out);
        }
    }
}

/// Plans building and copying the wanted system if the machine lacks it. Returns whether the system is on the machine; a forecast
/// assumes that the copy succeeds.
pub(super) fn plan_copy_if_missing(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    wanted: &System,
    out: &mut PlanBuilder<'_, '_>,
) -> bool {
    let Some(probe) = view.probe else { return false };
    if probe.copied.contains(&wanted.path) {
        return true;
    }
    if cx
        .seen
        .history
        .hold
        .as_ref()
        .is_some_and(|hold| hold.machines.get(view.name).is_some_and(|held| held.system == *wanted))
    {
        out.add_wait(
            Some(view.name),
            Reason::HeldSystemIsGone { name: view.name.clone(), cluster: cx.cluster.name.to_string() },
        );
        return false;
    }
    let machine = view.name.clone();
    let version = cx.seen.wanted_version.clone();
    let remote = view
        .machine
        .is_some_and(|machine| is_built_on_machine(cx.cluster.build, machine, &cx.seen.build_platforms));
    let build = Effect::Build { machine: machine.clone(), system: wanted.path.clone(), version, remote };
    let mut links = vec![(build, describe_changes(view, wanted))];
    if !remote {
        links.push((Effect::Copy { machine, system: wanted.path.clone(), peer: None }, Purpose::CopiedFirst));
    }
    out.add_chain(Risk::None, links);
    cx.foresee
}

/// Restarts nodes that are not Ready, a limited number of times.
fn plan_healing(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    // The node of a control plane may be Ready although its etcd has stopped.
    if view.is_control_plane_node()
        && let Some(reason) = super::heal::check_disk_space(view)
    {
        return out.add_wait(Some(view.name), reason);
    }
    if view.is_ready_without_kubelet() && cx.is_selected(view.name) {
        return out.add_wait(Some(view.name), Reason::KubeletIsNotRunning { name: view.name.clone() });
    }
    let is_mended =
        matches!(cx.disruptions.granted.get(view.name), Some(Disruption::Components | Disruption::Reboot));
    if view.situation != Situation::NotReady || is_mended || !cx.is_selected(view.name) {
        return;
    }
    // If the distribution includes a pod network, installing it takes a moment.
    let brings_one = cx.cluster.network.connects_pods;
    if !brings_one && view.node.is_seen_as(|node| node.lacks_network) {
        let (name, network) = (view.name.clone(), &cx.cluster.network);
        let reason = match network.cni_set {
            Some(_) => Reason::PodNetworkStarts { name, cni: network.cni.clone() },
            None => Reason::LacksPodNetwork { name, pods: network.pod_cidr },
        };
        return out.add_wait(Some(view.name), reason);
    }
    // If another system is wanted and restarts did not help, the update is tried next.
    if view.class != ChangeClass::Same && super::assessment::restarts::has_reached_restart_limit(view) {
        return;
    }
    let since = view.history.not_ready_since.unwrap_or(cx.now);
    super::heal::plan(cx, view, since, Purpose::NotReady, out);
}

/// Plans the health checks, rollback or uncordon that an interrupted or failed run has left undone, on a machine that is not being
/// updated. The machine ends up Ready and schedulable, on a system that has passed its health checks.
fn plan_unfinished_work(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(running) = view.running_system() else { return };
    let name = view.name;
    if view.history.bad.contains_key(&running.path) {
        return plan_rollback(cx, view, running, out);
    }
    let ready = view.machine.is_some_and(|m| m.role == Role::None) || view.node.is_seen_as(|n| n.ready);
    let exhausted = super::assessment::restarts::has_reached_restart_limit(view);
    let good = view.history.good.as_ref() == Some(&running.path) && !view.has_unchecked_reboot();
    let uncordon = view.is_down() && Rule::CordonOwner.allows(view.is_our_cordon());
    let mut links: Vec<PlannedEffect> = Vec::new();
    if !good && (ready || exhausted) {
        let effect = Effect::CheckGates { machine: name.clone(), system: running.path.clone() };
        links.push((effect, Purpose::NotCheckedYet));
    }
    if uncordon && ready && !super::power::await_other_nodes(cx, view, out) {
        links.push((Effect::Uncordon { machine: name.clone() }, Purpose::IsReadyAgain));
    }
    if !links.is_empty() {
        out.add_chain(Risk::None, links);
    }
}

/// Plans a rollback to the last good system, if that system is still on the machine and rollbacks are enabled.
fn plan_rollback(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    running: &System,
    out: &mut PlanBuilder<'_, '_>,
) {
    let name = view.name;
    let why = view.history.bad.get(&running.path).cloned().unwrap_or_default();
    let good = view.history.good.as_ref().filter(|path| view.probe.is_some_and(|p| p.copied.contains(path)));
    match good {
        Some(to) if cx.cluster.upgrade.rollback && *to != running.path => {
            // A cordon of the user says nothing about the pods on the node.
            let is_empty =
                view.node.is_seen_as(|node| !node.ready || node.is_paused()) || view.is_our_cordon();
            let runs_pods = view.current_role().is_some() && !is_empty;
            // The failed system may be what keeps the other copies away, so waiting for them could take for ever.
            let mut volumes = view.probe.iter().flat_map(|probe| &probe.volumes);
            let has_last_copy =
                volumes.any(|volume| check_last_copy(name, volume, Absence::Temporary, &|_| false).is_some());
            let live = runs_pods || has_last_copy || cx.cluster.upgrade.reboot == Reboot::Never;
            let members = super::assessment::restarts::find_reported_members(view).or(cx.etcd);
            let facts = FreshFacts { probe: view.probe, node: view.node, members };
            if let Some(reason) = Conditions::for_rollback(live).find_obstacle(name, facts) {
                return out.add_wait(Some(name), reason);
            }
            let effect = Effect::Rollback { machine: name.clone(), to: to.clone(), live };
            out.add_step(Risk::None, effect, Purpose::SystemFailed { why });
        }
        _ => out.add_wait(Some(name), Reason::NothingToRollBackTo { name: name.clone(), why }),
    }
}
