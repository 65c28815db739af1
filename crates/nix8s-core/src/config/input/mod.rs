//! Reads the document into a tree with source positions, then builds the fleet from the tree and collects all problems.

mod bare;
mod build;
pub mod check;
pub mod deprecated_keys;
pub mod document;
pub mod fleet;
pub mod get;
pub mod hide;
mod inline_objects;
mod machines_in_nodes;
pub mod manifest;
pub mod merge;
pub mod resolve;
pub mod schema;
pub mod source_document;
pub mod table;

use crate::model::Fleet;
use crate::model::setting::file::FileKind;
use crate::value::redacted::MARK;
use crate::value::redacted::Redacted;
use crate::value::syntax::Diagnostic;
use crate::value::syntax::code;
use crate::value::syntax::json;
use crate::value::syntax::parse::parse_source;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::text;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use resolve::Templates;

/// A file that is part of the document, and which part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The file as the user named it; `<stdin>` for standard input.
    pub name: String,
    /// The part of the document that the file holds.
    pub at: DocumentPart,
    /// YAML or JSON.
    pub bytes: Vec<u8>,
}

/// The part of the document that a source holds.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum DocumentPart {
    /// The whole document, or a fragment with any of the top-level keys.
    Document,
    /// The whole document, as Nix printed it. Line and column numbers do not refer to any file that the user wrote.
    Flake,
    /// The whole document, derived from Nix files that were not written for nix8s. Other sources override its values. For each
    /// setting that had to be left out or changed, the list has the original path, a message and advice.
    Derived(Vec<[String; 3]>),
    /// The source is one template, at `nodes.<name>`.
    Node(String),
    /// The source is one cluster, at `clusters.<name>`.
    Cluster(String),
    /// A top-level key, for example `policy`.
    Key(String),
}

/// The result of loading a document.
#[derive(Debug)]
pub struct Loaded {
    /// The fleet; `None` when there is at least one error.
    pub fleet: Option<Fleet>,
    /// Every problem, sorted by source position.
    pub diagnostics: Vec<Diagnostic>,
    /// The credentials that the document has in plain text.
    pub credentials: Vec<Redacted>,
    /// The files and directories that the document names.
    pub files: check::file::NamedFiles,
}

/// Reads a document from its sources.
pub fn load(sources: &[Source]) -> Loaded {
    load_with_files(sources, |_, _| None)
}

/// Reads a document, and warns about each named file for which `find_problem` has an answer.
pub fn load_with_files(
    sources: &[Source],
    find_problem: impl Fn(FileKind, &str) -> Option<String>,
) -> Loaded {
    load_with_check(sources, |document, _, report| {
        check::file::check_named_files(document, find_problem, report)
    })
}

/// Like [`load_with_files`], for a project whose NixOS modules must be in its directory.
pub fn load_in_project(
    sources: &[Source],
    find_problem: impl Fn(FileKind, &str) -> Option<String>,
) -> Loaded {
    load_with_check(sources, |document, templates, report| {
        check::module::check_modules_exist(
            document,
            templates,
            |name| find_problem(FileKind::Module, name).is_none(),
            report,
        );
        check::file::check_named_files(document, &find_problem, report)
    })
}

fn load_with_check(
    sources: &[Source],
    check: impl FnOnce(&Tree, &Templates, &mut Report) -> check::file::NamedFiles,
) -> Loaded {
    let (document, mut report) = read_document(sources);
    let templates = Templates::from_document(&document, &mut report);
    let fleet = build::build_fleet(&document, &templates, &mut report);
    let files = check(&document, &templates, &mut report);
    let credentials = check::credential::collect_credentials(&document, &mut report);
    report
        .check_acknowledged_paths(document.get("acknowledgedWarnings").map(Tree::items).unwrap_or_default());
    let fleet = if report.is_clean() { Some(fleet) } else { None };
    Loaded { fleet, diagnostics: report.into_diagnostics(), credentials, files }
}

