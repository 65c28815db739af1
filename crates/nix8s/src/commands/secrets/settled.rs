//! `nix8s secrets settled`: an internal command that forgets the installer's host key once a machine presents its own key.

use crate::context::Cx;
use crate::context::project;
use crate::context::vault;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Example:
  nix8s secrets settled prod prod-cp1     called by `nix8s apply`";

/// Forget the accepted host key of a machine's installer, once the machine has its own host key
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SettledArgs {
    /// The cluster
    cluster: String,
    /// The machine
    machine: String,
}

/// Forgets the other host keys that were accepted for the machine.
pub fn run(cx: &Cx<'_>, args: &SettledArgs) -> Result<Exit, CliError> {
    let SettledArgs { cluster, machine } = args;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, Some(cluster))?;
    let machine = project::find_machine(&fleet, machine)?.machine;
    vault::open_vault(cx, &cluster)?.forget_installer_keys(&machine)?;
    Ok(Exit::Done)
}
