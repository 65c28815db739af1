//! The status of a cluster: conditions, counts of ready machines, and a summary of the plan. The module `machine` builds the
//! status of a machine.

mod health;
mod machine;
mod procedure;

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;

use super::EXEC_ANNOTATION;
use super::Kind;
use super::KubernetesCluster;
use super::advice;
use super::annotation;
use super::claim::ChosenMachines;
use super::claim::Claim;
use super::condition::Finding;
use super::condition::Truth;
use super::condition::update_conditions;
use super::convert::Refusal;
use super::kubernetes_cluster::KubernetesClusterStatus;
use super::kubernetes_cluster::Machines;
use super::kubernetes_cluster::Phase;
use super::kubernetes_cluster::PlanStatus;
use super::ticket::Ticket;
use crate::health::Health;
use crate::planner::plan::Plan;
use crate::planner::plan::Wait;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::effect::ResolvedBy;
use crate::state::effect::Stage;
pub use health::HEALTHY;
pub use machine::MachineObservation;
pub use machine::REACHABLE;
pub use machine::build_machine_status;
pub use machine::build_unchecked_status;
pub use machine::record_applied_configuration;
pub use procedure::PROCEDURE_UNFINISHED;

/// The operator's current knowledge about a cluster.
#[derive(Debug, Clone, Default)]
pub struct ClusterObservation {
    /// The invalid values in the resources.
    pub refusals: Vec<Refusal>,
    /// The last plan; `None` if there is none yet.
    pub plan: Option<Plan>,
    /// The stage of each machine at the last observation.
    pub stages: BTreeMap<String, Stage>,
    /// The latest health record.
    pub health: Option<Health>,
    /// The error that stops the operator, although the resources are valid.
    pub trouble: Option<String>,
    /// Whether there is a kubeconfig.
    pub has_kubeconfig: bool,
    /// The words in the approval annotation that are not valid approvals.
    pub unknown_approvals: Vec<String>,
    /// The error that prevents checking the repository for a newer commit.
    pub outage: Option<String>,
    /// Whether the operator's reconcile loop for this cluster is running.
    pub is_running: bool,
    /// The latest request for a procedure, once the loop has read it.
    pub ticket: Option<Ticket>,
}

/// How many lines of a plan a status holds.
const LINES_MAX: usize = 20;

/// The current status of a cluster.
pub fn build_cluster_status(
    cluster: &KubernetesCluster,
    claim: &Claim,
    seen: &ClusterObservation,
    now: Timestamp,
) -> KubernetesClusterStatus {
    let before = &cluster.status;
    let generation = cluster.metadata.generation;
    let mut status = KubernetesClusterStatus {
        observed_generation: generation,
        selected_control_plane_machines: claim.control_planes.machines.clone(),
        selected_data_plane_machines: claim.workers.machines.clone(),
        applied_machines: claim
            .machines()
            .map(|it| (it.clone(), format_configuration_name(&cluster.metadata.name, it)))
            .collect(),
        procedure: procedure::describe_request(cluster, seen, now),
        ..before.clone()
    };
    if seen.has_kubeconfig {
        status.kubeconfig_secret = Some(format!("{}-kubeconfig", cluster.metadata.name));
    }
    // Until the first observation, the previous status is the best that is known.
    if seen.plan.is_some() || before.control_plane.is_none() {
        let [control, data] =
            [&claim.control_planes, &claim.workers].map(|chosen| count_ready_machines(chosen, seen));
        let short = |machines: &Machines| Some(format!("{}/{}", machines.ready, machines.total));
        (status.control_plane_ready, status.data_plane_ready) = (short(&control), short(&data));
        (status.control_plane, status.data_plane) = (Some(control), Some(data));
    }
    let advised = |wait: &Wait| advice::render_wait(wait, Kind::KubernetesCluster, &cluster.metadata);
    status.plan = seen
        .plan
        .as_ref()
        .map(|plan| summarize_plan(plan, advised))
        .filter(|plan| *plan != PlanStatus::default());
    if let Some(word) = annotation::find_missing_destroy_approval(cluster) {
        let blocked = vec![
            "the KubernetesCluster was deleted; destroying the cluster erases its data and needs approval"
                .to_owned(),
        ];
        status.plan = Some(PlanStatus { steps: Vec::new(), blocked, approve: vec![word] });
    }
    status.phase = assess_phase(cluster, &status, seen);
    status.conditions =
        update_conditions(&before.conditions, list_findings(cluster, claim, &status, seen), generation, now);
    status
}

/// The name of the NixosConfiguration of a cluster's machine.
pub fn format_configuration_name(cluster: &str, machine: &str) -> String {
    format!("{cluster}-{machine}")
}

