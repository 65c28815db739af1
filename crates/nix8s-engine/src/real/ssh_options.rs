//! How OpenSSH reaches the machines of one cluster: which host keys are accepted, and where shared connections are.

use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::tool::Connection;
use nix8s_core::tool::ssh;
use nix8s_core::tool::ssh::Prompting;
use nix8s_core::tool::ssh::SshFiles;
use nix8s_core::tool::ssh::known_hosts;
use nix8s_core::value::syntax::text::decode_lossy;

use crate::state::layout;

/// How the machines of one cluster are reached.
#[derive(Debug, Clone)]
pub struct SshOptions {
    state: PathBuf,
}

impl SshOptions {
    /// Creates the options for a cluster whose host keys are in this state directory.
    pub fn new(state: PathBuf) -> Self {
        Self { state }
    }

    /// Builds the ssh command line for a machine at the address `host`, without the remote command.
    ///
    /// # Errors
    /// When the state directory cannot be written.
    pub fn build_argv(
        &self,
        name: &MachineName,
        ssh: &Ssh,
        host: &str,
        asks: Prompting,
        connection: Connection,
    ) -> io::Result<Vec<String>> {
        let known_hosts = match &ssh.host_key {
            None => self.prepare_known_hosts_path()?,
            Some(key) => self.write_pinned_host_key(name, key)?,
        };
        let kept = SshFiles {
            known_hosts: known_hosts.display().to_string(),
            is_all: ssh.host_key.is_some(),
            sockets: prepare_socket_directory().map(|path| path.display().to_string()),
        };
        Ok(ssh::build_argv(ssh, host, &kept, asks, connection))
    }

    /// Reads the accepted host keys of a machine, as `known_hosts` lines: the pinned key, or else all keys that nix8s and its user
    /// know.
    pub fn read_host_keys(&self, ssh: &Ssh) -> io::Result<String> {
        if let Some(key) = &ssh.host_key {
            return Ok(known_hosts::render_single_key_file(key));
        }
        let home = std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default().join(".ssh");
        let users = ["known_hosts", "known_hosts2"].map(|name| home.join(name));
        let mut lines = String::new();
        for path in [self.prepare_known_hosts_path()?]
            .into_iter()
            .chain(users)
            .chain(["/etc/ssh/ssh_known_hosts".into()])
        {
            match std::fs::read(&path) {
                Ok(bytes) => {
                    lines.push_str(&decode_lossy(&bytes));
                    lines.push('\n');
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(io::Error::new(error.kind(), format!("{}: {error}", path.display())));
                }
            }
        }
        Ok(lines)
    }

    /// The file with the host keys that were generated or accepted.
    ///
    /// # Errors
    /// When the state directory cannot be created.
    pub fn prepare_known_hosts_path(&self) -> io::Result<PathBuf> {
        create_private_directory(&self.state)?;
        Ok(self.state.join(layout::KNOWN_HOSTS))
    }

    /// Writes a pinned host key to a `known_hosts` file of its own, so that no other key is accepted.
    fn write_pinned_host_key(&self, name: &MachineName, key: &str) -> io::Result<PathBuf> {
        let directory = self.state.join(layout::HOST_KEYS);
        create_private_directory(&directory)?;
        // A command that reads a draft may pin another key at the same time.
        let path =
            directory.join(format!("{name}-{}", nix8s_core::value::digest::short_sha256(key.as_bytes())));
        let line = known_hosts::render_single_key_file(key);
        // Another command may be reading the file, whose content depends only on the configuration.
        if std::fs::read_to_string(&path).ok().as_ref() != Some(&line) {
            let new = directory.join(format!(".{name}.{}.tmp", std::process::id()));
            std::fs::write(&new, line)?;
            std::fs::rename(&new, &path)?;
        }
        Ok(path)
    }
}

fn create_private_directory(directory: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

/// A directory for shared connections that no other user can write to; `None`: connections are not shared.
fn prepare_socket_directory() -> Option<PathBuf> {
    let uid = rustix::process::getuid().as_raw();
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|value| !value.is_empty()).map(PathBuf::from);
    let directory = match runtime {
        Some(runtime) => runtime.join("nix8s"),
        // The temporary directory of macOS has a path that is too long for sockets.
        None if cfg!(target_os = "macos") => PathBuf::from(format!("/tmp/nix8s-{uid}")),
        None => std::env::temp_dir().join(format!("nix8s-{uid}")),
    };
    match std::fs::DirBuilder::new().mode(0o700).create(&directory) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(_) => return None,
    }
    let found = std::fs::symlink_metadata(&directory).ok()?;
    let is_managed = found.is_dir() && found.uid() == uid && found.mode() & 0o077 == 0;
    is_managed.then_some(directory)
}
