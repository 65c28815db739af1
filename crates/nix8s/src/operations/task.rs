//! Runs a command that does one job on a cluster, such as a reboot: shows the plan, asks, records the request, and carries the plan out.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::approval::Task;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_engine::state::dir::StateDir;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply::RunApproval;
use crate::operations::apply::choose_exit_code;
use crate::operations::apply::converge_cluster;
use crate::operations::apply_clusters::print_plans;
use crate::operations::plan::plan_task;
use crate::operations::requests::record_events;
use crate::output::Format;

/// The flags of every task.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct TaskArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// Show the plan, and change nothing
    #[arg(long, conflicts_with = "yes")]
    pub dry_run: bool,
}

/// A task, and what the user has asked for with it.
pub struct TaskRequest {
    /// The job to do.
    pub task: Task,
    /// The only machines to work on.
    pub machines: Option<BTreeSet<MachineName>>,
    /// The control plane that `start` switches on first.
    pub start_on: Option<MachineName>,
    /// The events that are recorded once the user has confirmed the plan.
    pub events: Vec<What>,
    /// The last line of a successful run. A run succeeds only if its last observation shows the goal of the task.
    pub closing_line: String,
}

/// An installed cluster, with the lock of its state.
pub struct LockedCluster {
    /// The configuration.
    pub cluster: Arc<Cluster>,
    /// The state directory.
    pub state: Arc<StateDir>,
    /// The history, including the decisions of other computers.
    pub history: History,
}

/// Locks the state of a cluster for a task. A running `nix8s run` pauses to release the lock.
pub fn lock_cluster(cx: &Cx<'_>, cluster: Arc<Cluster>, task: Task) -> Result<LockedCluster, CliError> {
    let state = state_dir::open_locked(cx, &cluster.name, task.as_str())?;
    OpenCluster::new(cx, &cluster, &state).import_latest_record()?;
    let history = state_dir::read_history(&state)?;
    // `start` skips this check: while a cluster is shut down, a new computer cannot import the history from its machines.
    if task != Task::Start {
        ensure_installed(
            &cluster,
            &history,
            "Run `nix8s apply` first. If the cluster is shut down, run `nix8s start`.",
        )?;
    }
    Ok(LockedCluster { cluster, state, history })
}

impl LockedCluster {
    /// Fails if the cluster is shut down, because a request that only took effect after the next start would surprise the user.
    pub fn ensure_not_shut_down(&self) -> Result<(), CliError> {
        if !self.history.is_shut_down {
            return Ok(());
        }
        let name = &self.cluster.name;
        Err(CliError::new(ErrorKind::Rule, format!("{name} is shut down"))
            .hint(format!("Run `nix8s start {name}` first.")))
    }
}

fn ensure_installed(cluster: &Cluster, history: &History, hint: &str) -> Result<(), CliError> {
    if history.machines.values().any(|machine| machine.provisioned.is_some()) {
        return Ok(());
    }
    Err(CliError::new(ErrorKind::NotKnownYet, format!("{} has no installed machines", cluster.name))
        .hint(hint))
}

/// Carries a task out. The command itself approves the interruptions, so `policy` does not apply.
pub fn run_task(
    cx: &Cx<'_>,
    locked: &LockedCluster,
    request: TaskRequest,
    args: TaskArgs,
) -> Result<Exit, CliError> {
    let LockedCluster { cluster, state, .. } = locked;
    let TaskRequest { task, machines: selected, start_on, events, closing_line } = request;
    let approval = Approval {
        task: Some(task),
        nodes: selected,
        start_on,
        max_affected: Some(u32::MAX),
        ..Approval::default()
    };
    let planned = plan_task(cx, cluster, &approval, &events)?;
    if args.dry_run || !planned.plan.is_empty() {
        print_plans(cx, &[planned.view(cluster)]);
    }
    if args.dry_run {
        return Ok(Exit::Done);
    }
    let asked = confirmation::choose_approver(args.yes);
    if task != Task::Start {
        confirmation::confirm_plan(
            cx.out,
            asked,
            Risk::Interrupts,
            "With `--yes`, nix8s applies the plan without asking.",
        )?;
    }
    record_events(cx, state, planned.plan.at, task.as_str(), events)?;
    let mut run = RunApproval { asked, ..RunApproval::for_confirmed_risk(approval, Risk::Interrupts) };
    run.limit_to(planned.view(cluster));
    let report = converge_cluster(cx, cluster, state, run)?;
    let exit = choose_exit_code(&report, asked, cluster)?;
    if exit == Exit::Done {
        let history = state_dir::read_history(state)?;
        ensure_installed(cluster, &history, "Run `nix8s apply` first.")?;
    }
    if exit == Exit::Done && cx.out.format == Format::Text {
        cx.out.print_data(&format!("{closing_line}\n"));
    }
    Ok(exit)
}
