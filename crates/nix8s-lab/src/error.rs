//! Errors of a lab: why it could not start, or why an operation failed.

use std::io;

/// Why a lab could not start, or why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// This computer cannot run a lab.
    #[error("this computer cannot run a lab: {0}")]
    Missing(String),
    /// A file or directory of the lab could not be used.
    #[error("could not {what}")]
    File {
        /// What was being done, and to what.
        what: String,
        /// The error of the operating system.
        #[source]
        cause: io::Error,
    },
    /// A program could not be started.
    #[error("could not run {program}")]
    Program {
        /// The program that was to run.
        program: String,
        /// The error of the operating system.
        #[source]
        cause: io::Error,
    },
    /// A program failed.
    #[error("could not {what}: {output}")]
    Failed {
        /// What was being done, and to what.
        what: String,
        /// The output of the program.
        output: String,
    },
    /// A host did not boot.
    #[error("{host} did not come up within {seconds} s; its console printed:\n{console}")]
    NotUp {
        /// The name of the host.
        host: String,
        /// How long the lab waited for it.
        seconds: u64,
        /// The last lines of its console.
        console: String,
    },
}

impl LabError {
    /// Formats the error with its chain of causes.
    pub fn format_chain(&self) -> String {
        let mut text = self.to_string();
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            text.push_str(": ");
            text.push_str(&error.to_string());
            cause = error.source();
        }
        text
    }
}

/// Adds a description of the failed operation to an I/O error.
pub(crate) fn with_io_context<T>(
    what: impl FnOnce() -> String,
    result: io::Result<T>,
) -> Result<T, LabError> {
    result.map_err(|cause| LabError::File { what: what(), cause })
}
