//! `nix8s secrets first-boot`: an internal command that prints the cloud-init data of new virtual machines.

use std::collections::BTreeSet;
use std::io::Read;

use nix8s_core::model::MachineName;
use nix8s_core::tool::secrets;

use crate::context::Cx;
use crate::context::project;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::secrets::first_boot::FirstBoot;
use crate::operations::secrets::first_boot::build_first_boot;

const EXAMPLES: &str = "\
Example:
  nix8s -o json secrets first-boot prod < machines.json";

/// Print the cloud-init user data of virtual machines as JSON, for another program
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct FirstBootArgs {
    /// The cluster
    cluster: String,
    /// The machines were created and now have these host keys
    #[arg(long)]
    created: bool,
}

/// Prints the first-boot data of machines, or accepts the host keys in it.
pub fn run(cx: &Cx<'_>, args: &FirstBootArgs) -> Result<Exit, CliError> {
    super::ensure_json_pipe(cx, "first-boot")?;
    let mut names = String::new();
    let read = std::io::stdin().lock().read_to_string(&mut names);
    let names: Option<BTreeSet<MachineName>> = read.ok().and_then(|_| serde_json::from_str(&names).ok());
    let names = names.ok_or_else(|| {
        CliError::new(ErrorKind::Usage, "`secrets first-boot` expects a JSON list of machine names on stdin")
    })?;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, Some(&args.cluster))?;
    let vault = vault::open_vault(cx, &cluster)?;
    let FirstBoot { mut texts, host_keys } = build_first_boot(&cluster, &vault, names)?;
    if args.created {
        vault.trust_created_vms(&host_keys)?;
        texts.clear();
    }
    cx.out.print_secret_json(&secrets::render_first_boot_data(&texts));
    Ok(Exit::Done)
}
