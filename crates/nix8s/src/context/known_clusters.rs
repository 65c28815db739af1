//! The clusters in the state directory: reading commands use them without the configuration.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::layout;
use nix8s_engine::state::lock::describe_current_holder;
use nix8s_engine::state::newest_events::NewestEvents;
use nix8s_engine::state::overview;
use nix8s_engine::state::overview::Overview;

use crate::context::Cx;
use crate::context::owner;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::words;

/// How many runs an HTML report covers: four days of hourly backups.
const RECENT_RUNS: usize = 100;

/// The most events that are read for the recent runs. A limit is needed because a run of `nix8s run` lasts as long as anything is
/// blocked. The installation of 4,500 machines has fewer events.
const RECENT_EVENTS_MAX: usize = 100_000;

/// A cluster with recorded state.
#[derive(Clone)]
pub struct RecordedCluster {
    pub name: ClusterName,
    /// Its state, open for reading.
    pub state: Arc<StateDir>,
}

impl RecordedCluster {
    /// The last observation of the cluster.
    pub fn read_overview(&self) -> Result<Option<Overview>, CliError> {
        overview::read(&*self.state).map_err(|error| state_dir::explain_io_error(&self.state, error))
    }

    /// The events of the newest runs, oldest first.
    pub fn read_recent_events(&self) -> Result<Vec<Event>, CliError> {
        let unreadable = |error| state_dir::explain_io_error(&self.state, error);
        let (mut events, mut runs) = (Vec::new(), 0);
        for event in NewestEvents::open(&self.state).map_err(unreadable)?.take(RECENT_EVENTS_MAX) {
            let event = event.map_err(unreadable)?;
            runs += usize::from(matches!(event.what, What::RunStarted { .. }));
            events.push(event);
            if runs == RECENT_RUNS {
                break;
            }
        }
        events.reverse();
        Ok(events)
    }

    /// Whether a process holds the cluster's lock now.
    pub fn is_locked(&self) -> bool {
        // Only for the text output: unknown counts as no.
        describe_current_holder(&self.state.root().join(layout::LOCK)).is_ok_and(|holder| holder.is_some())
    }
}

/// The named cluster, or every cluster that has state.
pub fn open_clusters(cx: &Cx<'_>, name: Option<&str>) -> Result<Vec<RecordedCluster>, CliError> {
    let names = list_recorded_names(cx)?;
    let chosen: Vec<ClusterName> = match name {
        None => names,
        Some(name) => match names.iter().find(|known| known.as_str() == name) {
            Some(known) => vec![known.clone()],
            None if list_configured_names(cx).contains(name) => {
                let begins = "Run `nix8s apply` first.";
                return Err(CliError::new(
                    ErrorKind::Usage,
                    format!("this computer has no state for {name} yet"),
                )
                .hint(begins));
            }
            None => {
                let known = names.iter().map(ToString::to_string).collect();
                let error = suggest::explain_unknown_name("cluster", name, known);
                return Err(error.hint("A cluster has state only after its first `apply`."));
            }
        },
    };
    chosen
        .into_iter()
        .map(|name| state_dir::open_to_read(cx, &name).map(|state| RecordedCluster { name, state }))
        .collect()
}

/// The configuration, if it can be read.
pub fn try_load_fleet(cx: &Cx<'_>) -> Option<Fleet> {
    sources::load_configuration(cx).ok()?.fleet.clone()
}

/// The names of the configured clusters, if the configuration can be read.
pub fn list_configured_names(cx: &Cx<'_>) -> BTreeSet<String> {
    try_load_fleet(cx)
        .into_iter()
        .flat_map(|fleet| fleet.clusters.into_keys())
        .map(|name| name.to_string())
        .collect()
}

/// The names of the clusters that have state: simulated state with `--simulate`, otherwise real state.
fn list_recorded_names(cx: &Cx<'_>) -> Result<Vec<ClusterName>, CliError> {
    let base = state_dir::find_state_base(cx.global)?;
    let failed =
        |error| CliError::new(ErrorKind::File, format!("could not read {}", base.display())).because(error);
    let entries = match std::fs::read_dir(&base) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed(error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let Ok(directory) = entry.map_err(failed)?.file_name().into_string() else { continue };
        let name = match (state_dir::choose_state_kind(cx.global), directory.strip_suffix(".sim")) {
            (StateKind::Simulated, name) => name,
            (StateKind::Real, None) => Some(directory.as_str()),
            (StateKind::Real, Some(_)) => None,
        };
        names.extend(name.and_then(|name| name.parse().ok()));
    }
    names.sort();
    Ok(names)
}

