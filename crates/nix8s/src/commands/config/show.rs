//! `nix8s config show`: prints the resolved configuration.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::config::export::yaml;
use nix8s_core::config::input;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::project::retain_cluster;
use crate::context::sources;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::project::ConfigShowOutput;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s config show                  all clusters, with defaults filled in
  nix8s config show prod -o json     one cluster, as JSON";

/// Print the resolved configuration: templates and defaults filled in, secrets redacted
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ShowArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

/// Prints the resolved configuration.
pub fn run(cx: &Cx<'_>, args: &ShowArgs) -> Result<Exit, CliError> {
    let ShowArgs { cluster } = args;
    let sources = sources::read_sources(cx)?;
    let (document, problems) = input::load_resolved_document(&sources);
    let mut document = project::ensure_valid(cx, document, problems, &sources)?;
    if let Some(name) = cluster {
        retain_cluster(&mut document, name)?;
    }
    match cx.out.format {
        Format::Json => cx.out.print_json(&ConfigShowOutput { version: VERSION, config: &document }),
        Format::Text => cx.out.print_data(&yaml::render(&document)),
    }
    Ok(Exit::Done)
}
