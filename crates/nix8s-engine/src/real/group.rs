//! The process groups of running programs. The terminal's Ctrl-C does not reach these groups, so nix8s ends them itself.

use std::io;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process;
use rustix::process::kill_process_group;
use tokio::process::Child;

/// How long a program that was asked to end may take before it is killed.
pub const GRACE: Duration = Duration::from_secs(10);

/// How a program is asked to end.
#[derive(Debug, Clone, Copy)]
pub(super) enum StopMethod {
    /// Every process of the group gets SIGTERM.
    Terminate,
    /// Only the first process gets SIGINT. Terraform then ends its providers and saves its state.
    InterruptLeader,
}

/// The leaders of all running groups. Signals concern the whole process, so this list is global.
static RUNNING: Mutex<Vec<(Pid, StopMethod)>> = Mutex::new(Vec::new());

/// Asks all running programs to end, because the caller is about to end this process. From then on, every thread that
/// starts a program or waits for a program blocks, so that no thread reports these programs as failed.
pub fn end_running_programs() {
    let running = lock_running();
    for (leader, ending) in running.iter() {
        ask_to_end(*leader, *ending);
    }
    std::mem::forget(running);
}

/// A process group, which is killed when this value is dropped.
pub(super) struct Group {
    leader: Option<Pid>,
    ending: StopMethod,
}

impl Group {
    /// Starts a program as the leader of a new group.
    pub(super) fn spawn(
        command: &mut tokio::process::Command,
        ending: StopMethod,
    ) -> io::Result<(Child, Self)> {
        // The lock is taken first, so that a signal cannot miss a program that has just started.
        let mut running = lock_running();
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        let leader = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        running.extend(leader.map(|leader| (leader, ending)));
        Ok((child, Self { leader, ending }))
    }

    /// The first process, until the group is killed.
    pub(super) fn leader(&self) -> Option<Pid> {
        self.leader
    }

    /// Asks the program to end.
    pub(super) fn ask_to_end(&self) {
        if let Some(leader) = self.leader {
            ask_to_end(leader, self.ending);
        }
    }

    /// Kills the remaining processes, and forgets the group, because its process group id may soon be reused.
    pub(super) fn kill(&mut self) {
        if let Some(leader) = self.leader.take() {
            lock_running().retain(|(other, _)| *other != leader);
            // All processes may have ended already.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

fn ask_to_end(leader: Pid, ending: StopMethod) {
    // The program may have ended already.
    let _ = match ending {
        StopMethod::Terminate => kill_process_group(leader, Signal::TERM),
        StopMethod::InterruptLeader => kill_process(leader, Signal::INT),
    };
}

fn lock_running() -> MutexGuard<'static, Vec<(Pid, StopMethod)>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}
