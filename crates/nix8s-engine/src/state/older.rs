//! Reads the state directory of cozystack-bootstrap, without writing to it.

use std::fs;
use std::io;
use std::path::Path;

use nix8s_core::config::import::state::Files;

/// The size in bytes above which a file's content is not read. The files that matter have a line or two.
const FILE_MAX_BYTES: u64 = 64 << 10;
/// How many levels of nested directories are read.
const DEPTH_MAX: usize = 4;
/// A directory with more files than this cannot be a state directory.
const FILES_MAX: usize = 200_000;

/// Every file, by its path below `dir`. Links are not followed, and large files are listed without their content.
///
/// # Errors
/// When the directory does not exist, or a part of it cannot be read.
pub fn read_files(dir: &Path) -> io::Result<Files> {
    let mut files = Files::new();
    collect_files(dir, "", DEPTH_MAX, &mut files)?;
    Ok(files)
}

fn collect_files(dir: &Path, above: &str, depth: usize, files: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let path = format!("{above}{}", name.to_string_lossy());
        let kind = entry.file_type()?;
        if kind.is_dir() && depth > 0 {
            collect_files(&entry.path(), &format!("{path}/"), depth - 1, files)?;
        } else if kind.is_file() {
            let is_small = entry.metadata()?.len() <= FILE_MAX_BYTES;
            let bytes = if is_small { fs::read(entry.path())? } else { Vec::new() };
            files.insert(path, String::from_utf8_lossy(&bytes).into_owned());
        } else {
            files.insert(path, String::new());
        }
        if files.len() > FILES_MAX {
            return Err(io::Error::other("it contains too many files to be a state directory"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_with_their_paths_and_large_ones_by_name() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(dir.path().join("nodes/cp1")).expect("a directory");
        fs::write(dir.path().join("nodes/cp1/config.json"), "{}").expect("a file");
        fs::write(dir.path().join("log"), vec![b'a'; 70_000]).expect("a file");
        let files = read_files(dir.path()).expect("it can be read");
        let files: Vec<(&str, &str)> =
            files.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        assert_eq!(files, [("log", ""), ("nodes/cp1/config.json", "{}")]);
        assert!(read_files(&dir.path().join("none")).is_err());
    }
}
