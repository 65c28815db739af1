//! Prints the error that ends a command.

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Format;
use crate::output::Output;
use crate::output::escape_controls;
use crate::report::json::ErrorDetails;
use crate::report::json::Message;
use crate::report::json::VERSION;

/// The prefix of every error message.
pub fn format_error_prefix(out: &Output, kind: ErrorKind) -> String {
    out.paint_err.red(format_args!("error[{}]:", kind.code()))
}

/// Prints an error to stderr and, with `-o json`, also to stdout as JSON.
pub fn print_error(out: &Output, error: &CliError) {
    let paint = out.paint_err;
    out.print_message(&format!(
        "{} {}",
        format_error_prefix(out, error.kind),
        escape_controls(&error.to_string())
    ));
    for line in &error.output {
        out.print_message(&format!("  {}", escape_controls(line)));
    }
    for hint in &error.hints {
        out.print_message(&format!("{} {}", paint.green("hint:"), escape_controls(hint)));
    }
    if out.format == Format::Json {
        print_error_json(out, error);
    }
}

/// Prints an error to stdout as a line of JSON.
pub fn print_error_json(out: &Output, error: &CliError) {
    out.print_json_line(&Message::Error {
        version: VERSION,
        error: ErrorDetails {
            code: error.kind.code(),
            kind: error.kind.exit().as_str(),
            message: error.to_string(),
            output: &error.output,
            hints: &error.hints,
            remedies: &error.remedies,
            problems: &error.problems,
        },
    });
}
