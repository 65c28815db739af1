//! `nix8s operator`: manages clusters from resources in another cluster.

mod approvals;
mod chart;
mod children;
mod counts;
mod document;
mod exec;
mod flake;
mod garbage;
mod git;
mod http;
mod inventory;
mod keeper;
mod known;
mod local_copy;
mod machines;
mod manifests;
mod measure;
mod order;
mod plan;
mod project;
pub mod push;
mod reconcile;
mod run;
mod secrets;
mod standalone;
mod worker;

use std::ffi::OsString;
use std::path::Path;

use crate::commands::Cx;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s operator manifests | kubectl apply -f -   install it in a cluster
  nix8s operator run --watch default              run it here, with $KUBECONFIG";

/// Advice for a command that did not reach the operator's resources.
const WHICH_CLUSTER: &str = "Set $KUBECONFIG to the cluster in which the operator runs, as for kubectl.";

/// Manage clusters from resources in another cluster: KubernetesCluster, Machine and NixosConfiguration
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct OperatorArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Manifests(manifests::ManifestsArgs),
    Chart(chart::ChartArgs),
    Plan(plan::PlanArgs),
    Exec(exec::ExecArgs),
    Run(run::RunArgs),
}

/// Runs a verb of the operator.
pub fn run(cx: &Cx<'_>, args: &OperatorArgs) -> Result<Exit, CliError> {
    match &args.verb {
        Verb::Manifests(args) => manifests::run(cx, args),
        Verb::Chart(args) => chart::run(cx, args),
        Verb::Plan(args) => plan::run(cx, args),
        Verb::Exec(args) => exec::run(cx, args),
        Verb::Run(args) => run::run(cx, args),
    }
}

/// The words of this process's command line. Called as a plugin of kubectl, the program is the operator's part of itself.
pub fn words() -> Vec<OsString> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    let name = words.first().map(Path::new).and_then(Path::file_name);
    if name.is_some_and(|name| name == "kubectl-nix8s") {
        words.insert(1, "operator".into());
    }
    words
}
