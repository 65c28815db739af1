//! removal: removes members: cordon, drain, leave etcd, clean, delete the node. Data disks are kept.

use super::assessment::context::PlanContext;
use super::assessment::disruption::Disruption;
use super::assessment::machines::Machines;
use super::assessment::restarts;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::observed::NodeState;
use crate::state::observed::Os;
use crate::state::observed::SshReachability;
use crate::state::roster::Standing;

/// Plans removals, and reports nodes that nix8s does not manage.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.views.values() {
        if view.situation == Situation::Leave {
            plan_removal(cx, view, out);
        } else if cx.disruptions.granted.get(view.name) == Some(&Disruption::Leave) {
            plan_temporary_removal(cx, view, out);
        } else if view.situation == Situation::WithoutData && !cx.disruptions.refused.contains_key(view.name)
        {
            let reason = Reason::MayRecover { name: view.name.clone(), why: Purpose::EtcdDataIsGone };
            let until = restarts::compute_recovery_deadline(view, cx.now).min(cx.next_observation_time());
            out.add_wait_until(Some(view.name), reason, until);
        } else if matches!(view.situation, Situation::LeaveToErase | Situation::WithoutData)
            || view.changes_role()
        {
            out.report_refused_disruption(view.name);
        }
    }
    for name in cx.api.into_iter().flat_map(|api| api.nodes.keys()) {
        if cx.find_view(name).is_none() {
            out.add_wait(Some(name), Reason::IsUnmanaged { name: name.clone() });
        }
    }
}

fn plan_removal(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let name = view.name;
    if let Some(reason) = find_removal_obstacle(cx, view) {
        // A machine that was removed while it was still configured needs nothing more, and is usually switched off by now.
        let has_left = view.standing == Standing::Removed
            && view.is_node_absent()
            && cx.find_etcd_member(name).is_none();
        if has_left && cx.is_selected(name) {
            out.add_step(
                Risk::None,
                Effect::Forget { machine: name.clone(), tombstone: false },
                Purpose::HasLeft,
            );
            return;
        }
        return out.add_wait(Some(name), reason);
    }
    if view.has_unconfirmed_switch() {
        return super::system::report_pending_rollback(cx, view, out);
    }
    if Rule::UnknownIsNotAbsent.forbids(!cx.disruptions.granted.contains_key(name)) {
        return out.report_refused_disruption(view.name);
    }
    let tombstone = view.machine.is_some();
    let why = match tombstone {
        true if view.history.is_being_replaced() => Purpose::IsReplaced,
        true => Purpose::MarkedForRemoval,
        false => Purpose::NotConfigured,
    };
    let Some(mut links) = list_removal_steps(cx, view, why, out) else { return };

    let risk = if links.is_empty() && cx.is_data_gone() { Risk::None } else { Risk::Removes };
    links.push((Effect::Forget { machine: name.clone(), tombstone }, Purpose::HasLeft));
    out.add_chain(risk, links);
}

/// Why a machine cannot be removed in the regular way.
fn find_removal_obstacle(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let name = view.name.clone();
    let answers = matches!(view.reach, SshReachability::Answered);
    // Nothing is changed on a lost machine, even if a different machine now answers at its address.
    if let SshReachability::WrongKey { .. } | SshReachability::UnknownKey { .. } = view.reach
        && !view.is_lost()
    {
        return Some(Reason::LeavesWithOtherKey { name });
    }
    if Rule::UnknownIsNotAbsent.forbids(!answers && !view.is_lost()) {
        return Some(if view.standing == Standing::LeftBehind {
            Reason::WasLeftBehind { name }
        } else {
            Reason::LeavesAndIsSilent { name }
        });
    }
    if Rule::UnknownIsNotAbsent.forbids(view.node == NodeState::Unknown && !has_no_cluster_to_leave(cx, view))
    {
        // The API is reached through configured control planes.
        return Some(match cx.cluster.machines.is_empty() {
            true => Reason::NoMemberIsLeft { name, cluster: cx.cluster.name.to_string() },
            false => Reason::LeavesWhenApiAnswers { name },
        });
    }
    let in_installer = view
        .probe
        .is_some_and(|p| p.os == Os::Installer || matches!(p.os, Os::Foreign(_)) && p.mark.is_some());
    let is_hidden = in_installer && view.was_provisioned() && !view.is_lost();
    is_hidden.then_some(Reason::LeavesFromInstaller { name })
}

