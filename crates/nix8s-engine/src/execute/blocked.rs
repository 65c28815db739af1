//! Reports the obstacle of a running step when the obstacle persists, and again when it changes.

use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;

use crate::progress::StepPhase;

/// A running step that is blocked.
pub struct BlockedStep {
    /// The step's index in the schedule.
    pub index: usize,
    /// The obstacle.
    pub why: String,
}

/// The sender through which steps report obstacles.
pub type Sender = mpsc::UnboundedSender<BlockedStep>;

/// Creates the obstacle channel for the steps of one plan.
pub fn channel() -> (Sender, mpsc::UnboundedReceiver<BlockedStep>) {
    mpsc::unbounded_channel()
}

/// Reports the obstacle that blocks one step, once the obstacle has persisted.
pub struct ObstacleReporter {
    index: usize,
    says: Sender,
    /// The current obstacle, and when it first appeared.
    since: Option<(String, Timestamp)>,
    /// The obstacle that was last reported.
    last_obstacle: Option<String>,
}

/// How long an obstacle must last before it is reported: pods take time to end, and nodes to become Ready.
const REPORT_DELAY: Duration = Duration::from_secs(30);

impl ObstacleReporter {
    /// Creates a reporter for a step that is not blocked yet.
    pub fn new(index: usize, says: Sender) -> Self {
        Self { index, says, since: None, last_obstacle: None }
    }

    /// Sets the current obstacle, and reports it once if it has persisted.
    pub fn set_obstacle(&mut self, why: &str, now: Timestamp) {
        StepPhase::enter(why);
        let since = match self.since.take() {
            Some((before, since)) if before == why => since,
            Some(_) | None => now,
        };
        let lasts = now.duration_since(since).unsigned_abs() >= REPORT_DELAY;
        if lasts && self.last_obstacle.as_deref() != Some(why) {
            self.last_obstacle = Some(why.to_owned());
            // The receiver is gone when the run is being stopped.
            let _ = self.says.send(BlockedStep { index: self.index, why: why.to_owned() });
        }
        self.since = Some((why.to_owned(), since));
    }
}
