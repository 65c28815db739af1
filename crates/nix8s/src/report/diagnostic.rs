//! Renders configuration problems as text: errors first, each with its position, its source line, and how to fix it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::ops::Range;

use nix8s_core::config::input::Source;
use nix8s_core::value::redacted::word::is_secret;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_core::value::syntax::Place;
use nix8s_core::value::syntax::Severity;
use nix8s_core::value::syntax::report::is_secret_path;
use nix8s_core::value::syntax::text;
use nix8s_engine::redaction;
use unicode_width::UnicodeWidthStr;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names::pluralise;

/// How many problems are printed before the rest is only counted: users do not fix more at once.
const PROBLEMS_MAX: usize = 50;

/// How many characters of a source line are printed: JSON on a single line must not fill the screen.
const LINE_MAX: usize = 100;

/// Problems with their source lines, errors before warnings. Ends with a newline unless there are none.
pub fn render(problems: &[Diagnostic], sources: &[Source], detail: Detail, paint: Paint) -> String {
    let mut sorted: Vec<&Diagnostic> = problems.iter().collect();
    sorted.sort_by(|a, b| {
        (a.severity, &a.place, &a.path, a.code).cmp(&(b.severity, &b.place, &b.path, b.code))
    });
    let mut groups: Vec<Vec<&Diagnostic>> = match detail {
        Detail::Verbose => sorted.into_iter().map(|problem| vec![problem]).collect(),
        Detail::Quiet | Detail::Normal => group_alike_problems(sorted),
    };
    let shown = if detail == Detail::Verbose { groups.len() } else { groups.len().min(PROBLEMS_MAX) };
    let rest: usize = groups.drain(shown..).map(|group| group.len()).sum();
    let firsts: Vec<&Diagnostic> = groups.iter().map(|group| group[0]).collect();
    let excerpts = collect_excerpts(&firsts, sources);
    let mut out = String::new();
    for group in groups {
        write_problem(&mut out, group[0], &excerpts, paint);
        if let [_, others @ ..] = group.as_slice()
            && !others.is_empty()
        {
            let _ = writeln!(out, " {} {}", paint.green("also:"), format_other_places(others));
        }
        out.push('\n');
    }
    if rest > 0 {
        let _ = writeln!(out, "… and {} (-v shows all).\n", pluralise(rest, "more problem"));
    }
    out
}

/// Groups problems that differ only in their position, in the order of the first of each group.
fn group_alike_problems(sorted: Vec<&Diagnostic>) -> Vec<Vec<&Diagnostic>> {
    let (mut groups, mut known): (Vec<Vec<&Diagnostic>>, BTreeMap<_, usize>) = (Vec::new(), BTreeMap::new());
    for problem in sorted {
        let kind = (problem.severity, problem.code, &problem.message, &problem.help);
        match known.get(&kind) {
            Some(at) => groups[*at].push(problem),
            None => {
                known.insert(kind, groups.len());
                groups.push(vec![problem]);
            }
        }
    }
    groups
}

/// Formats the other positions of the same problem. The first few are listed with their paths, and the rest is counted.
fn format_other_places(problems: &[&Diagnostic]) -> String {
    /// How many positions are listed.
    const NAMED: usize = 6;
    let place = |problem: &&Diagnostic| {
        let line = problem.place.as_ref().map_or_else(String::new, |place| format!(" (line {})", place.line));
        format!("{}{line}", escape_controls(&problem.path))
    };
    let mut named: Vec<String> = problems.iter().take(NAMED).map(place).collect();
    if problems.len() > NAMED {
        named.push(format!("and {} more", problems.len() - NAMED));
    }
    named.join(", ")
}

/// Formats the number of problems, such as `2 errors and 1 warning`; `None` if there are none.
pub fn format_counts(problems: &[Diagnostic]) -> Option<String> {
    let of = |severity| problems.iter().filter(|problem| problem.severity == severity).count();
    match (of(Severity::Error), of(Severity::Warning)) {
        (0, 0) => None,
        (0, warnings) => Some(pluralise(warnings, "warning")),
        (errors, 0) => Some(pluralise(errors, "error")),
        (errors, warnings) => Some(pluralise(errors, "error") + " and " + &pluralise(warnings, "warning")),
    }
}

/// For each position, the excerpt of its line, without secrets, and its column in the excerpt.
type Excerpts<'a> = BTreeMap<&'a Place, (usize, String)>;

