//! Connections to machines: how many are opened at once, and which are retried.

use std::collections::BTreeMap;
use std::io;
use std::process::Child;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::tool::Command;
use nix8s_core::tool::Connection;
use nix8s_core::tool::Output;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::ssh;
use nix8s_core::tool::ssh::CONNECT_TIMEOUT;
use nix8s_core::tool::ssh::CONNECTIONS_AT_ONCE;
use nix8s_core::tool::ssh::ConnectionFailure;
use nix8s_core::tool::ssh::ConnectionFailureCause;
use nix8s_core::tool::ssh::PERSIST;
use nix8s_core::tool::ssh::Prompting;
use tokio::sync::Semaphore;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use super::Machines;
use super::Target;
use super::build_start_failure;
use crate::port::ExecError;
use crate::real::agent;
use crate::real::input::Input;
use crate::real::process::FinishedProcess;
use crate::real::trace;

/// How often a connection that is closed immediately is tried: for about 15 seconds.
const TRIES: u32 = 6;

/// The pause after the first try; it doubles each time.
const PAUSE: Duration = Duration::from_millis(500);

/// Connections to the machines of a cluster.
#[derive(Default)]
pub(super) struct Connections {
    links: Mutex<BTreeMap<MachineName, Arc<Link>>>,
    servers: Mutex<BTreeMap<String, Arc<Server>>>,
}

impl Connections {
    pub(super) fn link(&self, name: &MachineName) -> Arc<Link> {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(links.entry(name.clone()).or_default())
    }

    /// The SSH server of the first hop: a jump host, which many machines may share, or else the machine itself.
    fn server(&self, name: &MachineName, ssh: &Ssh) -> Arc<Server> {
        let key = ssh.jump.clone().unwrap_or_else(|| name.to_string());
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(servers.entry(key).or_default())
    }
}

impl Drop for Connections {
    /// Closes shared connections that may be dead: the next nix8s would wait for them.
    fn drop(&mut self) {
        let links = self.links.get_mut().unwrap_or_else(PoisonError::into_inner);
        let doubtful = links.values().filter(|link| link.is_doubtful.load(Ordering::Relaxed));
        let doubtful: Vec<_> = doubtful.collect();
        for some in doubtful.chunks(CONNECTIONS_AT_ONCE) {
            let closing: Vec<_> = some.iter().filter_map(|link| link.close()).collect();
            for mut exit in closing {
                // There may be nothing to close.
                let _ = exit.wait();
            }
        }
    }
}

/// The arguments that make ssh close the shared connection to a machine.
const CLOSE_ARGUMENTS: [&str; 2] = ["-O", "exit"];

/// The known state of the connection to a machine.
#[derive(Debug, Default)]
pub(super) struct Link {
    /// The last ssh command line that used the shared connection, without the remote command.
    line: Mutex<Vec<String>>,
    /// When the machine last answered, if nothing has failed since. A shared connection stays open for a while from then on.
    answered: Mutex<Option<Instant>>,
    /// Whether a command has failed, so that the shared connection may be dead.
    is_doubtful: AtomicBool,
    /// Whether the machine accepts the keys that OpenSSH finds by itself, instead of the deploy key.
    pub(super) is_theirs: AtomicBool,
}

impl Link {
    fn is_open(&self) -> bool {
        let answered = *self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.is_some_and(|at| at.elapsed() < PERSIST)
    }

    /// Starts to close the shared connection. ssh only talks to another process of this computer for that.
    fn close(&self) -> Option<Child> {
        let line = self.line.lock().unwrap_or_else(PoisonError::into_inner);
        let (ssh, others) = line.split_first()?;
        let mut exit = std::process::Command::new(ssh);
        exit.args(CLOSE_ARGUMENTS)
            .args(others)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        drop(trace::TracedProgram::begin(&exit));
        exit.spawn().ok()
    }

