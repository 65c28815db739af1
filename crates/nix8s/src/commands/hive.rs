//! `nix8s hive`: builds and deploys the machines' systems with colmena.

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::hive::run_colmena;

const EXAMPLES: &str = "\
Examples:
  nix8s hive build                      build the systems of all machines
  nix8s hive deploy                     deploy the systems with colmena
  nix8s hive deploy -- --on prod-w1     deploy only to prod-w1
  nix8s hive deploy -- --reboot boot    pass other arguments to colmena

colmena deploys the same systems as `nix8s apply`. You can switch between colmena and `nix8s apply` at any time.";

/// Build and deploy systems with colmena, instead of `nix8s apply`
///
/// colmena changes all machines at once. It does not drain them, check their health or roll back.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct HiveArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Build the systems
    #[command(after_help = EXAMPLES)]
    Build(ProgramArgs),
    /// Build the systems, and switch the machines to them
    #[command(after_help = EXAMPLES)]
    Deploy(ProgramArgs),
}

#[derive(Debug, clap::Args)]
struct ProgramArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Arguments for colmena
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

/// Runs colmena on the systems of a cluster.
pub fn run(cx: &Cx<'_>, args: &HiveArgs) -> Result<Exit, CliError> {
    let (verb, program) = match &args.verb {
        Verb::Build(program) => ("build", program),
        Verb::Deploy(program) => ("apply", program),
    };
    access::refuse_simulated(cx, "hive")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, program.cluster.as_deref())?;
    run_colmena(cx, &cluster, verb, &program.args)
}
