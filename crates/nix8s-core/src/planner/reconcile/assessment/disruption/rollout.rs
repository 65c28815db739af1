//! How a rollout proceeds, and when it stops: health checks, failed systems, pauses, preparations.

use super::Candidate;
use super::ChangeClass;
use super::Disruption;
use super::Disruptions;
use super::MachineView;
use super::Machines;
use super::Refusal;
use super::Situation;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Role;
use crate::planner::plan::Fault;
use crate::planner::plan::Reason;
use crate::planner::plan::TruncatedNames;
use crate::planner::plan::rule::Rule;
use crate::planner::reconcile::assessment::encryption;
use crate::planner::reconcile::assessment::failure::find_blocker;
use crate::planner::reconcile::assessment::upkeep::has_failed_units;
use crate::state::effect::Cause;
use crate::state::effect::EffectKind;
use crate::state::observed::Cordon;

/// Why the rollout of a new system stops: too many machines failed their health checks with the currently
/// wanted systems.
pub(super) fn find_halt_reason(cx: &Machines<'_>) -> Option<Reason> {
    let failed = cx.views.values().filter(|v| {
        !is_leaving(v)
            && (v.has_wanted_system_failed() || gave_up_switching(cx, v) || has_failed_update_hook(cx, v))
    });
    let failed: Vec<&MachineView<'_>> = failed.collect();
    let is_over = failed.len() as u32 > cx.cluster.upgrade.failure_budget;
    let first = failed.first().filter(|_| Rule::RollHalts.forbids(is_over))?;
    let fault = match (
        first.health_check_error(),
        crate::planner::reconcile::assessment::bootstrap::hook::find_failed_switch_hook(cx, first),
    ) {
        (Some(why), _) => Fault::HealthCheck { why: why.to_owned() },
        (None, Some(script)) => Fault::Script { script: script.name.clone() },
        (None, None) => Fault::Switch,
    };
    let on = TruncatedNames { named: List::new([first.name]), more: failed.len() - 1 };
    Some(Reason::RolloutStops { first: first.name.clone(), on, fault })
}

/// Whether a machine is being removed or has left: its failures do not count for a rollout.
fn is_leaving(view: &MachineView<'_>) -> bool {
    matches!(view.situation, Situation::Away | Situation::Leave)
}

/// In a forecast, defers all machines after the first rank. The machines of one rank are interrupted together.
pub(super) fn defer_later_ranks(
    cx: &Machines<'_>,
    c: &Candidate<'_, '_>,
    rank: u8,
    first: &mut Option<u8>,
) -> Option<Refusal> {
    let first = *first.get_or_insert(rank);
    (cx.foresee && rank != first).then(|| Reason::IsForeseenLater { name: c.view.name.clone() }.into())
}

