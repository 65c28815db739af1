//! `nix8s config export`: converts the configuration to another format.

use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::complete;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::project::ConfigExportOutput;
use crate::operations::export::ExportFormat;
use crate::operations::export::export_configuration;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::note;

const EXAMPLES: &str = "\
Examples:
  nix8s config export --to yaml              one file, no deprecated keys
  nix8s config export --to json --write nix8s.json
  nix8s config export prod --to cluster-nix
  nix8s config export prod --to colmena > hive.nix";

/// Convert the configuration to another format, and list what that format cannot express
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExportArgs {
    /// Only this cluster; the formats cluster-nix and colmena hold a single cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The target format
    #[arg(long, value_name = "FORM", value_enum)]
    to: ExportFormat,
    /// Write to this file, which must not exist yet, instead of stdout
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// Exports the configuration, and lists the settings that were left out.
pub fn run(cx: &Cx<'_>, args: &ExportArgs) -> Result<Exit, CliError> {
    let ExportArgs { cluster, to, write } = args;
    let (exported, document) =
        export_configuration(cx, cluster.as_deref(), *to, write.is_none() || cx.out.format == Format::Json)?;
    if let Some(file) = write {
        user_file::create_file(file, exported.text.as_bytes())?;
    }
    match (cx.out.format, write) {
        (Format::Json, _) => cx.out.print_json(&ConfigExportOutput {
            version: VERSION,
            to: to.as_str(),
            config: document,
            text: &exported.text,
            notes: &exported.notes,
        }),
        (Format::Text, None) => cx.out.print_data(&exported.text),
        (Format::Text, Some(_)) => {}
    }
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet && !exported.notes.is_empty() {
        cx.out.print_message(note::render(&exported.notes, cx.out.paint_err).trim_end());
    }
    Ok(Exit::Done)
}
