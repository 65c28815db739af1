//! Files in memory, for the generated flake and for the snapshot that subprocesses get.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::setting::file::FILE_BYTES_MAX;
use nix8s_core::value::digest;

/// Entries by their relative paths.
pub type FileTree = BTreeMap<PathBuf, Entry>;

/// The kinds of files that Nix distinguishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    Plain(Vec<u8>),
    Executable(Vec<u8>),
    Link(PathBuf),
    Directory,
}

impl Entry {
    /// Reads a regular file, or the file behind a link. The error names the file.
    pub fn read_file(path: &Path) -> io::Result<Self> {
        let read = || match fs::metadata(path)? {
            about if !about.is_file() => Err(io::Error::other("it is not a regular file")),
            about if about.len() > FILE_BYTES_MAX => {
                Err(io::Error::other(format!("it is larger than {} MiB", FILE_BYTES_MAX >> 20)))
            }
            about if about.permissions().mode() & 0o100 != 0 => fs::read(path).map(Self::Executable),
            _ => fs::read(path).map(Self::Plain),
        };
        read().map_err(name_file(path))
    }

    /// The content of a file; empty for other entries.
    pub fn content(&self) -> &[u8] {
        match self {
            Self::Plain(bytes) | Self::Executable(bytes) => bytes,
            Self::Link(_) | Self::Directory => &[],
        }
    }

    /// Bytes that differ between different entries. For a plain file, they are its content.
    pub fn to_fingerprint(&self) -> Vec<u8> {
        match self {
            Self::Plain(bytes) => bytes.clone(),
            Self::Executable(bytes) => [bytes, b"\0executable".as_slice()].concat(),
            Self::Link(to) => [to.as_os_str().as_encoded_bytes(), b"\0link"].concat(),
            Self::Directory => b"\0directory".to_vec(),
        }
    }
}

/// Adds a path to the message of an error.
pub fn name_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{} could not be read: {error}", path.display()))
}

/// Lists the names in a directory, except for Git's data and the lock and swap files of editors.
pub fn list_directory(path: &Path) -> io::Result<Vec<PathBuf>> {
    let list = || {
        fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().into())).collect::<io::Result<Vec<PathBuf>>>()
    };
    let mut names = list().map_err(name_file(path))?;
    names.retain(|name| {
        let name = name.to_string_lossy();
        !(name == ".git" || name.starts_with(".#") || (name.starts_with('.') && name.ends_with(".swp")))
    });
    Ok(names)
}

/// One digest for all names, kinds and contents.
pub fn digest_tree(files: &FileTree) -> String {
    let lines = files
        .iter()
        .map(|(path, entry)| format!("{} {}\n", digest::sha256(&entry.to_fingerprint()), path.display()));
    digest::short_sha256(lines.collect::<String>().as_bytes())
}

/// Writes the entries that a directory lacks. An entry that is already right is not touched, because another process may be reading it.
pub fn write_tree(directory: &Path, files: &FileTree) -> io::Result<()> {
    for (path, entry) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        match entry {
            Entry::Directory => fs::create_dir_all(path)?,
            Entry::Link(_) if path.is_symlink() => {}
            Entry::Link(to) => std::os::unix::fs::symlink(to, path)?,
            Entry::Plain(_) | Entry::Executable(_)
                if Entry::read_file(&path).is_ok_and(|there| there == *entry) => {}
            Entry::Plain(bytes) => fs::write(path, bytes)?,
            Entry::Executable(bytes) => {
                fs::write(&path, bytes)?;
                fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
            }
        }
    }
    Ok(())
}
