//! Asks a run to stop: after the running steps, or immediately.

use tokio::sync::watch;

/// How urgently a run was asked to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The run was not asked to stop.
    Go,
    /// Start nothing new; running steps may finish (Ctrl-C once).
    AfterRunning,
    /// Drop everything (Ctrl-C twice). The next run resumes.
    Now,
}

/// The sender of a stop request.
#[derive(Debug)]
pub struct Stopper(watch::Sender<Level>);

/// The receiver of a stop request.
#[derive(Debug, Clone)]
pub struct Stop(watch::Receiver<Level>);

/// Creates a connected sender and receiver.
pub fn channel() -> (Stopper, Stop) {
    let (sender, receiver) = watch::channel(Level::Go);
    (Stopper(sender), Stop(receiver))
}

impl Stopper {
    /// Asks the run to stop after its running steps. A second call asks the run to stop immediately.
    pub fn request_stop(&self) {
        self.0.send_modify(|level| {
            *level = if *level == Level::Go { Level::AfterRunning } else { Level::Now };
        });
    }

    /// Whether the run has ended, so that nothing listens any more.
    pub fn is_abandoned(&self) -> bool {
        self.0.is_closed()
    }
}

impl Stop {
    /// A receiver that is never asked to stop.
    pub fn never() -> Self {
        channel().1
    }

    /// How urgently the run was asked to stop.
    pub fn level(&self) -> Level {
        *self.0.borrow()
    }

    /// Waits until the request reaches this level; forever if the sender is gone. Cancel-safe.
    pub async fn wait_for_level(&mut self, level: Level) {
        if self.0.wait_for(|now| *now >= level).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
