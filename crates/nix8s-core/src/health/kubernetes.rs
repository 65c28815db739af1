//! The problems of Kubernetes on a machine that has answered: its container runtime, its kubelet, its etcd member, its API server and
//! its Node. Each depends on those before it, so only the first problem is reported.

use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::Status;
use super::problem::quote_text;
use crate::model::Distribution;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::unit::Unit;
use crate::model::unit::UnitState;
use crate::state::vitals::Vitals;

/// The units that run a kubelet. Systems of the user's own flake may use the upstream names.
const KUBELET_UNITS: [&str; 6] = [
    "k3s.service",
    "k3s-agent.service",
    "kubelet.service",
    "k0s.service",
    "k0scontroller.service",
    "k0sworker.service",
];

/// The container runtimes of kubeadm. k3s and k0s start their own.
const RUNTIME_UNITS: [&str; 2] = ["containerd.service", "crio.service"];

pub(super) fn runs_kubernetes(unit: &Unit) -> bool {
    KUBELET_UNITS.iter().chain(&RUNTIME_UNITS).any(|name| *name == unit.name)
}

/// Finds a unit with one of these names if none of them is running.
fn find_stopped_unit<'v>(vitals: &'v Vitals, names: &[&str]) -> Option<&'v Unit> {
    let mut units = vitals.units.iter().filter(|unit| names.contains(&unit.name.as_str()));
    units.clone().all(|unit| unit.state != UnitState::Active).then(|| units.next()).flatten()
}

fn find_stopped_runtime<'v>(exam: &Examination<'_>, vitals: &'v Vitals) -> Option<&'v Unit> {
    find_stopped_unit(vitals, &RUNTIME_UNITS).filter(|_| exam.cluster.distribution == Distribution::Kubeadm)
}

pub(super) fn decide_status(exam: &Examination<'_>, name: &MachineName, vitals: &Vitals) -> Status {
    if exam.find_role(name) == Role::None {
        return Status::Ready;
    }
    // A Node stays Ready for most of a minute after its kubelet has stopped.
    if find_stopped_unit(vitals, &KUBELET_UNITS).or_else(|| find_stopped_runtime(exam, vitals)).is_some() {
        return Status::NotReady;
    }
    match exam.api().map(|api| api.nodes.get(name)) {
        None => Status::Unknown,
        Some(Some(node)) if node.is_ready() => Status::Ready,
        Some(_) => Status::NotReady,
    }
}

pub(super) fn find_first_problem(
    exam: &Examination<'_>,
    name: &MachineName,
    vitals: &Vitals,
) -> Option<Problem> {
    let is_control_plane = exam.find_role(name) == Role::ControlPlane;
    // k3s and k0s do not finish starting without a quorum, and their workers not without an API server.
    let is_waiting = |unit: &&Unit| {
        matches!(unit.state, UnitState::Starting | UnitState::Restarting)
            && if is_control_plane { exam.has_lost_quorum() } else { !exam.is_api_working }
    };
    let kubelet = find_stopped_unit(vitals, &KUBELET_UNITS).filter(|unit| !is_waiting(unit));
    let stopped = match (find_stopped_runtime(exam, vitals), kubelet) {
        (Some(runtime), _) => Some(report_stopped_unit(exam, name, ProblemKind::RuntimeStopped, runtime)),
        (None, kubelet) => {
            kubelet.map(|unit| report_stopped_unit(exam, name, ProblemKind::KubeletStopped, unit))
        }
    };
    let node = find_node_problem(exam, name);
    let Some(mut problem) = stopped.or_else(|| find_control_plane_problem(exam, name, vitals)) else {
        return node;
    };
    problem.effects.extend(node.map(|_| "its Node is not Ready".to_owned()));
    Some(problem)
}

fn report_stopped_unit(
    exam: &Examination<'_>,
    name: &MachineName,
    kind: ProblemKind,
    unit: &Unit,
) -> Problem {
    let (part, units) = match kind {
        ProblemKind::RuntimeStopped => ("the container runtime", format!("{} kubelet.service", unit.name)),
        _ => ("the kubelet", unit.name.clone()),
    };
    let logs = format!("`nix8s logs {name} --unit {}`", unit.name);
    let start = exam.suggest_command(name, &format!("systemctl start {units}"));
    let (state, advice) = match unit.state {
        UnitState::Stopped => ("is stopped", format!("Start it with {start}.")),
        UnitState::Failed => ("has failed", format!("Read {logs}, fix the cause, and run {start}.")),
        UnitState::Restarting => {
            ("keeps failing", format!("Read {logs}, and fix the cause. systemd keeps restarting the unit."))
        }
        UnitState::Starting | UnitState::Active => {
            ("has not finished starting", format!("{logs} shows what it waits for."))
        }
    };
    Problem::new(kind, format!("{part} of {name} is not running: {} {state}", unit.name), advice)
}