    fn set_answered(&self, answered: Option<Instant>) {
        *self.answered.lock().unwrap_or_else(PoisonError::into_inner) = answered;
    }
}

/// Marks a link as doubtful unless [`Self::disarm`] is called: if a command is dropped halfway, its connection
/// may be broken.
pub(super) struct LinkGuard(Option<Arc<Link>>);

impl LinkGuard {
    pub(super) fn new(link: Arc<Link>) -> Self {
        Self(Some(link))
    }

    /// Disarms the guard, because the command has finished.
    pub(super) fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for LinkGuard {
    fn drop(&mut self) {
        if let Some(link) = &self.0 {
            link.set_answered(None);
            link.is_doubtful.store(true, Ordering::Relaxed);
        }
    }
}

/// An SSH server to which connections are made.
struct Server {
    turns: Semaphore,
    /// The number of connections that may be opened at once.
    room: Mutex<usize>,
}

impl Default for Server {
    fn default() -> Self {
        Self { turns: Semaphore::new(CONNECTIONS_AT_ONCE), room: Mutex::new(CONNECTIONS_AT_ONCE) }
    }
}

impl Server {
    /// Lowers the limit of a server that accepts fewer connections than assumed: this slot is not used again, unless it is the
    /// last slot.
    fn drop_slot(&self, turn: SemaphorePermit<'_>) {
        let mut room = self.room.lock().unwrap_or_else(PoisonError::into_inner);
        if *room > 1 {
            *room -= 1;
            turn.forget();
        }
    }
}

/// One run of ssh.
pub(super) struct SshInvocation<'a, Make> {
    /// The connection to use.
    pub(super) connection: Connection,
    /// Builds the command from ssh's arguments, which end with the destination.
    pub(super) make: Make,
    /// The stdin of ssh, which is all passed to the machine. Without input, the remote command may run twice.
    pub(super) input: Input<'a>,
    /// Whether ssh logs in, possibly with a deploy key.
    pub(super) logs_in: bool,
}

