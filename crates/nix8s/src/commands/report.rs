//! `nix8s report`: creates an HTML page about a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::state::event::Event;
use nix8s_engine::port::Store;

use crate::catch_up;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::clusters::ReportOutput;
use crate::operations::plan;
use crate::operations::plan::PlannedCluster;
use crate::output::Detail;
use crate::output::Document;
use crate::output::Format;
use crate::report::history;
use crate::report::history::Run;
use crate::report::html;
use crate::report::html::Page;
use crate::report::json as document;
use crate::report::json::VERSION;
use crate::report::words;

const EXAMPLES: &str = "\
Examples:
  nix8s report --simulate > prod.html             state and the last 100 runs
  nix8s report prod --simulate --out prod.html
  nix8s report --simulate --run last > last.html  the last run only

The page is one file without scripts, and readable on a phone.";

/// Create an HTML page about a cluster: its state, reasons for waiting, and history
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ReportArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
    /// The runs to include: a run ID from `events -o json`, `last` or `all` [default: the newest 100 runs, or all runs with `-o json`]
    #[arg(long, value_name = "RUN", add = ArgValueCandidates::new(complete::list_runs))]
    run: Option<String>,
    /// Write to this file instead of stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Writes the report.
pub fn run(cx: &Cx<'_>, args: &ReportArgs) -> Result<Exit, CliError> {
    let ReportArgs { cluster, run, out } = args;
    let Some(remembered) = open_single_cluster(cx, cluster.as_deref())? else {
        known_clusters::print_no_state(cx);
        return Err(CliError::new(ErrorKind::NotKnownYet, "there is nothing to report yet"));
    };
    let Some(overview) = remembered.read_overview()? else {
        let message = format!("{} has not been checked yet", remembered.name);
        return Err(CliError::new(ErrorKind::NotKnownYet, message));
    };
    let (runs, has_earlier_runs) = read_runs(cx, &remembered, overview.at, run.as_deref())?;
    let configured = try_load_cluster(cx, &remembered.name);
    let planned: Option<(Arc<Cluster>, PlannedCluster)> = match configured {
        Some(cluster) if cx.global.simulate => {
            let planned = plan::plan_with_flags(cx, &cluster, &ApprovalArgs::default())?;
            Some((cluster, planned))
        }
        Some(_) | None => None,
    };
    let view = planned.as_ref().map(|(cluster, planned)| planned.view(cluster));
    let path = out.as_ref().filter(|path| path.as_os_str() != "-");
    let text = match cx.out.format {
        Format::Text => html::render_standalone_page(&Page {
            overview: &overview,
            runs: &runs,
            has_earlier_runs,
            plan: planned.as_ref().map(|(_, planned)| html::Planned {
                steps: &planned.plan.steps,
                forecast: &planned.forecast,
            }),
            is_simulated: cx.global.simulate,
            served_at: None,
        }),
        Format::Json => {
            let document = ReportOutput {
                version: VERSION,
                cluster: &overview,
                plan: view.map(document::convert_plan),
                runs: &runs,
            };
            if path.is_none() {
                cx.out.print_json(&document);
                return Ok(Exit::Done);
            }
            format!("{:#}\n", document.to_value())
        }
    };
    match path {
        None => cx.out.print_data(&text),
        Some(path) => {
            user_file::write_output(path, &text)?;
            if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet {
                cx.out.print_message(&format!("Wrote {}: open it in a browser.", path.display()));
            }
        }
    }
    Ok(Exit::Done)
}

/// The named cluster, or the only one with state.
fn open_single_cluster(cx: &Cx<'_>, name: Option<&str>) -> Result<Option<RecordedCluster>, CliError> {
    catch_up::ensure_state_exists(cx, name)?;
    let mut clusters = known_clusters::open_clusters(cx, name)?;
    if clusters.len() > 1 {
        let names: Vec<String> = clusters.iter().map(|cluster| cluster.name.to_string()).collect();
        return Err(CliError::new(
            ErrorKind::Usage,
            "a report covers one cluster, but this computer has the state of several clusters",
        )
        .hint(format!("Choose a cluster: {}.", words::format_sentence_list(&names))));
    }
    Ok(clusters.pop())
}

/// Reads the runs that `--run` selects. Also returns whether the default limit has left out earlier runs.
fn read_runs(
    cx: &Cx<'_>,
    cluster: &RecordedCluster,
    now: Timestamp,
    which: Option<&str>,
) -> Result<(Vec<Run>, bool), CliError> {
    let is_under_way = cluster.is_locked();
    let list_runs = |events: &[Event]| {
        if is_under_way {
            history::group_into_live_runs(events, now)
        } else {
            history::group_into_runs(events)
        }
    };
    let recent = cluster.read_recent_events()?;
    let (runs, has_earlier_runs) = (list_runs(&recent), history::has_earlier_events(&recent));
    let is_enough = match which {
        // Programs count on getting every run.
        None => cx.out.format == Format::Text,
        Some("all") => false,
        Some("last") => runs.iter().any(|run| run.spans().next().is_some()),
        Some(id) => runs.iter().any(|run| run.id == id && !run.is_between),
    };
    if is_enough || !has_earlier_runs {
        return Ok((select_runs(runs, which)?, has_earlier_runs && which.is_none()));
    }
    let events =
        cluster.state.read_events().map_err(|error| state_dir::explain_io_error(&cluster.state, error))?;
    Ok((select_runs(list_runs(&events), which)?, false))
}

fn select_runs(runs: Vec<Run>, which: Option<&str>) -> Result<Vec<Run>, CliError> {
    match which {
        None | Some("all") => Ok(runs),
        // `last` skips the entries that hold only requests made between runs.
        Some("last") => {
            let last = runs.iter().rposition(|run| run.spans().next().is_some());
            Ok(last.or(runs.len().checked_sub(1)).map(|at| vec![runs[at].clone()]).unwrap_or_default())
        }
        Some(id) => match runs.iter().find(|run| run.id == id && !run.is_between) {
            Some(run) => Ok(vec![run.clone()]),
            None => {
                let ids = runs.into_iter().filter(|run| !run.is_between).map(|run| run.id).collect();
                Err(suggest::explain_unknown_name_among(
                    "run",
                    id,
                    ids,
                    &["last".to_owned(), "all".to_owned()],
                ))
            }
        },
    }
}

/// The cluster's configuration, if it can be read: a report is possible without it.
fn try_load_cluster(cx: &Cx<'_>, name: &ClusterName) -> Option<Arc<Cluster>> {
    let fleet = sources::load_configuration(cx).ok()?.fleet.clone()?;
    fleet.clusters.values().find(|cluster| cluster.name == *name).cloned()
}
