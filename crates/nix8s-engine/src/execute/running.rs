//! Watches the running steps: reports how long they have been running, and decides how long a stopped run waits for them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::OnStop;

use crate::progress::Observer;
use crate::progress::Progress;
use crate::stop::Level;

const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// How long a stopped run waits for a step that can be abandoned. Kubernetes kills a pod 30 seconds after SIGTERM by default.
const STOP_GRACE: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct RunningSteps {
    /// The steps by their index in the plan, each with its start time.
    steps: BTreeMap<usize, (Arc<Step>, Timestamp)>,
    next_report: Timestamp,
    grace_end: Option<Timestamp>,
}

impl RunningSteps {
    pub fn add(&mut self, index: usize, step: Arc<Step>, now: Timestamp) {
        if self.steps.is_empty() {
            self.next_report = now + REPORT_INTERVAL;
        }
        self.steps.insert(index, (step, now));
    }

    pub fn remove(&mut self, index: usize) {
        self.steps.remove(&index);
    }

    /// Reports long-running steps when a report is due. Returns the time until the next call, or `None` if the run abandons its
    /// steps now.
    pub fn report_and_schedule(
        &mut self,
        now: Timestamp,
        level: Level,
        observer: &mut dyn Observer,
    ) -> Option<Duration> {
        if now >= self.next_report {
            self.next_report = now + REPORT_INTERVAL;
            for (step, since) in self.steps.values().filter(|(_, since)| *since + REPORT_INTERVAL <= now) {
                observer.on_progress(&Progress::StepRunning {
                    at: now,
                    step: Arc::clone(step),
                    since: *since,
                });
            }
        }
        let mut wake = self.next_report;
        if level != Level::Go {
            let grace_end = *self.grace_end.get_or_insert(now + STOP_GRACE);
            if now < grace_end {
                wake = wake.min(grace_end);
            } else if self.steps.values().all(|(step, _)| step.effect.kind().row().on_stop == OnStop::Abandon)
            {
                return None;
            }
        }
        Some(wake.duration_since(now).unsigned_abs())
    }
}
