//! `nix8s status`: shows machines with their stages, failures, and reasons for waiting.

mod probe;
mod watch;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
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
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::status;

const EXAMPLES: &str = "\
Examples:
  nix8s status --simulate
  nix8s status prod --simulate -v
  nix8s status --simulate -o json
  nix8s status --simulate --watch    update on every change, until Ctrl-C
  nix8s status --simulate --probe    also run the health checks

`status` shows the state that `apply` last recorded, and later events. It contacts the machines only with --probe, or if this computer has \
never checked the cluster. With --probe, `status` exits with 1 if \
a health check fails or cannot run.";

const PROBE_HINT: &str =
    "This is the last recorded state. `nix8s status --probe` also runs the health checks now.";

/// Show machines with their stages, failures, and reasons for waiting
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct StatusArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
    /// Update with every change until Ctrl-C; if stdout is not a terminal, print a line for each change
    #[arg(short, long)]
    watch: bool,
    /// Run the health checks of every machine now: systemd units, addresses, the Node and etcd
    #[arg(long, conflicts_with = "watch")]
    probe: bool,
}

/// Prints the status.
pub fn run(cx: &Cx<'_>, args: &StatusArgs) -> Result<Exit, CliError> {
    let StatusArgs { cluster, watch, probe } = args;
    catch_up::ensure_state_exists(cx, cluster.as_deref())?;
    if *watch {
        return watch::run(cx, cluster.as_deref());
    }
    if *probe {
        return probe::run(cx, cluster.as_deref());
    }
    let overviews = read_overviews(cx, cluster.as_deref())?;
    let gone = if cluster.is_none() { unconfigured::find_leftovers_without_nix(cx) } else { Vec::new() };
    match cx.out.format {
        Format::Json => cx.out.print_json(&StatusOutput { version: VERSION, clusters: &overviews, gone }),
        Format::Text if overviews.is_empty() => known_clusters::print_no_state(cx),
        Format::Text => {
            cx.out.print_report(&render_overviews(cx, &overviews));
            gone.iter().for_each(|gone| cx.out.print_report(&format!("\n{}", gone.format_line())));
            if cx.out.detail != Detail::Quiet {
                cx.out.print_message(&format!("{} {PROBE_HINT}", cx.out.paint_err.green("hint:")));
            }
        }
    }
    Ok(Exit::Done)
}

/// Formats overviews as text.
pub fn render_overviews(cx: &Cx<'_>, overviews: &[Overview]) -> String {
    // In a simulation, the time is that of the last observation.
    let now = (!cx.global.simulate).then(Timestamp::now);
    let render = |overview: &Overview| status::render(overview, now, cx.out.detail, cx.out.paint);
    let shown: Vec<String> = overviews.iter().map(render).collect();
    shown.join("\n")
}
