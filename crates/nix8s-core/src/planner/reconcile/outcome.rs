//! Keeps a run from succeeding unless the observation shows its goal. Having nothing left to do does not prove that.

use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::approval::Task;
use crate::planner::plan::Reason;
use crate::state::observed::NodeState;
use crate::state::observed::Probe;
use crate::state::request::RequestKind;
use crate::state::roster::Standing;

/// Adds a wait for each part of the run's goal that is not observed.
pub(super) fn report_unmet_goals(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if out.has_steps() {
        return;
    }
    report_second_cluster(cx, out);
    report_former_members(cx, out);
    let Some(task) = cx.approval.task.filter(|_| !out.has_work()) else {
        report_unhealthy_members(cx, out);
        return report_open_requests(cx, out);
    };
    for view in cx.views.values().filter(|view| cx.is_selected(view.name)) {
        let reason = match task {
            // A restore of a cluster that was shut down leaves the other control planes outside.
            Task::Start if view.standing == Standing::Returning && view.situation == Situation::Join => {
                Some(Reason::NodeAwaitsApply { name: view.name.clone() })
            }
            Task::Start | Task::Rejoin => explain_stopped_node(view),
            Task::Rollback => explain_other_system(cx, view),
            Task::Reboot => view
                .history
                .find_request(RequestKind::Reboot)
                .map(|_| Reason::IsNotRebooted { name: view.name.clone() }),
            Task::Shutdown => None,
        };
        if let Some(reason) = reason {
            out.add_wait(Some(view.name), reason);
        }
    }
    if matches!(task, Task::Start | Task::Rejoin) {
        report_unhealthy_members(cx, out);
    }
}

/// Accounts for the requests that are still open when nothing else is left to do.
fn report_open_requests(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if out.has_work() || cx.approval.phase.is_some() {
        return;
    }
    for view in cx.views.values().filter(|view| cx.is_selected(view.name)) {
        for request in
            view.history.requests.iter().filter(|request| request.work.kind() != RequestKind::Pause)
        {
            let (name, noun, command) =
                (view.name.clone(), request.work.kind().row().noun.to_owned(), request.format_command());
            let reason = if !request.counts_here() {
                Reason::RequestIsFromElsewhere {
                    name,
                    noun,
                    author: request.describe_author().to_owned(),
                    command: request.format_repetition(),
                }
            } else if matches!(view.situation, Situation::Skip | Situation::Paused) {
                Reason::RequestIsPostponed { name, noun }
            } else {
                Reason::RequestIsNotCarriedOut { name, noun, command }
            };
            out.add_further_wait(view.name, reason);
        }
    }
}

/// Machines that were removed while they were off still have their etcd data, and a majority of them serves it again.
fn report_second_cluster(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.views.values().filter(|view| view.standing == Standing::Removed) {
        if view.probe.is_some_and(Probe::sees_quorum) && cx.find_etcd_member(view.name).is_none() {
            out.add_wait(Some(view.name), Reason::RemovedRunsFormerCluster { name: view.name.clone() });
        }
    }
}

/// A Node can be Ready while its etcd member is down, and a member can outlive its machine.
fn report_unhealthy_members(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let is_blocked = out.has_work();
    // Without a quorum every member is unhealthy, which other waits explain.
    if is_blocked && cx.api.is_none() {
        return;
    }
    let is_whole_run = !is_blocked && cx.approval.nodes.is_none() && cx.approval.phase.is_none();
    let holders = cx.control_planes().filter(|view| view.probe.is_some_and(|probe| probe.datastore));
    // The API server answers as long as a majority of the members is healthy.
    if is_whole_run && cx.etcd.is_none() && holders.count() > 1 {
        out.add_wait(None, Reason::EtcdHealthIsUnknown);
    }
    for member in
        cx.etcd.into_iter().flatten().filter(|it| it.name.is_empty() && (is_whole_run || !it.learner))
    {
        out.add_wait(None, Reason::MemberNeverStarted { id: member.id.clone() });
    }
    for member in cx.etcd.into_iter().flatten().filter(|member| !member.healthy && !member.name.is_empty()) {
        let Some(view) = cx.views.values().find(|view| view.name.as_str() == member.name) else {
            out.add_wait(
                None,
                Reason::UnknownMemberIsUnhealthy { member: member.name.clone(), id: member.id.clone() },
            );
            continue;
        };
        // A machine that is down or on its way has a wait of its own.
        let looks_well = matches!(
            view.situation,
            Situation::Same
                | Situation::Update
                | Situation::LeaveToErase
                | Situation::Skip
                | Situation::Paused
        ) && !member.learner;
        if is_blocked && !looks_well {
            continue;
        }
        let name = view.name.clone();
        let reason = match view.situation {
            Situation::Skip | Situation::Paused => Reason::UntouchedMemberIsUnhealthy { name },
            _ => Reason::MemberIsUnhealthy { name },
        };
        match cx.is_selected(view.name) && cx.approval.phase.is_none() {
            true => out.add_wait(Some(view.name), reason),
            false => out.add_note(view.name, reason),
        }
    }
}

/// Outside etcd, every system fails its health checks, so retrying the update cannot help.
fn report_former_members(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.control_planes().filter(|view| cx.is_selected(view.name) && !view.history.bad.is_empty()) {
        if super::heal::has_left_etcd(cx, view) {
            out.add_wait(Some(view.name), Reason::HasLeftEtcd { name: view.name.clone() });
        }
    }
}

fn explain_stopped_node(view: &MachineView<'_>) -> Option<Reason> {
    let name = view.name.clone();
    let is_down = match view.node {
        // A restore brings back the Node of a removed machine, which looks Ready for most of a minute.
        NodeState::Present(node) => !node.ready || view.history.removed,
        NodeState::Unknown => view.history.joined.is_some(),
        NodeState::Absent => false,
    };
    if !is_down || matches!(view.situation, Situation::Skip | Situation::Paused) {
        return None;
    }
    let may_be_booting =
        view.situation == Situation::Leave && !view.standing.is_gone() && !view.history.removed;
    Some(if may_be_booting { Reason::LeavingNodeIsDown { name } } else { Reason::NodeAwaitsApply { name } })
}

fn explain_other_system(cx: &PlanContext<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let held = cx.seen.history.hold.as_ref()?.machines.get(view.name)?;
    let has_arrived = view.running_system().is_some_and(|running| running.path == held.system.path);
    let is_out = view.standing.is_gone() && view.is_node_absent();
    (!has_arrived && !is_out).then(|| Reason::IsNotRolledBack { name: view.name.clone() })
}
