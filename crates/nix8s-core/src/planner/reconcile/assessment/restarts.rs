//! Restarts of machines that are not Ready: the timeouts, the limit on attempts, and whether etcd keeps its quorum meanwhile.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::machines::Machines;
use super::view::MachineView;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::observed::EtcdMember;
use crate::state::observed::Outage;
use crate::state::observed::is_healthy_voter;
use crate::state::observed::list_voters;
use crate::state::observed::predict_outage;

/// How long a node may be not Ready before it is restarted: a reboot or a restart of the API server is over
/// by then.
pub const NOT_READY_GRACE: SignedDuration = SignedDuration::from_mins(2);

/// How long a restart may take to have an effect.
pub const RESTART_SETTLE_TIME: SignedDuration = SignedDuration::from_mins(3);

/// Restarts before healing is given up: if three did not help, ten will not either.
const RESTARTS_MAX: u32 = 3;

/// Returns when a control plane that has lost its etcd data is removed from etcd, so that it can join again.
pub fn compute_recovery_deadline(view: &MachineView<'_>, now: Timestamp) -> Timestamp {
    view.history.not_ready_since.unwrap_or(now).checked_add(NOT_READY_GRACE).unwrap_or(now)
}

/// Whether the machine has reached the limit on restarts.
pub fn has_reached_restart_limit(view: &MachineView<'_>) -> bool {
    view.history.restarts.as_ref().is_some_and(|r| r.count >= RESTARTS_MAX)
}

/// Returns why a restart of this machine could cost etcd its quorum, or `None` if the restart is safe. A member that no other
/// member sees as healthy has no vote to lose. A machine that reports nothing about etcd may still be a voter in the view of the
/// other members.
pub fn check_etcd_quorum(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let own = find_reported_members(view);
    // If the API server answers, etcd has a quorum.
    let may_vote = cx.api.is_some() && view.probe.is_some_and(|p| p.datastore && !p.sqlite);
    if Rule::EtcdQuorum.forbids(own.is_none() && cx.etcd.is_none() && may_vote) {
        return Some(Reason::VoteIsUnknown { name: view.name.clone() });
    }
    own.into_iter().chain(cx.etcd).find_map(|members| check_vote_is_spare(cx, view, members))
}

/// The member list that the etcd on this machine reports.
pub fn find_reported_members<'v>(view: &MachineView<'v>) -> Option<&'v [EtcdMember]> {
    view.probe.and_then(|p| p.etcd.as_deref())
}

fn check_vote_is_spare(cx: &Machines<'_>, view: &MachineView<'_>, members: &[EtcdMember]) -> Option<Reason> {
    let name = view.name;
    let others = cx.count_other_healthy_voters(members, name);
    let is_needed = match predict_outage(members, name, others) {
        Outage::None => false,
        // Two healthy members have a quorum, whether or not this computer reaches the API server.
        Outage::Short if others > 0 && cx.api.is_none() && cx.find_returning_control_plane().is_some() => {
            true
        }
        Outage::Short => !cx.approval.allows_on(name, Risk::Interrupts) && cx.api.is_some(),
        Outage::MajorityLost => true,
    };
    Rule::EtcdQuorum.forbids(is_needed).then(|| Reason::VoteIsNeeded {
        name: name.clone(),
        healthy: others + 1,
        voters: list_voters(members).count(),
    })
}

/// Finds another etcd member that nix8s has restarted or started to switch, and that is not a healthy voter again yet. nix8s
/// caused that outage, whether or not the result of the step is known.
pub fn find_interrupted_member<'c>(
    cx: &Machines<'c>,
    name: &MachineName,
    members: &[EtcdMember],
) -> Option<&'c MachineName> {
    let away = |other: &MachineView<'c>| {
        let is_member = members.iter().any(|m| m.name == other.name.as_str());
        other.name != name
            && is_member
            && !is_healthy_voter(members, other.name)
            && was_interrupted_by_us(other)
    };
    cx.views.values().find(|other| away(other)).map(|other| other.name)
}

/// Whether a machine was restarted since it was last Ready, or a switch was started on it whose result is not
/// known yet.
fn was_interrupted_by_us(view: &MachineView<'_>) -> bool {
    view.history.restarts.is_some() || view.history.updating.is_some() || view.has_unchecked_reboot()
}
