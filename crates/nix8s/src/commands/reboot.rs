//! `nix8s reboot`: reboots machines one after the other.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Task;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;
use nix8s_core::state::roster::Roster;
use nix8s_core::value::digest;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::selection;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::requests::cancel_requests;
use crate::operations::requests::open_requests;
use crate::operations::requests::print_request;
use crate::operations::task::TaskArgs;
use crate::operations::task::TaskRequest;
use crate::operations::task::lock_cluster;
use crate::operations::task::run_task;
use crate::report::names::pluralise;
use crate::report::summary;

const EXAMPLES: &str = "\
Examples:
  nix8s reboot w3                   drain, reboot, check health, uncordon
  nix8s reboot --all                workers first, then each control plane
  nix8s reboot label:zone=a         the machines with this label
  nix8s reboot --all --later        reboot during `nix8s run` or the next apply
  nix8s reboot --all --cancel       cancel the pending reboots

If the command is interrupted, run it again: the machines that have rebooted are not rebooted a second time.";

const WILL_REBOOT: &str = "will be rebooted by `nix8s run` or by the next apply";

/// Reboot machines in a rollout, with drains and health checks
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RebootArgs {
    /// Machines, or selectors: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(value_name = "NODE", required_unless_present = "all", conflicts_with = "all", add = ArgValueCandidates::new(complete::list_machines))]
    nodes: Vec<String>,
    /// All machines of the cluster
    #[arg(long)]
    all: bool,
    /// The cluster; optional if there is only one cluster, or if the machine names are unique
    #[arg(long, value_name = "CLUSTER", add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Only record the request; `nix8s run` or the next `apply` reboots the machines
    #[arg(long, conflicts_with_all = ["dry_run", "cancel"])]
    later: bool,
    /// Cancel the pending reboots of these machines
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,
    #[command(flatten)]
    task: TaskArgs,
}

/// Reboots machines, or records a request.
pub fn run(cx: &Cx<'_>, args: &RebootArgs) -> Result<Exit, CliError> {
    let RebootArgs { nodes, all: _, cluster, later, cancel, task } = args;
    let (cluster, selected) =
        selection::select_in_one_cluster(&project::load_fleet(cx)?, cluster.as_deref(), nodes)?;
    let locked = lock_cluster(cx, Arc::clone(&cluster), Task::Reboot)?;
    let machines = list_installed(&cluster, &locked.history, selected)?;
    let batch = digest::short_sha256(List::new(&machines).to_string().as_bytes());
    let work = Work::Reboot { batch };
    let names: Vec<&str> = machines.iter().map(MachineName::as_str).collect();
    if *cancel {
        summary::describe_cordons(&locked.state).iter().for_each(|line| cx.out.print_message(line));
        drop(locked);
        let found = catch_up::find_machines(cx, &names)?;
        cancel_requests(cx, &found, RequestKind::Reboot)?;
        found.iter().for_each(|found| print_request(cx, found, "kept", "will not be rebooted"));
        return Ok(Exit::Done);
    }
    let is_left = |name: &&MachineName| {
        locked.history.machines[*name]
            .find_request(RequestKind::Reboot)
            .is_some_and(|request| request.work == work)
    };
    let pending: Vec<&str> = machines.iter().filter(is_left).map(MachineName::as_str).collect();
    let left = pending.len();
    if left > 0 {
        cx.out.print_message(&format!(
            "Continuing the earlier request: {left} of {} left.",
            pluralise(machines.len(), "machine")
        ));
    }
    if *later {
        drop(locked);
        let found = catch_up::find_machines(cx, if left == 0 { &names } else { &pending })?;
        if left == 0 {
            open_requests(cx, &found, "reboot", &work)?;
        }
        found.iter().for_each(|found| print_request(cx, found, "reboot", WILL_REBOOT));
        return Ok(Exit::Done);
    }
    locked.ensure_not_shut_down()?;
    let closing_line = format!("The reboot of {} has finished.", pluralise(machines.len(), "machine"));
    let events = machines
        .iter()
        .filter(|_| left == 0)
        .map(|name| What::for_request(name.clone(), work.clone()))
        .collect();
    let exit = run_task(
        cx,
        &locked,
        TaskRequest {
            task: Task::Reboot,
            machines: Some(machines.clone()),
            start_on: None,
            events,
            closing_line,
        },
        *task,
    );
    let history = state_dir::read_history(&locked.state)?;
    let left = List::new(machines.iter().filter(|name| {
        history.machines.get(*name).is_some_and(|machine| machine.has_request(RequestKind::Reboot))
    }));
    if !left.is_empty() && !task.dry_run {
        cx.out.print_message(&format!("The reboot of {left} is still pending, and the next `apply` resumes it. To cancel, use `--cancel`."));
    }
    exit
}

/// Keeps the selected machines that are installed, not removed and not skipped. Fails if no machine is left.
fn list_installed(
    cluster: &Cluster,
    history: &History,
    mut selected: BTreeSet<MachineName>,
) -> Result<BTreeSet<MachineName>, CliError> {
    let roster = Roster::from_history(cluster, history);
    selected.retain(|name| {
        let is_installed = history.machines.get(name).is_some_and(|machine| machine.provisioned.is_some());
        is_installed && !roster.is_gone(name) && !cluster.machines[name].skip
    });
    if selected.is_empty() {
        let message = "the selected machines are not installed, were removed, or have `skip: true`";
        return Err(CliError::new(ErrorKind::Usage, message).hint("`nix8s status` shows the machines."));
    }
    Ok(selected)
}
