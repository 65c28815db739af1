//! How long a run waits when there is nothing to do, and when it observes the cluster again.

use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;

use crate::ending::Ending;
use crate::execute::WINDOW_MIN;

/// The shortest pause between two observations, whatever the waits say: a plan that cannot progress must not busy-loop.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The shortest pause between two observations while a machine is expected. No machine boots faster.
const MACHINE_POLL_MIN: SignedDuration = SignedDuration::from_secs(2);

/// The ending of a run that has stopped waiting.
pub(super) fn choose_ending_after_waits(waits: Vec<Wait>) -> Ending {
    let needs_permit = waits.iter().any(|wait| wait.cause.resolved_by() == ResolvedBy::Approval);
    let outside = waits.iter().any(|wait| wait.cause.resolved_by() == ResolvedBy::Outside);
    if needs_permit && !outside { Ending::NeedsApproval { waits } } else { Ending::WaitsOutside { waits } }
}

/// How long a run keeps waiting while nothing changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// There is nothing to wait for.
    NoneLeft,
    /// The run waits this long after the last change.
    For(Duration),
    /// The run waits until its own timeout, because something is due at a known time.
    UntilTimeout,
}

impl Patience {
    /// Extends the limit while a rollout waits for workloads, which have a time limit of their own.
    pub(super) fn allow_for_workloads(self, waits: &[Wait], timeout: Duration) -> Self {
        match self {
            Self::For(limit) if waits.iter().any(|wait| wait.cause == Cause::Workloads) => {
                Self::For(limit.max(timeout))
            }
            Self::For(_) | Self::NoneLeft | Self::UntilTimeout => self,
        }
    }

    /// Extends the limit to a minute for a resource kind that no chart defines: an operator that has just started may still create
    /// its CRDs.
    pub(super) fn allow_for_new_kinds(self, waits: &[Wait]) -> Self {
        let lacks_kind =
            waits.iter().any(|wait| matches!(wait.reason, Some(Reason::KindIsNotProvided { .. })));
        match self {
            Self::For(limit) if lacks_kind => Self::For(limit.max(Duration::from_secs(60))),
            Self::For(_) | Self::NoneLeft | Self::UntilTimeout => self,
        }
    }
}

/// Decides how long the run keeps waiting for these waits to end.
pub(super) fn decide_patience(waits: &[Wait], interval: Duration, patience: Duration) -> Patience {
    // A wait that concerns the whole cluster blocks everything else.
    let blocks_all = |wait: &Wait| {
        let is_for_all =
            matches!(wait.cause, Cause::NoSystem | Cause::OtherCluster) && wait.machine.is_none();
        is_for_all || matches!(wait.cause, Cause::LostData | Cause::Unfinished)
    };
    if waits.iter().any(blocks_all) {
        return Patience::For(Duration::ZERO);
    }
    let mut longest = Patience::NoneLeft;
    for wait in waits {
        let limit = match (wait.cause.resolved_by(), wait.until) {
            (ResolvedBy::Info, _) => continue,
            // A maintenance window may be days away, and the loop must keep repairing meanwhile.
            _ if wait.cause == Cause::Window => Duration::ZERO,
            (ResolvedBy::Time, Some(_)) => return Patience::UntilTimeout,
            // This wait depends on earlier steps, whose own waits set the limit. Two intervals are the fallback if no such wait is
            // listed.
            (ResolvedBy::Time, None) => interval * 2,
            (ResolvedBy::Approval, _) => Duration::ZERO,
            (ResolvedBy::Outside, _) if depends_on_machine_waits(wait) => Duration::ZERO,
            (ResolvedBy::Outside, _) if resolves_itself(wait.cause) => patience,
            (ResolvedBy::Outside, _) => Duration::ZERO,
        };
        longest = match longest {
            Patience::For(before) => Patience::For(before.max(limit)),
            Patience::NoneLeft | Patience::UntilTimeout => Patience::For(limit),
        };
    }
    longest
}

