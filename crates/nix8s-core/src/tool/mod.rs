//! External programs: one file each, which builds the arguments and parses the output. Nothing here runs
//! anything.

pub mod authority;
pub mod backup;
pub mod bmc;
pub mod boot_image;
pub mod boot_loader;
pub mod colmena;
pub mod curl;
pub mod df;
pub mod drbd;
pub mod error_message;
pub mod error_messages;
pub mod etcd;
pub mod etcd_wal;
pub mod hardware;
pub mod helm;
pub mod iso;
pub mod journal;
pub mod k0s;
pub mod k3s;
pub mod kubeadm;
pub mod kubectl;
pub mod kustomize;
pub mod lima;
pub mod neighbours;
pub mod nix;
pub mod nixos_anywhere;
pub mod objects;
pub mod on_node;
pub mod prometheus;
pub mod reachability;
pub mod redfish;
pub mod script;
pub mod secrets;
pub mod secrets_key;
pub mod skopeo;
pub mod sops;
pub mod sops_yaml;
pub mod ssh;
pub mod ssh_agent;
pub mod systemd;
pub mod terraform;
pub mod unlock;
pub mod usb;
pub mod version;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Ssh;
use crate::secret::delivery::File;
use crate::secret::delivery::SECRETS_DIR;
use crate::value::redacted::Redacted;

/// A program to run, on this computer or on a machine. It has arguments, never shell text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// Where the program runs.
    pub on: Host,
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// The program's standard input, which is redacted because it may contain secrets.
    pub stdin: Option<Redacted>,
    /// Files that the program needs, by relative path. They are written to a private runtime directory while
    /// it runs; [`FILES`] in an argument is replaced by the path of that directory.
    pub files: BTreeMap<String, File>,
    /// The limit on standard output, in bytes. A program that prints more fails.
    pub stdout_max: usize,
    /// The time limit.
    pub timeout: Duration,
    /// The SSH connection to use, if the program runs on a machine.
    pub connection: Connection,
    /// The machine to which this local program opens its own SSH connections. The valid host keys are in the file [`KNOWN_HOSTS`],
    /// whose content is not known here.
    pub reaches: Option<(MachineName, Ssh)>,
    /// Additional environment variables.
    pub environment: BTreeMap<String, String>,
    /// The machine in whose log file users can read the program's output.
    pub log: Option<MachineName>,
    /// The local file that receives standard output that is too large to return. Only the owner can read the file.
    pub saves: Option<String>,
    /// The grace period of a command that has to finish its work when nix8s is stopped. Only the command itself is
    /// interrupted, and it ends its own child processes.
    pub finishes_in: Option<Duration>,
    /// A script for sh(1) that runs instead on a machine that does not have nix8s yet. Without a script, nix8s is first copied to
    /// the machine.
    pub instead: Option<&'static str>,
    /// Whether the program may create a new deploy key.
    pub changes_keys: bool,
    /// The file that is copied to the machine instead of running a program. `argv` then only describes the command.
    pub upload: Option<Upload>,
    /// What `nix8s-node` checks before the program runs on a machine.
    pub admission: Option<Box<on_node::admission::Admission>>,
}

/// A large binary file for a machine. The file appears completely or not at all, and only root can read it.
#[derive(Clone, PartialEq, Eq)]
pub struct Upload {
    /// The path on the machine.
    pub path: &'static str,
    /// The content, which may be secret.
    pub content: std::sync::Arc<Vec<u8>>,
}

impl std::fmt::Debug for Upload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes for {}", self.content.len(), self.path)
    }
}

/// The SSH connection that a command uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connection {
    /// An open connection, if there is one.
    Shared,
    /// Like `Shared`, for a command that is given up after seconds. The connection stays open then, because a slow machine may be
    /// running a step over it.
    Borrowed,
    /// A new connection, for commands that also test whether a login still works.
    New,
}

/// The permissions of a parent directory of a file in [`Command::files`]. Programs that copy the files to a machine preserve these
/// permissions, and every user on the machine must be able to enter all directories except the secrets directory.
pub fn directory_mode(directory: &str) -> u32 {
    if directory.ends_with(SECRETS_DIR) { 0o700 } else { 0o755 }
}

/// The placeholder for the directory of [`Command::files`], in `argv` or at the start of a variable's value.
pub const FILES: &str = "{files}";

