//! Selects the files of a state directory that are saved in Secrets, and converts between their paths and Secret keys.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use super::SavedState;
use crate::state::layout;

/// The entries of a state directory that are not saved as files: they are recreated, or concern only this computer.
const LEFT_OUT: &[&str] = &[
    layout::LOG,
    layout::SNAPSHOT,
    layout::OVERVIEW,
    layout::HEALTH,
    layout::LAST_OBSERVATION,
    layout::LOCK,
    layout::HEARTBEAT,
    layout::WAKE,
    layout::WAKE_FOR_REQUEST,
    layout::HANDOVER,
    layout::EVALUATED,
    layout::EVALUATIONS,
    layout::FLAKE,
    layout::FLAKES,
    layout::RUNNING,
    layout::RECONCILERS,
    layout::PASSWORDS,
    "runs",
    "desired",
    "project",
    "project-file",
    layout::WORLD,
];

/// Files of machines that are left out of the saved state.
const LEFT_OUT_OF_MACHINES: &[&str] = &["state.json", "install.log"];

impl SavedState {
    /// Removes what an earlier instance or an earlier start left on disk.
    pub(super) fn clear_local_files(&self) -> io::Result<()> {
        for (_, path) in self.list_saved_files()? {
            fs::remove_file(path)?;
        }
        let own = [layout::LOG, layout::SNAPSHOT];
        for name in self.roots.first().into_iter().flat_map(|root| own.map(|name| root.path.join(name))) {
            match fs::remove_file(name) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Lists the files to save, by Secret key. Names that are not valid keys are skipped: nix8s did not write those files.
    pub(super) fn list_saved_files(&self) -> io::Result<BTreeMap<String, PathBuf>> {
        let mut all = BTreeMap::new();
        for root in &self.roots {
            let mut next = vec![(root.name.to_owned(), root.path.clone())];
            while let Some((key, path)) = next.pop() {
                match fs::symlink_metadata(&path) {
                    Ok(found) if found.is_dir() => {
                        for entry in fs::read_dir(&path)? {
                            let entry = entry?;
                            let Ok(name) = entry.file_name().into_string() else { continue };
                            let is_top = key == root.name;
                            let is_left_out = (is_top && LEFT_OUT.contains(&name.as_str()))
                                || (key.contains("__nodes__")
                                    && LEFT_OUT_OF_MACHINES.contains(&name.as_str()));
                            if !is_left_out && !name.starts_with('.') && is_valid_key_part(&name) {
                                next.push((format!("{key}__{name}"), entry.path()));
                            }
                        }
                    }
                    Ok(found) if found.is_file() => drop(all.insert(key, path)),
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    Ok(_) | Err(_) => {}
                }
            }
        }
        Ok(all)
    }

    /// Converts a key in the Secrets to a path on disk; `None` if the key names no file below a root.
    pub(super) fn key_to_path(&self, key: &str) -> Option<PathBuf> {
        let mut names = key.split("__");
        let root = names.next()?;
        let root = self.roots.iter().find(|known| known.name == root)?;
        let names: Vec<&str> = names.collect();
        let is_below = names.iter().all(|name| is_valid_key_part(name) && !name.starts_with('.'));
        is_below.then(|| names.iter().fold(root.path.clone(), |path, name| path.join(name)))
    }

    /// Lists the path, size and modification time of each file, to detect changes.
    pub(super) fn list_file_stamps(&self) -> io::Result<Vec<(PathBuf, u64, Option<SystemTime>)>> {
        let mut all = Vec::new();
        for path in self.list_saved_files()?.into_values() {
            match fs::metadata(&path) {
                Ok(found) => all.push((path, found.len(), found.modified().ok())),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }
}

fn is_valid_key_part(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    !name.is_empty() && name.bytes().all(is_plain) && !name.contains("__")
}
