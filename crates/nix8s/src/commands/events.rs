//! `nix8s events`: shows the event log of a cluster.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::ClusterName;
use nix8s_core::state::event::Event;

use crate::context::Cx;
use crate::context::complete;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::EventLine;
use crate::operations::events::EventQuery;
use crate::operations::events::stream_events;
use crate::output::Format;
use crate::report::event;

const EXAMPLES: &str = "\
Examples:
  nix8s events --simulate                        all recorded events
  nix8s events prod --simulate --node w1         events of one machine
  nix8s events --simulate --last 20 -o json      the newest 20, as JSON
  nix8s events --last 0 --follow                 only new events";

/// Show events, oldest first
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct EventsArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
    /// Only events of this machine
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    node: Option<String>,
    /// Only the newest N events
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    /// Also show new events, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
}

/// Prints the events.
pub fn run(cx: &Cx<'_>, args: &EventsArgs) -> Result<Exit, CliError> {
    let EventsArgs { cluster, node, last, follow } = args;
    let query =
        EventQuery { cluster: cluster.as_deref(), node: node.as_deref(), last: *last, follow: *follow };
    stream_events(cx, &query, |events, has_several_clusters| match cx.out.format {
        Format::Json => {
            for (cluster, event) in events {
                cx.out.print_json_line(&EventLine { cluster, event });
            }
        }
        Format::Text => cx.out.print_data(&render_events(cx, events, has_several_clusters)),
    })
}

fn render_events(cx: &Cx<'_>, events: &[(ClusterName, Event)], several: bool) -> String {
    let render = |(cluster, event): &(ClusterName, Event)| {
        let prefix = if several { format!("{} ", cx.out.paint.dim(cluster)) } else { String::new() };
        format!("{prefix}{}\n", event::render_line(event, cx.out.paint))
    };
    events.iter().map(render).collect()
}
