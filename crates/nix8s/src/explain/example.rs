//! Examples: a document with wrong lines and the lines that fix them, or the output that a user sees and the commands
//! that help.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;

/// The start of most documents: `|*` in the sources of pages.
const BASE: &str = "\
nodes:
  server: { role: control-plane, install: { disk: /dev/disk/by-id/a } }
  worker: { role: worker, install: { disk: /dev/disk/by-id/b } }
provisioning: { nixos-anywhere: {} }";

/// A line of an example.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    /// The line is in both versions of the document.
    Kept(String),
    /// The line causes the problem.
    Wrong(String),
    /// The line fixes the problem.
    Right(String),
}

/// A problem and its fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Example {
    /// Documents, by file name. Without the `Right` lines, the documents have the problem; without the `Wrong` lines, they are
    /// correct.
    Documents(Vec<(String, Vec<Line>)>),
    /// A symptom and its remedy. Also holds commands, if a document cannot be printed.
    Scene {
        /// The output that shows the problem.
        shows: Vec<String>,
        /// The commands or steps that fix the problem.
        mends: Vec<String>,
    },
    /// Lines of a configuration.
    Excerpt(Vec<String>),
}

/// One of the two versions of an example's document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// With the problem.
    Wrong,
    /// Without the problem.
    Right,
}

impl Example {
    /// Parses the lines after their `|`: `!-` and `!+` describe a scene, `= FILE` starts a document, `*` inserts the
    /// start of most documents, `-` and `+` mark wrong and right lines.
    pub fn parse(lines: &[&str]) -> Self {
        let (mut shows, mut mends) = (Vec::new(), Vec::new());
        let mut documents: Vec<(String, Vec<Line>)> = Vec::new();
        for line in lines {
            if let Some(text) = line.strip_prefix("!-") {
                shows.push(text.trim_start().to_owned());
                continue;
            }
            if let Some(text) = line.strip_prefix("!+") {
                mends.push(text.trim_start().to_owned());
                continue;
            }
            if let Some(name) = line.strip_prefix("= ") {
                documents.push((name.to_owned(), Vec::new()));
                continue;
            }
            if documents.is_empty() {
                documents.push(("nix8s.yaml".to_owned(), Vec::new()));
            }
            let (_, document) = documents.last_mut().expect("there is one now");
            if *line == "*" {
                document.extend(BASE.lines().map(|line| Line::Kept(line.to_owned())));
            } else if let Some(text) = line.strip_prefix('-') {
                document.push(Line::Wrong(text.to_owned()));
            } else if let Some(text) = line.strip_prefix('+') {
                document.push(Line::Right(text.to_owned()));
            } else {
                document.push(Line::Kept((*line).to_owned()));
            }
        }
        if documents.is_empty() { Self::Scene { shows, mends } } else { Self::Documents(documents) }
    }

    /// The sources of one version; none if the example has no documents.
    pub fn build_sources(&self, side: Side) -> Vec<Source> {
        let Self::Documents(documents) = self else { return Vec::new() };
        let text = |lines: &[Line]| {
            let mut out = String::new();
            for line in lines {
                let (Line::Kept(text) | Line::Wrong(text) | Line::Right(text)) = line;
                let is_there = match line {
                    Line::Kept(_) => true,
                    Line::Wrong(_) => side == Side::Wrong,
                    Line::Right(_) => side == Side::Right,
                };
                if is_there {
                    out.push_str(text);
                    out.push('\n');
                }
            }
            out
        };
        let source = |(name, lines): &(String, Vec<Line>)| Source {
            name: name.clone(),
            at: DocumentPart::Document,
            bytes: text(lines).into_bytes(),
        };
        documents.iter().map(source).filter(|source| !source.bytes.is_empty()).collect()
    }
}
