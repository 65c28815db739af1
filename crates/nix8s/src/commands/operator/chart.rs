//! `nix8s operator chart`: the manifests as a Helm chart.

use std::fs;
use std::path::PathBuf;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operator::chart::render_chart_files;
use crate::operator::names::warn_about_local_image;

const EXAMPLES: &str = "\
Examples:
  nix8s operator chart ./nix8s-operator
  helm install nix8s ./nix8s-operator -n nix8s-system --create-namespace";

/// Write a Helm chart that installs the operator
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ChartArgs {
    /// The directory of the chart; it must not exist yet
    directory: PathBuf,
}

/// Writes the chart.
pub fn run(cx: &Cx<'_>, args: &ChartArgs) -> Result<Exit, CliError> {
    let ChartArgs { directory } = args;
    let failed = |error: std::io::Error| {
        CliError::new(ErrorKind::File, format!("could not write {}", directory.display())).because(error)
    };
    fs::create_dir(directory).map_err(failed)?;
    fs::create_dir(directory.join("templates")).map_err(failed)?;
    for (name, text) in render_chart_files() {
        fs::write(directory.join(name), text).map_err(failed)?;
    }
    cx.out.print_message(&format!("Wrote {}.", directory.display()));
    warn_about_local_image(cx, "the value `image`");
    Ok(Exit::Done)
}
