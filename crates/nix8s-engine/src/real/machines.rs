//! Runs commands on machines with the user's OpenSSH: one connection to each machine, shared by its commands.

mod connect;
mod host_key;

use std::borrow::Cow;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::model::Sudo;
use nix8s_core::secret::delivery;
use nix8s_core::state::observed::SudoDenial;
use nix8s_core::tool::Command;
use nix8s_core::tool::Connection;
use nix8s_core::tool::Host;
use nix8s_core::tool::KNOWN_HOSTS;
use nix8s_core::tool::Output;
use nix8s_core::tool::Upload;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::script::is_user_command;
use nix8s_core::tool::ssh::ALL_AGENT_KEYS;
use nix8s_core::tool::ssh::SUDO_ASKS;
use nix8s_core::tool::ssh::SUDO_REFUSES;
use nix8s_core::tool::ssh::passphrase;
use nix8s_core::tool::ssh::remote;
use nix8s_core::tool::ssh::remote::Remote;
use nix8s_core::tool::ssh::wrapper;

use super::agent;
use super::evaluate;
use super::input::Input;
use super::login::Login;
use super::login::LoginCredentials;
use super::password::Passwords;
use super::process::Processes;
use super::process::run_to_completion;
use super::programs::Programs;
use super::programs::find_own_binary;
use super::snapshot;
use super::ssh_options::SshOptions;
use super::trace::trace_remote_command;
use crate::port::Exec;
use crate::port::ExecError;
use crate::port::systems::SystemsRequest;
use connect::Connections;
use connect::LinkGuard;
use connect::SshInvocation;
pub use host_key::HostKeyError;

/// The timeout of an upload: enough for several gigabytes over a slow line.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3600);

/// Runs programs on this computer and on machines.
pub struct Machines {
    state: PathBuf,
    pub(super) here: Processes,
    pub(super) ways: SshOptions,
    connections: Connections,
    pub(super) passwords: Passwords,
    own: OnceLock<Programs>,
    env: Vec<(&'static str, String)>,
    login: Login,
}

impl Machines {
    /// Creates the executor. `here` runs local programs, and the state directory `state` has the accepted host keys.
    pub fn new(here: Processes, state: PathBuf) -> Self {
        Self {
            passwords: Passwords::new(here.directory().to_owned(), &state),
            here,
            ways: SshOptions::new(state.clone()),
            state,
            connections: Connections::default(),
            own: OnceLock::new(),
            env: Vec::new(),
            login: Login::default(),
        }
    }

    /// Logs in with more credentials than OpenSSH finds by itself.
    pub fn with_credentials(self, given: LoginCredentials) -> Self {
        Self { login: Login::new(given), ..self }
    }

