//! `nix8s operator run`: manages the clusters of some namespaces until it is stopped.

use std::net::SocketAddr;
use std::time::Duration;

use nix8s_core::value::size::parse_duration;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::operator::names::parse_resource_name;
use crate::operator::supervisor::Settings;
use crate::operator::supervisor::run_operator;

const EXAMPLES: &str = "\
Examples:
  nix8s operator run --watch default               with $KUBECONFIG, or in a pod
  nix8s operator run --simulate --watch default    machines are simulated

If several instances run, one instance is active and the others are on standby. The operator stores its state in Secrets next to the \
resources. On Ctrl-C or SIGTERM, the operator finishes the running steps and exits.";

/// Run the operator: reconcile the clusters in the watched namespaces continuously
#[derive(Debug, Clone, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RunArgs {
    /// A namespace for the operator to manage; may be repeated
    #[arg(long, value_name = "NAMESPACE", default_value = "default", value_parser = parse_resource_name)]
    watch: Vec<String>,
    /// The namespace of the lease for leader election
    #[arg(long, value_name = "NAME", env = "POD_NAMESPACE", default_value = "nix8s-system", value_parser = parse_resource_name, hide_env_values = true)]
    namespace: String,
    /// The name of this instance [default: a random name]
    #[arg(long, value_name = "NAME", env = "POD_NAME", hide_env_values = true)]
    instance: Option<String>,
    /// Serve /healthz and /readyz on ADDRESS:PORT
    #[arg(long, value_name = "ADDR")]
    health: Option<SocketAddr>,
    /// Serve /metrics on ADDRESS:PORT
    #[arg(long, value_name = "ADDR")]
    metrics: Option<SocketAddr>,
    /// The Git repository for clusters that do not set a repository
    #[arg(long, value_name = "URL")]
    default_git_repo: Option<String>,
    /// Behave like the NICO operator: trust the first host key of a Machine, and install, update, remove and delete without approval
    #[arg(long)]
    unattended: bool,
    /// Garbage-collect the local Nix store at this interval, when all clusters are idle [default: never]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    collect_garbage: Option<Duration>,
}

/// Runs the operator until it is asked to stop.
pub fn run(cx: &Cx<'_>, args: &RunArgs) -> Result<Exit, CliError> {
    let RunArgs {
        watch,
        namespace,
        instance,
        health,
        metrics,
        default_git_repo,
        unattended,
        collect_garbage,
    } = args.clone();
    run_operator(
        cx,
        &Settings {
            watch,
            namespace,
            instance,
            health,
            metrics,
            default_git_repo,
            unattended,
            collect_garbage,
        },
    )
}