impl Machines {
    /// Runs ssh. If the connection is closed before ssh has read any input, the remote command cannot have run, and is retried
    /// with exponential backoff. An `Output` means that the command ran, or that its result is unknown.
    pub(super) async fn run_ssh(
        &self,
        target: &Target<'_>,
        errand: SshInvocation<'_, impl Fn(Vec<String>) -> Command + Send + Sync>,
        stop: &mut BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        let SshInvocation { mut connection, make, input, logs_in } = errand;
        let link = self.connections.link(target.name);
        let server = self.connections.server(target.name, target.ssh);
        let mut tries = 1;
        loop {
            let key = if logs_in { self.find_deploy_key_socket(&link).await } else { None };
            let shell = key.as_deref().and_then(agent::find_jump_shell);
            let argv = match self.build_ssh_argv(target, connection, key) {
                Ok(argv) => argv,
                Err(error) => return Some(Ok(build_start_failure("write known_hosts", &error))),
            };
            if connection == Connection::Shared {
                if link.is_doubtful.swap(false, Ordering::Relaxed) {
                    self.close_connection(&argv).await;
                }
                link.line.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&argv);
            }
            let mut turn = if link.is_open() { None } else { server.turns.acquire().await.ok() };
            let mut command = make(argv);
            command.environment.extend(shell.map(|shell| ("SHELL".to_owned(), shell)));
            match self.passwords.prepare_environment(target.name, target.ssh) {
                Ok(variables) => command.environment.extend(variables),
                Err(error) => return Some(Ok(build_start_failure("pass the password to OpenSSH", &error))),
            }
            let mut running = std::pin::pin!(self.here.run_with_input(&command, input, &mut *stop));
            let ended = match tokio::time::timeout(CONNECT_TIMEOUT, &mut running).await {
                Ok(ended) => ended,
                // By now ssh has connected or is giving up, so the slot is released.
                Err(_) => {
                    turn = None;
                    running.await
                }
            };
            let output = match ended? {
                Ok(FinishedProcess { output, has_read_nothing })
                    if output.status == 255 && has_read_nothing =>
                {
                    output
                }
                Ok(FinishedProcess { output, .. }) => {
                    if connection != Connection::New {
                        link.set_answered(Some(Instant::now()));
                    }
                    return Some(Ok(output));
                }
                Err(error) => return Some(Err(error)),
            };
            let ConnectionFailure { why, message } = ssh::classify_failure(&output);
            if matches!(
                why,
                ConnectionFailureCause::Refused
                    | ConnectionFailureCause::TimedOut
                    | ConnectionFailureCause::NoAddress
            ) {
                // ssh would have used a shared connection: there is none to close.
                link.line.lock().unwrap_or_else(PoisonError::into_inner).clear();
            }
            match why {
                ConnectionFailureCause::Closed | ConnectionFailureCause::ClosedUnseen if tries < TRIES => {}
                _ => return Some(Err(convert_connection_error(why, message, &output))),
            }
            if why == ConnectionFailureCause::ClosedUnseen {
                // ssh shows the whole error only if the connection is not shared.
                connection = Connection::New;
            } else if let Some(turn) = turn {
                server.drop_slot(turn);
            }
            // Clients that were refused at the same time should not all retry at the same time.
            let spread = target.name.as_str().bytes().map(u64::from).sum::<u64>() % 250;
            tokio::time::sleep(PAUSE * 2_u32.pow(tries - 1) + Duration::from_millis(spread)).await;
            tries += 1;
        }
    }

    /// Builds the ssh command line without the remote command. `key` is the socket of the agent with the deploy key, if there is
    /// one.
    fn build_ssh_argv(
        &self,
        target: &Target<'_>,
        connection: Connection,
        key: Option<String>,
    ) -> io::Result<Vec<String>> {
        let mut argv =
            self.ways.build_argv(target.name, target.ssh, target.host, Prompting::Never, connection)?;
        if let Some(socket) = key {
            // Keys that OpenSSH finds as files are still tried; the first value of an option wins.
            argv.splice(
                1..1,
                ssh::list_agent_options(&socket).into_iter().flat_map(|option| ["-o".to_owned(), option]),
            );
        }
        Ok(argv)
    }

    /// The socket of the agent with the deploy key, unless the machine is known to refuse that key.
    async fn find_deploy_key_socket(&self, link: &Link) -> Option<String> {
        if link.is_theirs.load(Ordering::Relaxed) { None } else { self.ensure_agent_socket().await }
    }

    /// Closes the shared connection: the next command opens a new one.
    async fn close_connection(&self, argv: &[String]) {
        let mut argv = argv.to_vec();
        argv.splice(1..1, CLOSE_ARGUMENTS.map(str::to_owned));
        let exit = Command::local(argv, SHORT_TIMEOUT);
        let never = Box::pin(std::future::pending());
        // It is no error if there is nothing to close.
        let _ = self.here.run_with_input(&exit, Input::None, never).await;
    }
}

/// The reason for a failed connection.
fn convert_connection_error(why: ConnectionFailureCause, message: String, output: &Output) -> ExecError {
    let fingerprint = || ssh::known_hosts::find_fingerprint(output).unwrap_or_else(|| "another".to_owned());
    match why {
        ConnectionFailureCause::Refused => ExecError::Refused,
        ConnectionFailureCause::TimedOut => ExecError::TimedOut,
        ConnectionFailureCause::NoAddress => ExecError::NoAddress,
        ConnectionFailureCause::WrongKey => ExecError::WrongKey { fingerprint: fingerprint() },
        ConnectionFailureCause::UnknownKey => ExecError::UnknownKey { fingerprint: String::new() },
        ConnectionFailureCause::Denied => ExecError::Denied { message, sudo: None },
        ConnectionFailureCause::Closed
        | ConnectionFailureCause::ClosedUnseen
        | ConnectionFailureCause::Other => ExecError::NotConnected { message },
    }
}
