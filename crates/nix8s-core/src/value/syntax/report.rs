//! Collects problems, so that all of them are reported at once.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;

use super::diagnostic::Diagnostic;
use super::diagnostic::Place;
use super::diagnostic::Severity;
use super::tree::Span;
use super::tree::Tree;
use crate::value::redacted::MARK;
use crate::value::redacted::word::is_secret;

/// The maximum number of problems kept. It is more than a user reads at once, and limits memory if each of 100,000 members is
/// wrong.
const KEPT_MAX: usize = 1_000;

/// Collects problems.
#[derive(Debug, Default)]
pub struct Report {
    /// The names of the sources; `None` for a source that the user cannot open.
    files: Vec<Option<String>>,
    kept: Vec<(Span, Diagnostic)>,
    errors: usize,
    dropped: usize,
    /// The paths of the refused values, which are missing from the resolved settings.
    invalid_values: Vec<String>,
    /// Tables with an unknown key. If such a table also lacks a key, the unknown key may be a misspelling of the missing key.
    misspelt: BTreeSet<String>,
    /// The unquoted keys and values that Helm and kubectl may read differently from YAML 1.2, by place.
    pub ambiguous_scalars: BTreeMap<Span, String>,
    /// Characters that look like others, by place, with the correction: the likely cause of a problem reported earlier
    /// in the same line.
    odd: Vec<(Span, String)>,
    /// Codes already reported, by place: a problem of a template is not repeated for each of its members.
    seen_codes: BTreeSet<(Span, &'static str)>,
    /// The entries of `acknowledgedWarnings`: a code, and optionally the path of a key.
    acknowledged: Vec<String>,
    /// The entries of `acknowledged` that have covered a warning.
    used_acknowledgements: BTreeSet<String>,
}

/// A problem to report.
#[derive(Debug)]
pub struct Problem<'a> {
    /// The problem's code, from [`super::code`].
    pub code: &'static str,
    /// The problem's position in the source.
    pub span: Span,
    /// The key.
    pub path: &'a Path<'a>,
    /// What is wrong.
    pub message: String,
    /// How to correct the problem.
    pub help: Option<String>,
}

/// The path of a key in the document, as a linked list on the stack: it allocates nothing until it is printed.
#[derive(Debug, Clone, Copy)]
pub enum Path<'a> {
    /// The document.
    Root,
    /// A path as a string.
    Printed(&'a str),
    /// A key of a map.
    Key(&'a Self, &'a str),
    /// An item of a list.
    Item(&'a Self, usize),
}

impl<'a> Path<'a> {
    /// The path of a key in this map.
    pub fn key(&'a self, key: &'a str) -> Self {
        Self::Key(self, key)
    }

    /// The path of an item in this list.
    pub fn item(&'a self, index: usize) -> Self {
        Self::Item(self, index)
    }
}

/// Whether the value of this key is a secret, so that neither the value nor its line may be shown.
pub fn is_secret_path(path: &str) -> bool {
    let mut keys = path.split('.').peekable();
    let below_secrets = |key: &str| {
        !matches!(key, "provider" | "file" | "recipients" | "sshPubKey" | "encryptionAtRest")
            && (key != "files" || path.ends_with(".content"))
    };
    while let Some(key) = keys.next() {
        let names_file = key.to_lowercase().ends_with("file");
        if is_secret(key) && !names_file || key == "secrets" && keys.peek().copied().is_none_or(below_secrets)
        {
            return true;
        }
    }
    false
}

/// Removes the quoted values from a message about a secret.
fn redact_quoted_values(message: &str) -> String {
    match (message.find('"'), message.rfind('"')) {
        (Some(first), Some(last)) if first < last => {
            format!("{}{MARK}{}", &message[..first], &message[last + 1..])
        }
        _ => message.to_owned(),
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Path::Root => Ok(()),
            Path::Printed(path) => f.write_str(path),
            Path::Key(parent, key) => {
                parent.fmt(f)?;
                if !matches!(parent, Path::Root) {
                    f.write_str(".")?;
                }
                let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
                if !key.is_empty() && key.len() <= 80 && key.bytes().all(plain) {
                    f.write_str(key)
                } else {
                    write!(f, "{}", quote_for_message(key))
                }
            }
            Path::Item(parent, index) => {
                parent.fmt(f)?;
                write!(f, "[{index}]")
            }
        }
    }
}