/// Makes a machine wait until all its preparations are done, so that it does not hold a slot that other machines could use.
pub(super) fn await_preparation(cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Refusal> {
    if cx.foresee {
        return None;
    }
    let name = c.view.name;
    let kinds: &[EffectKind] = match c.kind {
        Disruption::Renew | Disruption::Units => &[EffectKind::Restart],
        Disruption::Components => &[EffectKind::UpgradeComponents],
        Disruption::Reboot => &[EffectKind::Cordon, EffectKind::Drain, EffectKind::Reboot],
        Disruption::Leave | Disruption::Version | Disruption::System(_) => &[
            EffectKind::FormatDataDisks,
            EffectKind::Cordon,
            EffectKind::Drain,
            EffectKind::UpgradeComponents,
            EffectKind::Switch,
        ],
    };
    let mut refusals = kinds.iter().filter_map(|kind| find_blocker(cx, Some(name), *kind));
    // A disruption that has begun keeps its turn while a step is retried, and loses its turn when nix8s gives the step up.
    if let Some(refusal) = refusals.find(|refusal| !c.begun || refusal.cause() == Cause::GivenUp) {
        return Some(refusal);
    }
    let there = c.kind.needs_no_system()
        || c.view.wanted.is_some_and(|w| c.view.probe.is_some_and(|p| p.copied.contains(&w.path)));
    Rule::CopyBeforeDrain.forbids(!there).then(|| Reason::IsNotCopied { name: name.clone() }.into())
}

/// Whether nix8s has given up switching to the desired system. A switch that fails on one machine is likely to fail on the next
/// machine.
fn gave_up_switching(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let gave_up = |kind| {
        find_blocker(cx, Some(view.name), kind).is_some_and(|refusal| refusal.cause() == Cause::GivenUp)
    };
    view.class != ChangeClass::Same && (gave_up(EffectKind::Switch) || gave_up(EffectKind::UpgradeComponents))
}

/// Whether a `post-update` hook with `onFailure: stop` has failed for the machine.
fn has_failed_update_hook(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    !cx.foresee
        && crate::planner::reconcile::assessment::bootstrap::hook::find_failed_update_hook(cx, view).is_some()
}

/// Why this system may not be activated on this machine.
pub(super) fn check_wanted_system(
    cx: &Machines<'_>,
    c: &Candidate<'_, '_>,
    halted: Option<&Reason>,
) -> Option<Reason> {
    if c.kind.needs_no_system() {
        return None;
    }
    let name = c.view.name.clone();
    let wanted = c.view.wanted.and_then(|w| w.version.as_ref());
    if let (Some(runs), Some(wanted)) = (c.view.kubelet_version(), wanted)
        && wanted.minor < runs.minor
    {
        return Some(Reason::MachineGoesBack { name, runs: runs.clone(), wanted: wanted.clone() });
    }
    if c.kind == Disruption::Version && !c.view.action.is_switch() {
        return Some(Reason::VersionNeedsSwitch { name, action: c.view.action.as_str() });
    }
    if let Some(reason) = crate::planner::reconcile::assessment::release::check_etcd_upgrade(cx, c.view) {
        return Some(reason);
    }
    // The Node may not report the rollback yet, so the version comes from the running system.
    let runs = c.view.running_system().and_then(|system| system.version.as_ref());
    if let (Some(runs), Some(wanted)) = (runs, wanted)
        && wanted.minor > runs.minor + 1
    {
        let (next, wanted) = (runs.next_minor(), wanted.clone());
        return Some(Reason::StepsBetween { name, runs: runs.clone(), next, wanted });
    }
    if let Some(why) = Rule::FailedSystems.refuses(c.view.health_check_error()) {
        return Some(Reason::FailedBefore { name, why: why.to_owned() });
    }
    halted.cloned().or_else(|| encryption::await_key(cx, c.view))
}

/// A control plane restarts its units after the workers, so that a wrong secret fails on a worker first.
pub(super) fn await_other_units(
    cx: &Machines<'_>,
    c: &Candidate<'_, '_>,
    so_far: &Disruptions<'_>,
) -> Option<Reason> {
    if c.kind != Disruption::Units || !c.control_plane || cx.foresee {
        return None;
    }
    let (other, _) = so_far.granted.iter().find(|(_, kind)| **kind == Disruption::Units)?;
    Some(Reason::ComesAfterChecks { name: c.view.name.clone(), other: (*other).clone() })
}

/// The machines that run a new system which has not passed its health checks yet. The rollout waits while one control plane, or
/// `maxUnavailable` machines, are in this state.
pub(super) struct UnprovenMachines<'a> {
    /// Machines whose system has not passed its health checks.
    waiting: Vec<&'a MachineName>,
    /// The control planes among `waiting`.
    control_planes: Vec<&'a MachineName>,
    /// A machine whose units have failed with a changed secret.
    failed_units: Option<&'a MachineName>,
}

