//! Records the user's requests about machines, which the next `apply` carries out.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_engine::port::Clock;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;

use crate::catch_up;
use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::state_dir;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::RequestOutput;
use crate::report::json::VERSION;

/// Warns if the machine is the only control plane. Such a machine has the only copy of the cluster's data, so it is reinstalled
/// only after another control plane has joined.
pub fn warn_if_only_control_plane(cx: &Cx<'_>, found: &RecordedMachine) {
    let RecordedMachine { cluster, overview, machine } = found;
    let is_server = |name: &MachineName| {
        let is = overview.machines.get(name);
        is.is_some_and(|is| is.role == Some(Role::ControlPlane) && is.version.is_some())
    };
    if is_server(machine) && !overview.machines.keys().any(|other| other != machine && is_server(other)) {
        cx.out.print_message(&format!(
            "{machine} is the only control plane and holds the only copy of the cluster's data. If the machine still \
             works, nix8s erases it only after another control plane has joined. If its disk is lost, `apply` \
             reinstalls the machine and stops; then run `nix8s restore {} --from newest`.",
            cluster.name
        ));
    }
}

/// Lists the machines that can be rebuilt, in the named cluster or in the only cluster.
pub fn list_members(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Vec<RecordedMachine>, CliError> {
    catch_up::ensure_state_exists(cx, cluster)?;
    let mut clusters = known_clusters::open_clusters(cx, cluster)?;
    let names: Vec<String> = clusters.iter().map(|cluster| cluster.name.to_string()).collect();
    let cluster = match (clusters.pop(), clusters.len()) {
        (Some(cluster), 0) => cluster,
        (None, _) => {
            let error = CliError::new(ErrorKind::Usage, "this computer has no state for any cluster yet");
            return Err(error.hint("Run `nix8s apply` first."));
        }
        (Some(_), _) => {
            let message = "this computer has state for several clusters: specify a cluster";
            return Err(suggest::add_known_names(CliError::new(ErrorKind::Usage, message), names));
        }
    };
    known_clusters::ensure_owned_by_project(cx, known_clusters::try_load_fleet(cx).as_ref(), &cluster)?;
    let Some(overview) = cluster.read_overview()?.map(Arc::new) else { return Ok(Vec::new()) };
    let history = state_dir::read_history(&cluster.state)?;
    let is_removed = |name: &MachineName| history.machines.get(name).is_some_and(|history| history.removed);
    let members = overview.machines.iter().filter(|(name, is)| is.role.is_some() && !is_removed(name));
    let found = members.map(|(name, _)| RecordedMachine {
        cluster: cluster.clone(),
        overview: Arc::clone(&overview),
        machine: name.clone(),
    });
    Ok(found.collect())
}

/// Returns the machine's name, or fails if the machine is not configured or was removed. Such machines are neither built nor
/// installed.
pub fn ensure_configured(found: &RecordedMachine) -> Result<&MachineName, CliError> {
    let machine = &found.machine;
    if found.overview.machines.get(machine).is_none_or(|is| is.role.is_none()) {
        return Err(explain_unconfigured(machine));
    }
    ensure_not_removed(found)
}

/// The error for a request about a machine that has left the configuration.
pub fn explain_unconfigured(machine: &MachineName) -> CliError {
    CliError::new(ErrorKind::Usage, format!("{machine} is no longer in the configuration"))
        .hint("Add the machine to the configuration again, and run `nix8s apply`.")
}

/// Returns the machine's name, or fails if the machine was removed. nix8s leaves a removed machine alone until the removal is
/// withdrawn.
pub fn ensure_not_removed(found: &RecordedMachine) -> Result<&MachineName, CliError> {
    let (machine, state) = (&found.machine, &found.cluster.state);
    if !was_removed(found)? {
        return Ok(machine);
    }
    let comes_back = state
        .exists(&layout::undelete_marker_path(machine))
        .map_err(|error| state_dir::explain_io_error(state, error))?;
    let (message, hint) = if comes_back {
        (
            format!("{machine} was removed and will be added again by the next apply"),
            "Run `nix8s apply` first.".to_owned(),
        )
    } else {
        let hint =
            format!("To add the machine again with the next `apply`, run `nix8s node undelete {machine}`.");
        (format!("{machine} was removed from its cluster"), hint)
    };
    let then = format!(
        "If `apply` reports that the machine's hardware was replaced, run `nix8s node replace {machine}`."
    );
    let remedy = if comes_back { Remedy::Apply } else { Remedy::Undelete { machine: machine.to_string() } };
    Err(CliError { remedies: vec![remedy], ..CliError::new(ErrorKind::Usage, message) }.hint(hint).hint(then))
}

fn read_history_with_requests(cx: &Cx<'_>, found: &RecordedMachine) -> Result<History, CliError> {
    let state = &found.cluster.state;
    let mut history = state_dir::read_history(state)?;
    if let Some(cluster) =
        known_clusters::try_load_fleet(cx).and_then(|mut fleet| fleet.clusters.remove(&found.cluster.name))
    {
        history = marker::add_pending_requests(&**state, &cluster, &history)
            .map_err(|error| state_dir::explain_io_error(state, error))?;
    }
    Ok(history)
}

/// Whether the configuration no longer has the machine. If the configuration cannot be read, the last observation decides.
pub fn has_left_configuration(cx: &Cx<'_>, found: &RecordedMachine) -> bool {
    match known_clusters::try_load_fleet(cx).and_then(|mut fleet| fleet.clusters.remove(&found.cluster.name))
    {
        Some(cluster) => !cluster.machines.contains_key(&found.machine),
        None => found.overview.machines.get(&found.machine).is_none_or(|is| is.role.is_none()),
    }
}

/// Whether a request to remove or replace the machine is waiting for `apply`.
pub fn is_removal_pending(cx: &Cx<'_>, found: &RecordedMachine) -> Result<bool, CliError> {
    let (machine, state) = (&found.machine, &found.cluster.state);
    // While the configuration has an error, the history lacks the requests that are only markers so far.
    let is_marked = state
        .exists(&layout::delete_marker_path(machine))
        .map_err(|error| state_dir::explain_io_error(state, error))?;
    let history = read_history_with_requests(cx, found)?;
    Ok(history.machines.get(machine).map_or(is_marked, |known| !known.removed && (known.delete || is_marked)))
}

/// Fails unless this computer has a request to reinstall the machine. Such requests are not shared, so another computer may have one.
pub fn ensure_reinstall_is_requested(cx: &Cx<'_>, found: &RecordedMachine) -> Result<(), CliError> {
    let (machine, history) = (&found.machine, read_history_with_requests(cx, found)?);
    if history.machines.get(machine).is_some_and(|known| known.reinstall.is_some()) {
        return Ok(());
    }
    Err(CliError::new(
        ErrorKind::NotKnownYet,
        format!("this computer has no request to reinstall {machine}, so nothing was cancelled"),
    )
    .hint("A request stays on the computer where `nix8s node reinstall` was run. Cancel the request there. If the disk is already erased, `nix8s apply` finishes the reinstallation."))
}

/// Whether a machine was removed from its cluster at the user's request.
pub fn was_removed(found: &RecordedMachine) -> Result<bool, CliError> {
    let history = state_dir::read_history(&found.cluster.state)?;
    Ok(history.machines.get(&found.machine).is_some_and(|history| history.removed))
}

/// Records the user's requests as events. If an `apply` or a `run` holds the lock, that process records the requests before its
/// next observation.
pub fn submit_requests(
    cx: &Cx<'_>,
    found: &RecordedMachine,
    command: &str,
    whats: Vec<What>,
) -> Result<(), CliError> {
    catch_up::share_request(cx, &found.cluster.name, || record_requests(cx, found, command, whats))
}

fn record_requests(
    cx: &Cx<'_>,
    found: &RecordedMachine,
    command: &str,
    whats: Vec<What>,
) -> Result<(), CliError> {
    let Some(state) = state_dir::try_open_locked(cx, &found.cluster.name, command)? else {
        // Enough digits for names that sort by time until the year 2286.
        let name = format!("{:020}-{}", Timestamp::now().as_nanosecond(), std::process::id());
        let state = &found.cluster.state;
        return marker::record_request(&**state, &name, &whats)
            .map_err(|error| state_dir::explain_io_error(state, error));
    };
    // A user's request is later than all recorded events, whatever the simulated clock shows.
    record_events(&state, found.overview.at, command, whats)?;
    state_dir::print_warnings(cx, &state);
    Ok(())
}

/// Records events in the state of a cluster whose lock this process holds.
pub fn record_events(
    state: &Arc<StateDir>,
    at: Timestamp,
    command: &str,
    whats: Vec<What>,
) -> Result<(), CliError> {
    Journal::open(Arc::clone(state) as Arc<dyn Store>, Arc::new(FixedClock(at)), command.replace(' ', "-"))
        .and_then(|mut journal| journal.record(whats))
        .map_err(|error| state_dir::explain_io_error(state, error))
}

/// A clock that always returns the same time, such as the time of the last event.
pub struct FixedClock(pub Timestamp);

#[async_trait]
impl Clock for FixedClock {
    fn now(&self) -> Timestamp {
        self.0
    }

    async fn sleep(&self, _duration: Duration) {}
}

/// Prints what was recorded.
pub fn print_request(cx: &Cx<'_>, found: &RecordedMachine, kind: &str, text: &str) {
    match cx.out.format {
        Format::Json => cx.out.print_json(&RequestOutput {
            version: VERSION,
            cluster: &found.cluster.name,
            machine: &found.machine,
            done: kind,
        }),
        Format::Text if cx.out.detail == Detail::Quiet => {}
        Format::Text => cx.out.print_data(&format!("{} {text}.\n", cx.out.paint.bold(&found.machine))),
    }
}
