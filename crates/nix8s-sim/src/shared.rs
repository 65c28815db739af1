//! The shared state of the ports: the world, the clock, the faults, the journal, and the moment of the
//! process's death.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use nix8s_engine::port::Store;
use tokio::sync::Notify;

use crate::clock::SimClock;
use crate::fault::CallFault;
use crate::fault::Faults;
use crate::journal::Journal;
use crate::world::Ms;
use crate::world::World;

/// How long a process works before another process gets the world. The Lease is renewed once in that time.
const TURN: Ms = 10_000;

/// The shared state of the ports.
pub struct Shared {
    pub(crate) clock: Arc<SimClock>,
    world: Mutex<World>,
    faults: Mutex<Faults>,
    journal: Option<Mutex<Journal>>,
    store: Mutex<Option<Arc<dyn Store>>>,
    life: Mutex<ProcessState>,
    died: Notify,
}

/// How the process that uses the ports is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    /// The process is not killed.
    Never,
    /// The ports stop answering at the kill point with this number. Each call has two kill points: before and after its effect.
    Silent(u64),
    /// The process kills itself (SIGKILL) at the kill point with this number.
    Kill(u64),
}

struct ProcessState {
    moments: u64,
    death: Death,
    dead: bool,
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(crate) fn new(
        clock: SimClock,
        world: World,
        faults: Faults,
        journal: Option<Journal>,
        death: Death,
    ) -> Self {
        Self {
            clock: Arc::new(clock),
            world: Mutex::new(world),
            faults: Mutex::new(faults),
            journal: journal.map(Mutex::new),
            store: Mutex::new(None),
            life: Mutex::new(ProcessState { moments: 0, death, dead: false }),
            died: Notify::new(),
        }
    }

    /// Accesses the current world, and stores what changed.
    pub fn with_world<R>(&self, f: impl FnOnce(&mut World) -> R) -> R {
        let mut world = lock_ignoring_poison(&self.world);
        world.advance(self.clock.now_ms());
        let result = f(&mut world);
        world.record_interruptions();
        if let Some(journal) = &self.journal {
            if world.common.violation.is_none()
                && let Some(first) = world.check.violations.first()
            {
                world.common_mut().violation = Some(format!("{}: {}", first.rule, first.text));
            }
            lock_ignoring_poison(journal).write_changes(&mut world);
        } else {
            world.take_changed();
        }
        result
    }

    /// Fails if the world could not be stored. All changes after such a failure are lost when this process ends.
    pub(crate) fn ensure_written(&self) -> std::io::Result<()> {
        self.journal.as_ref().map_or(Ok(()), |journal| lock_ignoring_poison(journal).ensure_written())
    }

    /// Stores the current state of the world without its history.
    pub(crate) fn compact(&self) -> std::io::Result<()> {
        let world = lock_ignoring_poison(&self.world);
        self.journal.as_ref().map_or(Ok(()), |journal| lock_ignoring_poison(journal).compact(&world))
    }

    /// Stops this process until it gets SIGCONT, and continues in the world as another process has left it. Returns whether the
    /// world has changed.
    pub(crate) fn suspend(&self) -> std::io::Result<bool> {
        let Some(journal) = &self.journal else { return Ok(false) };
        self.with_world(|_| ());
        let has_changed =
            lock_ignoring_poison(journal).lend(&mut lock_ignoring_poison(&self.world), || {
                let _ =
                    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::STOP);
            })?;
        // As on a laptop that wakes up, the time of day jumps, and the timers do not. A single turn is the same time for both processes.
        let missed = lock_ignoring_poison(&self.world).now - self.clock.now_ms();
        if missed > TURN {
            self.clock.jump(missed);
        }
        Ok(has_changed)
    }

    /// Shares the world with another process until that process has ended. The task ends with the runtime.
    pub(crate) async fn take_turns(self: Arc<Self>) {
        while self.suspend().expect("the other process has returned the world") {
            self.clock.sleep_ms(TURN).await;
        }
    }

    /// Waits for a time. Never returns after the process was killed.
    pub(crate) async fn sleep_ms(&self, ms: Ms) {
        if ms > 0 {
            self.clock.sleep_ms(ms).await;
        }
        if lock_ignoring_poison(&self.life).dead {
            std::future::pending::<()>().await;
        }
    }

    /// Passes one of the two kill points of a call. Never returns if the process is killed there.
    pub(crate) async fn pass_kill_point(&self) {
        if self.check_kill_point() {
            std::future::pending::<()>().await;
        }
    }

    /// Passes a kill point in a call that cannot wait. Returns whether the process was killed.
    pub(crate) fn check_kill_point(&self) -> bool {
        let mut life = lock_ignoring_poison(&self.life);
        if life.dead {
            return true;
        }
        life.moments += 1;
        match life.death {
            Death::Never => {}
            Death::Silent(at) if life.moments >= at => {
                life.dead = true;
                self.died.notify_one();
            }
            Death::Kill(at) if life.moments >= at => {
                let me = rustix::process::getpid();
                let _ = rustix::process::kill_process(me, rustix::process::Signal::KILL);
            }
            Death::Silent(_) | Death::Kill(_) => {}
        }
        life.dead
    }

    /// Waits until the ports have stopped answering.
    pub async fn wait_for_death(&self) {
        while !self.is_dead() {
            self.died.notified().await;
        }
    }

    /// Whether the ports have stopped answering.
    pub fn is_dead(&self) -> bool {
        lock_ignoring_poison(&self.life).dead
    }

    /// Makes the ports answer again, until the next death.
    pub fn revive(&self, death: Death) {
        *lock_ignoring_poison(&self.life) = ProcessState { moments: 0, death, dead: false };
    }

    /// The fault of the next call in a stream; `None` once the world's time of faults is over.
    pub(crate) fn draw_call_fault(&self, stream: &str) -> Option<CallFault> {
        let mut faults = lock_ignoring_poison(&self.faults);
        let fault = faults.draw_call_fault(stream)?;
        self.fault_happens(stream, &faults).then_some(fault)
    }

    /// The fault of the next write of state.
    pub(crate) fn draw_state_fault(&self) -> Option<CallFault> {
        let mut faults = lock_ignoring_poison(&self.faults);
        let fault = faults.draw_state_fault()?;
        self.fault_happens("state", &faults).then_some(fault)
    }

    fn fault_happens(&self, stream: &str, faults: &Faults) -> bool {
        let world = lock_ignoring_poison(&self.world);
        let go_on = self.clock.now_ms() < world.common.faults_until;
        let call = || format!("call {} of {stream}", faults.count_calls(stream));
        go_on && world.tape.as_ref().is_none_or(|tape| tape.happens(&call()))
    }

    pub(crate) fn set_store(&self, store: Arc<dyn Store>) {
        *lock_ignoring_poison(&self.store) = Some(store);
    }

    /// The kubeconfig in the state directory, if it can be read.
    pub(crate) fn read_stored_kubeconfig(&self) -> Option<String> {
        let store = lock_ignoring_poison(&self.store).clone()?;
        let bytes = store.read("k8s/kubeconfig").ok()??;
        String::from_utf8(bytes).ok()
    }
}
