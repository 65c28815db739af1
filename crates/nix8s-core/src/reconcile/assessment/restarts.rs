//! Restarts of machines that are not Ready: how long to wait for their effect, how many there may be, and
//! whether etcd can do without the machine meanwhile.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::machines::Machines;
use super::view::MachineView;
use crate::approval::Risk;
use crate::model::MachineName;
use crate::observed::EtcdMember;
use crate::observed::Outage;
use crate::observed::is_healthy_voter;
use crate::observed::list_voters;
use crate::observed::predict_outage;
use crate::plan::Reason;
use crate::plan::rule::Rule;

/// How long a node may be not Ready before it is restarted: a reboot or a restart of the API server is over
/// by then.
pub const GRACE: SignedDuration = SignedDuration::from_mins(2);

/// How long a restart may take to have an effect.
pub const SETTLE: SignedDuration = SignedDuration::from_mins(3);

/// Restarts before healing is given up: if three did not help, ten will not either.
const RESTARTS_MAX: u32 = 3;

/// Until when a machine that is not Ready may recover without a restart.
pub fn compute_recovery_deadline(view: &MachineView<'_>, now: Timestamp) -> Timestamp {
    view.history.not_ready_since.unwrap_or(now).checked_add(GRACE).unwrap_or(now)
}

/// Whether it was restarted often enough.
pub fn is_exhausted(view: &MachineView<'_>) -> bool {
    view.history.restarts.as_ref().is_some_and(|r| r.count >= RESTARTS_MAX)
}

/// Why restarting this machine would, or could, take a vote away that etcd needs; `None` if it may be
/// restarted. A member that no other member finds healthy has no vote to lose; a machine that does not report
/// about etcd may still be voting, as others see it.
pub fn check_etcd_quorum(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let own = find_reported_members(view);
    // An API server that answers has a majority of etcd.
    let may_vote = cx.api.is_some() && view.probe.is_some_and(|p| p.datastore && !p.sqlite);
    if Rule::EtcdQuorum.forbids(own.is_none() && cx.etcd.is_none() && may_vote) {
        return Some(Reason::VoteIsUnknown { name: view.name.clone() });
    }
    own.into_iter().chain(cx.etcd).find_map(|members| needed_by(cx, view, members))
}

/// What its own etcd reports about the members.
pub fn find_reported_members<'v>(view: &MachineView<'v>) -> Option<&'v [EtcdMember]> {
    view.probe.and_then(|p| p.etcd.as_deref())
}

fn needed_by(cx: &Machines<'_>, view: &MachineView<'_>, members: &[EtcdMember]) -> Option<Reason> {
    let name = view.name;
    let others = cx.others_voting(members, name);
    let is_needed = match predict_outage(members, name, others) {
        Outage::None => false,
        Outage::Short => !cx.approval.allows_on(name, Risk::Interrupts) && cx.api.is_some(),
        Outage::MajorityLost => true,
    };
    Rule::EtcdQuorum.forbids(is_needed).then(|| Reason::VoteIsNeeded {
        name: name.clone(),
        healthy: others + 1,
        voters: list_voters(members).count(),
    })
}

/// Another member of etcd that nix8s restarted or started to switch, and that has not got its vote back:
/// nix8s caused its absence, whether or not the result of that step is known.
pub fn find_interrupted_member<'c>(
    cx: &Machines<'c>,
    name: &MachineName,
    members: &[EtcdMember],
) -> Option<&'c MachineName> {
    let away = |other: &MachineView<'c>| {
        let is_member = members.iter().any(|m| m.name == other.name.as_str());
        other.name != name && is_member && !is_healthy_voter(members, other.name) && is_by_us(other)
    };
    cx.views.values().find(|other| away(other)).map(|other| other.name)
}

/// Whether a machine was restarted since it was last Ready, or a switch was started on it whose result is not
/// known yet.
fn is_by_us(view: &MachineView<'_>) -> bool {
    view.history.restarts.is_some() || view.history.updating.is_some() || view.has_unchecked_reboot()
}
