//! Simulated time. Without a pace, this is tokio's paused clock, which jumps ahead whenever no task can run.

mod paced;

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use nix8s_engine::port::Clock;
use tokio::time::Instant;

use crate::world::Ms;
use paced::Paced;

/// Virtual seconds per real second at pace 1: an installation takes five seconds, long enough to watch and to
/// interrupt.
pub const PACE: f64 = 60.0;

/// The simulated clock.
#[derive(Debug)]
pub struct SimClock {
    base: AtomicI64,
    start: Instant,
    paced: Option<Paced>,
}

impl SimClock {
    /// A clock that starts at `base`, inside a tokio runtime. Without a pace, the runtime's clock must be
    /// paused.
    pub fn new(base: Ms, pace: Option<f64>) -> Self {
        let paced = pace.map(|pace| Paced::new(PACE * pace.clamp(0.001, 1_000_000.0)));
        Self { base: base.into(), start: Instant::now(), paced }
    }

    /// The current time.
    pub fn now_ms(&self) -> Ms {
        let jumped = || (self.start.elapsed().as_secs_f64() * 1000.0).round() as Ms;
        self.base.load(Ordering::Relaxed) + self.paced.as_ref().map_or_else(jumped, Paced::elapsed)
    }

    /// Sets the clock ahead, without ending any wait.
    pub(crate) fn jump(&self, ms: Ms) {
        self.base.fetch_add(ms, Ordering::Relaxed);
    }

    /// Waits for a number of virtual milliseconds.
    pub async fn sleep_ms(&self, ms: Ms) {
        match &self.paced {
            Some(paced) => paced.sleep_ms(ms).await,
            None => tokio::time::sleep(Duration::from_secs_f64(ms.max(0) as f64 / 1000.0)).await,
        }
    }
}

#[async_trait]
impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_millisecond(self.now_ms()).unwrap_or(Timestamp::MAX)
    }

    async fn sleep(&self, duration: Duration) {
        self.sleep_ms(Ms::try_from(duration.as_millis()).unwrap_or(Ms::MAX / 2)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn virtual_time_jumps_when_nothing_runs() {
        let clock = SimClock::new(1000, None);
        clock.sleep(Duration::from_secs(3600)).await;
        assert_eq!(clock.now_ms(), 3_601_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pace_makes_a_minute_a_second() {
        let clock = SimClock::new(0, Some(1.0));
        let begun = Instant::now();
        clock.sleep_ms(180_000).await;
        assert_eq!((clock.now_ms(), begun.elapsed().as_secs()), (180_000, 3));
    }

    #[tokio::test]
    async fn a_computer_that_stalls_makes_nothing_time_out() {
        let clock = SimClock::new(0, Some(600.0));
        let work = async {
            for _ in 0..3 {
                clock.sleep_ms(1000).await;
                // Half an hour at this pace.
                std::thread::sleep(Duration::from_millis(50));
            }
        };
        tokio::select! {
            biased;
            () = clock.sleep_ms(60_000) => panic!("it timed out at {}", clock.now_ms()),
            () = work => assert_eq!(clock.now_ms(), 3000),
        }
    }

    /// A buffered stream does not poll its futures while its consumer works.
    #[tokio::test(start_paused = true)]
    async fn a_wait_that_is_not_polled_does_not_stop_the_others() {
        let clock = SimClock::new(0, Some(1.0));
        let mut early = std::pin::pin!(clock.sleep_ms(1000));
        tokio::select! {
            biased;
            () = &mut early => panic!("no time has passed"),
            () = std::future::ready(()) => {}
        }
        clock.sleep_ms(5000).await;
        early.await;
        assert_eq!(clock.now_ms(), 5000);
    }
}