/// A string from the user for messages: quoted, control characters escaped, cut after 80 characters.
pub fn quote_for_message(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((cut, _)) => format!("{:?}…", &text[..cut]),
        None => format!("{text:?}"),
    }
}

impl Report {
    /// An empty report for sources with these names.
    pub fn for_files(files: Vec<Option<String>>) -> Self {
        Self { files, ..Self::default() }
    }

    /// Records lookalike characters, each with its correction.
    pub fn add_lookalikes(&mut self, odd: Vec<(Span, String)>) {
        self.odd.extend(odd);
    }

    /// Reports an error.
    pub fn add_error(&mut self, problem: Problem<'_>) {
        self.errors += 1;
        self.store_problem(Severity::Error, problem);
    }

    /// Reports an unknown key of a table.
    pub fn add_unknown_key(&mut self, table: &Path<'_>, problem: Problem<'_>) {
        self.misspelt.insert(table.to_string());
        self.add_error(problem);
    }

    /// Records that the keys below a path are in the wrong place.
    pub fn mark_misplaced_keys(&mut self, table: &Path<'_>) {
        self.misspelt.insert(table.to_string());
    }

    /// Whether a table has an unknown key, which may be a misspelling of a missing one.
    pub fn has_unknown_key(&self, table: &Path<'_>) -> bool {
        !self.misspelt.is_empty() && self.misspelt.contains(&table.to_string())
    }

