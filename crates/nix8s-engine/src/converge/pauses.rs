//! What a run does between its steps: it pauses, with or without the Lease, or ends.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;

use super::Run;
use super::patience::Patience;
use super::patience::choose_ending_after_waits;
use super::patience::compute_next_observation;
use super::patience::decide_patience;
use super::patience::is_rollout_under_way;
use super::patience::schedule_early_observation;
use super::patience::to_signed_duration;
use crate::ending::Ending;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::stop::Level;
use crate::stop::Stop;

impl Run<'_> {
    /// Pauses until the time is over, or the run is stopped or woken. The Lease is released, unless a rollout is under way.
    pub(super) async fn pause(&mut self, pause: Duration, stop: &mut Stop) -> Option<Ending> {
        let waits = self.plan.as_deref().map_or(&[][..], |plan| &plan.waits);
        let idle =
            self.worked.map(|at| self.world.ports.clock.now().duration_since(at).unsigned_abs() + pause);
        if !idle
            .is_some_and(|idle| is_rollout_under_way(waits, idle, self.world.cluster.gates.workloads.timeout))
        {
            self.claim.release(&self.world).await;
        }
        let called = async {
            match &mut self.wake {
                Some(wake) => wake.wait_for_request().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = stop.wait_for_level(Level::AfterRunning) => Some(Ending::Interrupted),
            () = called => None,
            () = self.world.sleep(pause) => None,
        }
    }

    /// Whether to back off before running this plan: it repeats the steps of the previous plan, which changed nothing, and was not
    /// delayed yet.
    pub(super) fn should_back_off(&mut self, before: Option<&Plan>, plan: &Plan) -> bool {
        if before.is_none_or(|before| before.steps != plan.steps) {
            self.repeats = 0;
            self.is_held_back = false;
        } else {
            self.is_held_back = !self.is_held_back;
        }
        self.is_held_back
    }

    /// Pauses before the next observation: twice as long each time, up to the interval.
    pub(super) async fn back_off(&mut self, stop: &mut Stop) -> Option<Ending> {
        let interval = self.world.cluster.reconciler.interval;
        let pause = Duration::from_secs(1 << self.repeats.min(10)).min(interval);
        self.repeats += 1;
        self.pause(pause, stop).await
    }

    /// Handles a plan without steps: ends the run, or pauses until another observation can help.
    pub(super) async fn wait_or_end(
        &mut self,
        plan: &Plan,
        probed: Timestamp,
        now: Timestamp,
        stop: &mut Stop,
        hear: &mut dyn Observer,
    ) -> Option<Ending> {
        let waits: Vec<(Option<MachineName>, Cause)> =
            plan.waits.iter().map(|wait| (wait.machine.clone(), wait.cause)).collect();
        // A platform may take longer to start than the run's patience allows, so a change in its reported state counts as
        // progress.
        let starts = |reason: &&Reason| matches!(reason, Reason::PlatformIsNotReady { .. });
        let platform = plan.waits.iter().filter_map(|wait| wait.reason.as_ref()).find(starts).cloned();
        if waits != self.waited || platform != self.platform {
            (self.waited, self.platform) = (waits, platform);
            self.moved = now;
        }
        let settings = &self.world.cluster.reconciler;
        let mut limit = decide_patience(&plan.waits, settings.interval, self.patience)
            .allow_for_workloads(&plan.waits, self.world.cluster.gates.workloads.timeout);
        if self.report.done > 0 {
            limit = limit.allow_for_new_kinds(&plan.waits);
        }
        match limit {
            Patience::NoneLeft => {
                let waits = plan.waits.iter().filter(|wait| wait.cause == Cause::NotNamed).cloned();
                let waits: Vec<Wait> = waits.collect();
                return Some(if waits.is_empty() { Ending::Converged } else { Ending::InPart { waits } });
            }
            Patience::For(limit) if now.duration_since(self.moved) >= to_signed_duration(limit) => {
                return Some(choose_ending_after_waits(plan.waits.clone()));
            }
            Patience::For(_) | Patience::UntilTimeout => {}
        }
        if now >= self.deadline {
            return Some(Ending::TimedOut { waits: plan.waits.clone() });
        }
        let until = compute_next_observation(&plan.waits, now, settings.interval).min(self.deadline);
        let until = schedule_early_observation(&plan.waits, self.moved, probed, now)
            .map_or(until, |at| at.min(until));
        hear.on_progress(&Progress::Waiting { waits: Arc::new(plan.waits.clone()), until });
        self.pause(Duration::try_from(until.duration_since(now)).unwrap_or_default(), stop).await
    }
}