/// Prints a message when there is nothing to show.
pub fn print_no_state(cx: &Cx<'_>) {
    // Clusters whose state was imported from another tool have events, but no observation.
    let begun =
        |cluster: &RecordedCluster| NewestEvents::open(&cluster.state).is_ok_and(|log| log.end.seq > 0);
    let unseen = open_clusters(cx, None).unwrap_or_default().into_iter().filter(begun);
    let unseen: Vec<String> = unseen.map(|cluster| cluster.name.to_string()).collect();
    if open_clusters(cx, None)
        .unwrap_or_default()
        .iter()
        .any(|it| it.state.exists(layout::OVERVIEW).unwrap_or(false))
    {
        // The state could not be read, which has been reported.
        return;
    }
    if !unseen.is_empty() {
        let who = words::format_sentence_list(&unseen);
        let have = if unseen.len() == 1 { "has" } else { "have" };
        return cx.out.print_message(&format!("{who} {have} not been checked yet: run `nix8s apply`."));
    }
    cx.out.print_message("There is no state yet: run `nix8s apply` first.");
    if !cx.global.simulate {
        cx.out.print_message("For simulated clusters, add --simulate.");
    }
}

/// A machine with recorded state.
pub struct RecordedMachine {
    pub cluster: RecordedCluster,
    /// The last observation of the cluster.
    pub overview: Arc<Overview>,
    pub machine: MachineName,
}

/// Refuses the state of another project if the current project has a cluster with the same name.
pub fn ensure_owned_by_project(
    cx: &Cx<'_>,
    fleet: Option<&Fleet>,
    remembered: &RecordedCluster,
) -> Result<(), CliError> {
    match fleet.and_then(|fleet| fleet.clusters.get(&remembered.name)) {
        Some(cluster) => owner::check_recorded_ownership(cx, cluster, &remembered.state),
        None => Ok(()),
    }
}

/// Finds the recorded machine with this name, or the only machine with this member name. Fails for a configured machine that has
/// no recorded state yet.
pub fn find_machine(cx: &Cx<'_>, name: &str) -> Result<RecordedMachine, CliError> {
    let fleet = try_load_fleet(cx);
    let meant = fleet.as_ref().map(|fleet| project::match_machines(fleet, name)).unwrap_or_default();
    let (mut found, mut known, mut members) = (Vec::new(), Vec::new(), Vec::new());
    for cluster in open_clusters(cx, None)? {
        let Some(overview) = cluster.read_overview()? else { continue };
        let by_member = format!("{}-{name}", cluster.name);
        let is_it = |machine: &&MachineName| {
            machine.as_str() == name
                || machine.as_str() == by_member
                || meant.iter().any(|it| it.cluster.name == cluster.name && it.machine.name == **machine)
        };
        known.extend(overview.machines.keys().map(ToString::to_string));
        let prefix = format!("{}-", cluster.name);
        let member = |machine: &MachineName| machine.as_str().strip_prefix(&prefix).map(str::to_owned);
        members.extend(overview.machines.keys().filter_map(member));
        if let Some(machine) = overview.machines.keys().find(is_it).cloned() {
            found.push(RecordedMachine { cluster, overview: Arc::new(overview), machine });
        }
    }
    // Machines of other projects are used only if the current project has no machine with the name.
    let is_here = |found: &RecordedMachine| {
        fleet.as_ref().is_some_and(|fleet| fleet.clusters.contains_key(&found.cluster.name))
    };
    if !meant.is_empty() || found.iter().any(is_here) {
        found.retain(is_here);
    }
    let all: BTreeSet<&MachineName> =
        found.iter().map(|found| &found.machine).chain(meant.iter().map(|it| &it.machine.name)).collect();
    if all.len() > 1 || found.len() > 1 {
        return Err(project::explain_ambiguous_name(name, all.into_iter()));
    }
    match found.pop() {
        Some(found) => {
            ensure_owned_by_project(cx, fleet.as_ref(), &found.cluster)?;
            Ok(found)
        }
        None if !meant.is_empty() => {
            let message = format!("{name} is configured, but this computer has no state for the machine yet");
            let hint = "Run `nix8s apply` to install the machine, or to detect an installation made from another computer.";
            Err(CliError::new(ErrorKind::Usage, message).hint(hint))
        }
        None => Err(suggest::explain_unknown_name_among("machine", name, known, &members)),
    }
}

/// The last observation of the named cluster, or of all clusters.
pub fn read_overviews(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Vec<Overview>, CliError> {
    let mut overviews = Vec::new();
    for cluster in open_clusters(cx, cluster)? {
        overviews.extend(cluster.read_overview()?);
        state_dir::print_warnings(cx, &cluster.state);
    }
    Ok(overviews)
}
