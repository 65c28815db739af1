//! The errors of the binary that runs on machines.

use std::error::Error;

/// Why a subcommand did not succeed. nix8s reads the kind from the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The arguments or the standard input are wrong.
    Usage,
    /// The standard input cannot be read.
    File,
    /// The subcommand failed.
    Failed,
    /// The machine refused the subcommand and changed nothing.
    Refused,
    /// The machine has rolled back to its previous system.
    RolledBack,
}

impl ErrorKind {
    /// The code that `nix8s explain` knows, and the exit code.
    pub fn codes(self) -> (&'static str, u8) {
        match self {
            Self::Usage => ("N8S-0200", 64),
            Self::File => ("N8S-0202", 1),
            Self::Failed => ("N8S-0215", 1),
            Self::Refused => ("N8S-0216", 4),
            Self::RolledBack => ("N8S-0217", 6),
        }
    }
}

/// The error that ended a subcommand.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct NodeError {
    /// The kind, which determines the exit code.
    pub kind: ErrorKind,
    /// What was being done, followed by the causes.
    pub message: String,
    /// What the user can try.
    pub hint: Option<&'static str>,
}

impl NodeError {
    /// Creates an error without a cause.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), hint: None }
    }

    /// Appends the underlying error and its own causes to the message.
    pub fn because(mut self, cause: impl Error) -> Self {
        for cause in std::iter::successors(Some(&cause as &dyn Error), |cause| (*cause).source()) {
            self.message.push_str(&format!(": {cause}"));
        }
        self
    }

    /// Adds advice.
    pub fn hint(self, hint: &'static str) -> Self {
        Self { hint: Some(hint), ..self }
    }
}