fn write_problem(out: &mut String, problem: &Diagnostic, excerpts: &Excerpts<'_>, paint: Paint) {
    let head = match problem.severity {
        Severity::Error => paint.red(format_args!("error[{}]", problem.code)),
        Severity::Warning => paint.yellow(format_args!("warning[{}]", problem.code)),
    };
    let _ = writeln!(out, "{head}: {}", escape_controls(&problem.message));
    let path = escape_controls(&problem.path);
    match &problem.place {
        Some(place) => {
            let at = format!("{}:{}:{}", escape_controls(&place.file), place.line, place.column);
            let _ = writeln!(out, " {} {}  {path}", paint.dim("-->"), paint.cyan(at));
            if let Some((column, line)) = excerpts.get(place) {
                write_excerpt(out, place.line, *column, line, paint);
            }
        }
        None if path.is_empty() => {}
        None => {
            let _ = writeln!(out, " {} {path}", paint.dim("-->"));
        }
    }
    if let Some(help) = &problem.help {
        let lines: Vec<String> = help.lines().map(escape_controls).collect();
        let _ = writeln!(out, " {} {}", paint.green("help:"), lines.join("\n       "));
    }
}

/// The excerpts for these problems; each source is read once, however many problems it has.
fn collect_excerpts<'a>(problems: &[&'a Diagnostic], sources: &[Source]) -> Excerpts<'a> {
    let mut wanted: BTreeMap<&str, BTreeMap<u32, BTreeSet<&Place>>> = BTreeMap::new();
    let shown = problems.iter().filter(|problem| !is_secret_path(&problem.path));
    // In a document with a syntax error, a secret may lack its quotes, or be on the line below its key.
    let unparsed: BTreeSet<&Place> = shown
        .clone()
        .filter(|problem| problem.path.is_empty())
        .filter_map(|problem| problem.place.as_ref())
        .collect();
    for place in shown.filter_map(|problem| problem.place.as_ref()) {
        wanted.entry(&place.file).or_default().entry(place.line).or_default().insert(place);
    }
    let mut excerpts = BTreeMap::new();
    for (file, lines) in wanted {
        let Some(source) = sources.iter().find(|source| source.name == file) else { continue };
        let text = text::decode(&source.bytes).unwrap_or_else(|_| String::from_utf8_lossy(&source.bytes));
        let mut wanted = lines.into_iter().peekable();
        let mut names_secret = (false, false);
        for (at, line) in text.split('\n').enumerate() {
            names_secret = (names_secret.1, line.split(|c: char| !c.is_alphanumeric()).any(is_secret));
            let Some((_, places)) = wanted.next_if(|(number, _)| u32::try_from(at + 1) == Ok(*number)) else {
                if wanted.peek().is_none() {
                    break;
                }
                continue;
            };
            let places: Vec<&Place> = places.into_iter().collect();
            let line = line.trim_end_matches('\r');
            let mut known = SecretSearch { line, range: 0..0, is_clean: true };
            for (place, part) in places.iter().zip(cut_parts_near(line, &places)) {
                let Some(Part { range, column, text }) = part else { continue };
                let shown = if known.is_clean(range) {
                    Some((column, text))
                        .filter(|_| names_secret == (false, false) || !unparsed.contains(place))
                } else {
                    scrub_line(column, &text)
                };
                excerpts.extend(shown.map(|shown| (*place, shown)));
            }
        }
    }
    excerpts
}

/// How many characters before and after a position are searched for secrets. Longer strings are left out completely.
const SEARCHED_BEFORE: usize = 1_000;
const SEARCHED_AFTER: usize = 3 * LINE_MAX;

/// A part of a line.
struct Part {
    /// The part's byte range in the line.
    range: Range<usize>,
    /// The column of the problem in the excerpt.
    column: usize,
    /// The excerpt to print, unless it contains a secret.
    text: String,
}

/// A cache for the search for secrets in a line: positions are often close together, and the search takes time.
struct SecretSearch<'l> {
    line: &'l str,
    range: Range<usize>,
    is_clean: bool,
}

impl SecretSearch<'_> {
    /// Whether a part of the line contains no secret.
    fn is_clean(&mut self, part: Range<usize>) -> bool {
        /// How many more characters are searched, for the next positions.
        const AHEAD: usize = 8_000;
        if part.start < self.range.start || part.end > self.range.end {
            let mut end = (part.end + AHEAD).min(self.line.len());
            while !self.line.is_char_boundary(end) {
                end += 1;
            }
            let text = &self.line[part.start..end];
            self.is_clean = redaction::scrub(text) == text;
            self.range = part.start..end;
        }
        self.is_clean
    }
}

