//! Credentials in addition to those that OpenSSH finds: the deploy key, in our own agent, and the password for sudo.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::model::Sudo;
use nix8s_core::state::observed::SudoDenial;
use nix8s_core::tool::Command;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::secrets;
use nix8s_core::tool::ssh::SUDO_ASKS;
use nix8s_core::tool::ssh::SUDO_REFUSES;
use nix8s_core::value::redacted::Redacted;

use super::Processes;
use super::agent::Agent;
use crate::port::Exec;
use crate::port::ExecError;

/// The additional credentials that a run was given.
#[derive(Default)]
pub struct LoginCredentials {
    /// Compares an unknown host key with the project's secrets, so that a computer without state trusts the cluster's machines.
    pub accept_host_key: Option<AcceptHostKey>,
    /// The command that prints the keys to log in with ([`secrets::request_login_keys`]).
    pub keys: Option<Command>,
    /// The password for sudo, if sudo needs one.
    pub password: Option<Redacted>,
}

/// Adds a machine's host key to `known_hosts` if nix8s has generated the key with this fingerprint for that machine, and returns
/// whether it did so. The function may block.
pub type AcceptHostKey = Arc<dyn Fn(&MachineName, &Ssh, &str) -> bool + Send + Sync>;

/// The additional credentials of a run, with the deploy key's agent and the record of refused sudo passwords.
#[derive(Default)]
pub struct Login {
    given: LoginCredentials,
    agent: tokio::sync::Mutex<DeployKey>,
    /// Machines whose sudo refused the password: it is not tried again, because repeated failures lock accounts.
    refused: Mutex<BTreeSet<MachineName>>,
}

/// The state of the deploy key, which is loaded on first use.
#[derive(Debug, Default)]
enum DeployKey {
    /// The key has not been read yet, or may have changed.
    #[default]
    Unasked,
    /// The key is loaded into an agent.
    Agent(Box<Agent>),
    /// There is no usable key. The text says why, if loading the key has failed.
    Nothing(Option<String>),
}

impl Login {
    /// Creates the login state for these credentials.
    pub fn new(given: LoginCredentials) -> Self {
        Self { given, ..Self::default() }
    }

    /// The socket of the agent with the deploy key; `None` if there is no such key.
    pub async fn ensure_agent_socket(
        &self,
        here: &Processes,
        completed: impl FnOnce(&Command) -> io::Result<Command>,
    ) -> Option<String> {
        let command = self.given.keys.as_ref()?;
        let mut held = self.agent.lock().await;
        if let DeployKey::Unasked = &*held {
            *held = match completed(command) {
                Ok(command) => load_deploy_key(here, &command).await,
                Err(error) => DeployKey::Nothing(Some(error.to_string())),
            };
        }
        match &*held {
            DeployKey::Agent(agent) => Some(agent.socket().display().to_string()),
            DeployKey::Unasked | DeployKey::Nothing(_) => None,
        }
    }

    /// Whether the host key with this fingerprint was generated for the machine, and is accepted from now on.
    pub async fn accept_generated_key(&self, name: &MachineName, ssh: &Ssh, fingerprint: &str) -> bool {
        let Some(accept) = self.given.accept_host_key.clone() else { return false };
        let (name, ssh, fingerprint) = (name.clone(), ssh.clone(), fingerprint.to_owned());
        tokio::task::spawn_blocking(move || accept(&name, &ssh, &fingerprint)).await.unwrap_or(false)
    }

    /// Why the deploy key cannot be used, if there is a problem.
    pub async fn deploy_key_problem(&self) -> Option<String> {
        match &*self.agent.lock().await {
            DeployKey::Nothing(why) => why.clone(),
            DeployKey::Unasked | DeployKey::Agent(_) => None,
        }
    }

    /// Drops the deploy key after a local command that may have created another one.
    pub async fn drop_stale_key(&self, command: &Command) {
        if command.changes_keys {
            *self.agent.lock().await = DeployKey::Unasked;
        }
    }

    /// The password for sudo on a machine.
    ///
    /// # Errors
    /// When sudo needs a password, and no password was given or the machine has refused it.
    pub fn sudo_password(&self, name: &MachineName, ssh: &Ssh) -> Result<Option<&str>, ExecError> {
        let denied =
            |message: &str, why| Err(ExecError::Denied { message: message.to_owned(), sudo: Some(why) });
        match ssh.sudo {
            Sudo::None | Sudo::Passwordless => Ok(None),
            Sudo::Password if self.refused.lock().unwrap_or_else(PoisonError::into_inner).contains(name) => {
                denied(SUDO_REFUSES, SudoDenial::WrongPassword)
            }
            Sudo::Password => match &self.given.password {
                Some(password) => Ok(Some(password.expose())),
                None => denied(SUDO_ASKS, SudoDenial::NoPassword),
            },
        }
    }

    /// Records that sudo on a machine refused to run a command.
    pub fn record_refusal(&self, name: &MachineName) {
        self.refused.lock().unwrap_or_else(PoisonError::into_inner).insert(name.clone());
    }
}

async fn load_deploy_key(here: &Processes, command: &Command) -> DeployKey {
    let output = match tokio::time::timeout(command.timeout, here.run(command)).await {
        Ok(Ok(output)) if output.status == 0 => output,
        Ok(Ok(output)) => return DeployKey::Nothing(Some(last_lines(&output.stderr))),
        Ok(Err(error)) => return DeployKey::Nothing(Some(error.to_string())),
        Err(_) => return DeployKey::Nothing(Some("reading the secrets timed out".to_owned())),
    };
    let keys = match secrets::parse_logins(&output.stdout.into()) {
        Ok(keys) if keys.is_empty() => return DeployKey::Nothing(None),
        Ok(keys) => keys,
        Err(error) => return DeployKey::Nothing(Some(error.to_string())),
    };
    match Agent::start(keys).await {
        Ok(agent) => DeployKey::Agent(Box::new(agent)),
        Err(error) => DeployKey::Nothing(Some(error.to_string())),
    }
}
