//! `nix8s config export`: converts the configuration to another format.

use std::path::PathBuf;

use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;
use nix8s_core::export;
use nix8s_core::export::Exported;
use nix8s_core::import::Note;
use nix8s_core::import::Why;
use nix8s_core::input;
use nix8s_core::input::Source;
use nix8s_core::syntax::json::printable;
use serde_json::Value;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::project::retain_cluster;
use crate::context::sources;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::project::ConfigExportOutput;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::note;
use crate::report::yaml;

const EXAMPLES: &str = "\
Examples:
  nix8s config export --to yaml              all files as one, with current keys
  nix8s config export --to json --write nix8s.json
  nix8s config export prod --to cluster-nix
  nix8s config export prod --to colmena > hive.nix";

/// Convert the configuration to another format, and list what that format cannot express
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExportArgs {
    /// Only this cluster; cluster-nix and colmena contain one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The format
    #[arg(long, value_name = "FORM", value_enum)]
    to: To,
    /// Write to this file, which must not exist yet, instead of stdout
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// The formats that `--to` accepts.
#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum To {
    /// One YAML file.
    Yaml,
    /// One JSON file.
    Json,
    /// The cluster.nix of k3s with keepalived.
    ClusterNix,
    /// A hive.nix for colmena.
    Colmena,
}

impl To {
    fn as_str(self) -> &'static str {
        match self {
            Self::Yaml => "yaml",
            Self::Json => "json",
            Self::ClusterNix => "cluster-nix",
            Self::Colmena => "colmena",
        }
    }
}

/// Exports the configuration, and lists the settings that were left out.
pub fn run(cx: &Cx<'_>, args: &ExportArgs) -> Result<Exit, CliError> {
    let ExportArgs { cluster, to, write } = args;
    let sources = sources::read_sources(cx)?;
    let (exported, document) = match to {
        To::Yaml | To::Json => document(cx, &sources, cluster.as_deref(), *to)?,
        To::ClusterNix | To::Colmena => (one_cluster(cx, &sources, cluster.as_deref(), *to)?, None),
    };
    if let Some(file) = write {
        user_file::create_file(file, exported.text.as_bytes())?;
    }
    match (cx.out.format, write) {
        (Format::Json, _) => cx.out.json(&ConfigExportOutput {
            version: VERSION,
            to: to.as_str(),
            config: document,
            text: &exported.text,
            notes: &exported.notes,
        }),
        (Format::Text, None) => cx.out.data(&exported.text),
        (Format::Text, Some(_)) => {}
    }
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet && !exported.notes.is_empty() {
        cx.out.say(note::render(&exported.notes, cx.out.paint_err).trim_end());
    }
    Ok(Exit::Done)
}

/// The document, without resolving it.
fn document(
    cx: &Cx<'_>,
    sources: &[Source],
    cluster: Option<&str>,
    to: To,
) -> Result<(Exported, Option<Value>), CliError> {
    let (written, problems) = input::written_document(sources);
    let written = project::ensure_valid(cx, written, problems, sources)?;
    let mut document = written.document;
    if let Some(name) = cluster {
        retain_cluster(&mut document, name)?;
    }
    let text = match to {
        To::Json => {
            let text = serde_json::to_string_pretty(&document).expect("documents have text keys");
            format!("{}\n", printable(&text))
        }
        To::Yaml | To::ClusterNix | To::Colmena => yaml::render_document(&document),
    };
    let note = |path| Note {
        path,
        why: Why::Secret,
        message: "is a secret in the configuration; its value was not exported".to_owned(),
        help: "keep it in the encrypted file of the cluster's secrets".to_owned(),
    };
    let notes = written.secrets.into_iter().map(note).collect();
    Ok((Exported { text, notes }, Some(document)))
}

fn one_cluster(cx: &Cx<'_>, sources: &[Source], name: Option<&str>, to: To) -> Result<Exported, CliError> {
    let (resolved, problems) = input::resolved_document(sources);
    let resolved = project::ensure_valid(cx, resolved, problems, sources)?;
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
                "{} can only contain one cluster, and there are {}: name one",
                to.as_str(),
                names.len()
            );
            let error = CliError::new(ErrorKind::Usage, message);
            return Err(suggest::add_known_names(error, names));
        }
    };
    let cluster = &resolved["clusters"][&name];
    let written =
        input::written_document(sources).0.expect("a document that resolves has no errors").document;
    Ok(match to {
        To::Colmena => export::colmena::export(&name, cluster, &written),
        To::ClusterNix | To::Yaml | To::Json => export::cluster_nix::export(&name, cluster, &written),
    })
}
