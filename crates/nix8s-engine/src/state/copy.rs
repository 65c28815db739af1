//! Copies the content of a state directory to memory, to try out a run.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use super::layout;
use super::memory::Memory;

/// The entries that are not copied as files: the lock, the kind of state, the log, which is read separately, and large entries
/// that no run reads.
const LEFT_OUT: &[&str] = &[layout::LOCK, layout::KIND, layout::LOG, "runs", layout::WORLD];

/// Copies the state in the directory at `root`; a missing directory counts as empty. No lock is needed: the log is read
/// last, so that it is never older than the snapshot next to it.
///
/// # Errors
/// When a file cannot be read, or the event log is damaged.
pub fn copy_into_memory(root: &Path) -> io::Result<Memory> {
    let mut files = BTreeMap::new();
    read_directory(root, "", &mut files)?;
    let log = match fs::read(root.join(layout::LOG)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error),
    };
    Memory::from_log_and_files(log, files)
}

fn read_directory(directory: &Path, prefix: &str, files: &mut BTreeMap<String, Vec<u8>>) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        // Skip temporary files, and names that are not UTF-8, which nix8s never writes.
        let Ok(name) = entry.file_name().into_string() else { continue };
        if name.starts_with('.') || (prefix.is_empty() && LEFT_OUT.contains(&name.as_str())) {
            continue;
        }
        let path = format!("{prefix}{name}");
        if entry.file_type()?.is_dir() {
            read_directory(&entry.path(), &format!("{path}/"), files)?;
            continue;
        }
        match fs::read(entry.path()) {
            Ok(bytes) => drop(files.insert(path, bytes)),
            // A run in another process may have replaced the file meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::port::Store;

    #[test]
    fn a_copy_has_the_stored_state_and_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("nodes/w1")).unwrap();
        for (path, text) in [("lock", "x"), ("nodes/w1/DELETE", "{}"), (".tmp", "x"), ("overview.json", "{}")]
        {
            fs::write(dir.path().join(path), text).unwrap();
        }
        let memory = copy_into_memory(dir.path()).unwrap();
        assert_eq!(memory.list("nodes/w1").unwrap(), ["DELETE"]);
        assert_eq!(memory.read("overview.json").unwrap().as_deref(), Some(&b"{}"[..]));
        assert_eq!(memory.read("lock").unwrap(), None);
        memory.remove("nodes/w1/DELETE").unwrap();
        assert!(dir.path().join("nodes/w1/DELETE").exists());
    }

    #[test]
    fn copies_of_a_copy_are_independent() {
        let memory = Memory::new();
        memory.write("a", b"1").unwrap();
        let other = memory.fork();
        other.write("a", b"2").unwrap();
        assert_eq!(memory.read("a").unwrap().as_deref(), Some(&b"1"[..]));
    }

    #[test]
    fn a_damaged_log_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("events.jsonl"), "no event\nno event\n").unwrap();
        assert!(copy_into_memory(dir.path()).is_err());
        assert!(copy_into_memory(&dir.path().join("nowhere")).is_ok());
    }
}
