//! Reads the files that go into a generated flake, and replaces the flake's directory with them.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use include_dir::Dir;
use include_dir::include_dir;
use nix8s_engine::state::file;

/// nix8s's own Nix files.
static NIX: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../../nix");

/// The directories of Nix files that are only needed to develop nix8s.
const ONLY_FOR_DEVELOPMENT: [&str; 1] = ["tests"];

/// nix8s's Nix files that users need, by path.
pub fn list_shipped_files() -> impl Iterator<Item = (&'static Path, &'static [u8])> {
    collect_shipped_files(&NIX).into_iter().map(|file| (file.path(), file.contents()))
}

fn collect_shipped_files<'d>(dir: &'d Dir<'d>) -> Vec<&'d include_dir::File<'d>> {
    let below =
        dir.dirs().filter(|dir| !ONLY_FOR_DEVELOPMENT.iter().any(|name| dir.path() == Path::new(name)));
    dir.files().chain(below.flat_map(collect_shipped_files)).collect()
}

/// Reads a file, or all files in a directory. Links to directories are not followed.
pub fn read_tree(from: &Path, to: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) -> io::Result<()> {
    if fs::symlink_metadata(from)?.is_dir() {
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            read_tree(&entry.path(), &to.join(entry.file_name()), files)?;
        }
        return Ok(());
    }
    files.insert(to.to_owned(), fs::read(from)?);
    Ok(())
}

/// Replaces the content of a directory by these files, all at once.
pub fn replace_directory(dir: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) -> io::Result<()> {
    // `plan` may run several times at once, also next to `run`.
    let _held = dir.parent().map(file::lock_directory).transpose()?;
    let mut there = BTreeMap::new();
    // If the directory cannot be read, it is written again.
    let read = read_tree(dir, Path::new(""), &mut there);
    let lock = Path::new("flake.lock");
    if !files.contains_key(lock) {
        there.remove(lock);
    }
    if read.is_ok() && there == *files {
        return Ok(());
    }
    // A killed process may have left this directory behind.
    let new = dir.with_extension("new");
    if new.exists() {
        fs::remove_dir_all(&new)?;
    }
    for (path, bytes) in files {
        let path = new.join(path);
        fs::create_dir_all(path.parent().unwrap_or(&new))?;
        fs::write(path, bytes)?;
    }
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::rename(&new, dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_plans_write_the_flake_at_the_same_time() {
        let state = tempfile::tempdir().unwrap();
        let dir = state.path().join("flake");
        // What a killed process has left.
        fs::create_dir(state.path().join("flake.new")).unwrap();
        std::thread::scope(|scope| {
            for number in 0..8_u8 {
                let dir = &dir;
                scope.spawn(move || {
                    let files =
                        ["flake.nix", "nix/module.nix"].map(|name| (PathBuf::from(name), vec![number]));
                    replace_directory(dir, &files.into()).unwrap();
                });
            }
        });
        let of = |name: &str| fs::read(dir.join(name)).unwrap();
        assert_eq!(of("flake.nix"), of("nix/module.nix"), "all files are of one plan");
        assert_eq!(fs::read_dir(state.path()).unwrap().count(), 1);
    }
}
