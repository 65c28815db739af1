//! An ssh-agent started by nix8s: programs log in with the deploy key without seeing it.

use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::process::Stdio;

use nix8s_core::tool::ssh::wrapper;
use nix8s_core::tool::ssh_agent;
use nix8s_core::value::redacted::Redacted;
use rustix::process::Pid;
use rustix::process::Signal;
use tokio::io::AsyncBufReadExt;
use tokio::io::AsyncReadExt;
use tokio::io::BufReader;
use tokio::process::Child;

use super::Processes;
use super::private;
use super::private::PrivateDir;
use super::trace;
use crate::port::Exec;

/// An ssh-agent that runs until this value is dropped. If nix8s is killed, the agent exits by itself within ten seconds.
#[derive(Debug)]
pub struct Agent {
    /// The process that the agent watches. This process exits with nix8s, because nix8s holds its stdin.
    child: Child,
    pid: Option<Pid>,
    socket: PathBuf,
    _private: PrivateDir,
}

/// Why ssh-agent could not be started, or could not load a key.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The socket's directory could not be created, or ssh-agent could not be started.
    #[error("could not start ssh-agent")]
    Start(#[source] io::Error),
    /// ssh-agent exited immediately.
    #[error("ssh-agent did not start: {0}")]
    Ended(String),
    /// ssh-agent refused a key.
    #[error("ssh-agent does not accept the deploy key: {0}")]
    Refused(String),
}

impl Agent {
    /// Starts an agent that has these keys.
    ///
    /// # Errors
    /// When OpenSSH's ssh-agent or ssh-add is missing, or fails.
    pub async fn start(keys: Vec<Redacted>) -> Result<Self, AgentError> {
        let private = PrivateDir::new().map_err(AgentError::Start)?;
        let socket = private.path().join("agent");
        let [users_agent, users_shell] =
            ["SSH_AUTH_SOCK", "SHELL"].map(|name| std::env::var(name).ok().filter(|it| !it.is_empty()));
        let shell = wrapper::render_jump_shell(users_agent.as_deref(), users_shell.as_deref());
        private::write_new_file(&socket.with_file_name(JUMP_SHELL), &shell).map_err(AgentError::Start)?;
        let argv = ssh_agent::build_start_argv(&socket.display().to_string());
        let mut command = tokio::process::Command::new(&argv[0]);
        let _traced = trace::TracedProgram::begin(command.args(&argv[1..]).as_std());
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(AgentError::Start)?;
        let mut line = String::new();
        if let Some(stdout) = child.stdout.take() {
            BufReader::new(stdout).read_line(&mut line).await.map_err(AgentError::Start)?;
        }
        let Some(pid) = line.trim().parse().ok().and_then(Pid::from_raw) else {
            let mut error_output = String::new();
            if let Some(mut stderr) = child.stderr.take() {
                stderr.read_to_string(&mut error_output).await.map_err(AgentError::Start)?;
            }
            return Err(AgentError::Ended(error_output.trim().to_owned()));
        };
        let agent = Self { child, pid: Some(pid), socket, _private: private };
        for key in keys {
            agent.add_key(key).await?;
        }
        Ok(agent)
    }

    async fn add_key(&self, key: Redacted) -> Result<(), AgentError> {
        let command = ssh_agent::add_key(&self.socket.display().to_string(), key);
        let directory = Processes::in_directory(".".into());
        let refused = |stderr: &str| AgentError::Refused(stderr.trim().to_owned());
        match tokio::time::timeout(command.timeout, directory.run(&command)).await {
            Ok(Ok(output)) if output.status == 0 => Ok(()),
            Ok(Ok(output)) => Err(refused(&output.stderr)),
            Ok(Err(error)) => Err(refused(&error.to_string())),
            Err(_) => Err(refused("its socket does not answer")),
        }
    }

    /// The value of `SSH_AUTH_SOCK` for programs that log in with the agent's keys.
    pub fn socket(&self) -> &Path {
        &self.socket
    }
}

/// The name of the shell for jump hosts, next to the agent's socket.
const JUMP_SHELL: &str = "shell";

/// The value of `SHELL` for an ssh that uses the agent at this socket; `None` if the file system forbids programs.
pub(super) fn find_jump_shell(socket: &str) -> Option<String> {
    let shell = Path::new(socket).with_file_name(JUMP_SHELL);
    private::is_executable(&shell).then(|| shell.display().to_string())
}

impl Drop for Agent {
    fn drop(&mut self) {
        // Dropping the child closes its stdin, but without the signal the agent would notice only after some seconds.
        if let Some(pid) = self.pid.take() {
            let _ = rustix::process::kill_process(pid, Signal::TERM);
        }
        let _ = self.child.start_kill();
    }
}

#[cfg(test)]
mod tests {
    use nix8s_core::tool::Command;

    use super::*;

    fn is_there(program: &str) -> bool {
        std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
            .any(|dir| dir.join(program).exists())
    }

    async fn listed(socket: &Path) -> nix8s_core::tool::Output {
        let socket = format!("SSH_AUTH_SOCK={}", socket.display());
        let list = Command::local(["env", &socket, "ssh-add", "-L"], nix8s_core::tool::SHORT_TIMEOUT);
        Processes::in_directory(".".into()).run(&list).await.unwrap()
    }

    #[tokio::test]
    async fn an_agent_has_the_keys_and_ends_with_its_owner() {
        if !is_there("ssh-agent") || !is_there("ssh-add") {
            nix8s_lab::report_skipped("OpenSSH's ssh-agent and ssh-add are not on the PATH");
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path.to_str().unwrap()];
        Processes::in_directory(".".into())
            .run(&Command::local(argv, nix8s_core::tool::SHORT_TIMEOUT))
            .await
            .unwrap();
        let key = std::fs::read_to_string(&path).unwrap();
        let agent = Agent::start(vec![key.into()]).await.unwrap();
        let socket = agent.socket().to_owned();
        let output = listed(&socket).await;
        assert!(output.stdout.starts_with("ssh-ed25519 "), "{output:?}");
        let pid = agent.pid.unwrap();
        drop(agent);
        assert!(!socket.exists());
        assert_ne!(listed(&socket).await.status, 0);
        // The kernel removes it at once, but may need a moment to show it.
        while is_alive(pid) {
            tokio::task::yield_now().await;
        }
        let refused = Agent::start(vec!["no key".into()]).await.unwrap_err();
        assert!(matches!(refused, AgentError::Refused(_)), "{refused}");
    }

    fn is_alive(pid: Pid) -> bool {
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).unwrap_or_default();
        stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
    }
}
