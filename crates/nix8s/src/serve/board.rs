//! The state of the reconcile loop, built from its progress events and served by the HTTP routes.

use crate::report::waits::needs_user;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::planner::plan::Plan;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepResult {
    /// The step succeeded.
    Done,
    /// The step failed.
    Failed,
    /// The step was not started, because a step that it depends on has failed.
    Skipped,
}

/// The state of a reconcile loop.
#[derive(Debug, Clone)]
pub struct Board {
    /// The cluster's name.
    pub cluster: String,
    /// When the loop started.
    pub began: Timestamp,
    /// The time of the loop's last event.
    pub heard: Timestamp,
    /// The number of observations.
    pub observations: u64,
    /// The time of the last observation.
    pub probed: Option<Timestamp>,
    /// The `Ending` with which the loop last became idle, and since when that ending has been the same.
    pub rested: Option<(&'static str, Timestamp)>,
    /// When the cluster was last found to be converged.
    pub converged: Option<Timestamp>,
    /// The last plan.
    pub plan: Option<Arc<Plan>>,
    /// The number of steps in the last plan.
    pub steps: usize,
    /// The number of waits in the last plan, by cause.
    pub waits: BTreeMap<Cause, u64>,
    /// The number of steps so far, by kind and result.
    pub ended: BTreeMap<(&'static str, StepResult), u64>,
    /// The number of plans that would have broken a rule: bugs in nix8s.
    pub violations: u64,
    /// How often a changed configuration was read.
    pub reloads: u64,
    /// The error in the current configuration. The previous configuration is still in use.
    pub wrong: Option<String>,
    /// The liveness timeout: how long the loop may send no event. It is longer than any step may take.
    pub patience: Duration,
}

impl Board {
    /// The state of a loop that starts now.
    pub fn new(cluster: &str, now: Timestamp, patience: Duration) -> Self {
        Self {
            cluster: cluster.to_owned(),
            began: now,
            heard: now,
            observations: 0,
            probed: None,
            rested: None,
            converged: None,
            plan: None,
            steps: 0,
            waits: BTreeMap::new(),
            ended: BTreeMap::new(),
            violations: 0,
            reloads: 0,
            wrong: None,
            patience,
        }
    }

    /// Updates the state for an event of the loop.
    pub fn record_progress(&mut self, progress: &Progress, now: Timestamp) {
        self.heard = now;
        match progress {
            Progress::CycleBegan { plan, .. } => {
                self.observations += 1;
                self.probed = Some(now);
                self.plan = Some(Arc::clone(plan));
                self.steps = plan.steps.len();
                self.waits.clear();
                for wait in &plan.waits {
                    *self.waits.entry(wait.cause).or_default() += 1;
                }
            }
            Progress::StepDone { step, .. } => self.count_step(step.effect.kind(), StepResult::Done),
            Progress::StepFailed { step, .. } => self.count_step(step.effect.kind(), StepResult::Failed),
            Progress::StepSkipped { step, .. } => self.count_step(step.effect.kind(), StepResult::Skipped),
            Progress::Rested { ending, .. } => {
                let same = self.rested.filter(|(before, _)| *before == ending.as_str());
                self.rested = Some((ending.as_str(), same.map_or(now, |(_, since)| since)));
                match ending {
                    Ending::Converged => self.converged = Some(now),
                    Ending::Bug { .. } => self.violations += 1,
                    Ending::InPart { .. }
                    | Ending::NeedsApproval { .. }
                    | Ending::WaitsOutside { .. }
                    | Ending::TimedOut { .. }
                    | Ending::Outdated { .. }
                    | Ending::Interrupted
                    | Ending::Refused { .. } => {}
                }
            }
            Progress::StepStarted { .. }
            | Progress::StepHeld { .. }
            | Progress::Observing { .. }
            | Progress::StepRunning { .. }
            | Progress::Waiting { .. }
            | Progress::Warning { .. }
            | Progress::Ended { .. } => {}
        }
    }

    fn count_step(&mut self, kind: EffectKind, result: StepResult) {
        *self.ended.entry((kind.as_str(), result)).or_default() += 1;
    }

    /// The reason why the loop counts as dead, if there is one. Restarting the process helps.
    pub fn find_liveness_problem(&self, now: Timestamp) -> Option<String> {
        let silent = Duration::try_from(now.duration_since(self.heard)).unwrap_or_default();
        (silent > self.patience).then(|| {
            format!(
                "the control loop has not responded for {} s; the limit is {} s",
                silent.as_secs(),
                self.patience.as_secs()
            )
        })
    }

    /// The reason why the loop is not ready, if there is a reason. The user has to fix the cause.
    pub fn find_readiness_problem(&self) -> Option<String> {
        if let Some(wrong) = &self.wrong {
            return Some(format!("the new configuration is not in use: {wrong}"));
        }
        if self.probed.is_none() {
            return Some("the machines have not been checked yet".to_owned());
        }
        let broken = self.rested.is_some_and(|(how, _)| how == "bug");
        broken.then(|| "the plan would break a safety rule, so no steps are run".to_owned())
    }

    /// Whether everything was as configured at the last observation. The last ending alone is not enough, because the ending may
    /// be older than the observation.
    pub fn is_converged(&self) -> bool {
        let is_open = self.waits.keys().any(|cause| cause.resolved_by() != ResolvedBy::Info);
        self.steps == 0 && !is_open && self.rested.is_some_and(|(how, _)| how == "converged")
    }

    /// The number of waits that need user action.
    pub fn count_waits_for_user(&self) -> usize {
        let may_end_alone = |cause| matches!(cause, Cause::NotThereYet | Cause::Unknown);
        self.plan
            .iter()
            .flat_map(|plan| &plan.waits)
            .filter(|wait| needs_user(wait) && !may_end_alone(wait.cause))
            .count()
    }
}

/// A board that is shared between threads.
#[derive(Debug, Clone)]
pub struct SharedBoard(Arc<Mutex<Board>>);

impl SharedBoard {
    /// Shares a board.
    pub fn new(board: Board) -> Self {
        Self(Arc::new(Mutex::new(board)))
    }

    /// A copy of the current board.
    pub fn snapshot(&self) -> Board {
        self.lock().clone()
    }

    /// Changes the board.
    pub fn change<T>(&self, change: impl FnOnce(&mut Board) -> T) -> T {
        change(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Board> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Updates a board for each event of a loop, and passes the event on.
pub struct BoardObserver<'a> {
    /// The board.
    pub board: &'a SharedBoard,
    /// The next observer.
    pub also: &'a mut dyn Observer,
    /// Called after each observation, in real time even if the loop is simulated.
    pub probed: &'a mut (dyn FnMut(&Board) + Send),
}

impl Observer for BoardObserver<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        self.board.change(|board| board.record_progress(progress, Timestamp::now()));
        if let Progress::CycleBegan { .. } = progress {
            (self.probed)(&self.board.snapshot());
        }
        self.also.on_progress(progress);
    }
}
