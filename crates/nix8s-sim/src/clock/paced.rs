//! Simulated time at a fixed pace. The clock moves from one waiter's deadline to the next, and only while all tasks wait.
//! Otherwise a short stall of this computer would look like machines that do not answer for minutes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::sync::oneshot;

use crate::world::Ms;

/// A clock that runs faster than real time, while something waits for it.
#[derive(Debug, Clone)]
pub struct Paced(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Simulated milliseconds per real millisecond.
    scale: f64,
    state: Mutex<State>,
    /// Notified of a deadline before the time that the clock is moving to.
    earlier: Notify,
}

#[derive(Debug, Default)]
struct State {
    now: Ms,
    /// The time that the clock is moving to; `None` if no task moves it.
    next: Option<Ms>,
    waiters: BTreeMap<Ms, Vec<oneshot::Sender<()>>>,
}

impl Paced {
    /// A clock at zero, with `scale` simulated milliseconds per real millisecond.
    pub fn new(scale: f64) -> Self {
        Self(Arc::new(Shared { scale, state: Mutex::default(), earlier: Notify::new() }))
    }

    /// The simulated time since the clock was created.
    pub fn elapsed(&self) -> Ms {
        self.state().now
    }

    /// Waits for a number of simulated milliseconds.
    pub async fn sleep_ms(&self, ms: Ms) {
        let (wake, woken) = oneshot::channel();
        {
            let mut state = self.state();
            let deadline = state.now.saturating_add(ms.max(0));
            state.waiters.entry(deadline).or_default().push(wake);
            match state.next {
                Some(next) if deadline < next => self.0.earlier.notify_one(),
                Some(_) => {}
                None => {
                    state.next = Some(deadline);
                    // The clock runs in its own task, because a waiter may not be polled when its turn has come.
                    tokio::spawn(self.clone().run());
                }
            }
        }
        let _ = woken.await;
    }

    /// Moves the clock for as long as something waits.
    async fn run(self) {
        while let Some(step) = self.next_step() {
            tokio::select! {
                biased;
                () = self.0.earlier.notified() => continue,
                () = tokio::time::sleep(Duration::from_secs_f64(step as f64 / 1000.0 / self.0.scale)) => {}
            }
            let mut state = self.state();
            state.now += step;
            let now = state.now;
            let later = state.waiters.split_off(&(now + 1));
            for wake in std::mem::replace(&mut state.waiters, later).into_values().flatten() {
                let _ = wake.send(());
            }
        }
    }

    /// How far to move next: to the first deadline, but at most one real second, so that the time is current during long waits.
    fn next_step(&self) -> Option<Ms> {
        let mut state = self.state();
        while let Some(first) = state.waiters.first_entry()
            && first.get().iter().all(oneshot::Sender::is_closed)
        {
            first.remove();
        }
        // A timer takes at least one real millisecond. Deadlines within that millisecond share a step, which is at most one
        // simulated second.
        let (least, most) = (self.0.scale.clamp(1.0, 1000.0) as Ms, (self.0.scale * 1000.0) as Ms);
        let step = state.waiters.keys().next().map(|first| (first - state.now).clamp(least, most));
        state.next = step.map(|step| state.now + step);
        step
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