fn count_ready_machines(chosen: &ChosenMachines, seen: &ClusterObservation) -> Machines {
    let is_ready = |name: &&String| {
        seen.stages.get(*name) == Some(&Stage::Ready) && !health::is_known_as_unready(seen, name)
    };
    let ready: Vec<String> = chosen.machines.iter().filter(is_ready).cloned().collect();
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    Machines { ready: number(ready.len()), total: number(chosen.wanted), ready_machines: ready }
}

pub(super) fn summarize_plan(plan: &Plan, advised: impl Fn(&Wait) -> String) -> PlanStatus {
    let cut = |mut lines: Vec<String>| {
        let more = lines.len().saturating_sub(LINES_MAX);
        if more > 0 {
            lines.truncate(LINES_MAX);
            lines.push(format!("and {more} more"));
        }
        lines
    };
    let open = plan.waits.iter().filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
    let mut approve: Vec<String> = plan.waits.iter().filter_map(annotation::find_approval_word).collect();
    approve.sort();
    approve.dedup();

    PlanStatus {
        steps: cut(plan.steps.iter().map(|step| format!("{}: {}", step.id, step.purpose)).collect()),
        blocked: cut(open.map(advised).collect()),
        approve,
    }
}

fn are_all_ready(machines: Option<&Machines>) -> bool {
    machines.is_some_and(|machines| machines.ready == machines.total)
}

