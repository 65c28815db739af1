//! `nix8s secrets files`: an internal command that prints the files with secrets that an installation copies to a machine.

use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::secrets;

use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::secrets::files::collect_unlock_keys;
use crate::operations::secrets::files::prepare_machine_files;

const EXAMPLES: &str = "\
Example:
  nix8s -o json secrets files prod prod-cp1     read by `nix8s apply`";

/// Print a machine's secret files as JSON, for another program
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct FilesArgs {
    /// The cluster
    cluster: String,
    /// The machine
    machine: String,
    /// The host key that the machine presents until it is installed
    #[arg(long, value_name = "KEY", value_parser = |text: &str| PublicKey::try_from(text.to_owned()))]
    installer_key: Option<PublicKey>,
    /// Print the keys that unlock the machine's disks instead
    #[arg(long, conflicts_with = "installer_key")]
    unlock: bool,
}

/// Prints the files.
pub fn run(cx: &Cx<'_>, args: &FilesArgs) -> Result<Exit, CliError> {
    let FilesArgs { cluster, machine, installer_key, unlock } = args;
    super::ensure_json_pipe(cx, "files")?;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, Some(cluster))?;
    let machine = project::find_machine(&fleet, machine)?.machine;
    let files = match unlock {
        true => collect_unlock_keys(cx, &cluster, &machine)?,
        false => prepare_machine_files(cx, &cluster, &machine, installer_key.as_ref())?,
    };
    cx.out.print_secret_json(&secrets::render_files(&files));
    Ok(Exit::Done)
}
