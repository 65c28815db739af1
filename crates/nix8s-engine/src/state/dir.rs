//! A cluster's state directory on disk.

use std::fs;
use std::fs::File;
use std::io;
use std::io::Read;
use std::io::Seek;
use std::io::SeekFrom;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::MutexGuard;

use nix8s_core::model::ClusterName;
use nix8s_core::state::event::Event;

use super::file;
pub use super::file::Durability;
use super::layout;
use super::lock::Holder;
use super::lock::Lock;
use super::lock::LockError;
use super::lock::is_file_at_path;
use super::log;
use crate::port::Store;
use crate::port::StoreLocation;

/// The kind of a directory's state. Commands for one kind refuse the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateKind {
    /// Real machines.
    Real,
    /// Simulated machines.
    Simulated,
}

/// The purpose of opening a directory.
#[derive(Debug)]
pub enum Access {
    /// Planning and carrying out: takes the lock.
    Plan(Holder),
    /// Reading, and writing DELETE and UNDELETE markers: takes no lock.
    Read,
}

/// Why a state directory was not opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory has the other kind of state.
    #[error("{dir} contains the state of {found}, but this command is for {wanted}")]
    OtherKind {
        /// The directory.
        dir: PathBuf,
        /// The kind of state that the directory has.
        found: &'static str,
        /// The kind that was requested.
        wanted: &'static str,
    },
    /// Another process is planning.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The directory could not be read or created.
    #[error("could not open the state directory {dir}")]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
}

impl StateKind {
    fn describe(self) -> &'static str {
        match self {
            Self::Real => "real machines",
            Self::Simulated => "simulated machines",
        }
    }

    /// The name of a cluster's directory, which also shows whether its state is simulated.
    pub fn directory_name(self, cluster: &ClusterName) -> String {
        match self {
            Self::Real => cluster.to_string(),
            Self::Simulated => format!("{cluster}.sim"),
        }
    }

    fn durability(self) -> Durability {
        match self {
            Self::Real => Durability::Fsync,
            Self::Simulated => Durability::PageCache,
        }
    }
}

/// An open state directory of a cluster.
#[derive(Debug)]
pub struct StateDir {
    root: PathBuf,
    durability: Durability,
    lock: Option<Lock>,
    log: Mutex<Log>,
}

#[derive(Debug, Default)]
struct Log {
    file: Option<File>,
    /// The position after the complete events; known once they were read.
    end: Option<StoreLocation>,
    warnings: Vec<String>,
}

impl StateDir {
    /// Opens the directory of `cluster` below `base`; creates it if `access` is for planning.
    ///
    /// # Errors
    /// When the directory has the other kind of state or cannot be read or created, or another process is planning.
    pub fn open(
        base: &Path,
        cluster: &ClusterName,
        kind: StateKind,
        access: Access,
    ) -> Result<Self, OpenError> {
        let root = base.join(kind.directory_name(cluster));
        let failed = |source| OpenError::Io { dir: root.clone(), source };
        let named =
            |source: io::Error| failed(io::Error::new(source.kind(), format!("{}: {source}", layout::KIND)));
        let found = match read_if_there(&root.join(layout::KIND)).map_err(named)? {
            None => None,
            Some(text) if text == b"real\n" => Some(StateKind::Real),
            Some(text) if text == b"simulated\n" => Some(StateKind::Simulated),
            Some(_) => {
                let why = format!(
                    "its file `kind` is damaged: write `{}` into it",
                    kind.describe().split(' ').next().unwrap_or_default()
                );
                return Err(failed(io::Error::other(why)));
            }
        };
        // The file of a simulation identifies it even if `kind` was lost.
        let found = found.or_else(|| root.join(layout::WORLD).exists().then_some(StateKind::Simulated));
        if let Some(found) = found.filter(|found| *found != kind) {
            return Err(OpenError::OtherKind { dir: root, found: found.describe(), wanted: kind.describe() });
        }
        let durability = kind.durability();
        let lock = match access {
            Access::Read => None,
            Access::Plan(holder) => {
                file::make_directory(&root).map_err(failed)?;
                let lock = super::lock::take(&root.join(layout::LOCK), &holder)?;
                if let Some(killed) = &lock.killed {
                    file::remove_temporary_files(&root, killed.pid).map_err(failed)?;
                }
                if found.is_none() {
                    let word: &[u8] = if kind == StateKind::Real { b"real\n" } else { b"simulated\n" };
                    file::replace_private_files(&[(root.join(layout::KIND), word)], durability)
                        .map_err(failed)?;
                }
                Some(lock)
            }
        };
        Ok(Self { root, durability, lock, log: Mutex::default() })
    }

