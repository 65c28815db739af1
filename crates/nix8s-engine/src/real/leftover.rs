//! Cleans up programs that a killed nix8s has left running on this computer. Long-running programs are recorded while they run.
//! The next nix8s that holds the lock ends the programs that still run, and removes their files.

use std::io;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process;
use rustix::process::kill_process_group;

use super::group::GRACE;
use super::private;
use crate::port::Store;
use crate::state::layout;

/// The record of a running program in the state directory. Dropping this value removes the record.
pub(super) struct ProcessRecord {
    store: Arc<dyn Store>,
    path: String,
}

impl ProcessRecord {
    /// Records the leader of a process group, and how long it may take to finish.
    pub(super) fn new(
        store: &Arc<dyn Store>,
        leader: Pid,
        finishes_in: Option<Duration>,
    ) -> io::Result<Self> {
        let id = leader.as_raw_nonzero().get();
        let path = layout::running_process_path(id);
        let mut entry = read_start_time(id).unwrap_or_default();
        if let Some(time) = finishes_in {
            entry.push_str(&format!("\n{}", time.as_secs()));
        }
        store.write(&path, entry.as_bytes())?;
        Ok(Self { store: Arc::clone(store), path })
    }
}

impl Drop for ProcessRecord {
    fn drop(&mut self) {
        // If the record stays after the program has ended, the next nix8s ignores it.
        let _ = self.store.remove(&self.path);
    }
}

/// Ends the programs that an earlier nix8s left running, with all their child processes, and returns their number. The programs
/// are asked to exit before they are killed, because some have their own files to remove. `waits` is called first if a program
/// gets extra time to finish.
///
/// The caller must hold the lock, so that no other nix8s is using these programs.
///
/// # Errors
/// When the record could not be read.
pub fn end_leftover_programs(store: &dyn Store, waits: impl FnOnce()) -> io::Result<usize> {
    let mut left = Vec::new();
    let mut patience = GRACE;
    for name in store.list(layout::RUNNING)? {
        let Ok(id) = name.parse::<i32>() else { continue };
        let recorded = store.read(&layout::running_process_path(id))?.unwrap_or_default();
        // The process id may have been reused, in which case the start time differs.
        let recorded = String::from_utf8_lossy(&recorded);
        let mut recorded = recorded.lines();
        let is_it = read_start_time(id)
            .is_some_and(|began| !began.is_empty() && recorded.next() == Some(began.as_str()));
        let finishes_in = recorded.next().and_then(|time| time.parse().ok()).map(Duration::from_secs);
        let Some(group) = Pid::from_raw(id).filter(|_| is_it) else {
            store.remove(&layout::running_process_path(id))?;
            continue;
        };
        let asked = match finishes_in {
            // The command ends its own child processes.
            Some(time) => {
                patience = patience.max(time);
                kill_process(group, Signal::INT)
            }
            None => kill_process_group(group, Signal::TERM),
        };
        if asked.is_ok() {
            left.push(group);
        }
        store.remove(&layout::running_process_path(id))?;
    }
    if patience > GRACE {
        waits();
    }
    let late = Instant::now() + patience;
    while left.iter().any(|group| is_running(group.as_raw_nonzero().get())) && Instant::now() < late {
        std::thread::sleep(POLL);
    }
    for group in &left {
        // Child processes may have ignored the signal. The call fails if they have all ended.
        let _ = kill_process_group(*group, Signal::KILL);
    }
    private::remove_abandoned_directories();
    Ok(left.len())
}

/// How often to check whether the leftover programs have ended.
const POLL: Duration = Duration::from_millis(20);

/// Whether a process is still running. An unreadable state counts as running: waiting too long is better than killing
/// too early.
fn is_running(id: i32) -> bool {
    if cfg!(not(target_os = "linux")) {
        return query_ps(id, "stat=").is_some_and(|state| !state.starts_with('Z'));
    }
    match std::fs::read_to_string(format!("/proc/{id}/stat")) {
        Ok(stat) => stat.rsplit_once(") ").is_none_or(|(_, rest)| !rest.starts_with('Z')),
        Err(error) => {
            let is_gone = error.kind() == io::ErrorKind::NotFound
                || error.raw_os_error() == Some(rustix::io::Errno::SRCH.raw_os_error());
            !is_gone
        }
    }
}

/// The start time of a process, as the kernel counts it; `None` if the process does not exist.
fn read_start_time(id: i32) -> Option<String> {
    if cfg!(not(target_os = "linux")) {
        return query_ps(id, "lstart=");
    }
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // Field 22; field 2 is the name, in parentheses, which may contain anything.
    stat.rsplit_once(") ")?.1.split(' ').nth(19).map(str::to_owned)
}

/// One column of ps(1) for a process, on systems without `/proc`; `None` if the process does not exist.
fn query_ps(id: i32, column: &str) -> Option<String> {
    let mut ps = std::process::Command::new("ps");
    // The next nix8s compares the start time as text, perhaps in another locale or time zone.
    ps.args(["-o", column, "-p", &id.to_string()]).envs([("LC_ALL", "C"), ("TZ", "UTC")]);
    let output = super::trace::collect_output(&mut ps).ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ps_knows_a_process_until_it_has_ended() {
        let mut child = std::process::Command::new("sleep").arg("1000").spawn().unwrap();
        let id = i32::try_from(child.id()).unwrap();
        let started = query_ps(id, "lstart=");
        let state = query_ps(id, "stat=");
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(started.is_some_and(|time| time.contains(':')));
        assert!(state.is_some_and(|state| !state.starts_with('Z')));
        assert_eq!(query_ps(id, "lstart="), None);
    }
}
