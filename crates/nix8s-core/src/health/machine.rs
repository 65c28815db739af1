//! The status and the problems of one machine.

use std::time::Duration;

use super::Answer;
use super::Examination;
use super::MachineHealth;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::Status;
use super::disks;
use super::kubernetes;
use super::problem::quote_argument;
use super::problem::quote_text;
use super::silence::explain_silence;
use super::silence::format_address;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::unit::Unit;
use crate::model::unit::is_ignored;
use crate::state::observed::SshReachability;
use crate::state::roster::Standing;
use crate::state::vitals::DiskUse;
use crate::state::vitals::NodeCondition;
use crate::state::vitals::NodeVitals;
use crate::state::vitals::Vitals;

pub(super) fn assess_machine(exam: &Examination<'_>, name: &MachineName) -> (MachineHealth, Vec<Problem>) {
    let (node, vitals) = (exam.find_node(name), exam.find_vitals(name));
    let (status, mut problems) = match vitals {
        Some(vitals) => (kubernetes::decide_status(exam, name, vitals), list_problems(exam, name, vitals)),
        None => assess_without_vitals(exam, name),
    };
    if status == Status::Ready {
        problems.extend(kubernetes::find_cordon(exam, name));
    }
    for problem in &mut problems {
        problem.machine = Some(name.clone());
        if is_caused_by_maintenance(problem.kind)
            && let Some(reason) = exam.find_maintenance(name)
        {
            (problem.severity, problem.advice) = (Severity::Notice, reason);
        }
    }
    if exam.find_standing(name) == Some(Standing::Lost) {
        for problem in &mut problems {
            problem.advice =
                format!("You have declared {name} lost. `nix8s apply` removes it from the cluster.");
        }
    }
    let quote_condition = |it: &NodeCondition| NodeCondition {
        kind: quote_text(&it.kind),
        status: quote_text(&it.status),
        reason: quote_text(&it.reason),
        message: quote_text(&it.message),
        since: it.since,
    };
    let disks = vitals.iter().flat_map(|vitals| &vitals.disks);
    let failed = vitals.into_iter().flat_map(|vitals| &vitals.units).filter(|unit| unit.is_failing());
    let health = MachineHealth {
        status,
        conditions: node.iter().flat_map(|node| &node.conditions).map(quote_condition).collect(),
        failed_units: failed.map(|unit| quote_text(&unit.name)).collect(),
        etcd: vitals.and_then(|vitals| vitals.etcd),
        disks: disks.map(|disk| DiskUse { path: quote_text(&disk.path), ..disk.clone() }).collect(),
        resources: vitals.map(|vitals| vitals.resources),
        holds_address: vitals.is_some_and(|vitals| vitals.holds_address == Some(true)),
        certificates_end: vitals.and_then(|vitals| vitals.find_first_expiry(exam.checkup.at)),
    };
    (health, problems)
}

/// Whether a reboot or a restart of Kubernetes causes this kind of problem for a while.
fn is_caused_by_maintenance(kind: ProblemKind) -> bool {
    use ProblemKind::*;
    [
        Unreachable,
        NoReport,
        WrongSystem,
        RuntimeStopped,
        KubeletStopped,
        EtcdMemberUnhealthy,
        ApiServerUnready,
        NodeNotReady,
    ]
    .contains(&kind)
}

fn assess_without_vitals(exam: &Examination<'_>, name: &MachineName) -> (Status, Vec<Problem>) {
    let node = exam.find_node(name);
    let (status, problem) = match (&exam.checkup.machines[name], exam.cluster.machines.get(name)) {
        (Answer::Reported(_), _) => {
            let cause =
                format!("{name} does not run its installed system, but an installer or another system");
            let advice = "Remove the installation medium, and boot the machine from its disk. If the disk is empty, `nix8s plan` \
                          shows how to install the machine again.";
            (Status::NotReady, Problem::new(ProblemKind::WrongSystem, cause, advice))
        }
        (Answer::Late(limit), _) if node.is_some_and(NodeVitals::is_ready) => {
            let cause = format!(
                "{name} has not answered over SSH within {}, although its Node is Ready",
                format_limit(*limit)
            );
            let advice = "The machine is slow, or has just lost its power or its network, which Kubernetes notices within a minute. \
                          `nix8s status --timeout 20s` waits longer.";
            (Status::Unknown, Problem::new(ProblemKind::NoReport, cause, advice))
        }
        (Answer::Late(_) | Answer::Failed { reach: SshReachability::TimedOut, .. }, _) => {
            (Status::Unreachable, report_unreachable(exam, name))
        }
        (Answer::Failed { reach, why }, Some(machine)) => {
            let (cause, advice) = explain_silence(machine, reach, why.as_deref());
            match reach {
                SshReachability::Refused | SshReachability::Locked => {
                    (Status::Unreachable, Problem::new(ProblemKind::Unreachable, cause, advice))
                }
                _ => (Status::Unknown, Problem::new(ProblemKind::NoReport, cause, advice)),
            }
        }
        (Answer::NotAsked | Answer::Failed { .. }, _) => {
            let problem = kubernetes::find_node_problem(exam, name);
            let status = match (exam.api(), &problem) {
                (None, _) => Status::Unknown,
                (Some(_), None) => Status::Ready,
                (Some(_), Some(_)) => Status::NotReady,
            };
            return (status, problem.into_iter().collect());
        }
    };
    let effects = node.filter(|node| !node.is_ready()).map(|_| "its Node is not Ready".to_owned());
    (status, vec![Problem { effects: effects.into_iter().collect(), ..problem }])
}