    /// The path of the directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Whether the directory was opened for planning, so that this process holds its lock.
    pub fn is_locked(&self) -> bool {
        self.lock.is_some()
    }

    fn lock_log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Checks that this process may write a path. Without the lock, a process may only write markers, requests and wake-up files.
    fn ensure_may_write(&self, path: &str) -> io::Result<()> {
        let is_marker = path.ends_with("/DELETE") || path.ends_with("/UNDELETE");
        let is_call = path == layout::WAKE || path == layout::WAKE_FOR_REQUEST;
        let is_ask = path.strip_prefix(layout::REQUESTS).is_some_and(|rest| rest.starts_with('/'));
        if let Some(lock) = &self.lock {
            return lock.ensure_still_held(&self.root.join(layout::LOCK));
        }
        if is_marker || is_call || is_ask {
            return Ok(());
        }
        let message = format!("only the process that holds the lock may write {path}");
        Err(io::Error::new(io::ErrorKind::PermissionDenied, message))
    }

    fn explain_damage(&self, damage: &log::Damage) -> io::Error {
        let path = self.root.join(layout::LOG);
        let path = path.display();
        let from = damage.line;
        let message = if damage.is_newer {
            format!(
                "{path} was written by a newer nix8s ({damage}): use that version of nix8s; the file is intact"
            )
        } else {
            format!(
                "{path} is damaged in {damage}; restore it from a backup, or delete the damaged line and all later lines (`sed -i \
                 '{from},$d' {path}`): nix8s then reads the missing information from the machines"
            )
        };
        io::Error::new(io::ErrorKind::InvalidData, message)
    }

    /// Opens the event log again if another program has replaced the file, as editors do. Its events must be the same.
    fn reopen_log(&self) -> io::Result<()> {
        let path = self.root.join(layout::LOG);
        let end = {
            let mut log = self.lock_log();
            if log.file.as_ref().map_or(Ok(true), |file| is_file_at_path(file, &path))? {
                return Ok(());
            }
            log.file = None;
            log.end
        };
        if self.read_events_after(StoreLocation::default())?.1.seq == end.unwrap_or_default().seq {
            return Ok(());
        }
        let message = format!("{} was changed by another program during this run", path.display());
        Err(io::Error::other(message))
    }

    /// Returns a function that adds the file's path to an error.
    fn add_path_to_error(&self, path: &str) -> impl Fn(io::Error) -> io::Error {
        let path = self.root.join(path);
        move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
    }
}