fn has_no_cluster_to_leave(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let was_never_started = view.history.joined.is_none() && cx.seen.history.initialized.is_none();
    was_never_started || (view.is_lost() && cx.is_data_gone())
}

/// Removes a member that will join again: with another role, after its disk was erased, or because its etcd data is
/// gone.
fn plan_temporary_removal(cx: &PlanContext<'_>, view: &MachineView<'_>, out: &mut PlanBuilder<'_, '_>) {
    let (why, risk) = match view.situation {
        Situation::WithoutData => (Purpose::EtcdDataIsGone, Risk::Interrupts),
        _ if view.changes_role() => (Purpose::GetsAnotherRole, Risk::Removes),
        _ => (Purpose::IsErasedAfterwards, Risk::Removes),
    };
    if let Some(links) = list_removal_steps(cx, view, why, out).filter(|links| !links.is_empty()) {
        out.add_chain(risk, links);
    }
}

/// Lists the steps that remove a member. If the removal has to wait, reports why and returns `None`.
fn list_removal_steps(
    cx: &PlanContext<'_>,
    view: &MachineView<'_>,
    why: Purpose,
    out: &mut PlanBuilder<'_, '_>,
) -> Option<Vec<PlannedEffect>> {
    let name = view.name;
    let machine = || name.clone();
    let mut links: Vec<PlannedEffect> = Vec::new();
    let gone = view.is_lost();

    // A restore brings back the Node of a machine that was cleaned after the backup. No pod runs there.
    let is_cleaned =
        view.history.removed && view.probe.is_some_and(|probe| !probe.kubelet && !probe.distribution_state);
    let node = match view.node {
        NodeState::Present(node) => Some(node),
        NodeState::Absent => None,
        // Without a cluster, there is no Node either.
        NodeState::Unknown if has_no_cluster_to_leave(cx, view) => None,
        NodeState::Unknown => {
            out.add_wait(Some(name), Reason::LeavesWhenApiAnswers { name: machine() });
            return None;
        }
    };
    // A removal that was interrupted after its drain may have stopped Kubernetes for good, and no restart would bring it back.
    let has_left_etcd =
        view.is_control_plane_node() && cx.etcd.is_some() && cx.find_etcd_member(name).is_none();
    let can_restart = view.holds_kubernetes() && !has_left_etcd;
    if let Some(node) = node
        && !gone
        && !is_cleaned
    {
        if node.ready {
            links.extend(super::rollout::plan_drain(cx, view, why.clone()));
        } else if can_restart && !cx.seen.has_lost_data(name) && !restarts::has_reached_restart_limit(view) {
            // Without a working kubelet, the node's pods cannot be evicted within their disruption budgets.
            let since = view.history.not_ready_since.unwrap_or(cx.now);
            super::heal::plan(cx, view, since, Purpose::NotReadyAndLeaves, out);
            return None;
        }
    }
    let control_plane = view.current_role() == Some(Role::ControlPlane);
    let is_unknown = control_plane && cx.etcd.is_none() && cx.api.is_some();
    if Rule::LeaveBeforeDelete.forbids(is_unknown) {
        out.add_wait(Some(name), Reason::LeavesWhenEtcdIsKnown { name: name.clone() });
        return None;
    }
    if Rule::LeaveBeforeDelete.forbids(cx.find_etcd_member(name).is_some()) {
        let Some(via) = cx.find_healthy_control_plane(Some(name)) else {
            out.add_wait(Some(name), Reason::NoControlPlaneToRemoveIt { name: name.clone() });
            return None;
        };
        if super::backup::plan_before_removal(cx, out) {
            return None;
        }
        links.extend(super::rollout::plan_address_release(cx, view));
        let effect = Effect::LeaveEtcd { machine: machine(), via: via.name.clone(), there: !gone };
        links.push((effect, Purpose::LeavesEtcdFirst { why: Box::new(why.clone()) }));
    }
    let left_over = view.probe.is_some_and(|p| p.distribution_state || p.kubelet || p.datastore);
    if left_over && !gone && view.is_provisioned(cx.cluster) {
        let orphan = cx.seen.history.has_former_etcd(name);
        links.push((Effect::Clean { machine: machine(), orphan }, Purpose::LeftoversAreRemoved));
    }
    if let Some(node) = node {
        let reason = if gone { Purpose::DeclaredLost } else { why };
        links.push((Effect::DeleteNode { machine: machine(), uid: node.uid.clone() }, reason));
    }
    Some(links)
}
