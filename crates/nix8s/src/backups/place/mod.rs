//! Backup destinations: a local directory, a directory on another computer, or an S3 bucket. Each kind has its own file.

mod directory;
mod s3;
mod sftp;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use nix8s_core::model::Backup;
use nix8s_core::model::Cluster;
use nix8s_core::model::Destination;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::value::redacted::reference::resolve_text;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_node::archive;
use rusty_s3::Credentials;

use self::directory::Creation;
use self::directory::Directory;
use crate::computer::real_time;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Enough for several gigabytes over a slow line.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

/// A stored file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredFile {
    pub name: String,
    /// The size of the file, in bytes.
    pub size: u64,
}

/// A backup destination.
pub enum BackupPlace<'c> {
    /// A directory on this computer.
    Directory(Directory),
    /// A directory on another computer.
    Sftp(sftp::Sftp<'c>),
    /// A bucket.
    S3(s3::S3<'c>),
}

/// The destinations of a cluster's backups, each with its display name.
pub fn list_places<'c>(
    cx: &Cx<'_>,
    cluster: &'c Cluster,
) -> Result<Vec<(String, BackupPlace<'c>)>, CliError> {
    let Backup { to, endpoint, region, .. } = &cluster.backup;
    if to.is_empty() {
        // Next to the state directory, which `reset` and `destroy` move away: no cluster can have this name.
        let adjacent = state_dir::find_state_base(cx.global)?.join(format!("{}.backups", cluster.name));
        return Ok(vec![(
            adjacent.display().to_string(),
            BackupPlace::Directory(Directory { path: adjacent, creation: Creation::Always }),
        )]);
    }
    let place = |place: &'c Destination| {
        let kept = match place {
            Destination::Directory(path) => BackupPlace::Directory(locate_directory(cx, cluster, path)?),
            Destination::Ssh { host, port, directory } => {
                BackupPlace::Sftp(sftp::Sftp { host, port: *port, directory })
            }
            Destination::S3 { bucket, prefix } => BackupPlace::S3(s3::S3::new(
                bucket,
                prefix,
                (endpoint.as_deref(), region),
                read_configured_credentials(cx, cluster)?.or_else(s3::find_credentials),
            )?),
        };
        Ok((place.to_string(), kept))
    };
    to.iter().map(place).collect()
}

fn read_configured_credentials(cx: &Cx<'_>, cluster: &Cluster) -> Result<Option<Credentials>, CliError> {
    let Backup { access_key: Some(key), secret_key: Some(secret), .. } = &cluster.backup else {
        return Ok(None);
    };
    let resolver = Resolver::new(cx, cluster);
    Ok(Some(Credentials::new(
        resolver.resolve_with(key, resolve_text)?.expose(),
        resolver.resolve_with(secret, resolve_text)?.expose(),
    )))
}

/// Resolves a directory of the configuration, which may be relative to the project or to the user's home.
fn locate_directory(cx: &Cx<'_>, cluster: &Cluster, configured: &String) -> Result<Directory, CliError> {
    let project = sources::find_project_directory(cx)?;
    let creation = match super::record::read_last_backup(cx, cluster)? {
        Some(last) if last.places.contains(configured) => Creation::Never,
        Some(last) if last.missed.contains(configured) && last.last_complete.is_some() => Creation::Never,
        _ if configured.starts_with(['/', '~']) => Creation::InPopulatedParent,
        _ => Creation::Always,
    };
    Ok(Directory { path: user_file::resolve_in_project(&project, configured), creation })
}

impl BackupPlace<'_> {
    /// Stores a file, reads it back into `scratch`, and compares the two. A copy that differs is removed.
    pub fn store_and_verify(&self, file: &Path, name: &str, scratch: &Path) -> Result<(), CliError> {
        let explain =
            |error| CliError::new(ErrorKind::File, "could not verify the stored backup").because(error);
        self.put(file, name)?;
        // An empty download may not touch `scratch`, which still holds the copy from the previous destination.
        std::fs::write(scratch, "").map_err(explain)?;
        let is_intact = match self.get(name, scratch) {
            Ok(()) => {
                archive::hash_file(scratch).map_err(explain)? == archive::hash_file(file).map_err(explain)?
            }
            // The policy of a bucket may allow a service to write backups, but not to read them.
            Err(error) if error.message.contains("AccessDenied") => {
                let size = std::fs::metadata(file).map_err(explain)?.len();
                self.list()?.contains(&StoredFile { name: name.to_owned(), size })
            }
            Err(error) => {
                // Pruning would count the unverified file as a complete backup.
                let _ = self.remove(name);
                return Err(error);
            }
        };
        if is_intact {
            return Ok(());
        }
        // The mismatch is the error that the user needs.
        let _ = self.remove(name);
        Err(CliError::new(
            ErrorKind::ProgramFailed,
            format!("the destination accepted {name}, but the stored copy differs from the upload"),
        )
        .hint("Check the free space of the destination, and any proxy in front of it."))
    }

    /// Checks the destination without writing to it.
    pub fn ensure_usable(&self) -> Result<(), CliError> {
        self.list()?;
        match self {
            Self::Directory(directory) => directory.ensure_writable(),
            Self::Sftp(_) | Self::S3(_) => Ok(()),
        }
    }
    /// Stores a file atomically.
    pub fn put(&self, file: &Path, name: &str) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory.put(file, name),
            Self::Sftp(sftp) => sftp.put(file, name),
            Self::S3(s3) => s3.put(file, name),
        }
    }

    /// Lists the files that are not empty.
    pub fn list(&self) -> Result<Vec<StoredFile>, CliError> {
        let mut files = match self {
            Self::Directory(directory) => directory.list(),
            Self::Sftp(sftp) => sftp.list(),
            Self::S3(s3) => s3.list(),
        }?;
        files.retain(|file| file.size > 0);
        Ok(files)
    }

    /// Fetches a file.
    pub fn get(&self, name: &str, into: &Path) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory.get(name, into),
            Self::Sftp(sftp) => sftp.get(name, into),
            Self::S3(s3) => s3.get(name, into),
        }
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory.remove(name),
            Self::Sftp(sftp) => sftp.remove(name),
            Self::S3(s3) => s3.remove(name),
        }
    }
}

/// Runs a program with this input.
fn run_with_input(doing: &str, argv: &[String], input: String) -> Result<Output, CliError> {
    let command = Command::local(argv.iter().cloned(), TRANSFER_TIMEOUT).with_stdin(input);
    let failed = |why: String| CliError::new(ErrorKind::ProgramFailed, format!("could not {doing}: {why}"));
    match real_time::block_on(real_time::open_local_exec().run(&command))? {
        Ok(output) => Ok(output),
        Err(ExecError::Missing { program }) => {
            Err(CliError::new(ErrorKind::NoProgram, format!("could not {doing}: {program} is not installed")))
        }
        Err(error) => Err(failed(error.to_string())),
    }
}
