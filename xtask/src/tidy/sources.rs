//! Source files begin with a sentence, stay short and have clean line ends.

use crate::repository::File;
use crate::repository::Repository;

/// The maximum number of lines in a source file, including tests. A longer file does more than one job.
const LINES_MAX: usize = 500;

/// The maximum number of lines of code in a function. Clippy's lint has the same limit, but cannot exempt a long `match`.
const FUNCTION_LINES_MAX: usize = 100;

/// Suffixes of files that users or external programs wrote, and that must not be changed.
const VERBATIM: &[&str] = &[".snap", "LICENSE", ".lock"];

/// The source file of automatic rollback, and the names of wall clocks that it must not use. A wall clock can be set while a
/// switch waits, whereas systemd measures the time independently of the date.
const NO_CLOCK: (&str, [&str; 4]) =
    ("crates/nix8s-node/src/switch.rs", ["SystemTime", "Timestamp", "Zoned", "on-calendar"]);

/// Complains about sources without a first sentence, long files, trailing spaces and missing final newlines.
pub fn check(repository: &Repository) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in &repository.files {
        if file.path.ends_with(".rs") {
            check_rust_source(file, &mut complaints);
            check_function_lengths(file, &mut complaints);
        }
        let is_snapshot = file.path.contains("/tests/") && !file.path.ends_with(".rs");
        if !VERBATIM.iter().any(|ending| file.path.ends_with(ending)) && !is_snapshot {
            check_line_ends(file, &mut complaints);
        }
    }
    complaints
}

fn check_rust_source(file: &File, complaints: &mut Vec<String>) {
    if !file.text.starts_with("//! ") {
        complaints.push(format!("{}: does not begin with a `//!` sentence that states its topic", file.path));
    }
    let (path, clocks) = NO_CLOCK;
    if file.path == path && clocks.iter().any(|clock| file.text.contains(clock)) {
        complaints
            .push(format!("{path}: reads a clock, which may jump while a switch waits to be confirmed"));
    }
    let lines = file.text.lines().count();
    if lines > LINES_MAX {
        complaints.push(format!("{}: {lines} lines, and {LINES_MAX} are the limit: split it", file.path));
    }
}

/// Relies on rustfmt's indentation. The scenarios of tests may be longer.
fn check_function_lengths(file: &File, complaints: &mut Vec<String>) {
    if file.path.contains("/tests") {
        return;
    }
    let indent = |line: &str| line.len() - line.trim_start().len();
    let is_code = |line: &&str| !line.is_empty() && !line.trim_start().starts_with("//");
    let lines: Vec<&str> = file.text.lines().filter(is_code).collect();
    for (at, head) in
        lines.iter().enumerate().filter(|(_, line)| line.split_whitespace().take(3).any(|word| word == "fn"))
    {
        let rest = lines[at..].iter().skip_while(|line| !line.ends_with(['{', '}', ';'])).skip(1);
        let body: Vec<_> = rest.take_while(|line| indent(line) > indent(head)).collect();
        let is_match = body.iter().any(|line| indent(line) == indent(head) + 4 && line.contains("match "));
        if body.len() > FUNCTION_LINES_MAX && !is_match {
            complaints.push(format!("{}: `{}` has {} lines: split it", file.path, head.trim(), body.len()));
        }
    }
}

fn check_line_ends(file: &File, complaints: &mut Vec<String>) {
    for (line, number) in file.text.lines().zip(1..) {
        if line.ends_with([' ', '\t']) {
            complaints.push(format!("{}:{number}: blanks at the end of the line", file.path));
        }
    }
    if !file.text.is_empty() && !file.text.ends_with('\n') {
        complaints.push(format!("{}: the final newline is missing", file.path));
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn a_source_without_its_sentence_is_found() {
        assert!(check(&with(&[("a.rs", "//! Answers.\n")])).is_empty());
        assert_eq!(check(&with(&[("a.rs", "use std::fs;\n")])).len(), 1);
    }

    #[test]
    fn a_switch_that_follows_a_clock_is_found() {
        let (path, [clock, ..]) = NO_CLOCK;
        assert!(check(&with(&[(path, "//! Answers.\n")])).is_empty());
        assert_eq!(check(&with(&[(path, &format!("//! Answers.\nuse {clock};\n"))])).len(), 1);
    }

    #[test]
    fn a_long_source_is_found_and_a_long_document_is_not() {
        let long = format!("//! Answers.\n{}", "//\n".repeat(LINES_MAX));
        assert_eq!(check(&with(&[("a.rs", &long)])).len(), 1);
        assert!(check(&with(&[("a.md", &long)])).is_empty());
    }

    #[test]
    fn a_long_function_is_found_unless_it_is_a_match() {
        let arms = "        a,\n".repeat(FUNCTION_LINES_MAX);
        for (first, complaints) in [("loop", 1), ("match a", 0)] {
            let source = format!("//! Answers.\nfn a() {{\n    {first} {{\n{arms}    }}\n}}\n");
            assert_eq!(check(&with(&[("a.rs", &source)])).len(), complaints);
        }
    }

    #[test]
    fn blanks_at_the_end_and_a_missing_line_end_are_found() {
        assert_eq!(check(&with(&[("a.md", "text \nmore")])).len(), 2);
        assert!(check(&with(&[("a.snap", "text \nmore")])).is_empty());
    }
}
