//! `nix8s iso`: the generic installer image, or an image that contains the systems of configured machines.

use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::tool::iso;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::confirmation::Approver;
use crate::context::confirmation::detect_terminal_approver;
use crate::context::project;
use crate::context::systems::explain_file_error;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::machines::IsoOutput;
use crate::operations::iso::ImageTarget;
use crate::operations::iso::build_image;
use crate::operations::iso::confirm_and_write;
use crate::operations::iso::ensure_disk_is_usable;
use crate::operations::iso::ensure_image_is_for;
use crate::operations::iso::find_image_in;
use crate::operations::iso::generic::build_generic_image;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s iso build --write /dev/sdb       write the generic installer to a stick
  nix8s iso build w1                     build the image for w1 as ./w1.iso
  nix8s iso build prod                   one image for all machines of prod
  nix8s iso build w1 --write /dev/sdb    write the image for w1 to a USB stick
  nix8s iso build w1 --image w1.iso --write /dev/sdb   write an existing image

The generic installer needs no configuration: boot your machines from the stick, and run `nix8s init`. An image for a machine or a \
cluster contains the NixOS systems. Install the machine with `nix8s apply`, or without a network by running `setup` at the machine's console.";

/// Build an installer image for a USB stick
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct IsoArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Build an installer image, and write it to a USB stick
    ///
    /// Images never contain secrets; `nix8s apply` delivers the secrets later.
    #[command(after_help = EXAMPLES)]
    Build(BuildArgs),
}

#[derive(Debug, clap::Args)]
struct BuildArgs {
    /// A machine or a cluster. With a cluster's image, `setup` asks which machine to install [default: the generic installer]
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines_and_clusters))]
    node: Option<String>,
    /// A file with public SSH keys for the generic installer; may be repeated [default: your keys in ~/.ssh and in your agent]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["node", "image"])]
    key: Vec<PathBuf>,
    /// The platform of the generic installer [default: x86_64-linux]
    #[arg(long, value_parser = ["x86_64-linux", "aarch64-linux"], conflicts_with_all = ["node", "image"])]
    system: Option<String>,
    /// Erase this disk, and write the image to it: a whole, unused disk such as /dev/sdb
    #[arg(long, value_name = "DEVICE")]
    write: Option<PathBuf>,
    /// Write this existing image, and skip the build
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
    let found =
        args.node.as_ref().map(|node| ImageTarget::find(&project::load_fleet(cx)?, node)).transpose()?;
    let name = found.as_ref().map_or(iso::GENERIC, ImageTarget::name);
    // A disk that cannot be used is reported before the image is built, which takes minutes.
    if let Some(device) = &args.write {
        ensure_disk_is_usable(device, 0)?;
    }
    let image = match (&args.image, &found) {
        (Some(image), _) if image.is_dir() => find_image_in(image)?,
        (Some(image), _) => image.clone(),
        (None, Some(found)) => build_image(cx, found)?,
        (None, None) => build_generic_image(cx, &args.key, args.system.as_deref())?,
    };
    let print_result = |text: &str| match cx.out.format {
        Format::Text => cx.out.print_data(text),
        Format::Json => {
            cx.out.print_json(&IsoOutput { version: VERSION, image: &image, device: args.write.as_deref() });
        }
    };
    let Some(device) = &args.write else {
        print_result(&format!("{}\n", image.display()));
        cx.out.print_message("To write the image to a USB stick, add `--write DEVICE`.");
        return Ok(Exit::Done);
    };
    ensure_image_is_for(&image, name)?;
    let is_denied =
        rustix::fs::access(device, rustix::fs::Access::WRITE_OK) == Err(rustix::io::Errno::ACCESS);
    if is_denied && found.is_none() && detect_terminal_approver() == Approver::Person {
        return Err(continue_as_root(cx, &image, device, args.yes));
    }
    confirm_and_write(cx, &image, device, args.yes)?;
    print_result(&format!(
        "{} now boots {}.\n",
        device.display(),
        if found.is_some() { name } else { "the nix8s installer" }
    ));
    if found.is_none() {
        cx.out.print_message(
            "Next, boot each machine from the stick. Then run `nix8s init` in an empty directory.",
        );
    }
    Ok(Exit::Done)
}

/// Replaces this process with the command that writes the image as root. The build does not run as root, because it needs the user's keys.
fn continue_as_root(cx: &Cx<'_>, image: &Path, device: &Path, yes: bool) -> CliError {
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return explain_file_error("could not find the nix8s binary", error),
    };
    cx.out.print_message(&format!(
        "Only root may write to {}, so nix8s continues with sudo.",
        device.display()
    ));
    let [program, image, device] = [&program, image, device].map(|path| path.display().to_string());
    let argv = ["sudo", "--", &program, "iso", "build", "--image", &image, "--write", &device]
        .into_iter()
        .chain(yes.then_some("--yes"))
        .chain((cx.out.format == Format::Json).then_some("--output=json"));
    access::become_program(&argv.map(str::to_owned).collect::<Vec<_>>())
}
