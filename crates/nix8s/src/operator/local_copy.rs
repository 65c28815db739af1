//! The directory in which `nix8s operator exec` keeps a copy of a cluster's state. The copy survives if the command is killed.

use std::fs;
use std::fs::File;
use std::fs::TryLockError;
use std::io;
use std::io::Write as _;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::operator::Metadata;
use nix8s_engine::state::file;
use rustix::io::FdFlags;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operator::workspace::Workspace;

/// The lock file, which contains the name of the holder.
const HOLDER: &str = "holder";

/// The symbolic link to the project directory. The link exists while this copy may be newer than the state in the Secrets.
const NEWEST: &str = "newest";

/// A local copy of a cluster's state, locked against other commands.
pub struct LocalCopy {
    pub workspace: Workspace,
    /// The holder's name: this computer's host name and a random number. The name stays the same until the copy is closed.
    pub holder: String,
    pub directory: PathBuf,
    cluster: String,
    _lock: File,
}

impl LocalCopy {
    /// Opens the copy that an earlier command has left, or an empty copy. The path includes the object's UID, because objects on
    /// different API servers may have the same name.
    pub fn open(base: &Path, Metadata { uid, name: cluster, .. }: &Metadata) -> Result<Self, CliError> {
        let directory = base.join(cluster).join(uid);
        let (lock, holder) = lock_holder_file(&directory).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => CliError::new(
                ErrorKind::State,
                format!("another command on this computer is working on {cluster}"),
            )
            .hint("Wait until that command has finished."),
            _ => explain_write_error(&directory, error),
        })?;
        let workspace = Workspace::new(base, cluster, uid);
        Ok(Self { workspace, holder, directory, cluster: cluster.to_owned(), _lock: lock })
    }

    /// Returns the project directory if this copy may have changes that are not saved in the Secrets yet.
    pub fn find_unsaved_config(&self) -> Option<PathBuf> {
        fs::read_link(self.directory.join(NEWEST)).ok()
    }

    /// Marks this copy as newer than the Secrets, and records `place` as its project directory.
    pub fn mark_unsaved(&self, place: &Path) -> Result<(), CliError> {
        if self.find_unsaved_config().is_some() {
            return Ok(());
        }
        // Flush the copy before the link is created: after a power failure, a copy with the link must be complete.
        let directory = File::open(&self.directory);
        let marked = directory.and_then(|directory| {
            rustix::fs::sync();
            std::os::unix::fs::symlink(place, self.directory.join(NEWEST))?;
            directory.sync_all()
        });
        marked.map_err(|error| explain_write_error(&self.directory, error))
    }

    /// Lists the state directories that `destroy` has moved aside.
    pub fn list_forgotten_states(&self) -> Vec<PathBuf> {
        let all = fs::read_dir(&self.workspace.state).into_iter().flatten().flatten();
        all.filter(|it| it.file_name().to_string_lossy().contains(".forgotten-"))
            .map(|it| it.path())
            .collect()
    }

    /// Removes the state, and all keys. Backups that a command has made stay.
    pub fn remove_state(&self) -> Result<(), CliError> {
        let Workspace { project, state, identity, secrets } = &self.workspace;
        [&self.directory.join(NEWEST), project, &state.join(&self.cluster), identity, secrets]
            .into_iter()
            .chain(&self.list_forgotten_states())
            .try_for_each(|path| remove_path(path).map_err(|error| explain_write_error(path, error)))
    }

    /// Removes the holder file, so that the next command gets a new holder name.
    pub fn close(self) -> Result<(), CliError> {
        remove_path(&self.directory.join(HOLDER)).map_err(|error| explain_write_error(&self.directory, error))
    }
}

fn lock_holder_file(directory: &Path) -> io::Result<(File, String)> {
    file::make_directory(directory)?;
    let mut lock = File::options().create(true).append(true).read(true).open(directory.join(HOLDER))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
        TryLockError::Error(error) => error,
    })?;
    // The child process inherits the lock, because the child keeps running if only this process is killed.
    rustix::io::fcntl_setfd(&lock, FdFlags::empty())?;
    let mut holder = io::read_to_string(&lock)?;
    if holder.is_empty() {
        let number = getrandom::u32().map_err(io::Error::other)?;
        holder = format!("{}_{number:08x}", rustix::system::uname().nodename().to_string_lossy());
        lock.write_all(holder.as_bytes())?;
        lock.sync_all()?;
    }
    Ok((lock, holder))
}

fn remove_path(path: &Path) -> io::Result<()> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn explain_write_error(path: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
}
