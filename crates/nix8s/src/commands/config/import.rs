//! `nix8s config import`: converts the configuration of another tool.

use std::path::PathBuf;

use clap::ValueEnum;
use nix8s_core::config::export::yaml;
use nix8s_core::config::import;
use nix8s_core::config::import::Imported;
use nix8s_core::config::import::SourceFormat;

use crate::computer::user_file;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::project::ConfigImportOutput;
use crate::operations::import::read_document;
use crate::output::Detail;
use crate::output::Format;
use crate::output::escape_controls;
use crate::report::diagnostic;
use crate::report::json::VERSION;
use crate::report::names::pluralise;
use crate::report::note;

const EXAMPLES: &str = "\
Examples:
  nix8s config import --from cluster-config cluster.json > nix8s.yaml
  nix8s config import --from cluster-config .      import the flake in .
  nix8s config import --from cluster-nix nix/cluster.nix --write nix8s.yaml
  nix8s config import --from hive nixConfigs/

The configuration is printed on stdout. Settings that could not be converted are listed on stderr, with advice. Exits with 3 if the result \
has errors to fix first.";

/// Convert a configuration of another tool (clusterConfig, cluster.nix, a hive), and list what could not be converted
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ImportArgs {
    /// The source format
    #[arg(long, value_name = "FORMAT", value_enum)]
    from: ImportFormat,
    /// A JSON file, `-` for stdin, a Nix file or a directory. Nix files and directories require Nix
    path: PathBuf,
    /// Write the configuration to this file, which must not exist yet, instead of stdout
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// The formats that `--from` accepts.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum ImportFormat {
    /// The clusterConfig of cozystack-bootstrap (kubeadm).
    ClusterConfig,
    /// A cluster.nix of the NICO operator (k3s with keepalived).
    ClusterNix,
    /// A colmena hive, or a directory with one NixOS file per machine.
    Hive,
}

impl ImportFormat {
    fn design(self) -> SourceFormat {
        match self {
            Self::ClusterConfig => SourceFormat::ClusterConfig,
            Self::ClusterNix => SourceFormat::ClusterNix,
            Self::Hive => SourceFormat::Hive,
        }
    }
}

/// Imports a document, writes the result, and lists the settings that were not imported.
pub fn run(cx: &Cx<'_>, args: &ImportArgs) -> Result<Exit, CliError> {
    let ImportArgs { from, path, write } = args;
    let source = read_document(from.design(), path)?;
    let imported = match import::import_document(from.design(), &source.name, &source.bytes) {
        Ok(imported) => imported,
        Err(problems) => {
            let text =
                diagnostic::render(&problems, std::slice::from_ref(&source), cx.out.detail, cx.out.paint_err);
            cx.out.print_message(text.trim_end());
            let wrong = CliError::new(ErrorKind::Configuration, format!("could not import {}", source.name));
            return Err(CliError { problems, ..wrong });
        }
    };
    let text = format!(
        "# Imported from {} ({}). `nix8s validate` shows any warnings.\n{}",
        escape_controls(&source.name),
        from.design().as_str(),
        yaml::render_document(&imported.document)
    );
    if let Some(file) = write {
        user_file::create_file(file, text.as_bytes())?;
    }
    // The output becomes the user's configuration, and the import has already taken out the secrets that it recognises.
    cx.out.reveal_secrets();
    match (cx.out.format, write) {
        (Format::Json, _) => cx.out.print_json(&ConfigImportOutput {
            version: VERSION,
            from: from.design().as_str(),
            config: &imported.document,
            notes: &imported.notes,
            problems: &imported.problems,
        }),
        (Format::Text, None) => cx.out.print_data(&text),
        (Format::Text, Some(_)) => {}
    }
    if cx.out.format == Format::Text {
        print_notes(cx, &imported);
    }
    Ok(if imported.problems.is_empty() { Exit::Done } else { Exit::Configuration })
}

/// Lists the settings that were not imported.
fn print_notes(cx: &Cx<'_>, imported: &Imported) {
    let paint = cx.out.paint_err;
    let mut out = note::render(&imported.notes, paint);
    out.push_str(&diagnostic::render(&imported.problems, &[], cx.out.detail, paint));
    if cx.out.detail != Detail::Quiet {
        out.push_str(&format_summary(imported));
    }
    if !out.is_empty() {
        cx.out.print_message(out.trim_end());
    }
}

fn format_summary(imported: &Imported) -> String {
    let of = |cluster: &serde_json::Value| cluster["members"].as_object().map_or(0, serde_json::Map::len);
    let clusters = imported.document["clusters"].as_object();
    let machines = clusters.map_or(0, |clusters| clusters.values().map(of).sum());
    let what = format!(
        "Imported {} with {}",
        pluralise(clusters.map_or(0, serde_json::Map::len), "cluster"),
        pluralise(machines, "machine")
    );
    let noted = match imported.notes.len() {
        0 => "everything was converted".to_owned(),
        1 => "check the note above".to_owned(),
        more => format!("check the {more} notes above"),
    };
    let wrong = match diagnostic::format_counts(&imported.problems) {
        None => String::new(),
        Some(counts) => format!("; the result has {counts} to fix first"),
    };
    format!("{what}; {noted}{wrong}.")
}
