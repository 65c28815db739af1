//! `nix8s operator`: manages clusters from resources in another cluster.

mod chart;
mod exec;
mod manifests;
mod plan;
mod run;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s operator manifests | kubectl apply -f -   install the operator
  nix8s operator run --watch default              run locally, with $KUBECONFIG";

/// Manage clusters through the custom resources KubernetesCluster, Machine and NixosConfiguration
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

/// Runs a subcommand of `nix8s operator`.
pub fn run(cx: &Cx<'_>, args: &OperatorArgs) -> Result<Exit, CliError> {
    match &args.verb {
        Verb::Manifests(args) => manifests::run(cx, args),
        Verb::Chart(args) => chart::run(cx, args),
        Verb::Plan(args) => plan::run(cx, args),
        Verb::Exec(args) => exec::run(cx, args),
        Verb::Run(args) => run::run(cx, args),
    }
}
