//! `nix8s images`: lists the container images that a cluster needs.

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems::Purpose;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::ImagesOutput;
use crate::operations::images::list_images;
use crate::operations::images::open_flake;
use crate::operations::objects::locate_chart_cache;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s images
  nix8s images prod -o json";

/// List the container images that a cluster needs
///
/// The list includes the images of the Kubernetes distribution, the charts, the manifests and `extraImages`. No machine
/// is contacted.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ImagesArgs {
    /// The cluster [default: the only one]
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

/// Prints the images, one on each line.
pub fn run(cx: &Cx<'_>, args: &ImagesArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "images")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, args.cluster.as_deref())?;
    let flake = open_flake(cx, &cluster, Purpose::Systems(&*state_dir::open_to_read(cx, &cluster.name)?))?;
    let images = list_images(cx, &cluster, &flake.reference, locate_chart_cache(cx)?)?;
    match cx.out.format {
        Format::Json => cx.out.print_json(&ImagesOutput { cluster: &cluster.name, images: &images }),
        Format::Text => images.iter().for_each(|image| cx.out.print_data(&format!("{image}\n"))),
    }
    Ok(Exit::Done)
}
