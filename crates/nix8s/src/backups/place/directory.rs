//! Backups in a directory on this computer, which is often a mounted disk or network share.

use std::fs;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::secret::backup::retention::format_upload_name;
use nix8s_engine::state::file::make_directory;

use super::StoredFile;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The directories below which Linux and macOS mount other storage.
const MOUNT_ROOTS: [&str; 4] = ["/mnt", "/media", "/run/media", "/Volumes"];

/// A directory for backups.
pub struct Directory {
    pub path: PathBuf,
    pub creation: Creation,
}

/// When nix8s creates a missing directory. If the storage is not mounted, the new directory would be on the wrong disk.
#[derive(Clone, Copy)]
pub enum Creation {
    /// The directory is in the project or next to the state.
    Always,
    /// Only if the parent has entries: a missing or empty parent looks like an unmounted mount point.
    InPopulatedParent,
    /// The directory has held a backup.
    Never,
}

impl Directory {
    fn explain_failure(&self, doing: &str, error: io::Error) -> CliError {
        CliError::new(ErrorKind::File, format!("could not {doing} {}", self.path.display())).because(error)
    }

    fn ensure_mounted(&self) -> Result<(), CliError> {
        let refuse = |cause: &str, otherwise: &str| {
            let message = format!("the backup directory {} {cause}", self.path.display());
            Err(CliError::new(ErrorKind::File, message).hint(format!("Mount its storage{otherwise}.")))
        };
        // Resolving the path also triggers an automount.
        let real =
            self.path.ancestors().find_map(|path| fs::canonicalize(path.join(".")).ok()).unwrap_or_default();
        if let (Ok(fstab), Ok(mounts)) =
            (fs::read_to_string("/etc/fstab"), fs::read_to_string("/proc/self/mounts"))
            && let Some(mount_point) = find_missing_mount(&real, &fstab, &mounts)
        {
            return refuse(
                &format!("is on {mount_point}, which is listed in /etc/fstab but not mounted"),
                "",
            );
        }
        let is_empty = |path: &Path| fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
        let may_be_created = match self.creation {
            Creation::Always => true,
            Creation::InPopulatedParent => {
                self.path.parent().is_some_and(|parent| parent.exists() && !is_empty(parent))
            }
            Creation::Never => false,
        };
        let is_missing = matches!(self.path.try_exists(), Ok(false));
        if is_missing && (!may_be_created || self.path.is_symlink()) {
            return refuse("does not exist", ", or create the directory");
        }
        let find_device = |path: &Path| fs::metadata(path).ok().map(|file| file.dev());
        let is_on_parent_device =
            |root: &Path| real.starts_with(root) && find_device(&real) == root.parent().and_then(find_device);
        if (is_missing || is_empty(&real)) && MOUNT_ROOTS.map(Path::new).into_iter().any(is_on_parent_device)
        {
            return refuse(
                "is empty, and nothing is mounted there",
                ". To use the local disk, create any file in the directory",
            );
        }
        Ok(())
    }

    /// Fails if a backup could not be written, as far as that can be found without writing.
    pub fn ensure_writable(&self) -> Result<(), CliError> {
        let existing = self.path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
        rustix::fs::access(existing, rustix::fs::Access::WRITE_OK)
            .map_err(|error| self.explain_failure("write to", error.into()))
    }

    /// Copies a file to the directory.
    pub fn put(&self, file: &Path, name: &str) -> Result<(), CliError> {
        self.ensure_mounted()?;
        let part = self.path.join(format_upload_name(name));
        let copied = make_directory(&self.path)
            .and_then(|()| fs::copy(file, &part))
            .and_then(|_| File::open(&part)?.sync_all())
            .and_then(|()| fs::rename(&part, self.path.join(name)))
            .and_then(|()| File::open(&self.path)?.sync_all());
        copied.map_err(|error| {
            // An incomplete backup is useless.
            let _ = fs::remove_file(&part);
            self.explain_failure("write the backup to", error)
        })
    }

    /// Lists the files, and the links to files. A directory that the first backup will create is empty.
    pub fn list(&self) -> Result<Vec<StoredFile>, CliError> {
        self.ensure_mounted()?;
        let explain = |error| self.explain_failure("list the backups in", error);
        let entries = match fs::read_dir(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(explain)?,
        };
        let mut stored = Vec::new();
        for entry in entries {
            let entry = entry.map_err(explain)?;
            match fs::metadata(entry.path()) {
                Ok(file) if file.is_file() => {
                    stored.push(StoredFile {
                        name: entry.file_name().to_string_lossy().into_owned(),
                        size: file.len(),
                    });
                }
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(explain(error)),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(stored)
    }

    /// Copies a file from the directory.
    pub fn get(&self, name: &str, into: &Path) -> Result<(), CliError> {
        fs::copy(self.path.join(name), into)
            .map(drop)
            .map_err(|error| self.explain_failure("fetch the backup from", error))
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> Result<(), CliError> {
        fs::remove_file(self.path.join(name))
            .map_err(|error| self.explain_failure("remove an old backup from", error))
    }
}

/// Finds a mount point above `path` that is configured but not mounted. Both tables have the format of fstab(5).
fn find_missing_mount(path: &Path, fstab: &str, mounts: &str) -> Option<String> {
    let list_mount_points = |table: &str| -> Vec<String> {
        let rows = table.lines().filter(|line| !line.trim_start().starts_with('#'));
        rows.filter_map(|row| {
            Some(row.split_whitespace().nth(1)?.trim_end_matches('/').replace(r"\040", " "))
        })
        .collect()
    };
    let mounted = list_mount_points(mounts);
    list_mount_points(fstab)
        .into_iter()
        .find(|point| point.starts_with('/') && path.starts_with(point) && !mounted.contains(point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_in_fstab_must_be_mounted() {
        let fstab =
            "# nas:/old /srv nfs\n/dev/sda1 / ext4\nnas:/b /srv/my\\040nas/ nfs noauto\n/swap none swap\n";
        let find = |path, mounts| find_missing_mount(Path::new(path), fstab, mounts);
        assert_eq!(find("/srv/my nas/nix8s", "").as_deref(), Some("/srv/my nas"));
        assert_eq!(find("/srv/my nas/nix8s", "nas:/b /srv/my\\040nas nfs4 rw 0 0\n"), None);
        assert_eq!(find("/srv/backups", ""), None);
    }

    #[test]
    fn no_directory_is_created_where_a_mount_may_be_missing() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("file");
        fs::write(&file, "backup").unwrap();
        fs::create_dir(root.path().join("empty")).unwrap();
        for (name, creation, is_usable) in [
            ("empty/backups", Creation::InPopulatedParent, false),
            ("missing/backups", Creation::InPopulatedParent, false),
            ("used", Creation::Never, false),
            ("new", Creation::InPopulatedParent, true),
            ("a/b", Creation::Always, true),
        ] {
            let directory = Directory { path: root.path().join(name), creation };
            let results =
                [directory.list().is_ok(), directory.put(&file, "one").is_ok(), directory.path.exists()];
            assert_eq!(results, [is_usable; 3], "{name}");
        }
    }

    #[test]
    fn a_link_to_a_backup_is_listed() {
        let (root, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        fs::write(&file, "backup").unwrap();
        std::os::unix::fs::symlink(&file, root.path().join("linked")).unwrap();
        std::os::unix::fs::symlink("nowhere", root.path().join("broken")).unwrap();
        let directory = Directory { path: root.path().to_owned(), creation: Creation::Never };
        assert_eq!(directory.list().unwrap(), [StoredFile { name: "linked".to_owned(), size: 6 }]);
    }
}
