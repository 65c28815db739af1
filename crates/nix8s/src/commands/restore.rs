//! `nix8s restore`: restores one control plane from a backup, and lets the others join it.

use clap_complete::engine::ArgValueCandidates;
use nix8s_engine::procedure::Request;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::Exit;
use crate::procedures;
use crate::procedures::Order;

const EXAMPLES: &str = "\
Examples:
  nix8s restore prod --from newest
  nix8s restore prod --from prod-20261220T233400Z.tar.gz.age --confirm prod
  nix8s restore prod --from newest --lost cp3    cp3 is permanently lost
  nix8s restore prod --from newest --renumber    move to another network

The command shows the plan, and asks you to type the cluster's name. One control plane is restored from the backup, and the other control \
planes join it. Pods on the workers keep running. Install new machines first with `nix8s apply`. If the command is interrupted, run it again: \
it continues where it stopped.";

/// Restore a cluster from a backup, on the same machines or on new machines
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RestoreArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: String,
    /// The backup: a file, a name from `backup list`, or `newest`
    #[arg(long, value_name = "BACKUP")]
    from: String,
    /// The control plane to restore first [default: the first control plane in the configuration]
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    /// A control plane that is permanently lost; may be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    lost: Vec<String>,
    /// Accept a backup from a different cluster with the same name, such as an earlier cluster that you have destroyed
    #[arg(long)]
    other_cluster: bool,
    /// Also move all machines to the addresses in the configuration, which stops every pod
    #[arg(long)]
    renumber: bool,
    /// Confirm with the cluster's name instead of answering the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Restores a cluster.
pub fn run(cx: &Cx<'_>, args: &RestoreArgs) -> Result<Exit, CliError> {
    let RestoreArgs { cluster, from, on, lost, other_cluster, renumber, confirm } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    let restart = procedures::resolve_restart(&cluster, &history, lost, on.as_deref())?;
    let request = Request::Restore { restart, other_cluster: *other_cluster, renumber: *renumber };
    let supplies = procedures::open_restore_supplies(cx, &cluster, from)?;
    Order { cx, cluster, request, supplies }.confirm_and_run(confirm.as_deref())
}
