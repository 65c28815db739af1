//! `nix8s rollback`: returns the machines to the systems of an earlier run.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Task;
use nix8s_core::state::earlier_run::EarlierRun;
use nix8s_core::state::earlier_run::list_earlier_runs;
use nix8s_core::state::event::What;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::ListedRun;
use crate::json::clusters::RollbackListOutput;
use crate::operations::requests::record_events;
use crate::operations::rollback::choose_hold;
use crate::operations::rollback::read_all_events;
use crate::operations::task::TaskArgs;
use crate::operations::task::TaskRequest;
use crate::operations::task::lock_cluster;
use crate::operations::task::run_task;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::names;
use crate::report::status::format_date;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s rollback prod --list       list the runs that changed a system
  nix8s rollback prod              roll back to the previous run
  nix8s rollback prod --to 3       roll back to run 3
  nix8s rollback prod --cancel     let `apply` roll out the configuration again

Nothing is evaluated, built or downloaded. Kubernetes objects and secrets are not rolled back.";

/// Roll the machines back to the systems of an earlier run
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RollbackArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The number of the run [default: the newest run whose systems differ from the current systems]
    #[arg(long, value_name = "RUN")]
    to: Option<u32>,
    /// List the runs
    #[arg(long, conflicts_with_all = ["to", "release", "yes", "dry_run"])]
    list: bool,
    /// End the hold that a rollback sets, so that the next `apply` rolls out the configured systems
    #[arg(long = "cancel", visible_alias = "release", conflicts_with_all = ["to", "dry_run"])]
    release: bool,
    #[command(flatten)]
    task: TaskArgs,
}

/// Lists the runs, returns to a run, or ends the hold.
pub fn run(cx: &Cx<'_>, args: &RollbackArgs) -> Result<Exit, CliError> {
    let RollbackArgs { cluster, to, list, release, task } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    if *list {
        return print_runs(cx, &cluster);
    }
    let name = cluster.name.clone();
    if *release {
        catch_up::share_request(cx, &name, || {
            let locked = lock_cluster(cx, cluster, Task::Rollback)?;
            let at =
                read_all_events(&locked.state)?.last().map_or_else(jiff::Timestamp::now, |event| event.at);
            record_events(
                cx,
                &locked.state,
                at,
                "rollback",
                locked.history.hold.iter().map(|_| What::HoldEnded).collect(),
            )
        })?;
        cx.out.print_message(&format!(
            "{name} is no longer held at an earlier run. `nix8s apply` and `nix8s run` roll out the configured systems."
        ));
        return Ok(Exit::Done);
    }
    let locked = lock_cluster(cx, cluster, Task::Rollback)?;
    let hold = choose_hold(cx, &locked, *to)?;
    let runs = list_earlier_runs(&read_all_events(&locked.state)?);
    let run = runs.iter().find(|run| (run.number, run.at) == (hold.run, hold.at));
    let returns =
        |name| hold.machines.contains_key(name) && run.is_none_or(|run| run.systems.contains_key(name));
    let is_removed = |name| locked.history.machines.get(name).is_some_and(|known| known.removed);
    let others: Vec<_> =
        locked.cluster.machines.keys().filter(|name| !returns(*name) && !is_removed(*name)).collect();
    let mut closing_line = format!("{name} runs the systems of run {}.", hold.run);
    if !others.is_empty() {
        let others = names::format_list(&others, cx.out.detail);
        cx.out.print_warning(&format!(
            "the rollback leaves out machines that are skipped or were installed after that run: {others}. \
             To undo the change there, correct the configuration, and run `nix8s apply`."
        ));
        closing_line = format!("{name} runs the systems of run {}, except on {others}.", hold.run);
    }
    run_task(
        cx,
        &locked,
        TaskRequest {
            task: Task::Rollback,
            machines: None,
            start_on: None,
            events: vec![What::HoldBegan { hold }],
            closing_line,
        },
        *task,
    )
}

fn print_runs(cx: &Cx<'_>, cluster: &Cluster) -> Result<Exit, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let runs = list_earlier_runs(&read_all_events(&state)?);
    let held_at = state_dir::read_history(&state)?.hold.map(|hold| hold.at);
    if cx.out.format == Format::Json {
        let runs = runs.iter().map(|run| ListedRun {
            number: run.number,
            at: run.at,
            held: held_at == Some(run.at),
            systems: &run.systems,
        });
        cx.out.print_json(&RollbackListOutput {
            version: VERSION,
            cluster: &cluster.name,
            runs: runs.collect(),
        });
        return Ok(Exit::Done);
    }
    let format_row = |(index, run): (usize, &EarlierRun)| {
        let before = index.checked_sub(1).map(|index| &runs[index].systems);
        let changed = run
            .systems
            .iter()
            .filter(|(name, system)| before.and_then(|before| before.get(*name)) != Some(system));
        let changed: Vec<&MachineName> = changed.map(|(name, _)| name).collect();
        vec![
            Cell::new(format!("{}{}", run.number, if held_at == Some(run.at) { " (held)" } else { "" })),
            Cell::new(format_date(run.at)),
            Cell::new(if changed.is_empty() {
                "none".to_owned()
            } else {
                names::describe_machines(&changed, cluster, cx.out.detail)
            }),
        ]
    };
    let rows: Vec<_> = runs.iter().enumerate().map(format_row).collect();
    cx.out.print_data(&format!(
        "{}\n",
        table::render(&["RUN", "ENDED", "NEW SYSTEMS"], &rows, "", cx.out.paint).join("\n")
    ));
    Ok(Exit::Done)
}
