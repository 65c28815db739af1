//! Lets only one command at a time work on the same data of this machine.
//!
//! A command keeps running on the machine until sshd notices that its connection is lost. The next run of nix8s may
//! repeat the command before that, and the two processes would delete each other's files.

use std::fs;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;
use std::time::Instant;

use rustix::fs::FlockOperation;
use rustix::io::Errno;

use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// How long a command waits for the lock: a little longer than the ten minutes for which a restore waits for the API server.
const LOCK_TIMEOUT: Duration = Duration::from_secs(660);

/// Waits until no earlier command holds the lock for this subject. The lock is held until the returned file is closed.
pub fn wait_for_turn(machine: &Machine, subject: &str) -> Result<File, NodeError> {
    let path = machine.resolve_path(&format!("/run/nix8s-{subject}.lock"));
    let cannot = |error: io::Error| failed(format!("could not lock {}", path.display())).because(error);
    let ticket = std::process::id().to_string();
    let (lock, begun) = (join_queue(&path, &ticket).map_err(cannot)?, Instant::now());
    while begun.elapsed() < LOCK_TIMEOUT {
        match try_turn(&lock, &path, &ticket).map_err(cannot)? {
            Turn::Granted => return Ok(lock),
            Turn::Busy => std::thread::sleep(Duration::from_millis(200)),
            Turn::Superseded => return Err(failed(format!("another nix8s has taken over the {subject}"))),
        }
    }
    Err(failed(format!(
        "a command of an earlier nix8s is still working on the {subject}: `lslocks` on the machine shows its process"
    )))
}

#[derive(Debug, PartialEq, Eq)]
enum Turn {
    Granted,
    Busy,
    /// A newer command is waiting. An abandoned restore must never start after its successor has finished.
    Superseded,
}

fn join_queue(path: &Path, ticket: &str) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    // The file is private, because any user who can open it could hold the lock.
    let mut options = File::options();
    let lock = options.write(true).create(true).truncate(false).mode(crate::file::PRIVATE).open(path)?;
    fs::write(path, ticket)?;
    Ok(lock)
}

fn try_turn(lock: &File, path: &Path, ticket: &str) -> io::Result<Turn> {
    let turn = match rustix::fs::flock(lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Turn::Granted,
        Err(Errno::WOULDBLOCK) => Turn::Busy,
        Err(error) => return Err(error.into()),
    };
    Ok(if fs::read_to_string(path)? == ticket { turn } else { Turn::Superseded })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_command_follows_the_running_command() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let running = join_queue(&path, "1").unwrap();
        assert_eq!(try_turn(&running, &path, "1").unwrap(), Turn::Granted);
        let abandoned = join_queue(&path, "2").unwrap();
        assert_eq!(try_turn(&abandoned, &path, "2").unwrap(), Turn::Busy);
        let newest = join_queue(&path, "3").unwrap();
        assert_eq!(try_turn(&abandoned, &path, "2").unwrap(), Turn::Superseded);
        assert_eq!(try_turn(&newest, &path, "3").unwrap(), Turn::Busy);
        rustix::fs::flock(&running, FlockOperation::Unlock).unwrap();
        assert_eq!(try_turn(&newest, &path, "3").unwrap(), Turn::Granted);
    }
}