/// The file in [`FILES`] with the valid host keys, for programs that open SSH connections themselves.
pub const KNOWN_HOSTS: &str = "known_hosts";

/// The directory in [`FILES`] that is first in the PATH of a program on this computer.
pub const PROGRAMS: &str = "bin";

/// Where a command runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    /// On the computer that runs nix8s.
    Here,
    /// On a machine, over SSH.
    Machine {
        /// The machine's name, for reports.
        name: MachineName,
        /// How to connect to the machine.
        ssh: Ssh,
    },
}

/// The result of a program that has exited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The exit status.
    pub status: i32,
    /// The standard output.
    pub stdout: String,
    /// The last lines of standard error.
    pub stderr: String,
}

/// Why the output of a program could not be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{program} printed unexpected output: {why}")]
pub struct UnexpectedOutput {
    /// The program that printed the output.
    pub program: &'static str,
    /// The parser's error.
    pub why: String,
}

impl Command {
    /// A command on the computer that runs nix8s.
    pub fn local<S: Into<String>>(argv: impl IntoIterator<Item = S>, timeout: Duration) -> Self {
        let argv = argv.into_iter().map(Into::into).collect();
        Self::new(Host::Here, argv, timeout)
    }

    /// A command on a machine.
    pub fn on_machine<S: Into<String>>(
        machine: &Machine,
        argv: impl IntoIterator<Item = S>,
        timeout: Duration,
    ) -> Self {
        Self::over_ssh(&machine.name, &machine.ssh, argv, timeout)
    }

    /// A command on a machine that need not be in the configuration.
    pub fn over_ssh<S: Into<String>>(
        name: &MachineName,
        ssh: &Ssh,
        argv: impl IntoIterator<Item = S>,
        timeout: Duration,
    ) -> Self {
        let on = Host::Machine { name: name.clone(), ssh: ssh.clone() };
        Self::new(on, argv.into_iter().map(Into::into).collect(), timeout)
    }

    fn new(on: Host, argv: Vec<String>, timeout: Duration) -> Self {
        let (files, environment) = (BTreeMap::new(), BTreeMap::new());
        let connection = Connection::Shared;
        Self {
            environment,
            on,
            argv,
            stdin: None,
            // More than any sensible answer.
            stdout_max: 256 << 20,
            files,
            timeout,
            connection,
            finishes_in: None,
            reaches: None,
            log: None,
            saves: None,
            instead: None,
            changes_keys: false,
            upload: None,
            admission: None,
        }
    }

    /// Whether the command runs nix8s itself.
    pub fn runs_nix8s(&self) -> bool {
        self.argv.first().is_some_and(|program| program == "nix8s")
    }

    /// Gives the command this standard input.
    pub fn with_stdin(self, stdin: impl Into<Redacted>) -> Self {
        Self { stdin: Some(stdin.into()), ..self }
    }

    /// Declares that the program opens its own SSH connections to this machine.
    pub fn with_ssh_target(self, machine: &Machine) -> Self {
        Self { reaches: Some((machine.name.clone(), machine.ssh.clone())), ..self }
    }

    /// Makes the command use a new connection.
    pub fn over_new_connection(self) -> Self {
        Self { connection: Connection::New, ..self }
    }
}

/// The last lines of a program's output, as one line of limited length.
pub fn last_lines(output: &str) -> String {
    const LINES: usize = 5;
    const CHARS: usize = 600;
    let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let tail = lines[lines.len().saturating_sub(LINES)..].join("; ");
    let skip = tail.chars().count().saturating_sub(CHARS);
    tail.chars().skip(skip).collect()
}

/// Parses JSON that a program printed.
fn parse_json<T: serde::de::DeserializeOwned>(
    program: &'static str,
    text: &str,
) -> Result<T, UnexpectedOutput> {
    serde_json::from_str(text).map_err(|e| UnexpectedOutput { program, why: e.to_string() })
}

/// A minute, for commands that only read or write something small.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(60);

/// Twelve minutes, for a restart, which ends when systemd reports it as finished. A unit may take 90 s to
/// stop (the default `TimeoutStopSec` of systemd), and k3s ten minutes to start (`TimeoutStartSec` in
/// nix/distributions/k3s): a shorter limit would report a slow k3s as failed.
pub const RESTART_TIMEOUT: Duration = Duration::from_secs(720);
