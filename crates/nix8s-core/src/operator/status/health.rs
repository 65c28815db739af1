//! The conditions that render the health record. They have no advice, which names commands for a terminal.

use super::super::condition::Finding;
use super::super::condition::Truth;
use super::ClusterObservation;
use crate::health::Health;
use crate::health::Severity;
use crate::health::Status;

/// The type of the condition that summarises the health record.
pub const HEALTHY: &str = "Healthy";

/// Whether the record says that a machine is down.
pub(super) fn is_known_as_unready(seen: &ClusterObservation, name: &str) -> bool {
    let machine =
        seen.health.as_ref().zip(name.parse().ok()).and_then(|(health, name)| health.machines.get(&name));
    machine.is_some_and(|machine| matches!(machine.status, Status::NotReady | Status::Unreachable))
}

/// Computes the condition `Available`: whether an API server answers.
pub(super) fn assess_availability(seen: &ClusterObservation) -> Finding {
    let Some(health) = &seen.health else {
        return Finding::new("Available", Truth::Unknown, "NotCheckedYet", "");
    };
    match health.is_api_up {
        Some(true) => Finding::new("Available", true, "Available", ""),
        Some(false) if !has_lost_control_planes(health) => {
            Finding::new("Available", false, "ApiUnreachable", describe_problems(health, Severity::Notice))
        }
        Some(false) => {
            Finding::new("Available", false, "NoMajority", describe_problems(health, Severity::Notice))
        }
        None => Finding::new("Available", false, "NoMajority", "No control plane has joined yet."),
    }
}

fn has_lost_control_planes(health: &Health) -> bool {
    health.etcd.map_or_else(|| health.count_machines(Status::Unreachable) > 0, |etcd| !etcd.has_quorum)
}

/// Computes the condition `Healthy`.
pub(super) fn assess_health(seen: &ClusterObservation) -> Finding {
    let Some(health) = seen.health.as_ref().filter(|health| !health.machines.is_empty()) else {
        return Finding::new(HEALTHY, Truth::Unknown, "NotCheckedYet", "");
    };
    let reason = match health.problems.first().map(|worst| worst.severity) {
        _ if health.is_healthy() => return Finding::new(HEALTHY, true, "Healthy", ""),
        Some(Severity::Critical) => "Unhealthy",
        Some(Severity::Warning) => "AtRisk",
        Some(Severity::Notice) | None => "NotInService",
    };
    Finding::new(HEALTHY, false, reason, describe_problems(health, Severity::Notice))
}

/// Describes the critical problems, if there are any.
pub(super) fn describe_outage(seen: &ClusterObservation) -> Option<String> {
    Some(describe_problems(seen.health.as_ref()?, Severity::Critical)).filter(|text| !text.is_empty())
}

fn describe_problems(health: &Health, mildest: Severity) -> String {
    let problems = health.problems.iter().filter(|problem| problem.severity <= mildest);
    problems.map(|problem| problem.describe()).collect::<Vec<_>>().join(" ")
}
