//! `nix8s status --probe`: runs the health checks of every machine now.

use futures_util::future::join;
use nix8s_core::planner::plan::Wait;
use nix8s_engine::execute::Answer;
use nix8s_engine::execute::run_health_checks_once;
use nix8s_engine::observe::survey::find_unfinished_procedure;
use nix8s_engine::state::overview;
use nix8s_engine::state::overview::Overview;

use super::render_overviews;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::ClusterHealth;
use crate::json::clusters::ProbeOutput;
use crate::output::Format;
use crate::output::escape_controls;
use crate::report::gates;
use crate::report::json::VERSION;

/// Reads the last observations of the selected clusters of this project.
pub fn read_overviews(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Vec<Overview>, CliError> {
    let fleet = known_clusters::try_load_fleet(cx).map_or_else(|| project::load_fleet(cx), Ok)?;
    let mut overviews = Vec::new();
    for cluster in project::select_clusters(&fleet, cluster)? {
        let state = state_dir::open_to_read(cx, &cluster.name)?;
        overviews
            .extend(overview::read(&*state).map_err(|error| state_dir::explain_io_error(&state, error))?);
    }
    Ok(overviews)
}

/// Prints the status, and the results of the health checks.
pub fn run(cx: &Cx<'_>, cluster: Option<&str>, overviews: &[Overview]) -> Result<Exit, CliError> {
    let fleet = project::load_fleet(cx)?;
    let (mut all, mut unfinished) = (Vec::new(), Vec::new());
    for cluster in project::select_clusters(&fleet, cluster)? {
        let state = state_dir::open_to_read(cx, &cluster.name)?;
        let history = state_dir::read_history(&state)?;
        let asked = OpenCluster::new(cx, &cluster, &state).read(async |world| {
            let (asked, record) =
                join(run_health_checks_once(world, &history), find_unfinished_procedure(world)).await;
            unfinished.extend(record.as_ref().map(Wait::for_unfinished));
            Ok(asked)
        })?;
        all.push((cluster, asked));
    }
    match cx.out.format {
        Format::Json => {
            let gates: Vec<_> = all
                .iter()
                .map(|(cluster, asked)| ClusterHealth { cluster: &cluster.name, machines: asked })
                .collect();
            cx.out.print_json(&ProbeOutput {
                version: VERSION,
                clusters: overviews,
                health: gates,
                unfinished: &unfinished,
            });
        }
        Format::Text => {
            let mut text = render_overviews(cx, overviews);
            for (cluster, asked) in &all {
                if !text.is_empty() {
                    text.push('\n');
                }
                text.push_str(&gates::render(cluster, asked, cx.out.detail, cx.out.paint));
            }
            for wait in &unfinished {
                text.push_str(&format!(
                    "\n{} {}\n",
                    cx.out.paint.red("blocked:"),
                    escape_controls(&wait.text)
                ));
            }
            cx.out.print_report(&text);
        }
    }
    let hold = all.iter().flat_map(|(_, asked)| asked.values().flatten()).all(|g| g.answer == Answer::Yes);
    Ok(if hold && unfinished.is_empty() { Exit::Done } else { Exit::Failed })
}
