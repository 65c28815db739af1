//! Forgets a cluster: moves its whole state to another directory, from where it can be restored.

use std::fs;
use std::fs::File;
use std::io;
use std::path::Path;

use super::dir::StateDir;
use super::file;
use super::layout;

/// Files that are not about the cluster's history, and stay: the kind of state, the lock, accepted host keys (without
/// them, the machines could not be identified), programs that still run on this computer, simulated machines, and the only
/// record of virtual machines that cost money.
const KEPT_ENTRIES: [&str; 11] = [
    layout::HANDOVER,
    layout::KIND,
    layout::LOCK,
    layout::KNOWN_HOSTS,
    layout::HOST_KEYS,
    layout::RUNNING,
    layout::WORLD,
    layout::SIMULATED_MEMBERS,
    layout::CREATED_MACHINES,
    layout::REPORTED_ADDRESSES,
    layout::TERRAFORM,
];

/// Lists the entries of the state directory that forgetting the cluster moves. The event log is last: everything else can be
/// derived from the log, so nothing is lost if nix8s is killed halfway.
///
/// # Errors
/// When the directory cannot be read.
pub fn list_entries_to_move(state: &StateDir) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(state.root()) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut names = Vec::new();
    for entry in entries {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        if !KEPT_ENTRIES.contains(&name.as_str()) {
            names.push(name);
        }
    }
    names.sort_by_key(|name| (name == layout::LOG, name.clone()));
    Ok(names)
}

/// Moves the cluster's state to `directory`, which must be on the same file system and must not exist yet. The caller must hold
/// the lock.
///
/// # Errors
/// When a file could not be moved. The files that were moved before the error stay in `directory`.
pub fn move_state_to(state: &StateDir, directory: &Path) -> io::Result<Vec<String>> {
    if !state.is_locked() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "the lock is not held"));
    }
    let names = list_entries_to_move(state)?;
    if directory.exists() {
        return Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            format!("{} already exists", directory.display()),
        ));
    }
    file::make_directory(directory)?;
    let root = state.root();
    for name in &names {
        if name == layout::LOG {
            // Files that are only valid with the log must not reappear without it after a power failure.
            File::open(directory)?.sync_all()?;
            File::open(root)?.sync_all()?;
        }
        fs::rename(root.join(name), directory.join(name))?;
    }
    File::open(directory)?.sync_all()?;
    File::open(root)?.sync_all()?;
    Ok(names)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::super::dir::Access;
    use super::super::dir::StateKind;
    use super::super::lock::Holder;
    use super::*;

    fn open(base: &Path, access: Access) -> StateDir {
        StateDir::open(base, &"prod".parse().unwrap(), StateKind::Real, access).unwrap()
    }

    #[test]
    fn the_log_is_moved_last_and_nothing_without_the_lock() {
        let base = tempfile::tempdir().unwrap();
        let state = open(base.path(), Access::Plan(Holder::for_this_process("reset", Timestamp::UNIX_EPOCH)));
        for (name, text) in
            [("events.jsonl", "e"), ("overview.json", "o"), ("zebra", "z"), ("known_hosts", "k")]
        {
            fs::write(state.root().join(name), text).unwrap();
        }
        fs::create_dir_all(state.root().join("nodes/w1")).unwrap();
        fs::create_dir(state.root().join(layout::SIMULATED_MEMBERS)).unwrap();
        let goes = ["nodes", "overview.json", "zebra", "events.jsonl"];
        assert_eq!(list_entries_to_move(&state).unwrap(), goes);
        let aside = base.path().join("aside");
        let unlocked = move_state_to(&open(base.path(), Access::Read), &aside).unwrap_err();
        assert_eq!(unlocked.kind(), io::ErrorKind::PermissionDenied);
        assert_eq!(move_state_to(&state, base.path()).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(list_entries_to_move(&state).unwrap(), goes, "nothing was moved");

        assert_eq!(move_state_to(&state, &aside).unwrap(), goes);
        assert_eq!(fs::read_to_string(aside.join("events.jsonl")).unwrap(), "e");
        assert!(aside.join("nodes/w1").is_dir());
        assert!(list_entries_to_move(&state).unwrap().is_empty());
        let stays: std::collections::BTreeSet<String> = fs::read_dir(state.root())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        assert_eq!(stays.into_iter().collect::<Vec<_>>(), ["kind", "known_hosts", "lock", "members"]);
    }
}