    /// Reports a key that is missing from these tables, unless a table has an unknown key. The unknown key has already
    /// been reported, and may be a misspelling of the missing key.
    pub fn add_missing_key(&mut self, tables: &[Path<'_>], problem: Problem<'_>) {
        if !tables.iter().any(|path| self.has_unknown_key(path)) {
            self.add_error(problem);
        }
    }

    /// Ends the check of single values. If that check has failed, later warnings would be about the defaults that replace the invalid
    /// values, so they are left out.
    pub fn finish_value_checks(&mut self) {
        let problems = self.kept.iter().map(|(_, problem)| problem);
        let invalid = problems.filter(|problem| {
            problem.severity == Severity::Error && problem.code != super::code::UNKNOWN_KEY
        });
        self.invalid_values = invalid.map(|problem| problem.path.clone()).collect();
    }

    /// Reports a warning.
    pub fn add_warning(&mut self, problem: Problem<'_>) {
        let may_cause = |invalid: &String| {
            let path = problem.path.to_string();
            match [invalid, &path].map(|path| path.strip_prefix("clusters.")?.split('.').next()) {
                [Some(cluster), Some(other)] => cluster == other,
                _ => !(invalid.starts_with("nodes.") && path.ends_with(".version")),
            }
        };
        let covers = |entry: &String| match entry.split_once(' ') {
            None => entry == problem.code,
            Some((code, key)) => {
                let path = problem.path.to_string();
                code == problem.code
                    && path
                        .strip_prefix(key)
                        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
            }
        };
        let covering: Vec<String> =
            self.acknowledged.iter().filter(|&entry| covers(entry)).cloned().collect();
        if !covering.is_empty() {
            self.used_acknowledgements.extend(covering);
        } else if !self.invalid_values.iter().any(may_cause) {
            self.store_problem(Severity::Warning, problem);
        }
    }

    /// Leaves out the warnings that the user has acknowledged, including those that were already reported.
    pub fn acknowledge(&mut self, entries: Vec<String>) {
        self.kept.retain(|(_, problem)| {
            problem.severity == Severity::Error || !entries.iter().any(|entry| entry == problem.code)
        });
        self.acknowledged = entries;
    }

    /// Warns of each entry of `acknowledgedWarnings` whose path covers nothing, while its code is reported for another path. Other
    /// unused entries may be for warnings that only some commands look for.
    pub fn check_acknowledged_paths(&mut self, entries: &[Tree]) {
        let list = Path::Root.key("acknowledgedWarnings");
        let reported = self.kept.len();
        for (index, entry) in entries.iter().enumerate() {
            let text = entry.text().unwrap_or_default().into_owned();
            let Some((code, _)) = text.split_once(' ') else { continue };
            let Some((_, shown)) = self.kept[..reported].iter().find(|(_, it)| it.code == code) else {
                continue;
            };
            if self.is_clean() && !self.used_acknowledgements.contains(&text) {
                let message = "matches no warning".to_owned();
                let help = Some(format!(
                    "correct the path, or remove the entry: {code} is reported for {}",
                    shown.path
                ));
                let (code, path) = (super::code::NO_EFFECT, &list.item(index));
                self.add_warning(Problem { code, span: entry.span, path, message, help });
            }
        }
    }

    /// Whether there are no errors, so that the fleet is valid.
    pub fn is_clean(&self) -> bool {
        self.errors == 0
    }

    /// Formats a position for messages: `at nodes/a.yaml:3:5`.
    pub fn format_span(&self, span: Span) -> String {
        match self.find_place(span) {
            Some(place) => format!("at {}:{}:{}", place.file, place.line, place.column),
            None if span.line > 0 => "in the flake".to_owned(),
            None => "at an unknown place".to_owned(),
        }
    }

    fn find_place(&self, span: Span) -> Option<Place> {
        let file = self.files.get(usize::from(span.file)).filter(|_| span.line > 0)?.as_ref()?;
        Some(Place { file: file.clone(), line: span.line, column: span.column })
    }

    fn store_problem(&mut self, severity: Severity, problem: Problem<'_>) {
        let Problem { code, span, path, message, help } = problem;
        if span.line > 0 && !self.seen_codes.insert((span, code)) {
            return;
        }
        if self.kept.len() >= KEPT_MAX {
            self.dropped += 1;
            return;
        }
        let place = self.find_place(span);
        let odd = self.odd.get(self.odd.partition_point(|(odd, _)| *odd < span));
        let odd = odd
            .filter(|(odd, _)| severity == Severity::Error && (odd.file, odd.line) == (span.file, span.line));
        let help = odd.map(|(_, help)| help.clone()).or(help);
        let path = path.to_string();
        let quotes_key = code == super::code::UNKNOWN_KEY;
        let (message, help) = match is_secret_path(&path) && !quotes_key {
            true => (redact_quoted_values(&message), help.map(|help| redact_quoted_values(&help))),
            false => (message, help),
        };
        let diagnostic = Diagnostic { severity, code, place, path, message, help };
        self.kept.push((span, diagnostic));
    }

    /// Everything that was reported, by place.
    pub fn into_diagnostics(mut self) -> Vec<Diagnostic> {
        self.kept.sort_by(|(a, x), (b, y)| {
            (a, x.severity, x.code, &x.path).cmp(&(b, y.severity, y.code, &y.path))
        });
        let mut all: Vec<Diagnostic> = self.kept.into_iter().map(|(_, diagnostic)| diagnostic).collect();
        all.dedup();
        if self.dropped > 0 {
            let message = format!("{} more problems are not shown", self.dropped);
            let severity = if self.errors > 0 { Severity::Error } else { Severity::Warning };
            let code = super::code::TOO_MANY_PROBLEMS;
            let help = Some("fix the problems above first".to_owned());
            all.push(Diagnostic { severity, code, place: None, path: String::new(), message, help });
        }
        all
    }
}