    /// Sets the environment variables for nix8s subprocesses on this computer.
    pub fn with_environment(self, env: Vec<(&'static str, String)>) -> Self {
        Self { env, ..self }
    }

    fn load_own_binaries(&self) -> io::Result<&Programs> {
        if let Some(own) = self.own.get() {
            return Ok(own);
        }
        let own = Programs::find()?;
        Ok(self.own.get_or_init(|| own))
    }

    async fn run_on_machine(
        &self,
        command: &Command,
        name: &MachineName,
        ssh: &Ssh,
        mut stop: BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        let Some(host) = ssh.host.as_deref() else { return Some(Err(ExecError::NoAddress)) };
        let target = Target { name, ssh, host };
        let program = match self.load_own_binaries() {
            Ok(own) => own.name.as_str(),
            Err(error) => return Some(Ok(build_start_failure("read its own binary", &error))),
        };
        let password = match self.login.sudo_password(name, ssh) {
            Ok(password) => password,
            Err(error) => return Some(Err(error)),
        };
        let (mut is_put, mut is_tried, link) = (false, false, self.connections.link(name));
        let mut is_key_compared = ssh.host_key.is_some();
        loop {
            let remote = remote::wrap_command(command, program, ssh.sudo, password);
            let outcome = self.run_over_ssh(&target, command, &remote, &mut stop).await?;
            if let Err(ExecError::Denied { sudo, .. }) = &outcome
                && !is_tried
                && *sudo != Some(SudoDenial::WrongPassword)
                && self.ensure_agent_socket().await.is_some()
            {
                // Switches between the deploy key and the user's own keys. If that works, later commands start with the same
                // choice.
                is_tried = true;
                link.is_theirs.fetch_xor(true, Ordering::Relaxed);
                continue;
            }
            if let Err(ExecError::UnknownKey { fingerprint } | ExecError::WrongKey { fingerprint }) = &outcome
                && !std::mem::replace(&mut is_key_compared, true)
                && self.login.accept_generated_key(name, ssh, fingerprint).await
            {
                continue;
            }
            let lacks = outcome
                .as_ref()
                .ok()
                .filter(|_| command.runs_nix8s() || command.admission.is_some())
                .and_then(remote::parse_missing_architecture);
            let (Some(architecture), false) = (lacks, is_put) else { return Some(outcome) };
            is_put = true;
            match self.upload_own_binary(&target, architecture, &mut stop).await? {
                Ok(output) if output.status == 0 => {}
                other => return Some(other),
            }
        }
    }

    /// The socket of the agent with the deploy key, if there is such a key.
    pub(super) async fn ensure_agent_socket(&self) -> Option<String> {
        self.login
            .ensure_agent_socket(&self.here, |command| self.complete_command(command).map(Cow::into_owned))
            .await
    }

    /// Adds the agent with the deploy key to a local program that connects to a machine itself, if the machine accepts
    /// that key.
    async fn add_agent(&self, command: &mut Cow<'_, Command>) {
        let Some((name, ssh)) = command.reaches.clone() else { return };
        let Some(socket) = self.find_agent_socket(&name).await else { return };
        let Command { environment, files, .. } = command.to_mut();
        let Some(shell) = agent::find_jump_shell(&socket) else {
            environment.insert("SSH_AUTH_SOCK".to_owned(), socket);
            return;
        };
        environment.extend([
            (wrapper::AGENT_VARIABLE.to_owned(), socket),
            (wrapper::SHELL_VARIABLE.to_owned(), shell),
        ]);
        files
            .entry(wrapper::format_wrapper_path())
            .or_insert_with(|| wrapper::render_wrapper(&ssh, &[ALL_AGENT_KEYS]));
    }

    /// The socket of the agent with the deploy key, unless this machine has refused that key.
    pub async fn find_agent_socket(&self, name: &MachineName) -> Option<String> {
        match self.connections.link(name).is_theirs.load(Ordering::Relaxed) {
            true => None,
            false => self.ensure_agent_socket().await,
        }
    }

    /// The accepted host keys of a machine, as lines of a file.
    ///
    /// # Errors
    /// When a file with such keys cannot be read.
    pub fn read_host_keys(&self, ssh: &Ssh) -> io::Result<String> {
        self.ways.read_host_keys(ssh)
    }

    /// Adds what a local command cannot know: the accepted host keys, and the path of this program.
    fn complete_command<'a>(&self, command: &'a Command) -> io::Result<Cow<'a, Command>> {
        let mut command = Cow::Borrowed(command);
        if let Some((name, ssh)) = &command.reaches {
            let keys = self.ways.read_host_keys(ssh)?;
            let environment = self.passwords.prepare_environment(name, ssh)?;
            command.to_mut().environment.extend(environment);
            command.to_mut().files.insert(KNOWN_HOSTS.to_owned(), delivery::File::private(keys));
        }
        if let Some((_, copy)) = self.env.iter().find(|(name, _)| *name == snapshot::VARIABLE)
            && is_user_command(&command)
        {
            for word in &mut command.to_mut().argv {
                if let Some(script) =
                    snapshot::find_replaced_script(copy.as_ref(), self.here.directory(), word)
                {
                    *word = script;
                }
            }
        }
        if command.runs_nix8s() {
            let program = find_own_binary()?.display().to_string();
            // The settings of this process apply to the nix8s subprocess too.
            let env = self.env.iter().map(|(name, value)| format!("{name}={value}"));
            let own: Vec<String> = std::iter::once("env".to_owned()).chain(env).chain([program]).collect();
            command.to_mut().argv.splice(0..1, own);
        }
        Ok(command)
    }

