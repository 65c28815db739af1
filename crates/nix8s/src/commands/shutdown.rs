//! `nix8s shutdown` and `nix8s start`: switch a whole cluster off, and on again.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::approval::Task;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::task::TaskArgs;
use crate::operations::task::TaskRequest;
use crate::operations::task::lock_cluster;
use crate::operations::task::run_task;
use crate::procedures::find_control_plane;

const SHUTDOWN_EXAMPLES: &str = "\
Examples:
  nix8s shutdown prod              workers first, then the control planes
  nix8s shutdown prod --dry-run    only show the plan

If the command is interrupted, run it again. nix8s changes nothing in the cluster until you run `nix8s start`.";

/// Shut down all machines of a cluster in a safe order
#[derive(Debug, clap::Args)]
#[command(after_help = SHUTDOWN_EXAMPLES)]
pub struct ShutdownArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    #[command(flatten)]
    task: TaskArgs,
}

const START_EXAMPLES: &str = "\
Examples:
  nix8s start prod
  nix8s start prod --on cp1    after a power failure, or on another computer

The command waits until the nodes are Ready, and then uncordons the nodes.";

/// Start a cluster after `nix8s shutdown`
#[derive(Debug, clap::Args)]
#[command(after_help = START_EXAMPLES)]
pub struct StartArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// A control plane that is still a member; nix8s asks it which machines were declared lost
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    on: Option<String>,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Ignored, because `start` never prompts
    #[arg(short, long, hide = true)]
    yes: bool,
}

/// Shuts a cluster down.
pub fn shut_down(cx: &Cx<'_>, args: &ShutdownArgs) -> Result<Exit, CliError> {
    let ShutdownArgs { cluster, task } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let closing_line = format!(
        "{0} is shut down. Before you cut the power, check that the machines have switched off. `nix8s start {0}` starts the cluster again.",
        cluster.name
    );
    let request = TaskRequest {
        task: Task::Shutdown,
        machines: None,
        start_on: None,
        events: Vec::new(),
        closing_line,
    };
    run_task(cx, &lock_cluster(cx, cluster, request.task)?, request, *task)
}

/// Starts a cluster.
pub fn start(cx: &Cx<'_>, args: &StartArgs) -> Result<Exit, CliError> {
    let StartArgs { cluster, on, dry_run, yes: _ } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let start_on = on.as_deref().map(|name| find_control_plane(&cluster, name)).transpose()?;
    let closing_line = format!("{} is running.", cluster.name);
    let request =
        TaskRequest { task: Task::Start, machines: None, start_on, events: Vec::new(), closing_line };
    run_task(
        cx,
        &lock_cluster(cx, cluster, request.task)?,
        request,
        TaskArgs { yes: true, dry_run: *dry_run },
    )
}