/// Merges, checks and rewrites the document: the result has no deprecated keys.
fn read_document(sources: &[Source]) -> (Tree, Report) {
    let mut report = Report::for_files(sources.iter().map(choose_file_name).collect());
    let mut parts = Vec::new();
    if sources.len() > usize::from(u16::MAX) {
        let message = format!("there are {} sources; the limit is {}", sources.len(), u16::MAX);
        let (code, span, path) = (code::TOO_LARGE, Span::default(), &Path::Root);
        let help = Some("put several clusters or templates into one file".to_owned());
        report.add_error(Problem { code, span, path, message, help });
        return (Tree::empty(span), report);
    }
    for (file, source) in (0..).zip(sources) {
        // Without the content of one file, the other files would describe a smaller fleet.
        if sources.len() > 1 && text::is_blank(&text::decode_lossy(&source.bytes)) {
            let (span, message) = (Span { file, line: 1, column: 1 }, "the file is empty".to_owned());
            let help = Some("restore the file, or add a comment if the file is meant to be empty".to_owned());
            report.add_error(Problem { code: code::MISSING, span, path: &Path::Root, message, help });
        } else if let Some(tree) = parse_source(file, &source.bytes, &mut report) {
            parts.push((source.at.clone(), tree));
        }
    }
    let mut document = merge::merge_trees(parts, &mut report);
    machines_in_nodes::report_and_remove(&mut document, &mut report);
    report.acknowledge(get::texts(&document, &["acknowledgedWarnings"]));
    schema::validate::check_value(&document, &schema::DOCUMENT, &Path::Root, &mut report);
    schema::coerce::coerce_values(&mut document, &schema::DOCUMENT);
    deprecated_keys::rewrite_document(&mut document, &mut report);
    check::reference::check_references(&document, &mut report);
    inline_objects::reinterpret_objects(&mut document, &report.ambiguous_scalars);
    report.finish_value_checks();
    check::level::check_templates_and_members(&document, &mut report);
    check::provisioning::check_provisioning(&document, &mut report);
    (document, report)
}

/// The file to name in messages; `None` for the output of Nix, which the user cannot open.
fn choose_file_name(source: &Source) -> Option<String> {
    match source.at {
        DocumentPart::Flake | DocumentPart::Derived(_) => None,
        DocumentPart::Document | DocumentPart::Node(_) | DocumentPart::Cluster(_) | DocumentPart::Key(_) => {
            Some(source.name.clone())
        }
    }
}

/// The resolved document for output: each member has all settings of its template and the defaults of
/// nix8s; secrets are redacted. `None` when there is at least one error.
///
/// Separate from [`load`], because the result is several times as large as the fleet.
pub fn load_resolved_document(sources: &[Source]) -> (Option<serde_json::Value>, Vec<Diagnostic>) {
    let (mut document, diagnostics) = resolve_sources(sources);
    if let Some(document) = &mut document {
        hide::replace_credentials(document, MARK);
    }
    (document, diagnostics)
}

/// The resolved document with the credentials that users have written into NixOS options and flags, which the systems need.
pub fn resolve_sources(sources: &[Source]) -> (Option<serde_json::Value>, Vec<Diagnostic>) {
    let (document, mut report) = read_document(sources);
    let templates = Templates::from_document(&document, &mut report);
    let fleet = build::build_fleet(&document, &templates, &mut report);
    let shown = report.is_clean().then(|| document::build_resolved_document(&document, &templates, &fleet));
    (shown, report.into_diagnostics())
}

/// The part of the resolved document that the NixOS systems of a cluster are built from, without secrets. `None` when
/// there is at least one error.
pub fn load_systems_document(sources: &[Source], cluster: &str) -> Option<serde_json::Value> {
    resolve_sources(sources).0.map(|resolved| document::extract_systems_document(&resolved, cluster))
}

/// The document as it was written, merged from all sources and with current keys. `None` when there is at least one
/// error.
pub fn load_written_document(
    sources: &[Source],
) -> (Option<source_document::WrittenDocument>, Vec<Diagnostic>) {
    let (document, mut report) = read_document(sources);
    let templates = Templates::from_document(&document, &mut report);
    drop(build::build_fleet(&document, &templates, &mut report));
    let written = report.is_clean().then(|| source_document::build_written_document(&document));
    (written, report.into_diagnostics())
}

/// The settings of every member, with those of its template and without defaults: `clusters.<name>.<member>`.
/// `tests/resolve/` has the expected results for Rust and Nix.
pub fn load_resolved_members(sources: &[Source]) -> (serde_json::Value, Vec<Diagnostic>) {
    let (document, mut report) = read_document(sources);
    let templates = Templates::from_document(&document, &mut report);
    let fleet = build::build_fleet(&document, &templates, &mut report);
    drop(fleet);
    let mut clusters = serde_json::Map::new();
    for cluster in document.get("clusters").map(Tree::entries).unwrap_or_default() {
        let mut members = serde_json::Map::new();
        for member in cluster.tree.get("members").map(Tree::entries).unwrap_or_default() {
            let settings = templates.resolve_member(&member.tree, &Path::Root, &mut report);
            let mut settings = settings
                .map_or_else(|| serde_json::json!({}), |settings| json::convert_without_nulls(&settings));
            if let Some(role) = member.tree.get("role") {
                settings["role"] = json::convert_without_nulls(role);
            }
            members.insert(member.key.to_string(), settings);
        }
        clusters.insert(cluster.key.to_string(), serde_json::Value::Object(members));
    }
    (serde_json::Value::Object(clusters), report.into_diagnostics())
}