/// Whether the cluster only waits for machines that have waits of their own. Those waits set the limit: a machine that is
/// booting is worth waiting for, and a machine with an unknown host key is not.
fn depends_on_machine_waits(wait: &Wait) -> bool {
    matches!(wait.reason, Some(Reason::NotAllWereSeen { .. } | Reason::HoldersAreSilent { .. }))
}

/// Whether a cause may go away without the user: machines boot, and networks recover. `apply` does not wait for causes that need
/// the user.
fn resolves_itself(cause: Cause) -> bool {
    match cause {
        Cause::Silent
        | Cause::NotThereYet
        | Cause::Unknown
        | Cause::NotReady
        | Cause::NoPodNetwork
        | Cause::ChangedElsewhere
        | Cause::WrongClock => true,
        Cause::LaterVersion
        | Cause::ForeignNode
        | Cause::Skipped
        | Cause::Tombstone
        | Cause::AsAsked
        | Cause::WrongKey
        | Cause::NeedsErase
        | Cause::NotOurMachine
        | Cause::WrongSystem
        | Cause::WrongHardware
        | Cause::BackOff
        | Cause::GivenUp
        | Cause::Earlier
        | Cause::Unavailable
        | Cause::Pause
        | Cause::Workloads
        | Cause::Quorum
        | Cause::Halted
        | Cause::FailedSystem
        | Cause::NeedsApproval
        | Cause::NoSystem
        | Cause::Refused
        | Cause::OtherCluster
        | Cause::VersionSkew
        | Cause::NotNamed
        | Cause::DiskFull
        | Cause::Unfinished
        | Cause::Window
        | Cause::ShutDown
        | Cause::LostData => false,
    }
}

/// How long a run keeps the Lease after its last step, for a retry or for a member that starts. A longer wait may need a person.
const LEASE_IDLE_MAX: Duration = Duration::from_secs(120);

/// Whether a run that will have taken no step for the time `idle` is still in its rollout, and keeps the Lease.
pub(super) fn is_rollout_under_way(waits: &[Wait], idle: Duration, workload_timeout: Duration) -> bool {
    let has = |cause| waits.iter().any(|wait| wait.cause == cause);
    let syncs = |wait: &Wait| {
        matches!(wait.reason, Some(Reason::IsBehindOnVolume { .. } | Reason::CopyIsSyncing { .. }))
    };
    let recovers = has(Cause::Workloads) || waits.iter().any(syncs);
    let is_brief = idle < LEASE_IDLE_MAX && !has(Cause::Window) && !has(Cause::ChangedElsewhere);
    has(Cause::Pause) || is_brief || (recovers && idle < workload_timeout + LEASE_IDLE_MAX)
}

/// Converts a duration for arithmetic with timestamps, saturating on overflow.
pub(super) fn to_signed_duration(duration: Duration) -> SignedDuration {
    SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX)
}

/// When to observe again while machines are expected: soon after the last change, then less and less often, so that
/// observing takes at most half of the time. `None` if no machine is expected, or its time is known.
pub(super) fn schedule_early_observation(
    waits: &[Wait],
    moved: Timestamp,
    probed: Timestamp,
    now: Timestamp,
) -> Option<Timestamp> {
    let comes =
        |wait: &Wait| (wait.until.is_none() && resolves_itself(wait.cause)) || awaits_starting_node(wait);
    // A rollout waits for workloads after every machine, so a late observation would add up.
    let is_rollout = waits.iter().any(|wait| wait.cause == Cause::Workloads);
    let share = now.duration_since(moved) / if is_rollout { 10 } else { 2 };
    let pause = share.max(now.duration_since(probed)).max(MACHINE_POLL_MIN);
    (is_rollout || waits.iter().any(comes)).then(|| now + pause)
}

/// Whether the wait ends as soon as a node is Ready or an etcd member is healthy. After a join, that takes seconds.
fn awaits_starting_node(wait: &Wait) -> bool {
    matches!(
        wait.reason,
        Some(
            Reason::NodeStarts { .. }
                | Reason::MayRecover { .. }
                | Reason::MembersAreIll { .. }
                | Reason::NoControlPlaneToJoin { .. }
        )
    )
}

