//! Replaces files atomically, and only below one root directory.

use std::fs;
use std::fs::File;
use std::fs::OpenOptions;
use std::io;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::path::PathBuf;

/// Which failures the written state survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Completed steps survive a power failure.
    Fsync,
    /// Completed steps survive the death of the process (SIGKILL), but not a power failure: for the simulation, whose
    /// machines do not survive that either.
    PageCache,
}

/// If more files than this are written, one sync of their file system makes them durable, instead of one fsync each.
const FSYNCS_MAX: usize = 16;

/// Resolves a relative path below `root`. The path may consist of plain names only.
pub fn resolve_below(root: &Path, path: &str) -> io::Result<PathBuf> {
    let plain = |name: &str| {
        !name.is_empty()
            && name.len() <= 255
            && !name.starts_with('.')
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'))
    };
    if path.split('/').all(plain) {
        Ok(root.join(path))
    } else {
        let message = format!("{path:?} is not a valid path in a state directory");
        Err(io::Error::new(io::ErrorKind::InvalidInput, message))
    }
}

/// Creates a directory that only its owner can read, and its parents.
pub fn make_directory(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// An open file whose flock ends when this value is dropped.
///
/// Closing the file would not be enough. A child process that another thread is starting has a copy of every descriptor until
/// the child runs its program, and that copy would keep the lock.
#[derive(Debug)]
pub struct LockedFile(pub File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // If this fails, the lock ends with the last descriptor.
        let _ = self.0.unlock();
    }
}

/// Locks a directory until the value is dropped or the process ends: for files that are read, changed and replaced.
pub fn lock_directory(directory: &Path) -> io::Result<File> {
    make_directory(directory)?;
    let held = File::open(directory)?;
    rustix::fs::flock(&held, rustix::fs::FlockOperation::LockExclusive)?;
    Ok(held)
}

/// The mode of a file that only its owner can read and write.
pub const PRIVATE_MODE: u32 = 0o600;

/// Replaces files that only their owner can read: writes all temporary files, makes them durable, renames them, and
/// makes the directories durable. Only one file is open at a time.
pub fn replace_private_files(files: &[(PathBuf, &[u8])], durability: Durability) -> io::Result<()> {
    replace_files_with_mode(PRIVATE_MODE, files, durability)
}

/// [`replace_private_files`] with other permissions, which the files have from the moment that they appear under their names.
pub fn replace_files_with_mode(
    mode: u32,
    files: &[(PathBuf, &[u8])],
    durability: Durability,
) -> io::Result<()> {
    let replaced = replace_all(mode, files, durability);
    if let Err(error) = &replaced
        && matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    {
        // Unfinished temporary files are removed; renamed ones no longer exist under these names.
        files.iter().for_each(|(path, _)| drop(fs::remove_file(temporary_path(path))));
    }
    replaced
}

fn replace_all(mode: u32, files: &[(PathBuf, &[u8])], durability: Durability) -> io::Result<()> {
    let sync = match durability {
        Durability::PageCache => Sync::None,
        Durability::Fsync if files.len() > FSYNCS_MAX && cfg!(target_os = "linux") => Sync::Together,
        Durability::Fsync => Sync::Each,
    };
    let mut written: Vec<(PathBuf, &Path)> = Vec::with_capacity(files.len());
    let mut directories: Vec<&Path> = Vec::new();
    for (path, bytes) in files {
        let directory = path.parent().unwrap_or(Path::new("."));
        if directories.last() != Some(&directory) {
            make_directory(directory)?;
            directories.push(directory);
        }
        let temporary = temporary_path(path);
        let mut file = private_open_options().truncate(true).open(&temporary)?;
        if mode != PRIVATE_MODE {
            file.set_permissions(fs::Permissions::from_mode(mode))?;
        }
        file.write_all(bytes)?;
        if sync == Sync::Each {
            file.sync_all()?;
        }
        written.push((temporary, path));
    }
    let Some(first) = directories.first() else { return Ok(()) };
    if sync == Sync::Together {
        sync_file_system(&File::open(first)?)?;
    }
    for (temporary, path) in &written {
        fs::rename(temporary, path)?;
    }
    match sync {
        Sync::None => Ok(()),
        Sync::Together => sync_file_system(&File::open(first)?),
        Sync::Each => directories.iter().try_for_each(|directory| File::open(directory)?.sync_all()),
    }
}

/// How files become durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sync {
    /// No sync: the kernel writes the files later.
    None,
    /// One fsync for each file.
    Each,
    /// One sync of the file system.
    Together,
}

/// Options to open a file for writing, creating it if needed, readable by its owner only.
pub fn private_open_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.create(true).write(true).mode(PRIVATE_MODE);
    options
}

/// The path of the temporary file for `path`, in the same directory. Its name contains the process id, so that two processes that
/// write the same marker do not mix their bytes.
fn temporary_path(path: &Path) -> PathBuf {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or("file");
    path.with_file_name(format!(".{name}.{}.tmp", std::process::id()))
}

/// Removes the temporary files that a killed process left below a directory.
pub fn remove_temporary_files(directory: &Path, process: u32) -> io::Result<()> {
    let end = format!(".{process}.tmp");
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_temporary_files(&entry.path(), process)?;
        } else if entry.file_name().to_str().is_some_and(|name| name.starts_with('.') && name.ends_with(&end))
        {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(target_os = "linux")]
fn sync_file_system(file: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(file)?)
}

#[cfg(not(target_os = "linux"))]
fn sync_file_system(file: &File) -> io::Result<()> {
    file.sync_all()
}
