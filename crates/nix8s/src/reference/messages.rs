//! docs/reference/messages.md: the pages of `nix8s explain` for problems, errors and blocked steps.

use std::fmt::Write;

use nix8s_core::config::input::load;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_core::value::syntax::Severity;

use super::GENERATED_NOTICE;
use crate::explain::Example;
use crate::explain::Line;
use crate::explain::Page;
use crate::explain::PageKind;
use crate::explain::Side;
use crate::explain::build_all_pages;

/// The page: an introduction, and a section for each kind of message.
pub fn render_page() -> String {
    let mut out = format!(
        "# Messages\n\n{GENERATED_NOTICE}\n\nThis page lists [configuration problems](#problems), [command errors](#errors) and \
         [blocked steps](#blocked-steps). In the examples, `-` marks the mistake or the message, and `+` marks the fix. `nix8s explain CODE` shows \
         the whole example.\n"
    );
    let sections = [
        ("Problems", PROBLEMS.to_owned(), PageKind::Code),
        ("Errors", ERRORS.to_owned(), PageKind::Error),
        ("Blocked steps", render_waits_introduction(), PageKind::Wait),
    ];
    for (title, introduction, kind) in sections {
        write!(out, "\n## {title}\n\n{introduction}\n").expect("a string can be written to");
        build_all_pages().iter().filter(|page| page.kind == kind).for_each(|page| write_page(&mut out, page));
    }
    out
}

const PROBLEMS: &str = "`nix8s validate` prints each problem with its file, line and key, and suggests a fix. Codes below \
                        N8S-0100 are errors, and higher codes are warnings. The meaning of a code never changes.";

const ERRORS: &str = "A command that fails prints one line, `error[N8S-0214]: ...`, followed by the details and a hint about what to \
                      try. Each code belongs to one [exit code](commands.md#exit-codes).";

/// The introduction to blocked steps, with a table of their causes.
fn render_waits_introduction() -> String {
    let mut out =
        "A plan lists the steps that cannot run yet as [blocked](../concepts/plan.md#blocked-steps).\n\n\
                   | cause | meaning | what happens next |\n|---|---|---|"
            .to_owned();
    for page in build_all_pages().iter().filter(|page| page.kind == PageKind::Wait) {
        let [.., ends] = page.text.as_slice() else { continue };
        write!(out, "\n| [`{0}`](#{0}) | {1} | {ends} |", page.id, capitalise(&page.title))
            .expect("a string can be written to");
    }
    out
}

fn write_page(out: &mut String, page: &Page) {
    let title = capitalise(page.title.trim_end_matches('.'));
    // The heading is only the id, so that links to it keep working when the title changes.
    write!(out, "\n### {}\n\n**{title}.**", page.id).expect("a string can be written to");
    for (index, paragraph) in page.text.iter().enumerate() {
        let gap = if index == 0 { " " } else { "\n\n" };
        write!(out, "{gap}{}", escape_angle_brackets(paragraph)).expect("a string can be written to");
    }
    out.push('\n');
    if let Some(example) = &page.example {
        let lines = render_example_lines(example);
        write!(out, "\n```diff\n{}\n```\n", lines.join("\n")).expect("a string can be written to");
    }
}

/// Capitalises the first word, unless it is the name of a program or a setting.
fn capitalise(text: &str) -> String {
    let word = text.split(' ').next().unwrap_or_default();
    let is_name = word == "etcd" || word.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase());
    let mut rest = text.chars();
    match rest.next().filter(|_| !is_name) {
        Some(first) => first.to_uppercase().chain(rest).collect(),
        None => text.to_owned(),
    }
}

/// Escapes angle brackets outside code, which would be read as HTML.
fn escape_angle_brackets(text: &str) -> String {
    let mut code = false;
    let mut out = String::new();
    for c in text.chars() {
        code ^= c == '`';
        match c {
            '<' if !code => out.push_str("&lt;"),
            other => out.push(other),
        }
    }
    out
}

fn render_example_lines(example: &Example) -> Vec<String> {
    let marked = |mark: &str, text: &str| format!("{mark} {text}").trim_end().to_owned();
    match example {
        Example::Documents(documents) => {
            let mut lines = Vec::new();
            for (name, document) in documents {
                if documents.len() > 1 {
                    lines.push(marked(" ", &format!("# {name}")));
                }
                lines.extend(document.iter().enumerate().filter_map(|(at, line)| match line {
                    Line::Kept(text) => is_above_change(text, &document[at + 1..]).then(|| marked(" ", text)),
                    Line::Wrong(text) => Some(marked("-", text)),
                    Line::Right(text) => Some(marked("+", text)),
                }));
            }
            lines
        }
        Example::Scene { shows, mends } => {
            let shows = shows.iter().map(|text| marked("-", text));
            shows.chain(mends.iter().map(|text| marked("+", text))).collect()
        }
        Example::Excerpt(lines) => lines.clone(),
    }
}

/// Whether a changed line is nested in this line. `nix8s explain` also shows the other lines.
fn is_above_change(text: &str, following: &[Line]) -> bool {
    let indent = |text: &str| text.len() - text.trim_start().len();
    let is_nested = |line: &&Line| {
        let (Line::Kept(other) | Line::Wrong(other) | Line::Right(other)) = line;
        indent(other) > indent(text)
    };
    following.iter().take_while(is_nested).any(|line| !matches!(line, Line::Kept(_)))
}

#[test]
fn numbers_tell_errors_from_warnings() {
    for page in build_all_pages().iter().filter(|page| page.kind == PageKind::Code) {
        let Some(example) = &page.example else { continue };
        let severity = |problem: &Diagnostic| problem.severity == Severity::Warning;
        let problems = load(&example.build_sources(Side::Wrong)).diagnostics;
        for problem in problems.iter().filter(|problem| problem.code == page.id) {
            assert_eq!(severity(problem), page.id.as_str() >= "N8S-0100", "{problem:?}");
        }
    }
}
