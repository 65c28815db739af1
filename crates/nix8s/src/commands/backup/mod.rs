//! `nix8s backup`: makes, lists, shows and checks backups.

mod check;
mod list;
mod now;
mod show;

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s backup now                   back up now
  nix8s backup list                  list the backups and their destinations
  nix8s backup check                 check that the newest backup is restorable
  nix8s restore prod --from newest   restore the newest backup";

/// Back up a cluster: its data, its keys and its configuration
///
/// Backups are encrypted with the same age recipients as the cluster's secrets. To make backups automatically, set
/// `backup.schedule`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct BackupArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Now(now::NowArgs),
    List(list::ListArgs),
    Show(show::ShowArgs),
    Check(check::CheckArgs),
}

/// Whose backups.
#[derive(Debug, clap::Args)]
struct ClusterArgument {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

impl ClusterArgument {
    /// Selects the cluster for a command with `--from`, whose value users tend to write in the place of the cluster.
    fn select_cluster(&self, cx: &Cx<'_>) -> Result<Arc<Cluster>, CliError> {
        let name = self.cluster.as_deref();
        project::select_cluster(&project::load_fleet(cx)?, name).map_err(|error| {
            match name.is_some_and(|name| name == "newest" || name.contains(['.', '/'])) {
                true => error.hint("To select a backup, write `--from` before its name."),
                false => error,
            }
        })
    }
}

/// Runs a subcommand of `nix8s backup`.
pub fn run(cx: &Cx<'_>, args: &BackupArgs) -> Result<Exit, CliError> {
    let BackupArgs { verb } = args;
    match verb {
        Verb::Now(args) => now::run(cx, args),
        Verb::List(args) => list::run(cx, args),
        Verb::Show(args) => show::run(cx, args),
        Verb::Check(args) => check::run(cx, args),
    }
}
