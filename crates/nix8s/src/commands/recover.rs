//! `nix8s recover`: restarts etcd from the member with the newest data, after etcd has lost its quorum.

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
  nix8s recover prod --lost cp2 --lost cp3    cp2 and cp3 are permanently lost
  nix8s recover prod --confirm prod
  nix8s recover prod --lost cp2 --lost cp3 --simulate

The command shows the plan, and asks you to type the cluster's name. etcd continues with the member that has the newest data, and \
the other members rejoin. If you can restart a majority of the control planes, do that instead, because no data is lost. \
If the command is interrupted, run it again: it continues where it stopped.";

/// Recover a cluster from one control plane, when etcd has lost its quorum
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RecoverArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: String,
    /// A control plane that is permanently lost; may be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    lost: Vec<String>,
    /// The control plane whose data is used [default: the control plane with the newest data]
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    /// Confirm with the cluster's name instead of answering the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Recovers a cluster.
pub fn run(cx: &Cx<'_>, args: &RecoverArgs) -> Result<Exit, CliError> {
    let RecoverArgs { cluster, lost, on, confirm } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    let request = Request::Recover(procedures::resolve_restart(&cluster, &history, lost, on.as_deref())?);
    Order::new(cx, cluster, request).confirm_and_run(confirm.as_deref())
}
