//! The places for backups: a local directory, one on another computer, a bucket. Each kind has its own file.

mod directory;
mod s3;
mod sftp;

use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use nix8s_core::model::Backup;
use nix8s_core::model::Cluster;
use nix8s_core::model::Destination;
use nix8s_core::tool::Command;
use nix8s_core::tool::last_lines;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Enough for several gigabytes over a slow line.
const LONG: Duration = Duration::from_secs(3600);

/// A stored file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    pub name: String,
    /// Its size, in bytes.
    pub size: u64,
}

/// A place for backups.
pub enum BackupPlace<'c> {
    /// A directory on this computer.
    Directory(PathBuf),
    /// A directory on another computer.
    Sftp(sftp::Sftp<'c>),
    /// A bucket.
    S3(s3::S3<'c>),
}

/// The places for a cluster's backups, each with its name for people.
pub fn list_places<'c>(
    cx: &Cx<'_>,
    cluster: &'c Cluster,
) -> Result<Vec<(String, BackupPlace<'c>)>, CliError> {
    let Backup { to, endpoint, region, .. } = &cluster.backup;
    if to.is_empty() {
        // Next to the state directory, which `reset` and `destroy` move away: no cluster can have this name.
        let adjacent = state_dir::find_state_base(cx.global)?.join(format!("{}.backups", cluster.name));
        return Ok(vec![(adjacent.display().to_string(), BackupPlace::Directory(adjacent))]);
    }
    let place = |place: &'c Destination| {
        let kept = match place {
            Destination::Directory(path) => BackupPlace::Directory(directory(cx, path)?),
            Destination::Ssh { host, port, directory } => {
                BackupPlace::Sftp(sftp::Sftp { host, port: *port, directory })
            }
            Destination::S3 { bucket, prefix } => BackupPlace::S3(s3::S3::new(
                bucket,
                prefix,
                (endpoint.as_deref(), region),
                s3::credentials(),
            )?),
        };
        Ok((place.to_string(), kept))
    };
    to.iter().map(place).collect()
}

/// The absolute path of a directory in the configuration: it may be relative to the configuration, or in the user's
/// home.
fn directory(cx: &Cx<'_>, path: &str) -> Result<PathBuf, CliError> {
    if let (Some(rest), Some(home)) = (path.strip_prefix("~/"), std::env::var_os("HOME")) {
        return Ok(Path::new(&home).join(rest));
    }
    let project = sources::find_project_directory(cx).map_err(|error| {
        CliError::new(ErrorKind::File, "could not determine the current directory").because(error)
    })?;
    Ok(project.join(path))
}

impl BackupPlace<'_> {
    /// Stores a file, whole or not at all.
    pub fn put(&self, file: &Path, name: &str) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory::put(directory, file, name),
            Self::Sftp(sftp) => sftp.put(file, name),
            Self::S3(s3) => s3.put(file, name),
        }
    }

    /// Lists the files.
    pub fn list(&self) -> Result<Vec<Stored>, CliError> {
        match self {
            Self::Directory(directory) => directory::list(directory),
            Self::Sftp(sftp) => sftp.list(),
            Self::S3(s3) => s3.list(),
        }
    }

    /// Fetches a file.
    pub fn get(&self, name: &str, into: &Path) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory::get(directory, name, into),
            Self::Sftp(sftp) => sftp.get(name, into),
            Self::S3(s3) => s3.get(name, into),
        }
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> Result<(), CliError> {
        match self {
            Self::Directory(directory) => directory::remove(directory, name),
            Self::Sftp(sftp) => sftp.remove(name),
            Self::S3(s3) => s3.remove(name),
        }
    }
}

/// Runs a program with this input, which must succeed, and returns its output.
fn run_with_input(doing: &str, argv: &[String], input: String) -> Result<String, CliError> {
    let command = Command::here(argv.iter().cloned(), LONG).reading(input);
    let failed = |why: String| CliError::new(ErrorKind::ProgramFailed, format!("could not {doing}: {why}"));
    match real_time::block_on(real_time::open_local_exec().run(&command))? {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => Err(failed(last_lines(&output.stderr))),
        Err(ExecError::Missing { program }) => {
            Err(CliError::new(ErrorKind::NoProgram, format!("could not {doing}: {program} is not installed")))
        }
        Err(error) => Err(failed(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use nix8s_lab::Bucket;
    use rusty_s3::Credentials;

    use super::*;

    fn returns_what_was_stored(place: &BackupPlace<'_>) {
        let directory = tempfile::tempdir().unwrap();
        let (file, back) = (directory.path().join("file"), directory.path().join("back"));
        std::fs::write(&file, "hello").unwrap();
        assert_eq!(place.list().unwrap(), []);
        place.put(&file, "one.age").unwrap();
        place.put(&file, "two.age").unwrap();
        place.remove("one.age").unwrap();
        assert_eq!(place.list().unwrap(), [Stored { name: "two.age".to_owned(), size: 5 }]);
        place.get("two.age", &back).unwrap();
        assert_eq!(std::fs::read_to_string(&back).unwrap(), "hello");
        assert!(place.get("three.age", &back).is_err());
        place.remove("two.age").unwrap();
    }

    fn s3(bucket: &Bucket, secret: &str) -> s3::S3<'static> {
        let credentials = Some(Credentials::new(Bucket::KEY, secret));
        s3::S3::new(Bucket::NAME, "prod", (Some(&bucket.endpoint), "us-east-1"), credentials).unwrap()
    }

    #[test]
    fn a_directory_returns_what_was_stored() {
        let directory = tempfile::tempdir().unwrap();
        returns_what_was_stored(&BackupPlace::Directory(directory.path().join("new")));
    }

    #[test]
    fn a_server_of_sftp_returns_what_was_stored() {
        const SERVER: &str = "/usr/lib/openssh/sftp-server";
        if !Path::new(SERVER).exists() {
            return nix8s_lab::skipped("Debian's openssh-sftp-server is not installed");
        }
        let directory = tempfile::tempdir().unwrap();
        let directory = &directory.path().join("a [new] one/below").display().to_string();
        // With -D, sftp starts the server itself instead of connecting to a host.
        let host = &format!("-D{SERVER}");
        returns_what_was_stored(&BackupPlace::Sftp(sftp::Sftp { host, port: None, directory }));
    }

    #[test]
    fn a_bucket_returns_what_was_stored() {
        let Some(bucket) = Bucket::start_or_skip() else { return };
        returns_what_was_stored(&BackupPlace::S3(s3(&bucket, Bucket::SECRET)));
        let refused = s3(&bucket, "another").list().unwrap_err().to_string();
        assert!(refused.contains("could not list the backups in the bucket backups"), "{refused}");
    }

    #[test]
    fn a_large_file_is_uploaded_in_parts() {
        let Some(bucket) = Bucket::start_or_skip() else { return };
        let file = tempfile::NamedTempFile::new().unwrap();
        let large: Vec<u8> = (0..11 << 20).map(|at: u32| at.to_le_bytes()[2]).collect();
        std::fs::write(&file, &large).unwrap();
        // Only the last part may be smaller.
        s3(&bucket, Bucket::SECRET).put_in_parts(file.path(), "large.age", 5 << 20).unwrap();
        assert!(std::fs::read(bucket.file("prod/large.age")).unwrap() == large);
    }
}
