//! The part of a project's snapshot that the executor uses: the user's scripts, as they were when the run began.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::value::digest;

/// The variable in which a nix8s subprocess gets the directory of the snapshot.
pub const VARIABLE: &str = "NIX8S_SNAPSHOT";

/// The place in a snapshot of the script that a command line names in this way.
pub fn locate_script(name: &str) -> PathBuf {
    Path::new("scripts")
        .join(digest::short_sha256(name.as_bytes()))
        .join(Path::new(name).file_name().unwrap_or_default())
}

/// Returns the copy of a script that has been edited or deleted since the snapshot. An unchanged script runs in its own place.
pub(super) fn find_replaced_script(snapshot: &Path, project: &Path, name: &str) -> Option<String> {
    let (copy, original) = (snapshot.join(locate_script(name)), project.join(name));
    if Some(fs::read(&copy).ok()?) == fs::read(&original).ok() {
        return None;
    }
    // Scripts look for other files next to themselves. Creating a link fails if the name exists already.
    for sibling in fs::read_dir(original.parent()?).into_iter().flatten().flatten() {
        let _ = std::os::unix::fs::symlink(sibling.path(), copy.with_file_name(sibling.file_name()));
    }
    Some(copy.display().to_string())
}
