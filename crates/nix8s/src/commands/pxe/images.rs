//! `nix8s pxe images`: builds the images that machines boot over the network.

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::netboot::images::build_images;

const EXAMPLES: &str = "\
Examples:
  nix8s pxe images             build the shared installer and the boot loaders
  nix8s pxe images --node w1   build w1's installer, with its network and system";

/// Build the installer and the boot loaders for network boot
///
/// One image works for all machines that get their address by DHCP. An image for a single machine also contains the machine's
/// network settings and system, so the installation needs no other network.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ImagesArgs {
    /// The cluster whose SSH keys may log in to the installer; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Only the installer of this machine; may be repeated
    #[arg(long, value_name = "NODE", conflicts_with = "cluster", add = ArgValueCandidates::new(complete::list_machines))]
    node: Vec<String>,
}

/// Builds the images with Nix.
pub fn run(cx: &Cx<'_>, args: &ImagesArgs) -> Result<Exit, CliError> {
    let ImagesArgs { cluster, node } = args;
    access::refuse_simulated(cx, "pxe images")?;
    let fleet = project::load_fleet(cx)?;
    build_images(cx, &fleet, cluster.as_deref(), node)?;
    Ok(Exit::Done)
}
