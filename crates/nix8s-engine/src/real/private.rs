//! A directory that only this user can read, for files that a program needs while it runs.

use std::collections::BTreeMap;
use std::fs;
use std::fs::DirBuilder;
use std::fs::File as Open;
use std::fs::OpenOptions;
use std::io;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::secret::delivery::File;
use nix8s_core::tool::directory_mode;
use rustix::fs::FlockOperation;
use rustix::fs::flock;

use crate::state::file::LockedFile;

/// A directory below the runtime directory, with mode 0700, which is removed when this is dropped.
#[derive(Debug)]
pub struct PrivateDir {
    directory: PathBuf,
    root: PathBuf,
    /// The lock on the directory. Any nix8s process may remove an unlocked directory.
    _held: LockedFile,
}

impl PrivateDir {
    /// Creates a new directory, so that no other user can have put anything into it.
    ///
    /// # Errors
    /// When the runtime directory cannot be written.
    pub fn new() -> io::Result<Self> {
        Self::create_in(&find_runtime_directory())
    }

    fn create_in(above: &Path) -> io::Result<Self> {
        for at in 0_u32.. {
            let directory = above.join(format!("{NAME_PREFIX}{}-{at}", std::process::id()));
            match DirBuilder::new().mode(0o700).create(&directory) {
                // Another nix8s may have removed the directory before it was locked.
                Ok(()) => match try_lock_directory(&directory) {
                    Some(held) => return Ok(Self { root: directory.join("f"), directory, _held: held }),
                    None => continue,
                },
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::ErrorKind::AlreadyExists.into())
    }

    /// Creates a directory with these files below its [`PrivateDir::root`]. The files and their directories have the permissions that
    /// they should get on a machine, because the program that copies them preserves permissions. Other users cannot enter the
    /// parent directory.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn with_files(files: &BTreeMap<String, File>) -> io::Result<Self> {
        let private = Self::new()?;
        create_directory(&private.root, directory_mode(""))?;
        for (name, file) in files {
            for (at, _) in name.match_indices('/') {
                let directory = private.root.join(&name[..at]);
                if !directory.is_dir() {
                    create_directory(&directory, directory_mode(&name[..at]))?;
                }
            }
            write_new_file(&private.root.join(name), file)?;
        }
        Ok(private)
    }

    /// The directory itself: for sockets, and for files whose mode is 0600.
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// The directory that contains the files.
    pub fn root(&self) -> &Path {
        &self.root
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        // Files that cannot be removed are still unreadable for other users.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// The prefix of the directories' names; the process id and a number follow.
const NAME_PREFIX: &str = "nix8s-";

/// The runtime directory.
fn find_runtime_directory() -> PathBuf {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|value| !value.is_empty());
    runtime.map_or_else(std::env::temp_dir, PathBuf::from)
}

/// Locks a directory that is not locked, and that still exists.
fn try_lock_directory(directory: &Path) -> Option<LockedFile> {
    let open = LockedFile(Open::open(directory).ok()?);
    flock(&open.0, FlockOperation::NonBlockingLockExclusive).ok()?;
    let (managed, there) = (open.0.metadata().ok()?, fs::symlink_metadata(directory).ok()?);
    (managed.ino() == there.ino() && managed.dev() == there.dev()).then_some(open)
}

/// Removes the directories of this user's processes that were killed, with the secrets in them.
pub fn remove_abandoned_directories() {
    remove_abandoned_directories_in(&find_runtime_directory());
}

fn remove_abandoned_directories_in(above: &Path) {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    // A directory that cannot be read or removed is still private.
    for entry in fs::read_dir(above).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let numbers = name.to_str().and_then(|name| name.strip_prefix(NAME_PREFIX)?.split_once('-'));
        let is_one = numbers.is_some_and(|(process, at)| is_number(process) && is_number(at));
        let uid = rustix::process::getuid().as_raw();
        if !is_one || !entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == uid) {
            continue;
        }
        // A running process has locked its directory, even if it runs in another container that shares the runtime
        // directory.
        if let Some(_held) = try_lock_directory(&entry.path()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Creates a directory with exactly this mode, whatever the umask is.
fn create_directory(directory: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(directory)?;
    set_mode(directory, mode)
}

/// Writes a new file with exactly its mode.
///
/// # Errors
/// When the file exists, or cannot be written.
pub fn write_new_file(path: &Path, file: &File) -> io::Result<()> {
    let mut to = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    to.write_all(file.text.expose().as_bytes())?;
    set_mode(path, file.mode)
}

/// Whether a file may be run. A file system with `noexec` forbids that, whatever the file's mode is.
pub(super) fn is_executable(path: &Path) -> bool {
    rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn only_directories_of_killed_processes_are_removed() {
        // Other tests clean up the real runtime directory at any time.
        let above = tempfile::tempdir().unwrap();
        let [left, shared] = ["1-40", "1"].map(|name| above.path().join(format!("{NAME_PREFIX}{name}")));
        for directory in [&left, &shared] {
            DirBuilder::new().mode(0o700).create(directory).unwrap();
            fs::write(directory.join("key"), "secret").unwrap();
        }
        let mine = PrivateDir::create_in(above.path()).unwrap();
        let held = try_lock_directory(&left).unwrap();
        remove_abandoned_directories_in(above.path());
        assert!(left.exists() && mine.path().exists());
        // A child process that another thread is starting has such a copy.
        let _inherited = held.0.try_clone().unwrap();
        drop(held);
        remove_abandoned_directories_in(above.path());
        assert!(!left.exists() && shared.exists() && mine.path().exists());
    }

    /// nixos-anywhere keeps the modes of directories, so `/` of the machine would be accessible to root only.
    #[test]
    fn files_have_their_modes_for_the_machine_and_are_private_here() {
        let files = BTreeMap::from([
            ("etc/ssh/key".to_owned(), File::private("secret")),
            ("etc/ssh/key.pub".to_owned(), File::public("public")),
            ("var/lib/nix8s/secrets/token".to_owned(), File::private("secret")),
        ]);
        let private = PrivateDir::with_files(&files).unwrap();
        assert_eq!(mode(private.path()), 0o700);
        let modes = [
            "",
            "etc/ssh",
            "etc/ssh/key",
            "etc/ssh/key.pub",
            "var/lib",
            "var/lib/nix8s",
            "var/lib/nix8s/secrets",
        ]
        .map(|name| mode(&private.root().join(name)));
        assert_eq!(modes, [0o755, 0o755, 0o600, 0o644, 0o755, 0o755, 0o700]);
        let directory = private.path().to_owned();
        drop(private);
        assert!(!directory.exists());
    }
}
