//! Reports the programs that nix8s runs to the debug log. kube reports the requests to API servers in the same way.

use std::io;
use std::process::Command;
use std::process::ExitStatus;
use std::process::Output;

use nix8s_core::model::MachineName;
use nix8s_core::tool;
use tracing::Span;
use tracing::field;

use crate::port::ExecError;

/// A program in the debug log. The log shows how long this value has lived.
pub struct TracedProgram(Span);

impl TracedProgram {
    /// Logs that a program is about to start. Its environment, input and output may be secret, and are left out.
    pub fn begin(command: &Command) -> Self {
        let argv = || std::iter::once(command.get_program()).chain(command.get_args()).collect::<Vec<_>>();
        Self(tracing::debug_span!("program", argv = ?argv(), status = field::Empty))
    }

    /// Adds how the program has ended, or why it could not run. A program that was stopped has no status.
    pub fn record_end(&self, ended: Result<ExitStatus, &io::Error>) {
        match ended.map(|status| status.code().ok_or(status)) {
            Ok(Ok(code)) => self.0.record("status", code),
            Ok(Err(signal)) => self.0.record("status", field::display(signal)),
            Err(error) => self.0.record("status", field::display(error)),
        };
    }
}

/// Logs a command on a machine while `run` carries it out. The arguments of ssh do not show that command, which is sent as input.
pub(super) async fn trace_remote_command(
    machine: &MachineName,
    argv: &[String],
    run: impl Future<Output = Option<Result<tool::Output, ExecError>>>,
) -> Option<Result<tool::Output, ExecError>> {
    // A script has hundreds of lines, and its beginning identifies it.
    let shorten =
        || Vec::from_iter(argv.iter().map(|word| word.trim_start().lines().next().unwrap_or_default()));
    let span = tracing::debug_span!("remote", %machine, argv = ?shorten(), status = field::Empty);
    let outcome = run.await;
    match &outcome {
        Some(Ok(output)) => span.record("status", output.status),
        Some(Err(error)) => span.record("status", field::display(error)),
        None => &span,
    };
    outcome
}

/// Runs a program and collects its output, with an entry in the debug log.
pub fn collect_output(command: &mut Command) -> io::Result<Output> {
    let traced = TracedProgram::begin(command);
    let output = command.output();
    traced.record_end(output.as_ref().map(|output| output.status));
    output
}

/// Runs a program that shares the terminal, with an entry in the debug log.
pub fn wait_for_status(command: &mut Command) -> io::Result<ExitStatus> {
    let traced = TracedProgram::begin(command);
    let status = command.status();
    traced.record_end(status.as_ref().copied());
    status
}
