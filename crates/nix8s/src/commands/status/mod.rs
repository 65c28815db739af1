//! `nix8s status`: shows the health of clusters and machines, failed steps, and reasons for waiting.

mod probe;
mod watch;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::health::Health;
use nix8s_core::model::ClusterName;
use nix8s_engine::state::overview::Overview;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::read_overviews;
use crate::context::unconfigured;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::StatusOutput;
use crate::operations::health::HealthArgs;
use crate::operations::health::HealthAsker;
use crate::operations::health::NotAsked;
use crate::operations::health::print_not_asked;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::status;

const EXAMPLES: &str = "\
Examples:
  nix8s status               ask the machines of every cluster
  nix8s status prod -v       also list systems, and every machine
  nix8s status --watch       a live view, until Ctrl-C
  nix8s status --check -q    for scripts: exit with 1 unless all is healthy
  nix8s status --offline     the record of the last run, without asking

`status` changes nothing. Stages, failed steps and blocked steps are those of the last run. If the machines cannot be asked, for \
example outside the project, `status` says so and shows the record.";

/// Show whether clusters and machines are healthy, why not, and what to do next
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct StatusArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
    /// Show a live view until Ctrl-C; if stdout is not a terminal, print a line for each change
    #[arg(short, long)]
    watch: bool,
    /// Also run the configured health checks (`gates`) of every machine, and exit with 1 if a check fails or cannot run
    #[arg(long, conflicts_with_all = ["watch", "offline"])]
    probe: bool,
    /// Exit with 1 unless all configured machines have joined and are Ready and schedulable, and no problem needs attention
    #[arg(long, conflicts_with_all = ["watch", "offline"])]
    check: bool,
    #[command(flatten)]
    health: HealthArgs,
}

/// Prints the status.
pub fn run(cx: &Cx<'_>, args: &StatusArgs) -> Result<Exit, CliError> {
    let StatusArgs { cluster, watch, probe, check, health } = args;
    if !health.offline {
        catch_up::ensure_state_exists(cx, cluster.as_deref())?;
    }
    let mut asker = HealthAsker::new(cx, *health);
    if *watch {
        return watch::run(cx, cluster.as_deref(), asker);
    }
    let mut overviews = if *probe {
        probe::read_overviews(cx, cluster.as_deref())?
    } else {
        read_overviews(cx, cluster.as_deref())?
    };
    let mut not_asked = asker.update_overviews(&mut overviews, None);
    print_not_asked(cx, &not_asked);
    for name in list_unrecorded_clusters(cx, cluster.as_deref(), &overviews) {
        if !overviews.is_empty() {
            cx.out.print_warning(&format!(
                "{name} is left out, because this computer has no record of it: run `nix8s plan {name}`"
            ));
        }
        not_asked.insert(name, "this computer has no record of the cluster".to_owned());
    }
    let exit = match *probe {
        true => probe::run(cx, cluster.as_deref(), &overviews)?,
        false => print_status(cx, cluster.as_deref(), &overviews, &not_asked),
    };
    let is_healthy = |overview: &Overview| overview.health.as_ref().is_some_and(Health::is_healthy);
    let passes = !overviews.is_empty() && not_asked.is_empty() && overviews.iter().all(is_healthy);
    Ok(if *check && !passes { Exit::Failed } else { exit })
}

/// The clusters of the project that the user has asked about, and that have no overview.
fn list_unrecorded_clusters(cx: &Cx<'_>, only: Option<&str>, overviews: &[Overview]) -> Vec<ClusterName> {
    let configured =
        known_clusters::try_load_fleet(cx).into_iter().flat_map(|fleet| fleet.clusters.into_keys());
    let asked = configured.filter(|name| only.is_none_or(|only| name.as_str() == only));
    asked.filter(|name| !overviews.iter().any(|overview| overview.cluster == *name)).collect()
}

fn print_status(cx: &Cx<'_>, cluster: Option<&str>, overviews: &[Overview], not_asked: &NotAsked) -> Exit {
    let gone = if cluster.is_none() { unconfigured::find_leftovers_without_nix(cx) } else { Vec::new() };
    match cx.out.format {
        Format::Json => {
            cx.out.print_json(&StatusOutput { version: VERSION, clusters: overviews, not_asked, gone });
        }
        Format::Text if overviews.is_empty() => known_clusters::print_no_state(cx),
        Format::Text => {
            cx.out.print_report(&render_overviews(cx, overviews));
            gone.iter().for_each(|gone| cx.out.print_report(&format!("\n{}", gone.format_line())));
        }
    }
    Exit::Done
}

/// Formats overviews as text.
pub fn render_overviews(cx: &Cx<'_>, overviews: &[Overview]) -> String {
    // In a simulation, the time is that of the last observation.
    let now = (!cx.global.simulate).then(Timestamp::now);
    let render = |overview: &Overview| status::render(overview, now, cx.out.detail, cx.out.paint);
    let shown: Vec<String> = overviews.iter().map(render).collect();
    shown.join("\n")
}