/// The start of a part, in bytes and characters, and the quote character that is open there.
type PartStart = (usize, usize, Option<char>);

/// Cuts out the part of a line around each position, because a document may be one line of several megabytes. `places` must be
/// sorted by column. A result is `None` if its position is in a string that is longer than the part.
fn cut_parts_near(line: &str, places: &[&Place]) -> Vec<Option<Part>> {
    let columns: Vec<usize> = places.iter().map(|place| (place.column.max(1) - 1) as usize).collect();
    // The start and the end of each part, with the quote character that is open there.
    let (mut begins, mut ends) = (Vec::new(), Vec::new());
    let (mut quote, mut is_escaped, mut last) = (None, false, '{');
    for (index, (at, c)) in line.char_indices().enumerate() {
        while columns.get(begins.len()).is_some_and(|column| column.saturating_sub(SEARCHED_BEFORE) == index)
        {
            begins.push((at, index, quote));
        }
        while columns.get(ends.len()).is_some_and(|column| column + SEARCHED_AFTER == index) {
            ends.push((at, quote));
        }
        match quote {
            _ if is_escaped => is_escaped = false,
            Some('"') if c == '\\' => is_escaped = true,
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' && matches!(last, '{' | '[' | ',' | ':') => quote = Some(c),
            Some(_) | None => {}
        }
        last = if c.is_whitespace() { last } else { c };
    }
    begins.resize(columns.len(), (line.len(), usize::MAX, None));
    ends.resize(columns.len(), (line.len(), None));
    let part =
        |((column, (begin, index, opened)), (end, open)): ((usize, PartStart), (usize, Option<char>))| {
            let all = &line[begin..end];
            let cut = if index == 0 || index == usize::MAX { 0 } else { skip_keyless_string(all, opened)? };
            let before = all[..cut].chars().count();
            let column = if index == usize::MAX { column } else { column.checked_sub(index + before)? };
            let more = if cut > 0 { "…" } else { "" };
            let close = open.map(String::from).unwrap_or_default();
            let text = format!("{more}{}{close}", &all[cut..]);
            Some(Part { range: begin..end, column: column + more.chars().count(), text })
        };
    columns.into_iter().zip(begins).zip(ends).map(part).collect()
}

/// Returns the offset from which every string in a part has its key: a long string at the start may be a secret whose key precedes
/// the part. `quote` is set if the part starts inside a string. Returns `None` if the whole part is one string.
fn skip_keyless_string(part: &str, mut quote: Option<char>) -> Option<usize> {
    /// The maximum length of a key.
    const NAME_MAX: usize = SEARCHED_BEFORE / 5;
    let (mut is_escaped, mut began) = (false, 0);
    for (index, (at, c)) in part.char_indices().enumerate() {
        let ends = match quote {
            _ if is_escaped => {
                is_escaped = false;
                false
            }
            Some('"') if c == '\\' => {
                is_escaped = true;
                false
            }
            Some(open) => c == open,
            None => matches!(c, '"' | '\'' | ',' | '{' | '}' | '[' | ']' | ' '),
        };
        if !ends {
            continue;
        }
        if index > 2 * NAME_MAX {
            return Some(if began <= NAME_MAX { at + c.len_utf8() } else { 0 });
        }
        quote = if quote.is_none() && matches!(c, '"' | '\'') { Some(c) } else { None };
        began = index;
    }
    None
}

/// Removes the secrets from a part of a line, and returns the problem's new column with the text. The output may become public,
/// because CI systems keep it. Returns `None` if the position cannot be shown without a secret.
fn scrub_line(column: usize, line: &str) -> Option<(usize, String)> {
    // The name in a reference is no secret.
    let scrub =
        |text: &str| redaction::scrub(&text.replace("${secret:", "${\0")).replace("${\0", "${secret:");
    let scrubbed = scrub(line);
    if scrubbed == line {
        return Some((column, scrubbed));
    }
    let before: String = line.chars().take(column).collect();
    let before = scrub(&before);
    let is_there = scrubbed.len() > before.len() && scrubbed.starts_with(&before);
    is_there.then(|| (before.chars().count(), scrubbed))
}

fn write_excerpt(out: &mut String, number: u32, column: usize, line: &str, paint: Paint) {
    // The part of the line around the position.
    let start = column.saturating_sub(LINE_MAX / 2);
    let start = if column < LINE_MAX { 0 } else { start };
    let window: String = line.chars().skip(start).take(LINE_MAX).collect();
    let before: String = window.chars().take(column - start).collect();
    let marked = find_first_token(&window[before.len()..]);
    let more = line.chars().nth(start + LINE_MAX).is_some();
    let (left, right) = (if start > 0 { "…" } else { "" }, if more { "…" } else { "" });
    let number = number.to_string();
    let gutter = " ".repeat(number.len());
    let indent = " ".repeat(escape_controls(&before).width() + left.chars().count());
    let carets = "^".repeat(escape_controls(marked).width().max(1));
    let bar = paint.dim("|");
    let _ = writeln!(out, " {} {bar} {left}{}{right}", paint.dim(&number), escape_controls(&window));
    let _ = writeln!(out, " {gutter} {bar} {indent}{}", paint.red(carets));
}

/// The word at the start of a string: a quoted string, or everything up to the end of the key or value.
fn find_first_token(text: &str) -> &str {
    let mut chars = text.char_indices();
    let end = match chars.next() {
        Some((_, quote @ ('"' | '\''))) => chars.find(|(_, c)| *c == quote).map(|(at, _)| at + 1),
        Some((_, '{' | '[' | '}' | ']')) => Some(1),
        Some(_) => {
            let ends = |(at, c): &(usize, char)| match c {
                ',' | '}' | ']' | '#' => true,
                ':' => text[at + 1..].chars().next().is_none_or(char::is_whitespace),
                _ => c.is_whitespace(),
            };
            text.char_indices().find(ends).map(|(at, _)| at)
        }
        None => None,
    };
    text[..end.unwrap_or(text.len())].trim_end()
}

#[cfg(test)]
mod tests {
    use nix8s_core::config::input::DocumentPart;

    use super::*;

    fn source(text: &str) -> Source {
        Source { name: "nix8s.yaml".into(), at: DocumentPart::Document, bytes: text.into() }
    }

    fn problem(severity: Severity, line: u32, column: u32) -> Diagnostic {
        Diagnostic {
            severity,
            code: "N8S-0001",
            place: Some(Place { file: "nix8s.yaml".into(), line, column }),
            path: "clusters.prod.members.cp1.ip".into(),
            message: "\"10.0.0.300\" is not an IP address".into(),
            help: Some("Give four numbers from 0 to 255.".into()),
        }
    }

    fn shown(problems: &[Diagnostic], text: &str) -> String {
        render(problems, &[source(text)], Detail::Normal, Paint::PLAIN)
    }

    #[test]
    fn errors_come_first_and_point_at_their_word() {
        let text = "members:\n  cp1:\n    ip: 10.0.0.300 # wrong\n";
        let problems = [problem(Severity::Warning, 1, 1), problem(Severity::Error, 3, 9)];
        insta::assert_snapshot!(shown(&problems, text), @r#"
        error[N8S-0001]: "10.0.0.300" is not an IP address
         --> nix8s.yaml:3:9  clusters.prod.members.cp1.ip
         3 |     ip: 10.0.0.300 # wrong
           |         ^^^^^^^^^^
         help: Give four numbers from 0 to 255.

        warning[N8S-0001]: "10.0.0.300" is not an IP address
         --> nix8s.yaml:1:1  clusters.prod.members.cp1.ip
         1 | members:
           | ^^^^^^^
         help: Give four numbers from 0 to 255.
        "#);
    }

    #[test]
    fn secrets_next_to_a_problem_are_not_shown() {
        let texts = [
            "secrets: { token: S3CRET-of-k3s, agentToken: 'S3CRET too' }",
            r#"{"secrets":{"token":"S3CRET-of-k3s"},"password":"S3CRET too","ip":"10.0.0.300"}"#,
            "  k3s: { extraArgs: [--token, S3CRET-of-k3s, --x] }",
        ];
        for text in texts {
            for column in 1..text.len() {
                let shown = shown(&[problem(Severity::Error, 1, column as u32)], text);
                assert!(!shown.contains("S3CRET"), "{shown}");
            }
        }
        let column = texts[1].find("\"10.0").unwrap() as u32 + 1;
        insta::assert_snapshot!(shown(&[problem(Severity::Error, 1, column)], texts[1]), @r#"
        error[N8S-0001]: "10.0.0.300" is not an IP address
         --> nix8s.yaml:1:67  clusters.prod.members.cp1.ip
         1 | {"secrets":{"token":"(removed)"},"password":"(removed)","ip":"10.0.0.300"}
           |                                                              ^^^^^^^^^^^^
         help: Give four numbers from 0 to 255.
        "#);
    }

    /// As people write it by mistake: `validate` prints the problem, and continuous integration keeps the output.
    #[test]
    fn secrets_that_are_written_wrongly_are_not_shown() {
        for secret in [
            "token: |\n        S3CRET-of-k3s",
            "token: \"S3CRET-of-k3s",
            "token: [S3CRET-of-k3s]",
            "token: { value: S3CRET-of-k3s }",
            "token: !x S3CRET-of-k3s",
            "tokn: S3CRET-of-k3s",
            "token S3CRET-of-k3s",
            "agentToken: 'S3CRET-of-k3s",
        ] {
            let text = format!(
                "nodes: {{ s: {{ role: control-plane }} }}\nclusters:\n  prod:\n    members: {{ a: {{ node: s, ip: 10.0.0.1 }} }}\n    \
                 secrets:\n      {secret}\n"
            );
            let sources = [source(&text)];
            let problems = nix8s_core::config::input::load(&sources).diagnostics;
            assert!(format_counts(&problems).is_some_and(|counts| counts.contains("error")), "{secret}");
            let shown = render(&problems, &sources, Detail::Normal, Paint::PLAIN);
            assert!(
                !shown.contains("S3CRET") && !format!("{problems:?}").contains("S3CRET"),
                "{secret}: {shown}"
            );
        }
    }

    #[test]
    fn only_the_part_of_a_very_long_line_around_the_problem_is_shown() {
        let text = format!(
            "{{\"a\": \"{}\", \"ip\": \"日本\", \"b\": \"{}\"}}",
            "x".repeat(10_000),
            "y".repeat(10_000)
        );
        let column = text.chars().position(|c| c == '日').unwrap() as u32;
        let shown = shown(&[problem(Severity::Error, 1, column)], &text);
        assert!(shown.lines().all(|line| line.chars().count() < 120), "{shown}");
        let carets = shown.lines().find(|line| line.contains('^')).unwrap();
        assert_eq!(carets.matches('^').count(), 6, "two quotes and two wide characters: {shown}");
    }

    #[test]
    fn no_part_of_a_long_secret_is_shown_with_a_problem() {
        let long = "S3CRET and ".repeat(400);
        for (open, close) in [
            ("{\"password\":\"", "\",\"ip\":1}"),
            ("{password: '", "', ip: 1}"),
            ("[--token, \"", "\", {ip: 1}]"),
        ] {
            let pad = "\"x\",".repeat(900);
            let text = format!("[{pad}{open}{long}{close},{pad}]");
            let columns = (1..text.len()).step_by(97).chain([text.find("ip").unwrap() + 1]);
            for column in columns {
                let shown = shown(&[problem(Severity::Error, 1, column as u32)], &text);
                assert!(!shown.contains("S3CRET"), "{column}: {shown}");
            }
            let at = text.find("ip").unwrap() + 1;
            let shown = shown(&[problem(Severity::Error, 1, at as u32)], &text);
            assert!(shown.contains("ip") && shown.contains("^^"), "{shown}");
        }
    }

    #[test]
    fn positions_outside_the_text_are_tolerated() {
        for (line, column) in [(0, 0), (1, 99), (9, 1), (u32::MAX, u32::MAX)] {
            assert!(shown(&[problem(Severity::Error, line, column)], "a: 1\r\n").contains("N8S-0001"));
        }
    }

    #[test]
    fn the_same_mistake_in_many_places_is_printed_once() {
        let problems: Vec<Diagnostic> = (1..=9).map(|line| problem(Severity::Error, line, 1)).collect();
        let text = shown(&problems, &"ip: 10.0.0.300\n".repeat(9));
        assert_eq!(text.matches("error[").count(), 1, "{text}");
        assert!(
            text.contains("clusters.prod.members.cp1.ip (line 2), ") && text.ends_with(", and 2 more\n\n"),
            "{text}"
        );
        let all = render(&problems, &[], Detail::Verbose, Paint::PLAIN);
        assert_eq!(all.matches("error[").count(), 9, "{all}");
    }

    #[test]
    fn more_problems_than_anyone_fixes_at_once_are_counted() {
        let each =
            |at| Diagnostic { message: format!("wrong in way {at}"), ..problem(Severity::Error, 1, 1) };
        let problems: Vec<Diagnostic> = (0..60).map(each).collect();
        assert!(shown(&problems, "a: 1\n").ends_with("… and 10 more problems (-v shows all).\n\n"));
        assert_eq!(format_counts(&problems).unwrap(), "60 errors");
    }
}