impl<'a> UnprovenMachines<'a> {
    pub(super) fn new(cx: &Machines<'a>) -> Self {
        let waits_for_gates = |v: &&MachineView<'a>| {
            let proven = match v.running_system() {
                Some(runs) => v.history.good.as_ref() == Some(&runs.path),
                // A healthy machine may occasionally be unreachable, which says nothing about the new system of the other
                // machines.
                None => v.history.good.is_some() && !v.history.untried && v.history.updating.is_none(),
            };
            let ill = v.is_our_cordon() || v.node.is_seen_as(|n| !n.ready);
            let bad = v.running_system().is_some_and(|r| v.history.bad.contains_key(&r.path));
            // nix8s on another computer may have been killed during the switch, and the machine may still roll back. The quorum
            // budget already counts an unhealthy member as down.
            let may_be_switching = v.probe.is_none()
                && cx.find_etcd_member(v.name).is_some_and(|member| member.healthy)
                && v.history.updating.is_none()
                && v.node.is_seen_as(|n| n.control_plane && n.ready && n.cordon != Cordon::None);
            let waits = bad
                || may_be_switching
                || v.has_unconfirmed_switch()
                || v.has_unchecked_reboot()
                || (v.class == ChangeClass::Same && ill && !proven);
            waits && !is_leaving(v) && v.situation != Situation::Paused && v.machine.is_some_and(|m| !m.skip)
        };
        let waiting: Vec<&MachineView<'a>> = cx.views.values().filter(waits_for_gates).collect();
        let is_control_plane = |v: &&&MachineView<'a>| v.current_role() == Some(Role::ControlPlane);
        Self {
            control_planes: waiting.iter().filter(is_control_plane).map(|v| v.name).collect(),
            waiting: waiting.into_iter().map(|v| v.name).collect(),
            failed_units: cx
                .views
                .values()
                .find(|v| has_failed_units(v) && !is_leaving(v) && v.situation != Situation::Paused)
                .map(|v| v.name),
        }
    }

    pub(super) fn await_health_checks(&self, cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Reason> {
        if c.begun || c.kind == Disruption::Leave || cx.foresee {
            return None;
        }
        let (name, other) = (c.view.name.clone(), |who: &&&MachineName| **who != c.view.name);
        if let Some(who) =
            self.failed_units.filter(|_| c.kind == Disruption::Units && !has_failed_units(c.view))
        {
            return Rule::RollHalts.refuses(Some(Reason::SecretFailsElsewhere { name, other: who.clone() }));
        }
        // Certificates would expire while other machines wait to be fixed: a renewal waits only for machines
        // that have not recovered from their own renewal.
        if c.kind == Disruption::Renew {
            let renewed = |name: &&&MachineName| {
                cx.find_view(name)
                    .is_some_and(|view| view.history.restarts.is_some() && view.history.renewed.is_some())
            };
            let who = self.waiting.iter().filter(other).find(renewed)?;
            return Rule::RollHalts.refuses(Some(Reason::ComesAfterRenewal { name, other: (*who).clone() }));
        }
        // A machine does not wait for itself: it may get a new system while its current system is unproven.
        let others = self.waiting.iter().filter(other).count() as u32;
        let too_many = others >= cx.cluster.upgrade.max_unavailable_workers();
        let control_plane = self.control_planes.iter().find(other);
        let who = control_plane.or_else(|| self.waiting.iter().find(other).filter(|_| too_many))?;
        Rule::RollHalts.refuses(Some(Reason::ComesAfterChecks { name, other: (*who).clone() }))
    }
}

/// Makes a machine wait for `upgrade.pause` after the previous machine, so that faults have time to appear.
pub(super) fn await_pause(cx: &Machines<'_>, c: &Candidate<'_, '_>) -> Option<Refusal> {
    if c.begun || cx.foresee {
        return None;
    }
    let until = cx.seen.history.last_roll_step? + cx.cluster.upgrade.pause;
    (until > cx.now).then_some(Refusal { reason: Reason::IsPausing, until: Some(until) })
}
