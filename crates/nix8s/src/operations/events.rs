//! Reads the event logs of clusters, and selects the events that have not been shown yet.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::event::Event;
use nix8s_core::model::ClusterName;
use nix8s_engine::port::Store;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::watch;
use crate::error::CliError;
use crate::error::Exit;
use crate::output::Format;
use crate::report::event;

/// The events that the user asks for.
pub struct EventQuery<'q> {
    /// Only events of this cluster.
    pub cluster: Option<&'q str>,
    /// Only events of this machine.
    pub node: Option<&'q str>,
    /// Only this many of the recorded events.
    pub last: Option<usize>,
    /// Whether to wait for new events.
    pub follow: bool,
}

/// Calls `print` with each batch of events, and with whether several clusters have events.
pub fn stream_events(
    cx: &Cx<'_>,
    query: &EventQuery<'_>,
    print: impl Fn(&[(ClusterName, Event)], bool),
) -> Result<Exit, CliError> {
    let EventQuery { cluster, node, last, follow } = *query;
    // With `--follow`, a configured cluster without state is waited for.
    let begins = |name: &str| follow && known_clusters::list_configured_names(cx).contains(name);
    let read_all = || match known_clusters::open_clusters(cx, cluster) {
        Err(_) if cluster.is_some_and(begins) => Ok(Vec::new()),
        found => read_logs(cx, found?),
    };
    let all = read_all()?;
    if all.is_empty() && !follow && cx.out.format == Format::Text {
        known_clusters::print_no_state(cx);
    }
    if let Some(node) = node
        && !(follow && all.is_empty())
    {
        refuse_unknown_machine(&all, node)?;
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
        new.retain(|(cluster, event)| node.is_none_or(|node| is_about_machine(cluster, event, node)));
        let skipped = last.map_or(0, |last| new.len().saturating_sub(last));
        print(&new[skipped..], counts.len() > 1);
        shown = counts;
    };
    show(all, last);
    if !follow {
        return Ok(Exit::Done);
    }
    watch::watch_state(cx, || {
        show(read_all()?, None);
        Ok(())
    })
}

/// Every event of these clusters, one log after the other.
fn read_logs(cx: &Cx<'_>, clusters: Vec<RecordedCluster>) -> Result<Vec<(ClusterName, Event)>, CliError> {
    let mut all = Vec::new();
    for cluster in clusters {
        let events =
            cluster.state.events().map_err(|error| state_dir::explain_io_error(&cluster.state, error))?;
        state_dir::print_warnings(cx, &cluster.state);
        all.extend(events.into_iter().map(|event| (cluster.name.clone(), event)));
    }
    Ok(all)
}

/// The member name of an event's machine.
fn strip_cluster_name<'a>(cluster: &ClusterName, machine: &'a str) -> Option<&'a str> {
    machine.strip_prefix(cluster.as_str())?.strip_prefix('-')
}

/// Whether an event is about this machine, given by its name or its member name.
fn is_about_machine(cluster: &ClusterName, event: &Event, node: &str) -> bool {
    event::machine(&event.what).is_some_and(|machine| {
        machine.as_str() == node || strip_cluster_name(cluster, machine.as_str()) == Some(node)
    })
}

fn refuse_unknown_machine(all: &[(ClusterName, Event)], node: &str) -> Result<(), CliError> {
    if all.iter().any(|(cluster, event)| is_about_machine(cluster, event, node)) {
        return Ok(());
    }
    let machines = || all.iter().filter_map(|(cluster, event)| Some((cluster, event::machine(&event.what)?)));
    let names: BTreeSet<String> = machines().map(|(_, machine)| machine.to_string()).collect();
    let members: BTreeSet<String> = machines()
        .filter_map(|(cluster, machine)| strip_cluster_name(cluster, machine.as_str()).map(str::to_owned))
        .collect();
    let members: Vec<String> = members.into_iter().collect();
    Err(suggest::explain_unknown_name_among(
        "machine with events",
        node,
        names.into_iter().collect(),
        &members,
    ))
}
