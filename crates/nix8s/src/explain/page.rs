//! Renders the pages of `explain` as text and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write;

use nix8s_core::config::input::load;
use schemars::JsonSchema;
use serde::Serialize;

use super::Example;
use super::Line;
use super::Page;
use super::PageKind;
use super::Side;
use crate::output::Detail;
use crate::output::Paint;
use crate::report::diagnostic;

/// Columns of a paragraph.
const WIDTH: usize = 100;

pub fn render(page: &Page, paint: Paint) -> String {
    let mut out = String::new();
    let _ = writeln!(out, "{}  {}", paint.bold(&page.id), page.title);
    for paragraph in &page.text {
        out.push('\n');
        for line in wrap_paragraph(paragraph) {
            let _ = writeln!(out, "  {line}");
        }
    }
    match &page.example {
        None => {}
        Some(Example::Documents(documents)) => {
            let _ = writeln!(out, "\n  {}", paint.bold("The mistake (-) and the fix (+):"));
            for (name, lines) in documents {
                let named =
                    if documents.len() > 1 { format!("    {}\n", paint.cyan(name)) } else { String::new() };
                let _ = write!(out, "\n{named}");
                for line in lines {
                    let text = match line {
                        Line::Kept(text) => format!("      {text}"),
                        Line::Wrong(text) => paint.red(format_args!("    - {text}")),
                        Line::Right(text) => paint.green(format_args!("    + {text}")),
                    };
                    let _ = writeln!(out, "{}", text.trim_end());
                }
            }
            out.push_str(&render_validation_output(page, paint));
        }
        Some(Example::Scene { shows, mends }) => {
            for (heading, lines) in [("Example:", shows), ("What to do:", mends)] {
                let _ = writeln!(out, "\n  {}\n", paint.bold(heading));
                for line in lines {
                    let _ = writeln!(out, "      {line}");
                }
            }
        }
        Some(Example::Excerpt(lines)) => {
            let _ = writeln!(out, "\n  {}\n", paint.bold("For example:"));
            for line in lines {
                let _ = writeln!(out, "      {line}");
            }
        }
    }
    if !page.see.is_empty() {
        let _ = writeln!(out, "\n  {} {}", paint.dim("See also:"), page.see.join(", "));
    }
    out
}

/// The output of `validate` for the wrong document: created now, so that it is always up to date.
fn render_validation_output(page: &Page, paint: Paint) -> String {
    let Some(example) = &page.example else { return String::new() };
    let sources = example.build_sources(Side::Wrong);
    let problems: Vec<_> =
        load(&sources).diagnostics.into_iter().filter(|problem| problem.code == page.id).collect();
    let text = diagnostic::render(&problems, &sources, Detail::Normal, paint);
    let mut out = format!("\n  {}\n\n", paint.bold("Output of `nix8s validate`:"));
    for line in text.trim_end().lines() {
        let _ = writeln!(out, "      {line}");
    }
    out
}

/// Every page on one line, grouped by kind.
pub fn render_list(pages: &[Page], paint: Paint) -> String {
    let mut out = String::new();
    for kind in PageKind::ALL {
        let of_kind: Vec<&Page> = pages.iter().filter(|page| page.kind == kind).collect();
        let width = of_kind.iter().map(|page| page.id.len()).max().unwrap_or(0).min(44);
        let gap = if out.is_empty() { "" } else { "\n" };
        let _ = writeln!(out, "{gap}{}", paint.bold(kind.heading()));
        for page in of_kind {
            let _ = writeln!(out, "  {}  {}", paint.cyan(format_args!("{:width$}", page.id)), page.title);
        }
    }
    out
}

/// Converts a page to its JSON form.
pub fn convert_to_json(page: &Page) -> PageJson<'_> {
    let texts = |example: &Example, side| {
        let sources = example.build_sources(side).into_iter();
        sources.map(|s| (s.name, String::from_utf8_lossy(&s.bytes).into_owned())).collect()
    };
    let example = page.example.as_ref().map(|example| match example {
        Example::Documents(_) => {
            ExampleJson::Documents { wrong: texts(example, Side::Wrong), right: texts(example, Side::Right) }
        }
        Example::Scene { shows, mends } => ExampleJson::Scene { shows, mends },
        Example::Excerpt(lines) => ExampleJson::Excerpt { excerpt: lines },
    });
    PageJson::Full {
        kind: page.kind,
        id: &page.id,
        title: &page.title,
        text: &page.text,
        example,
        see: &page.see,
    }
}

/// A topic of `nix8s explain`.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub enum PageJson<'a> {
    /// The explanation of a topic.
    Full {
        kind: PageKind,
        id: &'a str,
        title: &'a str,
        text: &'a [String],
        example: Option<ExampleJson<'a>>,
        see: &'a [String],
    },
    /// An entry in the list of all topics.
    Title { kind: PageKind, id: &'a str, title: &'a str },
}

/// The example in an explanation.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ExampleJson<'a> {
    /// Configuration files with and without the problem, by name.
    Documents { wrong: BTreeMap<String, String>, right: BTreeMap<String, String> },
    /// The symptom and its fix.
    Scene { shows: &'a [String], mends: &'a [String] },
    /// Lines of a configuration.
    Excerpt { excerpt: &'a [String] },
}

/// Breaks a paragraph into lines.
fn wrap_paragraph(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let line = lines.last_mut().expect("there is always a line");
        if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > WIDTH {
            lines.push(word.to_owned());
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}