fn find_control_plane_problem(
    exam: &Examination<'_>,
    name: &MachineName,
    vitals: &Vitals,
) -> Option<Problem> {
    let read_log = |component: &str| match exam.cluster.distribution {
        Distribution::Kubeadm => exam.suggest_command(
            name,
            &format!("tail -n20 '/var/log/pods/kube-system_{component}-*/{component}/*'"),
        ),
        Distribution::K3s | Distribution::K0s => format!("`nix8s logs {name}`"),
    };
    if let Some(member) = vitals.etcd.filter(|member| !member.is_healthy && !exam.has_lost_quorum()) {
        let (state, check) = match member.voters {
            None => ("does not answer", ""),
            Some(_) => (
                "is cut off from the other members",
                "Check that the control planes reach each other at port 2380. ",
            ),
        };
        let advice = format!(
            "{check}{} shows etcd's log. `nix8s apply` restarts the member when that is safe, and says what to do if its data is lost.",
            read_log("etcd")
        );
        return Some(Problem::new(
            ProblemKind::EtcdMemberUnhealthy,
            format!("the etcd member on {name} {state}"),
            advice,
        ));
    }
    // If all API servers are down, that is one problem of the cluster.
    (vitals.is_api_ready == Some(false) && exam.is_api_working && exam.list_control_planes().count() > 1)
        .then(|| {
            let advice = format!("{} shows its log.", read_log("kube-apiserver"));
            Problem::new(
                ProblemKind::ApiServerUnready,
                format!("the API server on {name} is not ready"),
                advice,
            )
        })
}

/// Reports a Node that is known to be missing or not Ready.
pub(super) fn find_node_problem(exam: &Examination<'_>, name: &MachineName) -> Option<Problem> {
    let report = |cause: String, advice: String| Some(Problem::new(ProblemKind::NodeNotReady, cause, advice));
    let Some(node) = exam.api().filter(|_| exam.find_role(name) != Role::None)?.nodes.get(name) else {
        return report(
            format!("{name} has no Node: it was deleted from Kubernetes"),
            "`nix8s apply` registers the machine again.".to_owned(),
        );
    };
    let advice = format!(
        "`nix8s logs {name}` shows the kubelet's log. If the Node stays like this, `nix8s apply` restarts the kubelet."
    );
    match node.find_ready_condition() {
        _ if node.is_ready() => None,
        Some(ready) if ready.status == "False" => report(
            format!(
                "the Node {name} is not Ready: {} ({})",
                quote_text(&ready.message),
                quote_text(&ready.reason)
            ),
            advice,
        ),
        Some(_) | None => report(
            format!("the kubelet of {name} does not report to the API server"),
            format!("Check that the machine reaches the control planes. {advice}"),
        ),
    }
}

/// Reports each shortage on a Node, with the type of its condition.
pub(super) fn list_pressure_problems<'e>(
    exam: &Examination<'e>,
    name: &MachineName,
) -> Vec<(&'e str, Problem)> {
    let conditions = exam.find_node(name).into_iter().flat_map(|node| &node.conditions);
    let advice = format!(
        "`kubectl describe node {name}` lists its pods and the evictions. Move pods to other nodes, or set their limits."
    );
    (conditions.filter(|condition| condition.is_pressure()))
        .map(|condition| {
            let cause =
                format!("the Node {name} reports {}: {}", condition.kind, quote_text(&condition.message));
            (condition.kind.as_str(), Problem::new(ProblemKind::NodePressure, cause, &advice))
        })
        .collect()
}

/// Reports a cordoned Node. Only a cordon that nix8s has left behind is a warning.
pub(super) fn find_cordon(exam: &Examination<'_>, name: &MachineName) -> Option<Problem> {
    exam.find_node(name).filter(|node| node.is_cordoned)?;
    let is_own = exam.history.machines.get(name).is_some_and(|known| known.cordoned_at.is_some());
    let (severity, advice) = match exam.find_maintenance(name) {
        Some(reason) => (Severity::Notice, reason),
        None if is_own => (
            Severity::Warning,
            "A change of the machine is unfinished. `nix8s apply` continues it.".to_owned(),
        ),
        None => (
            Severity::Notice,
            format!(
                "`nix8s plan` shows whether nix8s will uncordon it. Otherwise, run `kubectl uncordon {name}`."
            ),
        ),
    };
    Some(
        Problem::new(ProblemKind::Cordoned, format!("{name} is cordoned, and takes no new pods"), advice)
            .with_severity(severity),
    )
}
