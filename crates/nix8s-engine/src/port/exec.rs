//! Runs commands, on this computer or on a machine.

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use nix8s_core::state::observed::SudoDenial;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::ssh::ConnectionFailureCause;
use nix8s_core::tool::ssh::choose_denied_hint;

use super::systems::SystemsRequest;

/// Runs commands.
#[async_trait]
pub trait Exec: Send + Sync {
    /// Runs one command to its end. A command that ran and failed is an [`Output`] with its status; an error means that
    /// it is unknown whether or how it ran. Dropping the future stops the command as far as possible; the caller
    /// enforces `command.timeout`.
    async fn run(&self, command: &Command) -> Result<Output, ExecError>;

    /// Runs one command to its end, or until `stop` resolves: then the command is asked to end, gets some time for
    /// that, and the result is `None`.
    async fn run_until(
        &self,
        command: &Command,
        stop: BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        tokio::select! {
            biased;
            result = self.run(command) => Some(result),
            () = stop => None,
        }
    }

    /// Loads the key for logins, which may wait for a key service or for the user. Commands otherwise do that within their time limit.
    async fn prepare_logins(&self) {}

    /// Evaluates systems, and returns the output that the request's command would print. An evaluation is pure, so an
    /// implementation may reuse results and divide the work.
    async fn evaluate_systems(&self, request: &SystemsRequest<'_>) -> Result<Output, ExecError> {
        self.run(request.command).await
    }
}

/// Why a command has no exit status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExecError {
    /// The connection was refused.
    #[error("connection refused")]
    Refused,
    /// There was no answer in time.
    #[error("no answer")]
    TimedOut,
    /// The machine shows another host key than the known one.
    #[error("the machine presents a different host key: {fingerprint}")]
    WrongKey {
        /// The key that it showed, as `SHA256:…`.
        fingerprint: String,
    },
    /// No host key is known for the machine.
    #[error("the machine's SSH host key is not known yet: {fingerprint}")]
    UnknownKey {
        /// The key that it showed, as `SHA256:…`.
        fingerprint: String,
    },
    /// The machine refused the login.
    #[error("the machine refuses the login: {message}")]
    Denied {
        /// The message of ssh.
        message: String,
        /// Set if the login has worked, and sudo has denied the command.
        sudo: Option<SudoDenial>,
    },
    /// The connection failed, so nothing ran.
    #[error("the connection failed: {message}")]
    NotConnected {
        /// The message of ssh.
        message: String,
    },
    /// The connection broke while the command ran: it may have done everything, part or nothing.
    #[error("the connection was lost before the answer arrived")]
    Lost,
    /// The machine's address is not known yet.
    #[error("the machine's address is not known")]
    NoAddress,
    /// The program is not installed.
    #[error("{program} is not installed")]
    Missing {
        /// The program.
        program: String,
    },
}

impl ExecError {
    /// The error, followed by advice.
    pub fn describe_with_advice(&self) -> String {
        let advice = match self {
            Self::Refused => ConnectionFailureCause::Refused.advice(),
            Self::TimedOut => ConnectionFailureCause::TimedOut.advice(),
            Self::NoAddress => ConnectionFailureCause::NoAddress.advice(),
            Self::WrongKey { .. } => ConnectionFailureCause::WrongKey.advice(),
            Self::UnknownKey { .. } => ConnectionFailureCause::UnknownKey.advice(),
            Self::NotConnected { .. } | Self::Lost => ConnectionFailureCause::Closed.advice(),
            Self::Denied { message, sudo } => choose_denied_hint(message, *sudo),
            Self::Missing { .. } => "`nix8s doctor` lists the required programs",
        };
        format!("{self}: {advice}")
    }
}
