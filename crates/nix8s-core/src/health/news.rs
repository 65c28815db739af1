//! Decides which changes of health are worth a notification.

use super::Health;
use super::Problem;
use super::ProblemKind;
use super::Severity;

/// The changes since the last notification.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct News {
    /// The problems that have not been reported yet.
    pub new: Vec<Problem>,
    /// The reported problems that are over.
    pub solved: Vec<Problem>,
}

/// Whether two records describe the same problem, whose wording may have changed.
pub fn is_same_problem(one: &Problem, other: &Problem) -> bool {
    one.kind == other.kind && one.machine == other.machine
}

/// Compares two consecutive records with the problems that have been reported. A change counts only if both records agree, so that
/// one lost packet causes no notification.
pub fn find_news(reported: &[Problem], [before, now]: [&Health; 2]) -> News {
    let is_alarm_in = |health: &Health, problem: &Problem| {
        health.list_alarms().any(|other| is_same_problem(problem, other))
    };
    let is_reported = |problem: &Problem| reported.iter().any(|other| is_same_problem(problem, other));
    let is_over_in = |health: &Health, problem: &Problem| {
        let is_judged = health.is_api_up != Some(false) || !needs_api(problem.kind);
        is_judged && !health.problems.iter().any(|it| may_hide(it, problem))
    };
    let is_over = |problem: &&Problem| is_over_in(before, problem) && is_over_in(now, problem);
    News {
        new: now
            .list_alarms()
            .filter(|problem| is_alarm_in(before, problem) && !is_reported(problem))
            .cloned()
            .collect(),
        solved: reported.iter().filter(is_over).cloned().collect(),
    }
}

/// Whether only a working API shows that this kind of problem is over.
fn needs_api(kind: ProblemKind) -> bool {
    use ProblemKind::*;
    (EtcdMemberUnhealthy..=DnsDown).contains(&kind) || kind == BackupFailing
}

/// Whether a reported problem may still exist as long as the current problem does. For example, a machine without power reports no
/// full disk, and that is no recovery.
fn may_hide(current: &Problem, reported: &Problem) -> bool {
    use ProblemKind::*;
    let is_about_same = current.machine == reported.machine;
    match current.kind {
        ShutDown | ProcedureUnfinished | ClusterUnreachable | QuorumLost | ApiDown => true,
        Unreachable | NoReport | WrongSystem => is_about_same,
        kind if kind == reported.kind => is_about_same,
        // The reported problem may have become a symptom.
        _ => {
            current.severity == Severity::Critical
                && current.machine.is_some()
                && (is_about_same && current.kind < reported.kind || reported.kind == DnsDown)
        }
    }
}
