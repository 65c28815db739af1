//! Turns the problems of the health record into findings.

use super::Check;
use super::Finding;
use super::Verdict;
use crate::health::Health;
use crate::health::Problem;
use crate::health::ProblemKind;
use crate::health::Severity;

/// Adds a finding for each problem. It replaces the findings of the same check, which only see the symptom from this computer.
pub fn add_problems(health: &Health, findings: &mut Vec<Finding>) {
    let mut added = Vec::new();
    for (kind, finding) in
        health.problems.iter().filter_map(|problem| Some((problem.kind, convert_problem(problem)?)))
    {
        let explained: &[Check] = match kind {
            ProblemKind::ShutDown => &[Check::Ssh, Check::Port, Check::Kubeconfig],
            ProblemKind::QuorumLost => &[Check::Port, Check::Kubeconfig],
            _ => &[],
        };
        findings.retain(|other| other.verdict == Verdict::Ok || !explained.contains(&other.check));
        let is_reported = |other: &Finding| {
            other.check == finding.check && other.machine == finding.machine && other.verdict != Verdict::Ok
        };
        match finding.check {
            Check::Ssh if kind == ProblemKind::Unreachable => findings.retain(|other| !is_reported(other)),
            // `doctor` has waited longer for the machine, and has checked machines that are no members yet in the same way.
            Check::Ssh | Check::Procedure | Check::Kubeconfig if findings.iter().any(is_reported) => continue,
            Check::Port => {
                findings.retain(|other| other.check != Check::Port || other.verdict == Verdict::Ok);
            }
            Check::Space => {
                findings.retain(|other| other.check != Check::Space || other.machine != finding.machine);
            }
            _ => {}
        }
        added.push(finding);
    }
    findings.extend(added);
    if !health.machines.is_empty() && health.problems.is_empty() {
        findings.push(Finding::ok(Check::Health, "no member has a health problem"));
    }
}

fn convert_problem(problem: &Problem) -> Option<Finding> {
    use ProblemKind::*;
    let check = match problem.kind {
        // Each machine has its own finding.
        ClusterUnreachable | NotJoined => return None,
        Unreachable | NoReport => Check::Ssh,
        ProcedureUnfinished => Check::Procedure,
        DiskFull => Check::Space,
        CertificatesExpire | AuthorityExpires => Check::Certificates,
        EtcdMemberUnhealthy | QuorumLost | EtcdFull => Check::Etcd,
        ApiDown | AddressUnheld | ApiBlocked => Check::Port,
        KubeconfigInvalid => Check::Kubeconfig,
        BackupFailing => Check::Backup,
        ShutDown | WrongSystem | DiskNotMounted | DiskReadOnly | RuntimeStopped | KubeletStopped
        | ApiServerUnready | AddressConflict | NodeNotReady | NodePressure | NodeAgentDown | DnsDown
        | FirewallNotLoaded | UnitFailed | Cordoned => Check::Health,
    };
    let verdict = match (problem.severity, check) {
        // nix8s cannot work on a machine that is off, whatever the reason is.
        _ if matches!(problem.kind, ShutDown | Unreachable) => Verdict::Problem,
        (Severity::Notice, _) | (Severity::Warning, Check::Certificates | Check::Kubeconfig) => {
            Verdict::Warning
        }
        (Severity::Critical | Severity::Warning, _) => Verdict::Problem,
    };
    let text = problem.describe().trim_end_matches('.').to_owned();
    Some(Finding {
        check,
        machine: problem.machine.clone(),
        verdict,
        text,
        advice: Some(problem.advice.clone()),
    })
}