fn read_if_there(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl Store for StateDir {
    fn root(&self) -> Option<&Path> {
        Some(&self.root)
    }

    fn append(&self, events: &[Event]) -> io::Result<()> {
        self.ensure_may_write(layout::LOG)?;
        if self.lock_log().end.is_none() {
            self.read_events_after(StoreLocation::default())?;
        }
        self.reopen_log()?;
        let mut log = self.lock_log();
        let end = log.end.expect("reading the log sets it");
        if log.file.is_none() {
            let path = self.root.join(layout::LOG);
            let is_new = !path.exists();
            let file = file::private_open_options()
                .truncate(false)
                .open(&path)
                .map_err(self.add_path_to_error(layout::LOG))?;
            // Bytes after the last complete event were never reported as done.
            file.set_len(end.offset).map_err(self.add_path_to_error(layout::LOG))?;
            if is_new && self.durability == Durability::Fsync {
                File::open(&self.root)?.sync_all()?;
            }
            log.file = Some(file);
        }
        let file = log.file.as_mut().expect("opened above");
        let bytes = log::encode(events);
        let written = file
            .seek(SeekFrom::Start(end.offset))
            .and_then(|_| file.write_all(&bytes))
            .and_then(|()| if self.durability == Durability::Fsync { file.sync_data() } else { Ok(()) });
        if let Err(error) = written {
            // A partial write is cut off now, or when the next append opens the file again.
            let _ = file.set_len(end.offset);
            log.file = None;
            return Err(self.add_path_to_error(layout::LOG)(error));
        }
        log.end = Some(StoreLocation {
            offset: end.offset + bytes.len() as u64,
            seq: end.seq + events.len() as u64,
        });
        Ok(())
    }

    fn read_events_after(&self, place: StoreLocation) -> io::Result<(Vec<Event>, StoreLocation)> {
        let mut bytes = Vec::new();
        let short = || io::Error::new(io::ErrorKind::InvalidData, "the event log is shorter than expected");
        match File::open(self.root.join(layout::LOG)) {
            Ok(mut file) => {
                if place.offset > 0 {
                    // The byte before a valid position is the end of a line.
                    file.seek(SeekFrom::Start(place.offset - 1))?;
                    let mut before = [0];
                    file.read_exact(&mut before).map_err(|_| short())?;
                    if before != *b"\n" {
                        return Err(short());
                    }
                }
                file.read_to_end(&mut bytes).map_err(self.add_path_to_error(layout::LOG))?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound && place == StoreLocation::default() => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(short()),
            Err(error) => return Err(self.add_path_to_error(layout::LOG)(error)),
        }
        let decoded = log::decode(&bytes, place).map_err(|damage| self.explain_damage(&damage))?;
        let mut log = self.lock_log();
        log.end = Some(decoded.end);
        if decoded.torn > 0 {
            let (torn, seq) = (decoded.torn, decoded.end.seq);
            drop(log);
            self.warn(format!(
                "the event log's last line was incomplete ({torn} bytes after event {seq}) and is dropped"
            ));
        }
        Ok((decoded.events, decoded.end))
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        read_if_there(&file::resolve_below(&self.root, path)?).map_err(self.add_path_to_error(path))
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        file::resolve_below(&self.root, path)?.try_exists()
    }

    fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.ensure_may_write(path)?;
        file::replace_private_files(&[(file::resolve_below(&self.root, path)?, bytes)], self.durability)
            .map_err(self.add_path_to_error(path))
    }

    fn write_all(&self, files: &[(String, Vec<u8>)]) -> io::Result<()> {
        let mut below = Vec::with_capacity(files.len());
        for (path, bytes) in files {
            self.ensure_may_write(path)?;
            below.push((file::resolve_below(&self.root, path)?, bytes.as_slice()));
        }
        file::replace_private_files(&below, self.durability)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.root.display())))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.ensure_may_write(path)?;
        let path = file::resolve_below(&self.root, path)?;
        let removed = match fs::symlink_metadata(&path) {
            Ok(meta) if meta.is_dir() => fs::remove_dir(&path),
            Ok(_) => fs::remove_file(&path),
            Err(error) => Err(error),
        };
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let entries = match fs::read_dir(file::resolve_below(&self.root, path)?) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut names = Vec::new();
        for entry in entries {
            // Skip temporary files, and names that are not UTF-8, which nix8s never writes.
            if let Ok(name) = entry?.file_name().into_string()
                && !name.starts_with('.')
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn log_end(&self) -> Option<StoreLocation> {
        self.lock_log().end
    }

    fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.lock_log().warnings)
    }

    fn warn(&self, text: String) {
        let warnings = &mut self.lock_log().warnings;
        if !warnings.contains(&text) {
            warnings.push(text);
        }
    }
}