/// Whether the last plan has nothing to do and waits for nothing.
pub(super) fn is_settled(seen: &ClusterObservation) -> bool {
    let open = |plan: &Plan| plan.waits.iter().any(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
    seen.plan.as_ref().is_some_and(|plan| plan.steps.is_empty() && !open(plan))
}

fn assess_phase(
    cluster: &KubernetesCluster,
    status: &KubernetesClusterStatus,
    seen: &ClusterObservation,
) -> Option<Phase> {
    let before = cluster.status.phase;
    let has_given_up = |plan: &Plan| plan.waits.iter().any(|wait| wait.cause == Cause::GivenUp);
    Some(if cluster.is_being_deleted() {
        Phase::Deleting
    } else if !seen.refusals.is_empty()
        || seen.trouble.is_some()
        || procedure::find_unfinished_wait(seen).is_some()
        || seen.plan.as_ref().is_some_and(has_given_up)
    {
        Phase::Failed
    } else if procedure::find_running_ticket(seen).is_some() {
        Phase::Updating
    } else if seen.plan.is_none() {
        let is_new = cluster.status.observed_generation != cluster.metadata.generation;
        return match before {
            // The cluster was Ready with the previous spec, and has not been compared with the new spec yet.
            Some(Phase::Ready) if is_new => Some(Phase::Updating),
            before => before.or(Some(Phase::Provisioning)),
        };
    } else if is_settled(seen)
        && are_all_ready(status.control_plane.as_ref())
        && are_all_ready(status.data_plane.as_ref())
    {
        Phase::Ready
    } else if matches!(before, Some(Phase::Ready | Phase::Updating)) {
        Phase::Updating
    } else if are_all_ready(status.control_plane.as_ref()) {
        Phase::ControlPlaneReady
    } else {
        Phase::Provisioning
    })
}

fn list_findings(
    cluster: &KubernetesCluster,
    claim: &Claim,
    status: &KubernetesClusterStatus,
    seen: &ClusterObservation,
) -> Vec<Finding> {
    let leaves = if annotation::find_missing_destroy_approval(cluster).is_some() {
        ("WaitingForApproval", "The cluster keeps running until its teardown is approved.")
    } else if cluster.is_being_deleted() {
        ("Deleting", "The machines are being released.")
    } else {
        ("NotDeleting", "")
    };
    let [control, data] = [
        assess_role("ControlPlaneReady", &claim.control_planes, status.control_plane.as_ref(), seen),
        assess_role("DataPlaneReady", &claim.workers, status.data_plane.as_ref(), seen),
    ];
    let mut all = vec![
        assess_readiness(cluster, status, seen, [&control, &data]),
        health::assess_availability(seen),
        health::assess_health(seen),
        control,
        data,
        assess_up_to_date(seen),
        assess_rollout(seen),
        assess_pause(cluster, seen),
        procedure::assess_procedure(cluster, seen),
        Finding::new("Deleting", cluster.is_being_deleted(), leaves.0, leaves.1),
    ];
    all.extend(assess_scaling(claim, seen));
    all
}

fn assess_pause(cluster: &KubernetesCluster, seen: &ClusterObservation) -> Finding {
    if !cluster.spec.paused && !cluster.is_paused() {
        return Finding::new("Paused", false, "NotPaused", "");
    }
    if seen.is_running {
        return Finding::new("Paused", false, "Pausing", "Waiting for the running steps to finish.");
    }
    let message = match cluster.metadata.annotations.get(EXEC_ANNOTATION) {
        Some(holder) => format!("`nix8s operator exec` is using the cluster's state: {holder}"),
        None => "Nothing is changed until the pause ends.".to_owned(),
    };
    Finding::new("Paused", true, "Paused", message)
}

fn assess_readiness(
    cluster: &KubernetesCluster,
    status: &KubernetesClusterStatus,
    seen: &ClusterObservation,
    roles: [&Finding; 2],
) -> Finding {
    let of = |truth: Truth, reason, message: String| Finding::new("Ready", truth, reason, message);
    if let Some(plan) =
        status.plan.as_ref().filter(|_| annotation::find_missing_destroy_approval(cluster).is_some())
    {
        let (reason, message) = describe_progress(plan);
        return of(Truth::False, reason, message);
    }
    if cluster.is_being_deleted() {
        let blocked = status.plan.as_ref().and_then(|plan| plan.blocked.first());
        let message = match find_obstacle(seen).map(|(_, why)| why).as_ref().or(blocked) {
            Some(why) => format!("The cluster is being torn down: {why}"),
            None => "The cluster is being torn down.".to_owned(),
        };
        return of(Truth::False, "Deleting", message);
    }
    if let Some((reason, message)) = find_obstacle(seen) {
        return of(Truth::False, reason, message);
    }
    if let Finding { status: Truth::True, reason, message, .. } = procedure::assess_procedure(cluster, seen) {
        return of(Truth::False, reason, message);
    }
    if let Some(message) = health::describe_outage(seen).filter(|_| is_settled(seen)) {
        return of(Truth::False, "Unhealthy", message);
    }
    if status.phase == Some(Phase::Ready) && seen.plan.is_some() {
        return of(Truth::True, "AllNodesReady", String::new());
    }
    if let Some(lacks) = roles.into_iter().find(|role| role.reason == "WaitingForMachines") {
        return of(Truth::False, "WaitingForMachines", lacks.message.clone());
    }
    if seen.plan.is_none() {
        return of(Truth::Unknown, "NotCheckedYet", "The machines have not been checked yet.".to_owned());
    }
    let (reason, message) = describe_progress(&status.plan.clone().unwrap_or_default());
    of(Truth::False, reason, message)
}

/// Returns the reason and the message of a condition if an error blocks the cluster.
pub(super) fn find_obstacle(seen: &ClusterObservation) -> Option<(&'static str, String)> {
    if !seen.refusals.is_empty() {
        let all: Vec<String> = seen.refusals.iter().map(ToString::to_string).collect();
        return Some(("ConfigurationInvalid", all.join("; ")));
    }
    if let Some(trouble) = &seen.trouble {
        return Some(("Failed", trouble.clone()));
    }
    (!seen.unknown_approvals.is_empty()).then(|| {
        let words = seen.unknown_approvals.join(", ");
        let message =
            format!("The annotation {} has invalid approvals: {words}", annotation::APPROVE_ANNOTATION);
        ("UnknownApproval", message)
    })
}

/// Returns the reason and the message of a condition for the missing approvals, the next step or the first wait.
pub(super) fn describe_progress(plan: &PlanStatus) -> (&'static str, String) {
    if !plan.approve.is_empty() {
        let why = plan.blocked.first().map(|why| format!("Blocked: {why}. ")).unwrap_or_default();
        let words = plan.approve[..plan.approve.len().min(LINES_MAX)].join(",");
        let message = format!("{why}Approve with the annotation {}: {words}", annotation::APPROVE_ANNOTATION);
        return ("WaitingForApproval", message);
    }
    match (plan.steps.first(), plan.blocked.first()) {
        (Some(step), _) => ("Working", step.clone()),
        (None, blocked) => ("Waiting", blocked.cloned().unwrap_or_default()),
    }
}

fn assess_role(
    kind: &'static str,
    chosen: &ChosenMachines,
    machines: Option<&Machines>,
    seen: &ClusterObservation,
) -> Finding {
    if !chosen.lacks.is_empty() {
        return Finding::new(kind, false, "WaitingForMachines", chosen.lacks.join("; "));
    }
    let Some(machines) = machines.filter(|_| seen.plan.is_some()) else {
        return Finding::new(kind, Truth::Unknown, "NotCheckedYet", "");
    };
    let message = format!("{}/{} machines are ready", machines.ready, machines.total);
    if machines.ready == machines.total {
        return Finding::new(kind, true, "Ready", message);
    }
    Finding::new(kind, false, "WaitingForNodes", message)
}

fn assess_up_to_date(seen: &ClusterObservation) -> Finding {
    let Some(plan) = &seen.plan else { return Finding::new("UpToDate", Truth::Unknown, "NotCheckedYet", "") };
    if is_settled(seen) {
        return match &seen.outage {
            Some(why) => Finding::new("UpToDate", Truth::Unknown, "RepositoryUnavailable", why),
            None => Finding::new("UpToDate", true, "UpToDate", ""),
        };
    }
    let open = plan.waits.iter().filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info).count();
    let message = format!("{} steps can run, {open} are blocked", plan.steps.len());
    Finding::new("UpToDate", false, "Changing", message)
}

