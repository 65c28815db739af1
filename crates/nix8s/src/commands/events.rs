//! `nix8s events`: shows the event log of a cluster.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::event::Event;
use nix8s_core::model::ClusterName;
use nix8s_engine::port::Store;

use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::watch;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::EventLine;
use crate::output::Format;
use crate::report::event;

const EXAMPLES: &str = "\
Examples:
  nix8s events --simulate                        all recorded events
  nix8s events prod --simulate --node w1         events of one machine
  nix8s events --simulate --last 20 -o json      the newest, for programs
  nix8s events --last 0 --follow                 what happens from now on";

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
    /// Only the newest N
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    /// Also show new events, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
}

/// Prints the events.
pub fn run(cx: &Cx<'_>, args: &EventsArgs) -> Result<Exit, CliError> {
    let EventsArgs { cluster, node, last, follow } = args;
    // With `--follow`, a configured cluster without state is waited for.
    let begins = |name: &str| *follow && known_clusters::list_configured_names(cx).contains(name);
    let observation = || match known_clusters::open_clusters(cx, cluster.as_deref()) {
        Err(_) if cluster.as_deref().is_some_and(begins) => Ok(Vec::new()),
        found => events(cx, found?),
    };
    let all = observation()?;
    if all.is_empty() && !follow && cx.out.format == Format::Text {
        known_clusters::print_no_state(cx);
    }
    if let Some(node) = node
        && !(*follow && all.is_empty())
    {
        refuse_unknown(&all, node)?;
    }
    // The number of events of each cluster that were printed.
    let mut shown: BTreeMap<ClusterName, usize> = BTreeMap::new();
    let mut show = |all: Vec<(ClusterName, Event)>, last: Option<usize>| {
        let mut counts: BTreeMap<ClusterName, usize> = BTreeMap::new();
        let mut new: Vec<(ClusterName, Event)> = Vec::new();
        for (cluster, event) in all {
            let count = counts.entry(cluster.clone()).or_default();
            *count += 1;
            if *count > shown.get(&cluster).copied().unwrap_or_default() {
                new.push((cluster, event));
            }
        }
        // Each cluster's log is sorted already: a stable sort keeps the order of events with the same time.
        new.sort_by_key(|(_, event)| event.at);
        new.retain(|(cluster, event)| node.as_deref().is_none_or(|node| is_of(cluster, event, node)));
        let skipped = last.map_or(0, |last| new.len().saturating_sub(last));
        cx.out.data(&text(cx, &new[skipped..], counts.len() > 1));
        shown = counts;
    };
    show(all, *last);
    if !follow {
        return Ok(Exit::Done);
    }
    watch::watch_state(cx, || {
        show(observation()?, None);
        Ok(())
    })
}

/// Every event of these clusters, one log after the other.
fn events(cx: &Cx<'_>, clusters: Vec<RecordedCluster>) -> Result<Vec<(ClusterName, Event)>, CliError> {
    let mut all = Vec::new();
    for cluster in clusters {
        let events =
            cluster.state.events().map_err(|error| state_dir::explain_io_error(&cluster.state, error))?;
        state_dir::print_warnings(cx, &cluster.state);
        all.extend(events.into_iter().map(|event| (cluster.name.clone(), event)));
    }
    Ok(all)
}

fn text(cx: &Cx<'_>, events: &[(ClusterName, Event)], several: bool) -> String {
    let mut text = String::new();
    for (cluster, event) in events {
        match cx.out.format {
            Format::Json => {
                let line =
                    serde_json::to_string(&EventLine { cluster, event }).expect("events are plain data");
                text.push_str(&line);
            }
            Format::Text => {
                let prefix = if several { format!("{} ", cx.out.paint.dim(cluster)) } else { String::new() };
                text.push_str(&format!("{prefix}{}", event::line(event, cx.out.paint)));
            }
        }
        text.push('\n');
    }
    text
}

/// The member name of an event's machine.
fn member<'a>(cluster: &ClusterName, machine: &'a str) -> Option<&'a str> {
    machine.strip_prefix(cluster.as_str())?.strip_prefix('-')
}

/// Whether an event is about this machine, given by its name or its member name.
fn is_of(cluster: &ClusterName, event: &Event, node: &str) -> bool {
    event::machine(&event.what)
        .is_some_and(|machine| machine.as_str() == node || member(cluster, machine.as_str()) == Some(node))
}

fn refuse_unknown(all: &[(ClusterName, Event)], node: &str) -> Result<(), CliError> {
    if all.iter().any(|(cluster, event)| is_of(cluster, event, node)) {
        return Ok(());
    }
    let machines = || all.iter().filter_map(|(cluster, event)| Some((cluster, event::machine(&event.what)?)));
    let names: BTreeSet<String> = machines().map(|(_, machine)| machine.to_string()).collect();
    let members: BTreeSet<String> = machines()
        .filter_map(|(cluster, machine)| member(cluster, machine.as_str()).map(str::to_owned))
        .collect();
    let members: Vec<String> = members.into_iter().collect();
    Err(suggest::explain_unknown_name_among(
        "machine with events",
        node,
        names.into_iter().collect(),
        &members,
    ))
}
