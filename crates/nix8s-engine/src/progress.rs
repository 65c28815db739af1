//! Progress messages of a run: one stream for text, live lines and JSON.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::event::Failure;

use crate::ending::Ending;

/// A progress message of a run.
#[derive(Debug, Clone)]
pub enum Progress {
    /// An observation takes a while.
    Observing {
        /// The observed cluster.
        cluster: ClusterName,
        /// What the observation is doing.
        activity: Activity,
    },
    /// An observation has led to a plan, which is carried out now.
    CycleBegan {
        /// The number of the cycle, from 1.
        cycle: u32,
        /// The plan.
        plan: Arc<Plan>,
    },
    /// A step started.
    StepStarted {
        /// When it started.
        at: Timestamp,
        /// The step.
        step: Arc<Step>,
        /// What the step is doing at the moment. The step updates this value while it runs.
        phase: StepPhase,
    },
    /// A running step has become blocked, or its obstacle has changed.
    StepHeld {
        /// When it was reported.
        at: Timestamp,
        /// The step.
        step: Arc<Step>,
        /// The obstacle, for display.
        why: String,
    },
    /// A step is still running. This message is repeated every minute.
    StepRunning {
        /// When it was reported.
        at: Timestamp,
        /// The step.
        step: Arc<Step>,
        /// When the step started.
        since: Timestamp,
    },
    /// A step succeeded.
    StepDone {
        /// When it ended.
        at: Timestamp,
        /// The step.
        step: Arc<Step>,
        /// How long it took, in milliseconds.
        took_ms: u64,
        /// A note about the result.
        note: Option<String>,
    },
    /// A step failed.
    StepFailed {
        /// When it ended.
        at: Timestamp,
        /// The step.
        step: Arc<Step>,
        /// The failure.
        failure: Failure,
    },
    /// A step was not started.
    StepSkipped {
        /// The step.
        step: Arc<Step>,
        /// The reason, for display.
        why: String,
    },
    /// There is nothing to do now; the cluster is observed again later.
    Waiting {
        /// The waits.
        waits: Arc<Vec<Wait>>,
        /// The time of the next observation.
        until: Timestamp,
    },
    /// The loop of `nix8s run` pauses at the point where `apply` would have ended.
    Rested {
        /// The ending that `apply` would have had.
        ending: Ending,
        /// The time of the next observation, unless the loop is woken before.
        until: Timestamp,
    },
    /// A problem that the user should know about and that stops nothing.
    Warning {
        /// The message.
        text: String,
    },
    /// The run ended.
    Ended {
        /// How the run ended.
        ending: Ending,
    },
}

tokio::task_local! {
    /// The phase of the step that is being polled.
    static PHASE: StepPhase;
}

/// What a running step is doing, such as "building its system". Phases are only for display, and are not recorded.
#[derive(Debug, Clone, Default)]
pub struct StepPhase(Arc<Mutex<String>>);

impl StepPhase {
    /// The present phase, which is empty if the step has named none.
    pub fn read(&self) -> String {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Runs a step, whose calls of [`Self::enter`] then change this phase.
    pub(crate) fn attach_to<F: Future>(self, step: F) -> impl Future<Output = F::Output> {
        PHASE.scope(self, step)
    }

    /// Sets the phase of the calling step. Outside of a step, nothing happens.
    pub(crate) fn enter(text: &str) {
        let _ = PHASE
            .try_with(|phase| text.clone_into(&mut phase.0.lock().unwrap_or_else(PoisonError::into_inner)));
    }
}

/// The slow parts of an observation.
#[derive(Debug, Clone)]
pub enum Activity {
    /// Some machines have not answered within two seconds.
    Probing {
        /// Those machines.
        silent: Vec<MachineName>,
    },
    /// The systems of some new machines were left out, because the machines do not answer.
    Postponed {
        /// The number of those machines.
        machines: usize,
    },
    /// Nix is evaluating systems.
    Evaluating {
        /// The number of finished systems.
        done: usize,
        /// The number of systems that could not be reused.
        total: usize,
        /// The time since the evaluation began.
        elapsed: Duration,
    },
}

/// Receives the progress messages of a run.
pub trait Observer: Send {
    /// Receives one message. Must not block for long: the run waits.
    fn on_progress(&mut self, progress: &Progress);
}

/// Ignores all messages.
#[derive(Debug)]
pub struct SilentObserver;

impl Observer for SilentObserver {
    fn on_progress(&mut self, _progress: &Progress) {}
}

impl<F: FnMut(&Progress) + Send> Observer for F {
    fn on_progress(&mut self, progress: &Progress) {
        self(progress);
    }
}
