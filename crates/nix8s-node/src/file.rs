//! Writes files on a machine so that a power failure leaves either the old content or the new content.

use std::fs;
use std::fs::File;
use std::io;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::SystemTime;

use tempfile::NamedTempFile;

/// The mode of files that only root may read.
pub const PRIVATE: u32 = 0o600;

/// Creates a directory that only its owner can read, and its parents.
pub fn make_directory(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Replaces a file atomically. The file has this mode as soon as it appears, and is durable when the call returns.
pub fn replace(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    replace_with_owner(path, mode, None, bytes)
}

/// Like [`replace`], with a user id and a group id.
pub fn replace_with_owner(path: &Path, mode: u32, owner: Option<(u32, u32)>, bytes: &[u8]) -> io::Result<()> {
    replace_prepared(path, mode, bytes, |file| {
        owner.map_or(Ok(()), |(user, group)| std::os::unix::fs::fchown(file, Some(user), Some(group)))
    })
}

/// Like [`replace`], for a private file with this modification time.
pub fn replace_with_time(path: &Path, modified: SystemTime, bytes: &[u8]) -> io::Result<()> {
    replace_prepared(path, PRIVATE, bytes, |file| file.set_modified(modified).and_then(|()| file.sync_all()))
}

fn replace_prepared(
    path: &Path,
    mode: u32,
    bytes: &[u8],
    prepare: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    make_directory(directory)?;
    let temporary = write_temporary(directory, mode, bytes)?;
    prepare(temporary.as_file())?;
    temporary.persist(path)?;
    File::open(directory)?.sync_all()
}

fn write_temporary(directory: &Path, mode: u32, bytes: &[u8]) -> io::Result<NamedTempFile> {
    // The name begins with a dot, so the kubelet and k3s ignore the file in their manifest directories.
    let mut temporary = tempfile::Builder::new().prefix(".nix8s.").suffix(".tmp").tempfile_in(directory)?;
    temporary.as_file().set_permissions(fs::Permissions::from_mode(mode))?;
    temporary.as_file_mut().write_all(bytes)?;
    temporary.as_file().sync_all()?;
    Ok(temporary)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If the mode of the authorized keys were set after the rename, a kill in between would lock out all users but root.
    #[test]
    fn a_file_has_its_mode_before_it_gets_its_name() {
        let directory = tempfile::tempdir().unwrap();
        let temporary = write_temporary(directory.path(), 0o644, b"ssh-ed25519 AAAA").unwrap();
        assert_eq!(temporary.path().metadata().unwrap().permissions().mode() & 0o777, 0o644);
    }
}