    /// Copies nix8s to a machine, for its architecture.
    async fn upload_own_binary(
        &self,
        target: &Target<'_>,
        architecture: &str,
        stop: &mut BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        let own = self.own.get()?;
        let program = match own.find_for_architecture(architecture) {
            Ok(program) => program,
            Err(why) => return Some(Ok(Output { status: 126, stdout: String::new(), stderr: why })),
        };
        let file = match File::open(&program.path) {
            Ok(file) => file,
            Err(error) => return Some(Ok(build_start_failure("read its own binary", &error))),
        };
        let password = self.login.sudo_password(target.name, target.ssh).ok().flatten();
        let Remote { line, input } =
            remote::upload_nix8s(&own.name, &program.digest, target.ssh.sudo, password);
        let errand = SshInvocation {
            connection: Connection::Shared,
            make: |argv: Vec<String>| {
                Command::local(argv.into_iter().chain([line.clone()]), Duration::from_secs(600))
            },
            input: Input::AndFile(input.expose().as_bytes(), &file),
            logs_in: true,
        };
        Some(match self.run_ssh(target, errand, stop).await? {
            Ok(output) if output.status == 255 => Err(ExecError::Lost),
            Ok(output) => Ok(Output {
                stderr: format!("could not copy nix8s to {}: {}", remote::PROGRAMS, output.stderr),
                ..output
            }),
            Err(error) => Err(error),
        })
    }

    /// Writes a file on a machine atomically, readable by root only.
    async fn upload(&self, name: &MachineName, ssh: &Ssh, upload: &Upload) -> Result<Output, ExecError> {
        let Upload { path, content } = upload;
        let digest = &nix8s_core::value::digest::sha256(content);
        let host = ssh.host.as_deref().ok_or(ExecError::NoAddress)?;
        let target = Target { name, ssh, host };
        let Remote { line, input } =
            remote::upload_file(path, digest, ssh.sudo, self.login.sudo_password(name, ssh)?);
        let errand = SshInvocation {
            connection: Connection::Shared,
            make: |argv: Vec<String>| Command::local(argv.into_iter().chain([line.clone()]), UPLOAD_TIMEOUT),
            input: Input::AndBytes(input.expose().as_bytes(), content),
            logs_in: true,
        };
        let mut never: BoxFuture<'_, ()> = Box::pin(std::future::pending());
        let sent = self.run_ssh(&target, errand, &mut never).await;
        sent.expect("only a stop leaves no answer, and none is asked for")
    }

    /// Runs one command over the shared connection, or over a new one.
    async fn run_over_ssh(
        &self,
        target: &Target<'_>,
        command: &Command,
        remote: &Remote,
        stop: &mut BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        let errand = SshInvocation {
            connection: command.connection,
            make: |argv: Vec<String>| {
                let here = Command::local(argv.into_iter().chain([remote.line.clone()]), command.timeout);
                Command { saves: command.saves.clone(), ..here }
            },
            input: Input::Open(remote.input.expose().as_bytes()),
            logs_in: true,
        };
        let watched = (command.connection != Connection::Borrowed)
            .then(|| LinkGuard::new(self.connections.link(target.name)));
        let outcome = self.run_ssh(target, errand, stop).await?;
        Some(match outcome.map(remote::parse_remote_output) {
            Ok(Ok(output)) => {
                watched.into_iter().for_each(LinkGuard::disarm);
                Ok(output)
            }
            Ok(Err(left)) => Err(self.explain_unfinished(target, &left)),
            Err(ExecError::UnknownKey { .. }) => {
                let fingerprint = self.fetch_fingerprint(target).await.unwrap_or_else(|| "a key".to_owned());
                Err(ExecError::UnknownKey { fingerprint })
            }
            Err(ExecError::Denied { message, sudo }) => {
                let password = self.passwords.record_refusal(target.name, target.ssh, &message);
                let key = self
                    .login
                    .deploy_key_problem()
                    .await
                    .map(|why| format!("the deploy key could not be used: {why}"));
                let locked = self.find_locked_key(target.ssh, &message).await;
                let all: Vec<String> = [Some(message), locked, key, password].into_iter().flatten().collect();
                Err(ExecError::Denied { message: all.join("; "), sudo })
            }
            Err(error) => Err(error),
        })
    }