fn format_limit(limit: Duration) -> String {
    format!("{} s", limit.as_millis().div_ceil(1000))
}

fn report_unreachable(exam: &Examination<'_>, name: &MachineName) -> Problem {
    let machine = exam.cluster.machines.get(name);
    let at = machine.map(|machine| format!(" at {}", format_address(machine))).unwrap_or_default();
    if exam.find_node(name).is_some_and(NodeVitals::is_ready) {
        let cause = format!("{name} does not answer{at}, although its Node is still Ready");
        let advice = "Check the machine's power and network. If its Node stays Ready for more than a minute, a firewall blocks SSH \
                      from this computer.";
        return Problem::new(ProblemKind::Unreachable, cause, advice);
    }
    let repair = match machine.is_some_and(|machine| machine.power.is_some()) {
        true => {
            "`nix8s apply` switches the machine on. If that fails, check its power supply and its network cable."
        }
        false => "Switch the machine on, or check its network cable. It rejoins the cluster by itself.",
    };
    // `node replace` needs a quorum, and the problem of the quorum has the advice for that case.
    let replace = match exam.is_api_working {
        true => format!(
            " If the machine is gone for good, run `nix8s node delete --lost {name}`, or `nix8s node replace {name}` for new hardware."
        ),
        false => String::new(),
    };
    let cause = format!("{name} does not answer{at}: it has no power or no network");
    Problem::new(ProblemKind::Unreachable, cause, format!("{repair}{replace}"))
}

fn list_problems(exam: &Examination<'_>, name: &MachineName, vitals: &Vitals) -> Vec<Problem> {
    let mut problems = disks::list_disk_problems(exam, name, vitals);
    let mut symptoms: Vec<Problem> = Vec::new();
    if exam.find_role(name) != Role::None {
        symptoms.extend(kubernetes::find_first_problem(exam, name, vitals));
        let mut pressure = kubernetes::list_pressure_problems(exam, name);
        if let Some(full) = problems.iter_mut().find(|problem| problem.kind == ProblemKind::DiskFull)
            && let Some(at) = pressure.iter().position(|(condition, _)| *condition == "DiskPressure")
        {
            full.effects.push("the kubelet evicts pods (DiskPressure)".to_owned());
            pressure.remove(at);
        }
        problems.extend(pressure.into_iter().map(|(_, problem)| problem));
    }
    symptoms.extend(find_unit_problem(exam, name, vitals));
    match problems.iter_mut().find(|problem| disks::stops_writes(problem)) {
        Some(cause) => cause.effects.extend(symptoms.into_iter().map(|symptom| symptom.cause)),
        None => problems.extend(symptoms),
    }
    problems.extend(find_firewall_problem(exam, name, vitals));
    problems
}

fn find_firewall_problem(exam: &Examination<'_>, name: &MachineName, vitals: &Vitals) -> Option<Problem> {
    let unit = vitals
        .unloaded_firewall
        .as_deref()
        .filter(|unit| !is_ignored(&exam.cluster.gates.ignore_units, unit))?;
    let unit = quote_argument(unit);
    let advice = format!(
        "Load the rules with {}. If that fails, `nix8s logs {name} --unit {unit}` shows the rule to correct.",
        exam.suggest_command(name, &format!("systemctl restart {unit}"))
    );
    let cause = format!("the firewall of {name} is not loaded, so all of its ports are open");
    Some(Problem::new(ProblemKind::FirewallNotLoaded, cause, advice))
}

/// Reports the failed units that no other problem covers.
fn find_unit_problem(exam: &Examination<'_>, name: &MachineName, vitals: &Vitals) -> Option<Problem> {
    let is_covered = |unit: &Unit| {
        let is_for_disk = unit.name.ends_with(".mount") || unit.name.starts_with("systemd-fsck@");
        kubernetes::runs_kubernetes(unit) && exam.find_role(name) != Role::None
            || vitals.unloaded_firewall.as_ref() == Some(&unit.name)
            || is_for_disk && !vitals.unmounted.is_empty()
            || super::api::list_address_units(exam.cluster).contains(&unit.name.as_str())
            || is_ignored(&exam.cluster.gates.ignore_units, &unit.name)
    };
    let failed: Vec<&Unit> =
        vitals.units.iter().filter(|unit| unit.is_failing() && !is_covered(unit)).collect();
    let first = quote_argument(&failed.first()?.name);
    let names = quote_text(&crate::model::List::new(failed.iter().map(|unit| &unit.name)).to_string());
    let cause = match failed.len() {
        1 => format!("the unit {names} has failed on {name}"),
        count => format!("{count} units have failed on {name}: {names}"),
    };
    let advice = format!(
        "Read `nix8s logs {name} --unit {first}`, fix the cause, and run {}. If a unit may fail, add it to `gates.ignoreUnits`.",
        exam.suggest_command(name, &format!("systemctl restart {first}"))
    );
    Some(Problem::new(ProblemKind::UnitFailed, cause, advice))
}
