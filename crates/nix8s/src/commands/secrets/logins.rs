//! `nix8s secrets logins`: an internal command that prints the SSH keys that a run logs in with.

use nix8s_core::secret::delivery;
use nix8s_core::tool::secrets;

use crate::context::Cx;
use crate::context::unconfigured;
use crate::context::vault;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Example:
  nix8s -o json secrets logins prod     read by `nix8s apply`";

/// Print the SSH login keys as JSON, for another program
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LoginsArgs {
    /// The cluster
    cluster: String,
}

/// Prints the keys, if there are any.
pub fn run(cx: &Cx<'_>, args: &LoginsArgs) -> Result<Exit, CliError> {
    let LoginsArgs { cluster } = args;
    super::ensure_json_pipe(cx, "logins")?;
    let cluster = unconfigured::find_configured_or_recorded(cx, cluster)?;
    let keys = delivery::list_login_keys(&vault::open_vault(cx, &cluster)?.read()?.merge_secrets());
    cx.out.print_secret_json(&secrets::render_login_keys(&keys));
    Ok(Exit::Done)
}
