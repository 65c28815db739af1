//! Heals machines that already run their wanted system: restarts nodes that are not Ready (a few times, and one control plane at a
//! time), renews certificates, and finishes interrupted upgrades.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::assessment::context::PlanContext;
use super::assessment::restarts;
use super::assessment::situation::Situation;
use super::assessment::upkeep;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::planner::plan::Day;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::DiskSpace;
use crate::state::observed::is_healthy_voter;
use crate::state::request::RequestKind;

/// How long after its join a node is reported as starting instead of as not Ready: its pod network has to start first.
const NEW_NODE_GRACE: SignedDuration = SignedDuration::from_mins(1);

/// What to do about a node that is not Ready.
enum Heal {
    /// Restart the node now.
    Restart,
    /// Check again at this time.
    Until(Timestamp),
    /// The node has reached the limit on restarts.
    Exhausted,
}

/// Finds another control plane that this plan changes or restarts, or that is still recovering from a restart.
pub fn find_busy_control_plane<'c>(
    cx: &'c PlanContext<'_>,
    view: &MachineView<'_>,
    out: &PlanBuilder<'_, '_>,
) -> Option<&'c MachineName> {
    let has_datastore = |name: &MachineName| {
        cx.find_etcd_member(name).is_some()
            || cx.find_view(name).is_some_and(|v| v.probe.is_some_and(|p| p.datastore))
    };
    if !has_datastore(view.name) {
        return None;
    }
    // A healthy member waits until a restarted member has recovered, however long that takes: otherwise nix8s would have taken
    // both down. An unhealthy member has no vote to lose, and waits only as long as a restart takes.
    let members =
        restarts::find_reported_members(view).filter(|members| is_healthy_voter(members, view.name));
    let recovers = |name: &MachineName| {
        let other = cx.find_view(name);
        let away = members.is_some_and(|members| !is_healthy_voter(members, name));
        let restarts = other.and_then(|v| v.history.restarts.as_ref());
        let restarted = restarts.is_some_and(|r| away || cx.now < r.last + restarts::RESTART_SETTLE_TIME);
        // The Node's status may be from before the restart; etcd's report about the vote is current.
        restarted && (away || !other.is_some_and(|other| other.node.is_seen_as(|node| node.ready)))
    };
    let busy = |name: &&MachineName| {
        cx.disruptions.granted.contains_key(*name)
            || out.is_changed_by_terraform(name)
            || recovers(name)
            || out.has_step_for(EffectKind::Restart, name)
            || out.has_step_for(EffectKind::Defragment, name)
            || out.has_step_for(EffectKind::Join, name)
    };
    cx.views.keys().copied().filter(|name| *name != view.name && has_datastore(name)).find(busy)
}

/// A disk with less free space counts as full: the next writes of etcd or the kubelet would fill it.
const FREE_SPACE_MIN_BYTES: u64 = 8 << 20;

/// The free space that etcd needs. etcd reserves its log in files of 64 MB, and frees the next file when it exits. With that space,
/// a crashed member may start and answer again, but cannot reserve another file.
const FREE_SPACE_FOR_ETCD_BYTES: u64 = 128 << 20;

/// Why Kubernetes cannot work on a machine, if the disk with its data is full.
pub fn check_disk_space(view: &MachineView<'_>) -> Option<Reason> {
    let probe = view.probe?;
    let needed = if probe.datastore { FREE_SPACE_FOR_ETCD_BYTES } else { FREE_SPACE_MIN_BYTES };
    let is_full = |space: &&DiskSpace| space.is_for_kubernetes() && space.free < needed;
    let path = probe.space.iter().find(is_full)?.path.clone();
    Some(Reason::DiskIsFull { name: view.name.clone(), path })
}

