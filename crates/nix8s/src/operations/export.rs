//! Converts the configuration to another format.

use clap::ValueEnum;
use nix8s_core::config::export;
use nix8s_core::config::export::Exported;
use nix8s_core::config::export::yaml;
use nix8s_core::config::import::Note;
use nix8s_core::config::import::Why;
use nix8s_core::config::input;
use nix8s_core::config::input::Source;
use nix8s_core::value::syntax::json::escape_control_characters;
use serde_json::Value;

use crate::context::Cx;
use crate::context::project;
use crate::context::project::retain_cluster;
use crate::context::sources;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The formats that `--to` accepts.
#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
pub enum ExportFormat {
    /// One YAML file.
    Yaml,
    /// One JSON file.
    Json,
    /// A cluster.nix for the NICO operator (k3s with keepalived).
    ClusterNix,
    /// A hive.nix for colmena.
    Colmena,
}

impl ExportFormat {
    /// The value of `--to`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Yaml => "yaml",
            Self::Json => "json",
            Self::ClusterNix => "cluster-nix",
            Self::Colmena => "colmena",
        }
    }
}

/// Converts the configuration. For YAML and JSON, the document is returned as a value too.
pub fn export_configuration(
    cx: &Cx<'_>,
    cluster: Option<&str>,
    to: ExportFormat,
    is_printed: bool,
) -> Result<(Exported, Option<Value>), CliError> {
    let sources = sources::read_sources(cx)?;
    Ok(match to {
        ExportFormat::Yaml | ExportFormat::Json => export_document(cx, &sources, cluster, to, is_printed)?,
        ExportFormat::ClusterNix | ExportFormat::Colmena => {
            (export_cluster(cx, &sources, cluster, to, is_printed)?, None)
        }
    })
}

/// Exports the configuration as YAML or JSON, without resolving it.
fn export_document(
    cx: &Cx<'_>,
    sources: &[Source],
    cluster: Option<&str>,
    to: ExportFormat,
    is_printed: bool,
) -> Result<(Exported, Option<Value>), CliError> {
    let (written, problems) = input::load_written_document(sources);
    let written = project::ensure_valid(cx, written, problems, sources)?;
    let mut document = written.document;
    if let Some(name) = cluster {
        retain_cluster(&mut document, name)?;
    }
    let withheld = withhold_credentials(&mut document, is_printed);
    let text = match to {
        ExportFormat::Json => {
            let text = serde_json::to_string_pretty(&document).expect("documents have text keys");
            format!("{}\n", escape_control_characters(&text))
        }
        ExportFormat::Yaml | ExportFormat::ClusterNix | ExportFormat::Colmena => {
            yaml::render_document(&document)
        }
    };
    let note = |path| Note {
        path,
        why: Why::Secret,
        message: "is a secret in the configuration; its value was not exported".to_owned(),
        help: "store the value in the cluster's encrypted secrets file".to_owned(),
    };
    let notes = written.secrets.into_iter().map(note).chain(withheld).collect();
    Ok((Exported { text, notes }, Some(document)))
}

fn export_cluster(
    cx: &Cx<'_>,
    sources: &[Source],
    name: Option<&str>,
    to: ExportFormat,
    is_printed: bool,
) -> Result<Exported, CliError> {
    let (resolved, problems) = input::resolve_sources(sources);
    let mut resolved = project::ensure_valid(cx, resolved, problems, sources)?;
    let names: Vec<String> =
        resolved["clusters"].as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect();
    let name = match (name, names.as_slice()) {
        (Some(name), _) if names.iter().any(|known| known == name) => name.to_owned(),
        (Some(name), _) => return Err(suggest::explain_unknown_name("cluster", name, names)),
        (None, [only]) => only.clone(),
        (None, []) => {
            let message = "the configuration has no clusters: there is nothing to export";
            return Err(CliError::new(ErrorKind::Usage, message));
        }
        (None, _) => {
            let message = format!(
                "{} can contain only one cluster, but there are {}: specify a cluster",
                to.as_str(),
                names.len()
            );
            let error = CliError::new(ErrorKind::Usage, message);
            return Err(suggest::add_known_names(error, names));
        }
    };
    withhold_credentials(&mut resolved, is_printed);
    let cluster = &resolved["clusters"][&name];
    let mut written =
        input::load_written_document(sources).0.expect("a document that resolves has no errors").document;
    let withheld = withhold_credentials(&mut written, is_printed);
    let mut exported = match to {
        ExportFormat::Colmena => export::colmena::export_hive(&name, cluster, &written),
        ExportFormat::ClusterNix | ExportFormat::Yaml | ExportFormat::Json => {
            export::cluster_nix::export_cluster(&name, cluster, &written)
        }
    };
    if exported.text.contains(NOT_EXPORTED) {
        exported.notes.extend(withheld);
    }
    Ok(exported)
}

/// The end of a reference to a missing secret. Unlike a placeholder, such a reference can never become a password.
const NOT_EXPORTED: &str = "{secret:not-exported}";

/// Takes the credentials out of a document that is printed, and returns a note for each credential.
fn withhold_credentials(document: &mut Value, is_printed: bool) -> Vec<Note> {
    let paths = if is_printed {
        input::hide::replace_credentials(document, &format!("${NOT_EXPORTED}"))
    } else {
        Vec::new()
    };
    let note = |path| Note {
        path,
        why: Why::Secret,
        message: "has a credential, which was not printed".to_owned(),
        help: "`--write FILE` exports the credential".to_owned(),
    };
    paths.into_iter().map(note).collect()
}
