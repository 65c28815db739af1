//! Removes a whole cluster: Kubernetes and its state are deleted from every machine with the cluster's mark,
//! workers first.
//!
//! No node is drained and no member is removed from etcd, because the cluster does not exist afterwards.
//! NixOS and data disks are kept.

use super::assessment::failure::Refusal;
use super::assessment::failure::find_blocker;
use super::assessment::machines::Machines;
use super::assessment::situation::find_other_member;
use super::assessment::view::MachineView;
use crate::model::Transition;
use crate::model::approval::Risk;
use crate::planner::plan::Plan;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::Step;
use crate::planner::plan::Wait;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::Known;
use crate::state::observed::Os;
use crate::state::observed::SshReachability;

/// Plans the cleanup of every machine that still has cluster state.
pub(super) fn plan(cx: &Machines<'_>) -> Plan {
    let (mut steps, mut waits) = (Vec::new(), Vec::new());
    let (control_planes, workers): (Vec<&MachineView<'_>>, Vec<&MachineView<'_>>) =
        cx.views.values().partition(|view| view.probe.is_some_and(|probe| probe.datastore));
    for view in workers {
        plan_machine_cleanup(cx, view, &[], &mut steps, &mut waits);
    }
    report_lost_control_planes(cx, &mut waits);
    let after: Vec<String> = steps.iter().map(|step| step.id.clone()).collect();
    for view in control_planes {
        plan_machine_cleanup(cx, view, &after, &mut steps, &mut waits);
    }
    Plan { running: Default::default(), cluster: cx.cluster.name.clone(), at: cx.now, steps, waits }
}

/// Keeps the cluster's record while it is all that stops a later `apply` from switching on a quorum of the former etcd.
fn report_lost_control_planes(cx: &Machines<'_>, waits: &mut Vec<Wait>) {
    let would_start = |view: &&MachineView<'_>| {
        let was_cleaned = view.history.removed && view.history.provisioned.is_some();
        view.standing.is_gone()
            && !was_cleaned
            && view.probe.is_none()
            && view.is_configured_as_control_plane()
            && view.machine.is_some_and(|machine| machine.power.is_some())
    };
    let lost: Vec<&MachineView<'_>> = cx.views.values().filter(would_start).collect();
    for view in lost.iter().filter(|_| lost.len() > 1) {
        let reason =
            Reason::LostMembersWouldStart { name: view.name.clone(), cluster: cx.cluster.name.to_string() };
        waits.push(Wait::new(Some(view.name.clone()), reason, None));
    }
}

fn plan_machine_cleanup(
    cx: &Machines<'_>,
    view: &MachineView<'_>,
    after: &[String],
    steps: &mut Vec<Step>,
    waits: &mut Vec<Wait>,
) {
    let wait = |refusal: Refusal| Wait::new(Some(view.name.clone()), refusal.reason, refusal.until);
    if let Some(reason) = explain_unknown_state(cx, view) {
        waits.push(wait(reason.into()));
        return;
    }
    let is_left = view.probe.is_some_and(|p| p.distribution_state || p.kubelet || p.datastore);
    if !view.is_provisioned(cx.cluster) || !is_left {
        return;
    }
    if let Some(refusal) = find_blocker(cx, Some(view.name), EffectKind::Clean) {
        waits.push(wait(refusal));
        return;
    }
    let effect = Effect::Clean { machine: view.name.clone(), orphan: false };
    steps.push(Step {
        id: effect.id(),
        effect,
        purpose: Purpose::ClusterIsTakenDown { cluster: cx.cluster.name.to_string() },
        by: "destroy",
        risk: Risk::Removes,
        after: after.to_vec(),
    });
}

/// Returns a reason to wait if it is unknown whether a machine still has cluster state.
fn explain_unknown_state(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (name, cluster) = (view.name.clone(), cx.cluster.name.to_string());
    if view.standing.is_gone() {
        return None;
    }
    // If the cluster was not initialised from this state directory, the history does not show which machines were ever installed.
    let history = &cx.seen.history;
    let has_installed =
        history.machines.values().any(|known| known.count_transitions(Transition::Provision) > 0);
    let knows_all = history.first_server.is_some() && (history.initialized.is_some() || has_installed);
    let may_be_member = view.was_provisioned() || !knows_all;
    if view.machine.is_some_and(|machine| machine.skip) && !view.history.is_leaving() {
        return may_be_member.then_some(Reason::IsSkippedAndMayRun { name });
    }
    match view.reach {
        SshReachability::Answered => {}
        _ if !may_be_member => return None,
        SshReachability::WrongKey { fingerprint } | SshReachability::UnknownKey { fingerprint } => {
            return Some(Reason::HostKeyInDestroy { name, fingerprint: fingerprint.clone(), cluster });
        }
        SshReachability::Denied { .. } => {
            return super::assessment::waiting::find_login_error(view)
                .map(|(message, advice)| Reason::IsDenied { name, reported: message, advice });
        }
        SshReachability::Unknown
        | SshReachability::Refused
        | SshReachability::Locked
        | SshReachability::TimedOut => {
            return Some(Reason::IsSilentInDestroy { name, cluster });
        }
    }
    // The addresses of two members may be swapped, and then neither is cleaned.
    if let Some(member) = find_other_member(view, cx).filter(|_| view.holds_kubernetes()) {
        let is_cleaned =
            |other: &MachineView<'_>| other.name.as_str() == member && other.is_provisioned(cx.cluster);
        if !cx.views.values().any(is_cleaned) {
            return Some(Reason::OtherMemberInDestroy { name, member: member.to_owned(), cluster });
        }
    }
    // An installer or a rescue system hides the installed system. The mark on the disk shows that the machine may have been a member of this cluster.
    let is_hidden =
        view.probe.is_some_and(|p| !matches!(p.os, Os::NixOs { .. })) && view.has_our_mark(cx.cluster);
    let may_have_joined = view.history.joined.is_some() || view.has_datastore() == Known::Unknown;
    (is_hidden && may_have_joined).then_some(Reason::InstallerInDestroy { name, cluster })
}
