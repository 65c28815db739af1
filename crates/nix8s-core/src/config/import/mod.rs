//! Converts the configurations of other tools, and lists the settings that could not be converted.
//!
//! Each importer takes settings out of the document and puts them where nix8s expects them. The keys that remain at the end are
//! reported, so that no key is lost silently.

pub mod cluster_config;
pub mod cluster_nix;
pub mod draft;
pub mod flags;
pub mod hive;
pub mod note;
pub mod secret;
pub mod source;
pub mod state;

use serde_json::Value;

use crate::config::input;
use crate::config::input::DocumentPart;
use crate::value::syntax::Diagnostic;
use crate::value::syntax::Severity;
use draft::Draft;
pub use note::Note;
pub use note::Why;
use source::Source;

/// The result of an import.
#[derive(Debug, Clone)]
pub struct Imported {
    /// The configuration for nix8s.
    pub document: Value,
    /// The notes about settings that were changed or not imported, by path.
    pub notes: Vec<Note>,
    /// Errors of the imported document, which its own tool did not report.
    pub problems: Vec<Diagnostic>,
}

/// A tool whose documents can be imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceFormat {
    /// The `clusterConfig` of cozystack-bootstrap (kubeadm).
    ClusterConfig,
    /// The `cluster.nix` of k3s with keepalived.
    ClusterNix,
    /// A hive of NixOS machines, as colmena reads it.
    Hive,
}

impl SourceFormat {
    /// Every format, in the order of the help text.
    pub const ALL: [Self; 3] = [Self::ClusterConfig, Self::ClusterNix, Self::Hive];

    /// Its name on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClusterConfig => "cluster-config",
            Self::ClusterNix => "cluster-nix",
            Self::Hive => "hive",
        }
    }
}

/// The format of a document with these top-level keys, if the keys identify a format.
fn detect_format(keys: &[String]) -> Option<SourceFormat> {
    let has = |names: &[&str]| keys.iter().any(|key| names.contains(&key.as_str()));
    if has(&["clusterConfig", "nodeConfigurations", "provisioners"]) {
        Some(SourceFormat::ClusterConfig)
    } else if has(&["controlPlane"]) {
        Some(SourceFormat::ClusterNix)
    } else {
        None
    }
}

/// Whether a document is already a configuration of nix8s. A machine in a hive may have any name.
fn is_nix8s_configuration(keys: &[String], design: SourceFormat) -> bool {
    let has = |name: &str| keys.iter().any(|key| key == name);
    has("clusters") && (design != SourceFormat::Hive || has("nodes"))
}

/// Imports a JSON document. `name` identifies the document in diagnostics.
///
/// # Errors
/// If the text is not JSON, not a map, or clearly in another format.
pub fn import_document(design: SourceFormat, name: &str, bytes: &[u8]) -> Result<Imported, Vec<Diagnostic>> {
    let mut source = Source::parse(name, bytes)?;
    if let Some(other) = detect_format(&source.root_part().keys()).filter(|other| *other != design) {
        return Err(vec![source.build_wrong_format_error(other, design)]);
    }
    if is_nix8s_configuration(&source.root_part().keys(), design) {
        return Err(vec![source::build_already_imported_error()]);
    }
    let mut draft = Draft::default();
    match design {
        SourceFormat::ClusterConfig => cluster_config::import_cluster_config(&mut source, &mut draft),
        SourceFormat::ClusterNix => cluster_nix::import_cluster(&mut source, &mut draft),
        SourceFormat::Hive => hive::import_hive(&mut source, &mut draft),
    }
    let (document, twice) = draft.finish();
    twice.into_iter().for_each(|twice| source.note_duplicate(twice));
    let text = document.to_string().into_bytes();
    // A module outside of the project is an error, whether or not it exists.
    let loaded = input::load_in_project(
        &[input::Source { name: name.to_owned(), at: DocumentPart::Document, bytes: text }],
        |_, _| None,
    );
    let is_error = |problem: &Diagnostic| problem.severity == Severity::Error;
    // Positions would refer to the generated document, which the user never sees.
    let problems = loaded.diagnostics.into_iter().filter(is_error);
    let problems = problems.map(|problem| Diagnostic { place: None, ..problem }).collect();
    Ok(Imported { document, notes: source.finish(), problems })
}
