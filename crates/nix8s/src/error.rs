//! The results of commands: exit codes, and the messages of failures.

use std::error::Error;
use std::fmt;

use nix8s_core::planner::plan::Remedy;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_node::error::ErrorKind as NodeKind;
use nix8s_node::error::NodeError;

/// The result of a command. Each has one exit code, which scripts may rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Done,
    /// The command failed or did not converge.
    Failed,
    /// There are changes (`plan --detailed-exitcode`).
    Changes,
    /// The configuration has errors.
    Configuration,
    /// A lock, a missing approval, policy or a safety rule prevents the command.
    Refused,
    /// A program is missing or too old; also nix8s itself, for features that are not implemented yet.
    Program,
    /// A machine was rolled back.
    RolledBack,
    /// The command line is wrong (`EX_USAGE` of sysexits).
    Usage,
    /// Interrupted by Ctrl-C or a termination signal (128 + SIGINT).
    Interrupted,
}

impl Exit {
    /// Every result, by its exit code.
    pub const ALL: [Self; 9] = [
        Self::Done,
        Self::Failed,
        Self::Changes,
        Self::Configuration,
        Self::Refused,
        Self::Program,
        Self::RolledBack,
        Self::Usage,
        Self::Interrupted,
    ];

    /// The exit code.
    pub fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Changes => 2,
            Self::Configuration => 3,
            Self::Refused => 4,
            Self::Program => 5,
            Self::RolledBack => 6,
            Self::Usage => 64,
            Self::Interrupted => 130,
        }
    }

    /// The more severe of two results, for commands that do several things: a refusal is more severe than success, and
    /// a failure more severe than a refusal.
    pub fn max_by_severity(self, other: Self) -> Self {
        let rank = |exit| match exit {
            Self::Done => 0,
            Self::Changes => 1,
            Self::Refused => 2,
            Self::Failed => 3,
            Self::Program => 4,
            Self::Configuration => 5,
            Self::RolledBack => 6,
            Self::Usage => 7,
            Self::Interrupted => 8,
        };
        if rank(other) > rank(self) { other } else { self }
    }

    /// The name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Changes => "changes",
            Self::Configuration => "configuration",
            Self::Refused => "refused",
            Self::Program => "program",
            Self::RolledBack => "rolled-back",
            Self::Usage => "usage",
            Self::Interrupted => "interrupted",
        }
    }
}

/// The kind of error that ended a command. Each has a permanent code with a page in `nix8s explain`. Codes below
/// N8S-0200 are those of problems in the configuration (`nix8s_core::value::syntax::code`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The command line is wrong.
    Usage,
    /// The configuration has errors, or cannot be found or read.
    Configuration,
    /// A file, directory or stream on this computer cannot be used.
    File,
    /// Another resource of this computer is unavailable: a port, a file watch, a terminal.
    Computer,
    /// A program is missing or too old, or another program has its name.
    NoProgram,
    /// A program on this computer ran and failed.
    ProgramFailed,
    /// Another run holds the state directory's lock, or the directory has another kind of state.
    State,
    /// The file exists already, and is not overwritten.
    Exists,
    /// The user did not confirm.
    NotApproved,
    /// The remaining steps need approval.
    Approval,
    /// A plan broke a rule, or would break one.
    Rule,
    /// Secrets are missing, cannot be read, or cannot be changed here.
    Secrets,
    /// The cluster was not observed yet.
    NotKnownYet,
    /// After all attempts, not everything is as configured.
    NotConverged,
    /// A machine did not answer, or a command on it failed.
    MachineFailed,
    /// A machine refused a command.
    MachineRefused,
    /// A machine was rolled back to its previous system.
    RolledBack,
    /// The host key is not the one that the user named.
    HostKey,
    /// Ctrl-C, or a termination signal.
    Interrupted,
    /// A saved plan is damaged, outdated, or for something else.
    SavedPlan,
}

impl ErrorKind {
    /// Every kind, by its code.
    pub const ALL: [Self; 20] = [
        Self::Usage,
        Self::Configuration,
        Self::File,
        Self::Computer,
        Self::NoProgram,
        Self::ProgramFailed,
        Self::State,
        Self::Exists,
        Self::NotApproved,
        Self::Approval,
        Self::Rule,
        Self::Secrets,
        Self::NotKnownYet,
        Self::NotConverged,
        Self::MachineFailed,
        Self::MachineRefused,
        Self::RolledBack,
        Self::HostKey,
        Self::Interrupted,
        Self::SavedPlan,
    ];

