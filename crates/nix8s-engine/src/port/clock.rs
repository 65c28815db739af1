//! The clock port: nothing else reads the time or sleeps.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;

/// Where time comes from: the system, or a simulation.
#[async_trait]
pub trait Clock: Send + Sync {
    /// The time now.
    fn now(&self) -> Timestamp;

    /// Waits. Cancel-safe: the future can simply be dropped.
    async fn sleep(&self, duration: Duration);
}
