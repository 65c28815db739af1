//! `nix8s certs rotate`: replaces the certificate authorities of a cluster.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::Credentials;
use nix8s_engine::procedure::Request;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::procedures::Order;

const EXAMPLES: &str = "\
Examples:
  nix8s certs rotate prod             the old CAs stay trusted
  nix8s certs rotate prod --finish    only the new CAs are trusted

Before you run --finish, distribute new kubeconfigs, and restart the pods that read the API server's CA certificate only at startup. A k0s \
cluster gets new CAs in one step, without --finish, and its API is unavailable for some minutes.";

/// Replace the certificate authorities of a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RotateArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: String,
    /// Stop trusting the old certificate authorities, after every machine has switched to the new authorities
    #[arg(long)]
    finish: bool,
    /// Abandon an unfinished rotation, so that `apply` can run again; nothing is undone
    #[arg(long)]
    cancel: bool,
    /// Confirm with the cluster's name instead of answering the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Replaces the certificate authorities.
pub fn run(cx: &Cx<'_>, args: &RotateArgs) -> Result<Exit, CliError> {
    let RotateArgs { cluster, finish, cancel, confirm } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let goal = if *finish { Goal::NewAlone } else { Goal::New };
    let request = if *cancel {
        Request::Cancel(Credentials::Authorities(goal))
    } else {
        Request::RotateAuthorities(goal)
    };
    Order::new(cx, cluster, request).confirm_and_run(confirm.as_deref())
}