/// When to observe again: after the interval, or when the earliest wait ends, whichever is first. The interval is
/// ignored only if every wait has a known end.
pub(super) fn compute_next_observation(waits: &[Wait], now: Timestamp, interval: Duration) -> Timestamp {
    let open = |wait: &&Wait| wait.cause.resolved_by() != ResolvedBy::Info;
    let earliest = waits.iter().filter(open).filter_map(|wait| wait.until).min();
    let all_timed = waits.iter().filter(open).all(|wait| wait.until.is_some() && wait.cause != Cause::Window);
    let at = match earliest {
        Some(until) if all_timed => until,
        Some(until) => until.min(now + interval),
        None => now + interval,
    };
    at.max(now + PAUSE_MIN)
}

/// The limit up to which the size of a fleet lengthens the window for starting steps. Installing a thousand machines takes a day.
const WINDOW_LARGE_MAX: Duration = Duration::from_secs(3600);

/// How much each machine may lengthen the window. Five installations at once take about a minute for each machine, so the window stays
/// near a twentieth of the run, and a large fleet is observed about as often as a small fleet.
const WINDOW_PER_MACHINE: Duration = Duration::from_secs(3);

/// Computes the window in which the steps of one plan may start. Observing a large fleet takes a while, and should take at most a
/// twentieth of a run. The window of a large fleet also grows with the run, so the first steps, such as the initialisation of the
/// cluster, do not wait for that window.
pub(super) fn compute_start_window(observation: Duration, run: Duration, machines: usize) -> Duration {
    let for_fleet = WINDOW_PER_MACHINE.saturating_mul(u32::try_from(machines).unwrap_or(u32::MAX));
    (observation * 20).max(for_fleet.min(run).min(WINDOW_LARGE_MAX)).max(WINDOW_MIN)
}

/// Whether carrying out a plan renews the run's patience. A BMC is asked again and again while its machine is silent.
pub(super) fn is_progress(plan: &Plan) -> bool {
    plan.steps.iter().any(|step| step.effect.kind() != EffectKind::CheckPower)
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::MachineName;

    use super::*;

    #[test]
    fn the_window_of_a_large_fleet_grows_with_the_run_up_to_an_hour() {
        let minutes = |run: u64, machines| {
            compute_start_window(Duration::from_secs(2), Duration::from_secs(run * 60), machines).as_secs()
                / 60
        };
        assert_eq!(
            [minutes(600, 100), minutes(0, 1000), minutes(20, 1000), minutes(600, 1000), minutes(600, 5000)],
            [5, 5, 20, 50, 60]
        );
    }

    #[test]
    fn a_node_that_has_just_joined_is_observed_again_within_seconds() {
        let (name, now): (MachineName, _) = ("cp2".parse().unwrap(), Timestamp::UNIX_EPOCH);
        let reason =
            Reason::MayRecover { name: name.clone(), why: nix8s_core::planner::plan::Purpose::NotReady };
        let wait = Wait::new(Some(name), reason, Some(now + Duration::from_secs(30)));
        assert_eq!(schedule_early_observation(&[wait], now, now, now), Some(now + MACHINE_POLL_MIN));
    }

    #[test]
    fn a_new_cluster_waits_for_a_booting_machine_and_not_for_an_unknown_host_key() {
        let name: MachineName = "cp1".parse().unwrap();
        let minutes = Duration::from_secs(600);
        let cluster = Wait::new(None, Reason::NotAllWereSeen { silent: [&name].into_iter().collect() }, None);
        let key = Reason::HostKeyUnknown { name: name.clone(), fingerprint: "SHA256:a".to_owned() };
        let mut waits = [cluster, Wait::new(Some(name), key, None)];
        assert_eq!(decide_patience(&waits, PAUSE_MIN, minutes), Patience::For(Duration::ZERO));
        waits[1].cause = Cause::NotThereYet;
        assert_eq!(decide_patience(&waits, PAUSE_MIN, minutes), Patience::For(minutes));
    }
}
