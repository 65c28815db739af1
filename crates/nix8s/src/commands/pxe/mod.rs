//! `nix8s pxe`: boots machines over the network.

mod images;
mod serve;
mod settings;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s pxe images            build the installer and boot loaders
  nix8s pxe serve             run the PXE boot server
  nix8s pxe settings dnsmasq  print settings for another DHCP server";

/// Boot machines over the network
///
/// Machines whose provisioner is `pxe` boot an installer, and `nix8s apply` installs them. Installed machines boot from their disks.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PxeArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Serve(serve::ServeArgs),
    Images(images::ImagesArgs),
    Settings(settings::SettingsArgs),
}

/// Runs a subcommand of `nix8s pxe`.
pub fn run(cx: &Cx<'_>, args: &PxeArgs) -> Result<Exit, CliError> {
    let PxeArgs { verb } = args;
    match verb {
        Verb::Serve(args) => serve::run(cx, args),
        Verb::Images(args) => images::run(cx, args),
        Verb::Settings(args) => settings::run(cx, args),
    }
}
