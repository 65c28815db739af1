//! Fetches the host keys that machines present, and records the keys that the user accepts.

use std::io;
use std::io::Read as _;
use std::io::Write as _;
use std::path::Path;

use futures_util::future::BoxFuture;
use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::tool::Connection;
use nix8s_core::tool::ssh::known_hosts;

use super::Machines;
use super::Target;
use super::connect::SshInvocation;
use crate::port::Exec;
use crate::port::ExecError;
use crate::real::input::Input;
use crate::real::private::PrivateDir;
use crate::state::file;

impl Machines {
    /// Fetches the fingerprint of the host key that a machine presents.
    pub(super) async fn fetch_fingerprint(&self, target: &Target<'_>) -> Option<String> {
        let file = PrivateDir::new().ok()?;
        let found = self.fetch_host_key(target, known_hosts::KINDS[0], &file.path().join("keys")).await;
        found.map(|(fingerprint, _)| fingerprint)
    }

    /// A machine's host key of one kind: its fingerprint, and its lines for `known_hosts`.
    async fn fetch_host_key(&self, target: &Target<'_>, kind: &str, file: &Path) -> Option<(String, String)> {
        let at = file.display().to_string();
        let errand = SshInvocation {
            connection: Connection::New,
            make: |argv| known_hosts::fetch_host_key(argv, kind, &at),
            input: Input::None,
            logs_in: false,
        };
        let never: BoxFuture<'_, ()> = Box::pin(std::future::pending());
        // The command does not log in, so it always fails.
        let _ = self.run_ssh(target, errand, &mut { never }).await;
        let lines = std::fs::read_to_string(file).ok()?;
        let output = self.here.run(&known_hosts::print_fingerprints(&at)).await.ok()?;
        Some((known_hosts::find_fingerprint(&output)?, lines))
    }

    /// Records the host key of a machine, if the key has the fingerprint that the user named.
    ///
    /// # Errors
    /// When the key cannot be fetched or saved, is pinned in the configuration, or has another fingerprint.
    pub async fn accept_host_key(
        &self,
        name: &MachineName,
        ssh: &Ssh,
        fingerprint: &str,
    ) -> Result<(), HostKeyError> {
        let host = ssh.host.as_deref().ok_or(HostKeyError::Exec(ExecError::NoAddress))?;
        if ssh.host_key.is_some() {
            return Err(HostKeyError::Configured);
        }
        let target = Target { name, ssh, host };
        let mut shows = None;
        for kind in known_hosts::KINDS {
            let file = PrivateDir::new()?;
            let Some((found, lines)) = self.fetch_host_key(&target, kind, &file.path().join("keys")).await
            else {
                continue;
            };
            if found == fingerprint {
                return self.record_host_key(&target, &lines).await;
            }
            shows.get_or_insert(found);
        }
        Err(shows.map_or(HostKeyError::Silent, |fingerprint| HostKeyError::Other { fingerprint }))
    }

    async fn record_host_key(&self, target: &Target<'_>, lines: &str) -> Result<(), HostKeyError> {
        let path = self.ways.prepare_known_hosts_path()?;
        let _held = path.parent().map(file::lock_directory).transpose()?;
        if path.exists() {
            let pattern = known_hosts::format_host_pattern(target.ssh, target.host);
            let forget = known_hosts::remove_host(&pattern, &path.display().to_string());
            self.here.run(&forget).await.map_err(HostKeyError::Exec)?;
        }
        Ok(append_lines(&path, lines)?)
    }
}

/// Adds lines to a file whose last line may have no newline, because a user wrote it.
fn append_lines(path: &Path, lines: &str) -> io::Result<()> {
    let mut options = std::fs::OpenOptions::new();
    let mut file = options.create(true).read(true).append(true).open(path)?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    if text.last().is_some_and(|last| *last != b'\n') {
        file.write_all(b"\n")?;
    }
    file.write_all(lines.as_bytes())?;
    file.sync_all()
}

/// Why a host key was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum HostKeyError {
    /// The machine could not be asked.
    #[error("{0}")]
    Exec(ExecError),
    /// The machine presented no host key.
    #[error("the machine does not answer, so its host key cannot be read")]
    Silent,
    /// The machine presents a different host key.
    #[error("the machine presents the host key {fingerprint}")]
    Other {
        /// The fingerprint of that key.
        fingerprint: String,
    },
    /// The configuration already pins the machine's host key.
    #[error("the host key is pinned in `ssh.hostKey`: change the key there")]
    Configured,
    /// A file could not be read or written.
    #[error("{0}")]
    Io(#[from] io::Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_appended_to_a_file_without_a_final_newline() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("known_hosts");
        append_lines(&path, "a ssh-ed25519 AAAA\n").expect("a new file");
        std::fs::write(&path, "b ssh-ed25519 BBBB").expect("it can be written");
        append_lines(&path, "a ssh-ed25519 AAAA\n").expect("it can be written");
        let text = std::fs::read_to_string(&path).expect("it can be read");
        assert_eq!(text, "b ssh-ed25519 BBBB\na ssh-ed25519 AAAA\n");
    }
}
