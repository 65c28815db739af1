//! Records the user's requests about machines, which the next `apply` carries out.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::request::Request;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;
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
use crate::error::Exit;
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
    let machine = &found.machine;
    if !was_removed(found)? {
        return Ok(machine);
    }
    let error = CliError::new(ErrorKind::Usage, format!("{machine} was removed from its cluster"))
        .hint(format!("To add the machine again with the next `apply`, run `nix8s node undelete {machine}`."))
        .hint(format!(
            "If `apply` reports that the machine's hardware was replaced, run `nix8s node replace {machine}`."
        ));
    Err(CliError { remedies: vec![Remedy::Undelete { machine: machine.to_string() }], ..error })
}

fn read_history_with_requests(found: &RecordedMachine) -> Result<History, CliError> {
    let state = &found.cluster.state;
    marker::preview_submissions(&**state, None, state_dir::read_history(state)?)
        .map_err(|error| state_dir::explain_io_error(state, error))
}

/// Whether the configuration no longer has the machine. If the configuration cannot be read, the last observation decides.
pub fn has_left_configuration(cx: &Cx<'_>, found: &RecordedMachine) -> bool {
    match known_clusters::try_load_fleet(cx).and_then(|mut fleet| fleet.clusters.remove(&found.cluster.name))
    {
        Some(cluster) => !cluster.machines.contains_key(&found.machine),
        None => found.overview.machines.get(&found.machine).is_none_or(|is| is.role.is_none()),
    }
}

/// Requests the same work for some machines of one cluster. Fails if an open request of any computer rules the work out.
pub fn open_requests(
    cx: &Cx<'_>,
    found: &[RecordedMachine],
    command: &str,
    work: &Work,
) -> Result<(), CliError> {
    let Some(first) = found.first() else { return Ok(()) };
    catch_up::share_request(cx, &first.cluster.name, || {
        let history = read_history_with_requests(first)?;
        for known in found.iter().filter_map(|found| history.machines.get(&found.machine)) {
            if let Some(other) = work.kind().row().yields_to.iter().find_map(|kind| known.find_request(*kind))
            {
                return Err(explain_conflict(work.kind(), other));
            }
        }
        // The import may have shown that another computer has removed a machine.
        if let [only] = found {
            ensure_not_removed(only)?;
        }
        // A repeated removal keeps its id, so that a cancellation which is still on its way applies to it.
        let is_new = |found: &&RecordedMachine| {
            history
                .machines
                .get(&found.machine)
                .and_then(|known| known.find_request(RequestKind::Remove))
                .is_none_or(|open| open.work != *work)
        };
        let events =
            found.iter().filter(is_new).map(|found| What::for_request(found.machine.clone(), work.clone()));
        record_requests(cx, first, command, events.collect())
    })
}

fn explain_conflict(kind: RequestKind, other: &Request) -> CliError {
    let message = format!(
        "the {} of {} was not recorded, because {} has requested the machine's {}",
        kind.row().noun,
        other.subject.machine,
        other.describe_author(),
        other.work.kind().row().noun
    );
    let remedy = Remedy::CancelRequest { command: other.format_command() };
    let error =
        CliError::new(ErrorKind::Usage, message).hint(format!("Cancel that request first: {remedy}."));
    CliError { remedies: vec![remedy], ..error }
}

/// Cancels the open requests of this kind, whichever computer has made them. Returns the machines that had such a request.
pub fn cancel_requests<'f>(
    cx: &Cx<'_>,
    found: &'f [RecordedMachine],
    kind: RequestKind,
) -> Result<Vec<&'f RecordedMachine>, CliError> {
    let mut cancelled = Vec::new();
    for group in found.chunk_by(|one, other| one.cluster.name == other.cluster.name) {
        let is_reachable = catch_up::exchange_requests(cx, &group[0].cluster.name)?;
        let history = read_history_with_requests(&group[0])?;
        let has_request = |found: &&RecordedMachine| {
            history
                .machines
                .get(&found.machine)
                .is_some_and(|known| known.requests.iter().any(|request| request.work.kind() == kind))
        };
        let open: Vec<_> = group.iter().filter(has_request).collect();
        let Some(first) = open.first() else { continue };
        let events = open.iter().map(|found| What::for_cancellation(found.machine.clone(), kind));
        record_requests(cx, first, "cancel", events.collect())?;
        let is_shared = is_reachable && catch_up::exchange_requests(cx, &first.cluster.name)?;
        if !is_shared {
            cx.out.print_warning("the cancellation is saved only on this computer. Until the next `apply` here, another computer may still carry the request out");
        } else if first.cluster.state.list(layout::REQUESTS).is_ok_and(|files| !files.is_empty()) {
            cx.out.print_message("Another nix8s is running here. The cancellation is only on this computer until that process observes the cluster again, or ends.");
        }
        cancelled.extend(open);
    }
    Ok(cancelled)
}

/// Cancels like [`cancel_requests`], prints the result, and fails if there was nothing to cancel.
pub fn cancel_and_print(cx: &Cx<'_>, found: &[RecordedMachine], kind: RequestKind) -> Result<Exit, CliError> {
    let (cancelled, noun) = (cancel_requests(cx, found, kind)?, kind.row().noun);
    if cancelled.is_empty() {
        if let [only] = found {
            ensure_not_removed(only)?;
        }
        let machines = List::new(found.iter().map(|found| &found.machine));
        let message =
            format!("this computer knows of no pending {noun} of {machines}, so nothing was cancelled");
        let hint = "`nix8s status` lists the open requests. The requests of other computers are visible only while a control plane answers.";
        return Err(CliError::new(ErrorKind::NotKnownYet, message).hint(hint));
    }
    cancelled
        .iter()
        .for_each(|found| print_request(cx, found, "kept", &format!("no longer has a pending {noun}")));
    Ok(Exit::Done)
}

/// Whether a machine was removed from its cluster at the user's request.
pub fn was_removed(found: &RecordedMachine) -> Result<bool, CliError> {
    Ok(read_history_with_requests(found)?.is_removed(&found.machine))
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
        return marker::record_request(&**state, &name, &name_author(cx), &whats)
            .map_err(|error| state_dir::explain_io_error(state, error));
    };
    // A user's request is later than all recorded events, whatever the simulated clock shows.
    let at = if cx.global.simulate { found.overview.at } else { Timestamp::now() };
    record_events(cx, &state, at, command, whats)?;
    state_dir::print_warnings(cx, &state);
    Ok(())
}

/// Records events in the state of a cluster whose lock this process holds.
pub fn record_events(
    cx: &Cx<'_>,
    state: &Arc<StateDir>,
    at: Timestamp,
    command: &str,
    whats: Vec<What>,
) -> Result<(), CliError> {
    Journal::open(Arc::clone(state) as Arc<dyn Store>, Arc::new(FixedClock(at)), command.replace(' ', "-"))
        .and_then(|mut journal| {
            marker::record_submissions(&**state, None, &mut journal)?;
            journal.record_as(&name_author(cx), whats)
        })
        .map_err(|error| state_dir::explain_io_error(state, error))
}

/// The author of this command's requests. A simulation prints the same output on every computer.
fn name_author(cx: &Cx<'_>) -> String {
    if cx.global.simulate {
        return "user@simulation".to_owned();
    }
    let user = std::env::var("USER").unwrap_or_else(|_| rustix::process::getuid().as_raw().to_string());
    format!("{user}@{}", rustix::system::uname().nodename().to_string_lossy())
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
