//! `nix8s iso`: an image that installs one machine, or any of a cluster.

use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::iso::ImageTarget;
use crate::operations::iso::build_image;
use crate::operations::iso::confirm_and_write;
use crate::operations::iso::ensure_disk_is_usable;
use crate::operations::iso::ensure_image_is_for;
use crate::operations::iso::find_image_in;

const EXAMPLES: &str = "\
Examples:
  nix8s iso build w1                     the image of w1, in ./w1.iso
  nix8s iso build prod                   one image for all machines of prod
  nix8s iso build w1 --write /dev/sdb    write it to a USB stick, after asking
  nix8s iso build w1 --image w1.iso --write /dev/sdb   an earlier image

Boot the machine from it. Then `nix8s apply` installs the machine, or `setup` at its console, which needs no network.";

/// An image that installs a machine without network boot
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct IsoArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Build the image of a machine or a cluster, and write it to a USB stick
    ///
    /// It contains the systems of the machines, but no secrets: `nix8s apply` delivers those.
    #[command(after_help = EXAMPLES)]
    Build(BuildArgs),
}

#[derive(Debug, clap::Args)]
struct BuildArgs {
    /// The machine, or a cluster: then `setup` asks which machine it is on
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines_and_clusters))]
    node: String,
    /// Erase this disk, and write the image to it: a whole, unused disk such as /dev/sdb
    #[arg(long, value_name = "DEVICE")]
    write: Option<PathBuf>,
    /// Write this image instead of building one
    #[arg(long, value_name = "FILE", requires = "write")]
    image: Option<PathBuf>,
    /// Do not ask before erasing the disk
    #[arg(short, long, requires = "write")]
    yes: bool,
}

/// Builds an image.
pub fn run(cx: &Cx<'_>, args: &IsoArgs) -> Result<Exit, CliError> {
    let Verb::Build(args) = &args.verb;
    access::refuse_simulated(cx, "iso build")?;
    let found = ImageTarget::find(&project::load_fleet(cx)?, &args.node)?;
    // A disk that cannot be used is reported before the image is built, which takes minutes.
    if let Some(device) = &args.write {
        ensure_disk_is_usable(device, 0)?;
    }
    let image = match &args.image {
        Some(image) if image.is_dir() => find_image_in(image)?,
        Some(image) => image.clone(),
        None => build_image(cx, &found)?,
    };
    let Some(device) = &args.write else {
        cx.out.data(&format!("{}\n", image.display()));
        cx.out.say("`--write DEVICE` writes it to a USB stick.");
        return Ok(Exit::Done);
    };
    ensure_image_is_for(&image, found.name())?;
    confirm_and_write(cx, &image, device, args.yes)?;
    cx.out.data(&format!("{} now boots {}.\n", device.display(), found.name()));
    Ok(Exit::Done)
}
