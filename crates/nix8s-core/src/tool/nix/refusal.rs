//! Interprets the errors of Nix: what to report, and whether the error lasts until the configuration changes.

use std::path::Path;

use super::super::Output;
use super::refused_package::explain_refused_package;

/// Why Nix returned no document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The flake evaluates and has no such output.
    NoOutput,
    /// Git does not track the file, so Nix does not see it.
    NotTracked,
    /// The flake imports a file from the directory `secrets`, which is missing.
    ImportsSecrets,
    /// A function is where data is expected.
    Function,
    /// Something else, which the message of nix explains.
    Other,
}

/// Finds out why [`super::evaluate_document`] failed.
pub fn classify_failure(output: &Output) -> Refusal {
    /// The part of Nix's message that identifies each refusal.
    const SAYS: &[(&str, Refusal)] = &[
        ("does not provide attribute", Refusal::NoOutput),
        ("is not tracked by Git", Refusal::NotTracked),
        ("-source/flake.nix': No such file or directory", Refusal::NotTracked),
        ("cannot convert a function", Refusal::Function),
    ];
    let is_secret_file =
        |word: &str| word.contains("secrets/") && Path::new(word).extension().is_some_and(|it| it == "nix");
    if extract_error(&output.stderr).split('\'').nth(1).is_some_and(is_secret_file) {
        return Refusal::ImportsSecrets;
    }
    let known = SAYS.iter().find(|(says, _)| output.stderr.contains(says));
    known.map_or(Refusal::Other, |(_, refusal)| *refusal)
}

/// The error in the output of Nix, on one line: the text after its last `error:`. The rest is the trace.
pub fn extract_error(stderr: &str) -> String {
    let text = stderr.rsplit_once("error:").map_or(stderr, |(_, error)| error);
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    explain_refused_package(&line).unwrap_or(line)
}

/// The beginning of trace lines for errors during evaluation.
const TRACE: &str = "… while evaluating";

/// Errors during evaluation that may be transient. Nix prints a trace for them, too.
const TRANSIENT_ERRORS: [&str; 8] = [
    "unable to download",
    "Could not resolve host",
    "Failed to fetch",
    "program 'git' failed",
    "Nix daemon disconnected",
    "Cannot allocate memory",
    "disk is full",
    "No space left on device",
];

/// Extracts the error of an evaluation, with its position. The last lines of Nix's output are no use, because they only quote the
/// surrounding source.
pub fn find_evaluation_error(stderr: &str) -> Option<String> {
    let error = stderr.contains(TRACE).then(|| extract_error(stderr))?;
    let at_place = |(at, _): (usize, &str)| {
        let place = error[at..].split(' ').nth(2)?.strip_suffix(':')?;
        let is_place = place.rsplitn(3, ':').take(2).all(|number| number.parse::<u32>().is_ok());
        is_place.then(|| format!("{} ({place})", &error[..at]))
    };
    Some(error.match_indices(" at ").find_map(at_place).unwrap_or_else(|| error.clone()))
}

/// Whether the evaluation failed in a way that lasts until the evaluated files change.
pub fn is_permanent_evaluation_error(stderr: &str) -> bool {
    let error = extract_error(stderr);
    let is_evaluation = stderr.contains(TRACE) || error.starts_with("syntax error");
    is_evaluation && !TRANSIENT_ERRORS.iter().any(|passes| error.contains(passes))
}