    /// Names `ssh.keyFile` as the cause of a refused login, if ssh could not open that key.
    async fn find_locked_key(&self, ssh: &Ssh, message: &str) -> Option<String> {
        let key = ssh.key_file.as_deref().filter(|_| message.contains("Permission denied"))?;
        let output = self.here.run(&passphrase::test_locked(key)).await.ok()?;
        (output.status == 0).then(|| passphrase::describe_locked(key))
    }

    /// Why a command did not finish, or did not start on a machine that was reached.
    fn explain_unfinished(&self, target: &Target<'_>, left: &Output) -> ExecError {
        let stderr = last_lines(&left.stderr);
        match target.ssh.sudo {
            _ if left.status == 255 => ExecError::Lost,
            Sudo::Password => {
                self.login.record_refusal(target.name);
                ExecError::Denied {
                    message: format!("{SUDO_REFUSES}: {stderr}"),
                    sudo: Some(SudoDenial::WrongPassword),
                }
            }
            Sudo::Passwordless => ExecError::Denied {
                message: format!("{SUDO_ASKS}: {stderr}"),
                sudo: Some(SudoDenial::NoPassword),
            },
            // The login shell refused to run the command.
            Sudo::None => ExecError::Denied { message: stderr, sudo: None },
        }
    }
}

/// A machine and how to reach it.
struct Target<'a> {
    pub(super) name: &'a MachineName,
    pub(super) ssh: &'a Ssh,
    pub(super) host: &'a str,
}

#[async_trait]
impl Exec for Machines {
    async fn run(&self, command: &Command) -> Result<Output, ExecError> {
        run_to_completion(self, command).await
    }

    async fn prepare_logins(&self) {
        self.ensure_agent_socket().await;
    }

    async fn evaluate_systems(&self, request: &SystemsRequest<'_>) -> Result<Output, ExecError> {
        evaluate::answer_request(self, &self.here, &self.state, request).await
    }

    async fn run_until(
        &self,
        command: &Command,
        stop: BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        match &command.on {
            Host::Here => match self.complete_command(command) {
                Ok(mut completed) => {
                    self.add_agent(&mut completed).await;
                    let outcome = self.here.run_until(&completed, stop).await;
                    self.login.drop_stale_key(command).await;
                    outcome
                }
                Err(error) => Some(Ok(build_start_failure("read the known host keys", &error))),
            },
            Host::Machine { name, ssh } => match &command.upload {
                // Both arms can be dropped: the machine discards an incomplete file.
                Some(upload) => tokio::select! {
                    outcome = self.upload(name, ssh, upload) => Some(outcome),
                    () = stop => None,
                },
                None => {
                    trace_remote_command(name, &command.argv, self.run_on_machine(command, name, ssh, stop))
                        .await
                }
            },
        }
    }
}

/// The output of a command that could not be started on this computer.
fn build_start_failure(what: &str, error: &io::Error) -> Output {
    Output { status: 126, stdout: String::new(), stderr: format!("nix8s could not {what}: {error}") }
}
