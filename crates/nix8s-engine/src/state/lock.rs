//! Allows only one planner for each cluster (rule 11), with an flock on a file in the state directory. The file also names the
//! lock's owner.

use std::fs::File;
use std::fs::OpenOptions;
use std::io;
use std::io::Read;
use std::io::Seek;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use rustix::fs::FlockOperation;
use serde::Deserialize;
use serde::Serialize;

use super::file::LockedFile;

/// The owner of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The owner's process id.
    pub pid: u32,
    /// The host on which the owner runs.
    pub host: String,
    /// The nix8s command that the owner runs.
    pub command: String,
    /// When the owner took the lock.
    pub since: Timestamp,
}

impl Holder {
    /// Describes the current process as the owner.
    pub fn for_this_process(command: &str, since: Timestamp) -> Self {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        Self { pid: std::process::id(), host, command: command.to_owned(), since }
    }
}

/// Why the lock was not taken.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process has the lock.
    #[error("{}", describe_holder(.0.as_ref()))]
    Held(Option<Holder>),
    /// The lock file could not be used.
    #[error("could not write the state directory's lock")]
    Io(#[source] io::Error),
}

fn describe_holder(holder: Option<&Holder>) -> String {
    match holder {
        Some(Holder { pid, host, command, since }) => {
            format!(
                "another nix8s is working on this cluster: `nix8s {command}`, process {pid} on {host}, since {since}"
            )
        }
        None => "another nix8s is working on this cluster".to_owned(),
    }
}

/// A held lock; the operating system releases it when the process ends, however it ends.
#[derive(Debug)]
pub struct Lock {
    file: LockedFile,
    /// The previous owner, if it did not release the lock because it was killed.
    pub killed: Option<Holder>,
}

impl Lock {
    /// Fails if the lock file was removed or replaced, because another process may have locked the new file.
    pub fn ensure_still_held(&self, path: &Path) -> io::Result<()> {
        if is_file_at_path(&self.file.0, path)? {
            return Ok(());
        }
        let message = format!(
            "{} was removed or replaced during this run, so another nix8s process may be running now",
            path.display()
        );
        Err(io::Error::other(message))
    }
}

/// Whether `path` still refers to the open file.
pub fn is_file_at_path(file: &File, path: &Path) -> io::Result<bool> {
    let there = match std::fs::metadata(path) {
        Ok(there) => there,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let open = file.metadata()?;
    Ok((open.dev(), open.ino()) == (there.dev(), there.ino()))
}

impl Drop for Lock {
    fn drop(&mut self) {
        // An empty file tells the next owner that there is nothing to clean up.
        let _ = self.file.0.set_len(0);
    }
}

/// Describes the current owner of the lock, for display only: no decision may depend on the result. Briefly takes a shared lock to
/// find out.
///
/// # Errors
/// When the file cannot be opened.
pub fn describe_current_holder(path: &Path) -> io::Result<Option<String>> {
    let mut file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    match rustix::fs::flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => file.unlock().map(|()| None),
        Err(rustix::io::Errno::WOULDBLOCK) => {
            let mut text = String::new();
            // The owner may be writing the file right now.
            let _ = file.read_to_string(&mut text);
            Ok(Some(LockError::Held(serde_json::from_str(&text).ok()).to_string()))
        }
        Err(error) => Err(error.into()),
    }
}

/// Takes the lock, or returns its current owner.
///
/// # Errors
/// When another process holds the lock, or the file cannot be opened.
pub fn take(path: &Path, holder: &Holder) -> Result<Lock, LockError> {
    let mut options = OpenOptions::new();
    let of = |error: io::Error| {
        LockError::Io(io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    };
    let open = options.create(true).read(true).write(true).truncate(false).mode(0o600).open(path);
    let mut file = open.map_err(of)?;
    match lock_after_readers(&file) {
        Ok(()) => {}
        Err(rustix::io::Errno::WOULDBLOCK) => {
            let mut text = String::new();
            // Only for the message: the owner may be writing the file right now.
            let _ = file.read_to_string(&mut text);
            return Err(LockError::Held(serde_json::from_str(&text).ok()));
        }
        Err(error) => return Err(of(error.into())),
    }
    let mut before = Vec::new();
    file.read_to_end(&mut before).map_err(of)?;
    // The previous owner is only informative, so content that cannot be parsed is ignored.
    let killed = serde_json::from_slice(&before).ok();
    let text = serde_json::to_vec(holder).expect("four plain fields");
    let written = file.set_len(0).and_then(|()| file.rewind()).and_then(|()| file.write_all(&text));
    written.map_err(of)?;
    Ok(Lock { file: LockedFile(file), killed })
}

/// [`describe_current_holder`] shares the lock for two system calls. The limit of one second is for a reader that was suspended between them.
const READER_CHECKS_MAX: u32 = 100;
const READER_PAUSE: Duration = Duration::from_millis(10);

/// Fails at once if another planner has the lock, but waits for commands such as `nix8s status` that only look at the lock.
fn lock_after_readers(file: &File) -> rustix::io::Result<()> {
    for _ in 0..READER_CHECKS_MAX {
        match rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive) {
            Err(rustix::io::Errno::WOULDBLOCK) => {}
            result => return result,
        }
        rustix::fs::flock(file, FlockOperation::NonBlockingLockShared)?;
        rustix::fs::flock(file, FlockOperation::Unlock)?;
        std::thread::sleep(READER_PAUSE);
    }
    Err(rustix::io::Errno::WOULDBLOCK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_descriptor_that_a_child_has_inherited_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let (path, holder) =
            (directory.path().join("lock"), Holder::for_this_process("apply", Timestamp::UNIX_EPOCH));
        let lock = take(&path, &holder).unwrap();
        let _inherited = lock.file.0.try_clone().unwrap();
        assert!(matches!(take(&path, &holder), Err(LockError::Held(Some(_)))));
        drop(lock);
        assert_eq!(take(&path, &holder).unwrap().killed, None);
    }
}
