//! `nix8s rehearse`: runs `apply` many times in simulation, with faults, or practises the loss of machines.

use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::RehearseOutput;
use crate::operations::rehearse::ensure_converged;
use crate::operations::rehearse::prepare_start;
use crate::operations::rehearse::rehearse_clusters;
use crate::output::Format;
use crate::procedures;
use crate::report::drill::DrillReport;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s rehearse                                   from the last observation
  nix8s rehearse prod --simulate --faults many     from the simulated machines
  nix8s rehearse --simulate --runs 1 --seed 37 -v  one run, with its history
  nix8s rehearse --lose cp1,cp2 --runbook drill.md
                                                   run a fire drill
  nix8s rehearse --runs 1000 -o json               as JSON

Everything happens in memory: neither machines nor their recorded state change. The rehearsal answers yes to every question of `apply`, and \
restarts `apply` up to ten times if `apply` stops early.";

/// Run `apply` many times in simulation, with injected faults, or practise disaster recovery
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RehearseArgs {
    /// Only this cluster; required with --node and --erase if there are several clusters
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Number of runs; each run has a different seed and different faults
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    runs: u32,
    /// Run a fire drill instead: simulate the loss of these machines and their disks, and recover the cluster; may be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',', conflicts_with_all = ["runs", "ApprovalArgs"], add = ArgValueCandidates::new(complete::list_machines))]
    lose: Vec<String>,
    /// Save the result of the fire drill as a Markdown runbook
    #[arg(long, value_name = "FILE", requires = "lose")]
    runbook: Option<PathBuf>,
    #[command(flatten)]
    approval: ApprovalArgs,
}

/// Runs a rehearsal, and prints the results.
pub fn run(cx: &Cx<'_>, args: &RehearseArgs) -> Result<Exit, CliError> {
    let RehearseArgs { cluster, runs, lose, runbook, approval } = args;
    let fleet = project::load_fleet(cx)?;
    if !lose.is_empty() {
        let start = prepare_start(cx, &project::select_cluster(&fleet, cluster.as_deref())?, approval)?;
        return print_drill(cx, &procedures::run_drill(cx, start, lose)?, runbook.as_deref());
    }
    // The names of machines are only unique in their own cluster.
    let clusters = if approval.names_machines() {
        vec![project::select_cluster(&fleet, cluster.as_deref())?]
    } else {
        project::select_clusters(&fleet, cluster.as_deref())?
    };
    let Some(rehearsals) = rehearse_clusters(cx, &clusters, approval, *runs)? else {
        return Ok(Exit::Interrupted);
    };
    if cx.out.format == Format::Json {
        cx.out.print_json(&RehearseOutput { version: VERSION, rehearsals: &rehearsals });
    }
    rehearsals.iter().try_for_each(ensure_converged)?;
    Ok(Exit::Done)
}

fn print_drill(cx: &Cx<'_>, drill: &DrillReport, runbook: Option<&Path>) -> Result<Exit, CliError> {
    match cx.out.format {
        Format::Json => cx.out.print_json(drill),
        Format::Text => cx.out.print_report(&drill.render_text()),
    }
    if let Some(path) = runbook {
        user_file::write_output(path, &drill.render_runbook())?;
        cx.out.print_message(&format!("Saved the runbook as {}.", path.display()));
    }
    Ok(if drill.failure.is_none() { Exit::Done } else { Exit::Failed })
}