/// Plans what to do about a node that is not Ready, or reports what it waits for.
pub fn plan(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    since: Timestamp,
    why: Purpose,
    out: &mut PlanBuilder<'_, '_>,
) {
    let name = view.name;
    if let Some(reason) = check_disk_space(view) {
        return out.add_wait(Some(name), reason);
    }
    match decide_healing(view, since, cx.now) {
        Heal::Restart => {
            if let Some(reason) = restarts::check_etcd_quorum(cx, view) {
                out.add_wait(Some(name), reason);
            } else if let Some(other) = find_busy_control_plane(cx, view, out) {
                out.add_wait(Some(name), Reason::RestartsAfter { name: name.clone(), other: other.clone() });
            } else {
                let voted = restarts::find_reported_members(view)
                    .is_some_and(|members| is_healthy_voter(members, name));
                let renew = upkeep::is_renewal_due(cx, view);
                out.add_step(Risk::None, Effect::Restart { machine: name.clone(), voted, renew }, why);
            }
        }
        Heal::Until(until) => {
            // The node may recover earlier.
            let until = until.min(cx.next_observation_time());
            let has_just_joined =
                view.history.joined.as_ref().is_some_and(|joined| cx.now < joined.at + NEW_NODE_GRACE);
            let reason = match why {
                Purpose::NotReady if has_just_joined && view.history.restarts.is_none() => {
                    Reason::NodeStarts { name: name.clone() }
                }
                why => Reason::MayRecover { name: name.clone(), why },
            };
            out.add_wait_until(Some(name), reason, until);
        }
        Heal::Exhausted
            if cx.api.is_none()
                && cx.seen.list_etcd_views_with_quorum().next().is_none()
                && !cx.is_without_etcd(view) =>
        {
            out.add_wait(
                Some(name),
                Reason::QuorumDidNotReturn { name: name.clone(), cluster: cx.cluster.name.to_string() },
            );
        }
        Heal::Exhausted if has_left_etcd(cx, view) => {
            out.add_wait(Some(name), Reason::HasLeftEtcd { name: name.clone() });
        }
        Heal::Exhausted => {
            out.add_wait(Some(name), Reason::RestartsDidNotHelp { name: name.clone(), why });
        }
    }
}

/// Whether a control plane that is not Ready is outside etcd, as after a reinstallation that another computer has left unfinished.
pub fn has_left_etcd(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    // A member without a name has not started yet, and may be this machine.
    view.situation == Situation::NotReady
        && view.is_control_plane_node()
        && cx.etcd.is_some_and(|members| members.iter().all(|member| !member.name.is_empty()))
        && cx.find_etcd_member(view.name).is_none()
}

/// What to do now about a machine that has not been Ready since `since`.
fn decide_healing(view: &MachineView<'_>, since: Timestamp, now: Timestamp) -> Heal {
    let next = match &view.history.restarts {
        None => since.checked_add(restarts::NOT_READY_GRACE).unwrap_or(now),
        Some(restarts) => restarts.last + restarts::RESTART_SETTLE_TIME,
    };
    if now < next {
        Heal::Until(next)
    } else if restarts::has_reached_restart_limit(view) {
        Heal::Exhausted
    } else {
        Heal::Restart
    }
}

/// Reports that renewing certificates or restarting units was given up.
pub fn report_abandoned_upkeep(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    if (upkeep::is_renewal_due(cx, view) || upkeep::has_failed_units(view))
        && let Some(reason) = upkeep::find_give_up_reason(cx, view)
    {
        out.add_wait(Some(view.name), reason);
    }
}

/// Plans the upkeep, followed by the health checks.
pub fn plan_upkeep(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(running) = view.running_system() else { return };
    let machine = view.name.clone();
    let link = match upkeep::plan_unfinished_upgrade(cx, view) {
        Some(link) => link,
        None => {
            let end = upkeep::find_certificate_expiry(cx, view).unwrap_or(cx.now);
            let members = view.probe.and_then(|probe| probe.etcd.as_deref());
            let voted = members.is_some_and(|members| is_healthy_voter(members, view.name));
            let reason = match view.history.has_request(RequestKind::Renew) {
                true => Purpose::AskedForAgain,
                false => Purpose::CertificatesEnd { date: Day(end) },
            };
            (Effect::Restart { machine: machine.clone(), voted, renew: true }, reason)
        }
    };
    let gates = Effect::CheckGates { machine, system: running.path.clone() };
    let release = super::rollout::plan_address_release(cx, view);
    out.add_chain(
        Risk::Interrupts,
        release.into_iter().chain([link, (gates, Purpose::HealthChecks)]).collect(),
    );
}
