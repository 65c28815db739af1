//! Checks the tests that a CI run skipped against the list of allowed skips, and prints that list.
//!
//! Tests append a line to the file that `$NIX8S_SKIP_LOG` names (`nix8s_lab::report_skipped`): `skipped`, the name of the test
//! and the reason, separated by tabs. `make test` switches the lab off and defers those tests to other targets, so they
//! write `deferred` there, and `ran` once they get a lab. A deferred test that never ran counts as skipped.

use std::collections::BTreeSet;
use std::fs;
use std::process::ExitCode;

/// The list, in the repository.
const ALLOWED: &str = ".ci/allowed-skips";

/// A reason for which CI may skip a test.
struct Allowance<'a> {
    /// A part of the message of the skipped test.
    message: &'a str,
    /// Why CI cannot run such tests, and where they run instead.
    explanation: String,
}

/// Checks the log at this path.
pub fn run(log: &str) -> ExitCode {
    let read = |path: &str| fs::read_to_string(path).map_err(|why| format!("could not read {path}: {why}"));
    let list = format!("{}/../{ALLOWED}", env!("CARGO_MANIFEST_DIR"));
    match read(&list).and_then(|list| check_skips(&list, &read(log)?)) {
        Ok(report) => {
            print!("{report}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the report of the allowed skips, or the skips that are not allowed.
fn check_skips(list: &str, log: &str) -> Result<String, String> {
    let mut skips = parse_log(log);
    let mut report = format!("Skipped, as {ALLOWED} allows:\n");
    for Allowance { message, explanation } in parse_list(list) {
        let tests: Vec<&str> =
            skips.iter().filter(|(_, reason)| reason.contains(message)).map(|(test, _)| *test).collect();
        skips.retain(|(_, reason)| !reason.contains(message));
        report.push_str(&format!("\n{} skipped: {explanation}\n", tests.len()));
        report.extend(tests.iter().map(|test| format!("    {test}\n")));
    }
    if skips.is_empty() {
        return Ok(report);
    }
    let lines: String = skips.iter().map(|(test, reason)| format!("\n  {test}: {reason}")).collect();
    Err(format!(
        "these tests were skipped, so they have not passed:{lines}\n\
         Let .ci/run install what they need, or add the reason to {ALLOWED}."
    ))
}

/// The skipped tests with their reasons.
fn parse_log(log: &str) -> BTreeSet<(&str, &str)> {
    let entries = || log.lines().filter_map(|line| line.split_once('\t'));
    let ran: BTreeSet<&str> = entries().filter(|(kind, _)| *kind == "ran").map(|(_, test)| test).collect();
    let skips = entries().filter_map(|(kind, rest)| match kind {
        "ran" => None,
        "deferred" => (!ran.contains(rest)).then_some((rest, "it needs the lab, and no lab target ran it")),
        _ => Some(rest.split_once('\t').unwrap_or((rest, "no reason was given"))),
    });
    skips.collect()
}

/// Each entry is a line with a message, followed by indented lines with the explanation.
fn parse_list(list: &str) -> Vec<Allowance<'_>> {
    let mut all: Vec<Allowance<'_>> = Vec::new();
    for line in list.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        match all.last_mut().filter(|_| line.starts_with(' ')) {
            Some(last) if last.explanation.is_empty() => last.explanation.push_str(line.trim()),
            Some(last) => last.explanation.push_str(&format!("\n  {}", line.trim())),
            None => all.push(Allowance { message: line, explanation: String::new() }),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "# A comment.\nno nixpkgs\n  It is too large.\n";

    #[test]
    fn an_allowed_skip_is_listed_with_its_explanation() {
        let report = check_skips(LIST, "skipped\tnix::a\tthere is no nixpkgs here\n").unwrap();
        assert!(report.ends_with("\n1 skipped: It is too large.\n    nix::a\n"), "{report}");
    }

    #[test]
    fn any_other_skip_fails() {
        let error = check_skips(LIST, "skipped\tcli::b\tthere is no helm\n").unwrap_err();
        assert!(error.contains("cli::b: there is no helm"), "{error}");
    }

    #[test]
    fn a_deferred_test_has_to_run_later() {
        let error = check_skips(LIST, "deferred\ta\ndeferred\tb\nran\ta\n").unwrap_err();
        assert!(error.contains("\n  b: ") && !error.contains("\n  a: "), "{error}");
    }
}