    /// The code, from `N8S-0200` on, and a short title.
    fn code_and_title(self) -> (&'static str, &'static str) {
        match self {
            Self::Usage => ("N8S-0200", "the command line is wrong"),
            Self::Configuration => ("N8S-0201", "the configuration has errors or cannot be read"),
            Self::File => ("N8S-0202", "a file or directory cannot be read or written"),
            Self::Computer => ("N8S-0203", "a resource of this computer is not available"),
            Self::NoProgram => ("N8S-0204", "a program is missing or too old"),
            Self::ProgramFailed => ("N8S-0205", "a program on this computer failed"),
            Self::State => ("N8S-0207", "the state directory is locked or cannot be used"),
            Self::Exists => ("N8S-0208", "a file or resource already exists"),
            Self::NotApproved => ("N8S-0209", "the change was not approved"),
            Self::Approval => ("N8S-0210", "the remaining steps need your approval"),
            Self::Rule => ("N8S-0211", "a safety rule would be broken"),
            Self::Secrets => ("N8S-0212", "secrets are missing or cannot be read or changed"),
            Self::NotKnownYet => ("N8S-0213", "the cluster or machine has not been checked yet"),
            Self::NotConverged => ("N8S-0214", "the cluster does not match its configuration"),
            Self::MachineFailed => ("N8S-0215", "a machine did not answer, or a command on it failed"),
            Self::MachineRefused => ("N8S-0216", "a machine refused a request"),
            Self::RolledBack => ("N8S-0217", "a machine rolled back to the previous system"),
            Self::HostKey => ("N8S-0218", "an SSH host key does not match"),
            Self::Interrupted => ("N8S-0219", "the command was interrupted"),
            Self::SavedPlan => ("N8S-0220", "the saved plan cannot be used"),
        }
    }

    pub fn code(self) -> &'static str {
        self.code_and_title().0
    }

    /// A short title.
    pub fn title(self) -> &'static str {
        self.code_and_title().1
    }

    /// The exit code of a command that ends with this error.
    pub fn exit(self) -> Exit {
        match self {
            Self::Usage => Exit::Usage,
            Self::Configuration => Exit::Configuration,
            Self::File
            | Self::Computer
            | Self::ProgramFailed
            | Self::NotKnownYet
            | Self::NotConverged
            | Self::MachineFailed => Exit::Failed,
            Self::NoProgram => Exit::Program,
            Self::State
            | Self::Exists
            | Self::NotApproved
            | Self::Approval
            | Self::Rule
            | Self::Secrets
            | Self::MachineRefused
            | Self::SavedPlan
            | Self::HostKey => Exit::Refused,
            Self::RolledBack => Exit::RolledBack,
            Self::Interrupted => Exit::Interrupted,
        }
    }
}

/// The error that ended a command.
#[derive(Debug)]
pub struct CliError {
    /// The kind of error, which determines the exit code.
    pub kind: ErrorKind,
    /// What was being done, to what, and the result: a lower-case fragment.
    pub message: String,
    /// The underlying error; its chain is printed once.
    pub source: Option<Box<dyn Error + Send + Sync>>,
    /// The last lines of a program's own message, printed below.
    pub output: Vec<String>,
    /// Advice: full sentences.
    pub hints: Vec<String>,
    /// The next steps that the hints offer, for programs.
    pub remedies: Vec<Remedy>,
    /// Problems of the configuration, for programs; users have already seen them.
    pub problems: Vec<Diagnostic>,
}

impl CliError {
    /// An error without a cause.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            source: None,
            output: Vec::new(),
            hints: Vec::new(),
            remedies: Vec::new(),
            problems: Vec::new(),
        }
    }

    /// Adds the underlying error.
    pub fn because(self, source: impl Error + Send + Sync + 'static) -> Self {
        Self { source: Some(Box::new(source)), ..self }
    }

    /// Adds a program's own message.
    pub fn with_output(self, output: Vec<String>) -> Self {
        Self { output, ..self }
    }

    /// Adds advice.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }
}

impl CliError {
    /// Converts an error of `nix8s on-node`.
    pub fn from_node(error: NodeError) -> Self {
        let kind = match error.kind {
            NodeKind::Usage => ErrorKind::Usage,
            NodeKind::File => ErrorKind::File,
            NodeKind::Failed => ErrorKind::MachineFailed,
            NodeKind::Refused => ErrorKind::MachineRefused,
            NodeKind::RolledBack => ErrorKind::RolledBack,
        };
        Self { hints: Vec::from_iter(error.hint.map(str::to_owned)), ..Self::new(kind, error.message) }
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        let mut cause = self.source.as_deref().map(|e| e as &dyn Error);
        while let Some(error) = cause {
            write!(f, ": {error}")?;
            cause = error.source();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chain_of_causes_is_printed_once() {
        let cause = std::io::Error::other("no space left on device");
        let error = CliError::new(ErrorKind::File, "could not write state").because(cause);
        assert_eq!(error.to_string(), "could not write state: no space left on device");
    }

    #[test]
    fn the_program_on_machines_uses_the_codes_of_the_command_line() {
        use NodeKind::*;
        for kind in [Usage, File, Failed, Refused, RolledBack] {
            let own = CliError::from_node(NodeError::new(kind, "")).kind;
            assert_eq!(kind.codes(), (own.code(), own.exit().code()));
        }
    }

    #[test]
    fn every_ending_has_its_own_code_and_name() {
        let all = Exit::ALL;
        let codes: Vec<u8> = all.iter().map(|exit| exit.code()).collect();
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 6, 64, 130]);
        let names: std::collections::BTreeSet<_> = all.iter().map(|exit| exit.as_str()).collect();
        assert_eq!(names.len(), all.len());
    }

    #[test]
    fn error_codes_are_consecutive_and_their_exit_codes_are_failures() {
        // Codes keep their numbers, also when one is no longer used.
        for (number, kind) in (200..).filter(|number| *number != 206).zip(ErrorKind::ALL) {
            assert_eq!(kind.code(), format!("N8S-{number:04}"));
            assert!(!matches!(kind.exit(), Exit::Done | Exit::Changes), "{kind:?}");
        }
    }
}