/// Computes the condition `RollingOut`: whether members are switching to a new system.
fn assess_rollout(seen: &ClusterObservation) -> Finding {
    let Some(plan) = &seen.plan else {
        return Finding::new("RollingOut", Truth::Unknown, "NotCheckedYet", "");
    };
    let switched = plan.steps.iter().filter_map(|step| match &step.effect {
        Effect::Switch { machine, .. } => Some(machine.as_str()),
        _ => None,
    });
    let updating =
        seen.stages.iter().filter(|(_, stage)| **stage == Stage::Updating).map(|(name, _)| name.as_str());
    let names: Vec<&str> = switched.chain(updating).collect::<BTreeSet<_>>().into_iter().collect();
    let reason = if names.is_empty() { "NotRollingOut" } else { "RollingOut" };
    Finding::new("RollingOut", !names.is_empty(), reason, names.join(", "))
}

/// Computes the conditions `ScalingUp` and `ScalingDown`: whether machines are joining or leaving.
fn assess_scaling(claim: &Claim, seen: &ClusterObservation) -> [Finding; 2] {
    if seen.plan.is_none() {
        return ["ScalingUp", "ScalingDown"]
            .map(|kind| Finding::new(kind, Truth::Unknown, "NotCheckedYet", ""));
    }
    let is_member = |stage: &Stage| matches!(stage, Stage::Joined | Stage::Ready | Stage::Updating);
    let joining: Vec<&str> = claim
        .machines()
        .filter(|name| !seen.stages.get(*name).is_some_and(is_member))
        .map(String::as_str)
        .collect();
    let is_left = |stage: &Stage| matches!(stage, Stage::Gone | Stage::Discovered | Stage::Pending);
    let leaving: Vec<&str> = seen
        .stages
        .iter()
        .filter(|(name, stage)| !claim.machines().any(|chosen| chosen == *name) && !is_left(stage))
        .map(|(name, _)| name.as_str())
        .collect();
    let of = |kind, names: &[&str], [yes, no]: [&'static str; 2]| {
        let reason = if names.is_empty() { no } else { yes };
        Finding::new(kind, !names.is_empty(), reason, names.join(", "))
    };
    [
        of("ScalingUp", &joining, ["ScalingUp", "NotScalingUp"]),
        of("ScalingDown", &leaving, ["ScalingDown", "NotScalingDown"]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn the_first_status_is_unknown_and_every_condition_has_a_reason() {
        let status = build_cluster_status(
            &KubernetesCluster::default(),
            &Claim::default(),
            &ClusterObservation::default(),
            at(0),
        );
        assert_eq!(status.phase, Some(Phase::Provisioning));
        let of = |kind: &str| status.conditions.iter().find(|condition| condition.kind == kind).unwrap();
        for kind in [
            "Ready",
            "Available",
            "ControlPlaneReady",
            "DataPlaneReady",
            "UpToDate",
            "RollingOut",
            "ScalingUp",
        ] {
            assert_eq!(of(kind).status, Truth::Unknown, "{kind}");
        }
        assert!(status.conditions.iter().all(|condition| !condition.reason.is_empty()));
    }

    #[test]
    fn a_cluster_is_paused_only_when_its_steps_have_ended() {
        let mut prod = KubernetesCluster::default();
        prod.spec.paused = true;
        let of = |is_running| {
            assess_pause(&prod, &ClusterObservation { is_running, ..ClusterObservation::default() }).status
        };
        assert_eq!([of(true), of(false)], [Truth::False, Truth::True]);
    }

    #[test]
    fn a_restart_of_the_operator_resets_nothing() {
        let machines = |ready| Some(Machines { ready, total: 3, ready_machines: Vec::new() });
        let mut prod = KubernetesCluster::default();
        prod.status.phase = Some(Phase::Ready);
        prod.status.control_plane = machines(3);
        prod.status.control_plane_ready = Some("3/3".to_owned());
        let status = build_cluster_status(&prod, &Claim::default(), &ClusterObservation::default(), at(0));
        assert_eq!((status.phase, status.control_plane_ready.as_deref()), (Some(Phase::Ready), Some("3/3")));
    }
}
