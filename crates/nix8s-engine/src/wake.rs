//! Wakes a paused loop: something outside has changed, so it should not wait for the interval.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The number of wake-up requests of each kind so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct WakeCounts {
    observations: u64,
    reloads: u64,
}

/// The sender of wake-up requests, which outlives the loops that it wakes.
#[derive(Debug, Clone)]
pub struct WakeSender(watch::Sender<WakeCounts>, watch::Sender<Touches>);

/// How often something that a user's reconciler watches has changed, by the name of the reconciler.
pub type Touches = BTreeMap<String, u64>;

/// The receiver of wake-up requests, which gets only the requests made after its creation.
#[derive(Debug, Clone)]
pub struct Wake {
    calls: watch::Receiver<WakeCounts>,
    reloads: u64,
    touches: watch::Receiver<Touches>,
}

impl WakeSender {
    /// A sender without a receiver.
    pub fn new() -> Self {
        Self(watch::Sender::new(WakeCounts::default()), watch::Sender::new(Touches::new()))
    }

    /// Creates a receiver.
    pub fn subscribe(&self) -> Wake {
        let mut calls = self.0.subscribe();
        let reloads = calls.borrow_and_update().reloads;
        Wake { calls, reloads, touches: self.1.subscribe() }
    }

    /// Reports a change that this user's reconciler watches.
    pub fn report_watched_change(&self, reconciler: &str) {
        self.1.send_modify(|touches| *touches.entry(reconciler.to_owned()).or_default() += 1);
    }

    /// Asks for another observation.
    pub fn request_observation(&self) {
        self.0.send_modify(|calls| calls.observations += 1);
    }

    /// Reports that the configuration changed: loops start again with the new one.
    pub fn request_reload(&self) {
        self.0.send_modify(|calls| calls.reloads += 1);
    }
}

impl Default for WakeSender {
    fn default() -> Self {
        Self::new()
    }
}

impl Wake {
    /// Whether the configuration has changed since this receiver was created.
    pub fn is_reload_requested(&self) -> bool {
        self.calls.borrow().reloads != self.reloads
    }

    /// The changes that users' reconcilers watch.
    pub fn touches(&self) -> watch::Receiver<Touches> {
        self.touches.clone()
    }

    /// Waits for a wake-up request that was not received yet; forever if the sender is gone. Cancel-safe.
    pub async fn wait_for_request(&mut self) {
        if self.calls.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_call_wakes_once_and_a_reload_stays() {
        let caller = WakeSender::new();
        caller.request_reload();
        let mut wake = caller.subscribe();
        assert!(!wake.is_reload_requested(), "that was before");
        assert_eq!(wake.wait_for_request().now_or_never(), None);
        caller.request_observation();
        caller.request_reload();
        assert_eq!(wake.wait_for_request().now_or_never(), Some(()));
        assert_eq!(wake.wait_for_request().now_or_never(), None);
        assert!(wake.is_reload_requested());
        drop(caller);
        assert_eq!(wake.wait_for_request().now_or_never(), None);
    }
}
