//! `nix8s bundle`: carries the systems, charts and images of a cluster into a network without internet access.

use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::systems::explain_file_error;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::BundleOutput;
use crate::operations::bundle::create_bundle;
use crate::operations::bundle::load_bundle;
use crate::output::Format;
use crate::report::names::pluralise;

const EXAMPLES: &str = "\
Examples:
  nix8s bundle create /media/usb/prod    on a computer with internet access
  nix8s bundle load /media/usb/prod      in the cluster's network, before apply";

/// Transfer systems, charts and images to an air-gapped network
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct BundleArgs {
    #[command(subcommand)]
    command: BundleCommand,
}

#[derive(Debug, clap::Subcommand)]
enum BundleCommand {
    /// Build the systems, download the charts and images, and write all of them into a directory
    #[command(after_help = EXAMPLES)]
    Create(Location),
    /// Import the systems and charts on this computer, and upload the images to the cluster's mirrors
    #[command(after_help = EXAMPLES)]
    Load(Location),
}

#[derive(Debug, clap::Args)]
struct Location {
    /// The directory of the bundle
    directory: PathBuf,
    /// The cluster [default: the only one]
    #[arg(long, add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

/// Creates or loads a bundle.
pub fn run(cx: &Cx<'_>, args: &BundleArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "bundle")?;
    let (BundleCommand::Create(location) | BundleCommand::Load(location)) = &args.command;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, location.cluster.as_deref())?;
    let path = &std::path::absolute(&location.directory)
        .map_err(|error| explain_file_error("could not find the directory of the bundle", error))?;
    let (manifest, verb, next) = match args.command {
        BundleCommand::Create(_) => (
            create_bundle(cx, &cluster, path)?,
            "Bundled",
            "Copy the bundle and the project to the cluster's network, and run `nix8s bundle load`.",
        ),
        BundleCommand::Load(_) => (load_bundle(cx, &cluster, path)?, "Loaded", "Next, run `nix8s apply`."),
    };
    let (systems, charts, images) = (manifest.systems, manifest.charts.len(), &manifest.images);
    match cx.out.format {
        Format::Json => {
            cx.out.print_json(&BundleOutput { cluster: &cluster.name, path, systems, charts, images });
        }
        Format::Text => {
            let [systems, charts, images] =
                [pluralise(systems, "system"), pluralise(charts, "chart"), pluralise(images.len(), "image")];
            cx.out.print_report(&format!("{verb} {systems}, {charts} and {images}.\n{next}\n"));
        }
    }
    Ok(Exit::Done)
}
