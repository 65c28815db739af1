//! Pauses a machine by draining its node, ends the pause, and takes a machine without power out of service.

use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;
use nix8s_engine::execute;
use nix8s_engine::execute::PauseError;
use nix8s_engine::observe::inspect_machine;
use nix8s_engine::port::KubeError;
use nix8s_engine::state::overview;
use nix8s_engine::world::API_REQUEST_TIMEOUT;
use nix8s_engine::world::World;

use super::requests::cancel_requests;
use super::requests::open_requests;
use crate::catch_up;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::known_clusters::RecordedMachine;
use crate::context::project::ConfiguredMachine;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Cordons and drains a machine. Returns a note about its pods, and the nodes of the cluster afterwards.
pub fn drain_machine(
    cx: &Cx<'_>,
    found: &ConfiguredMachine,
    timeout: Duration,
) -> Result<(Option<String>, Option<ObservedApi>), CliError> {
    let name = &found.machine.name;
    super::refusal::ensure_no_procedure_is_unfinished(cx, &found.cluster)?;
    let (drained, api) = run_in_world(cx, found, async |world| {
        let held = |why: &str| cx.out.print_message(&format!("{name}: {why}"));
        match execute::pause_node(world, name, timeout, held).await {
            Err(failure @ PauseError::Cordon(_)) => Err(explain_failed_drain(name, failure)),
            drained => {
                Ok((drained, world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.inspect()).await.ok()))
            }
        }
    })?;
    update_request(cx, name, |found| open_requests(cx, found, "node drain", &Work::Pause));
    Ok((drained.map_err(|failure| explain_failed_drain(name, failure))?, api))
}

/// Lets a paused machine accept pods again.
pub fn uncordon_machine(cx: &Cx<'_>, found: &ConfiguredMachine) -> Result<(), CliError> {
    let name = &found.machine.name;
    run_in_world(cx, found, async |world| {
        let done = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.set_paused(name, false)).await;
        done.map_err(|error| explain_api_error(name, "could not be uncordoned", &error))
    })?;
    update_request(cx, name, |found| cancel_requests(cx, found, RequestKind::Pause).map(drop));
    Ok(())
}

/// Taints the Node of a machine that the user knows to be off. Refuses if anything shows that the machine runs.
pub fn mark_out_of_service(cx: &Cx<'_>, found: &ConfiguredMachine) -> Result<(), CliError> {
    let name = &found.machine.name;
    super::refusal::ensure_no_procedure_is_unfinished(cx, &found.cluster)?;
    run_in_world(cx, found, async |world| {
        let refuse =
            |why: &str| CliError::new(ErrorKind::MachineFailed, format!("{name} stays in service: {why}"));
        let api = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.inspect()).await;
        match api.map_err(|error| explain_api_error(name, "could not be looked up", &error))?.nodes.get(name)
        {
            None => return Err(refuse("the machine has no Node")),
            Some(node) if node.ready => {
                let hint = "Kubernetes needs about a minute to notice that a machine is off. To empty a running machine, use `nix8s node drain`.";
                return Err(refuse("its Node is Ready").hint(hint));
            }
            Some(_) => {}
        }
        if !matches!(
            inspect_machine(world, name).await.reach,
            SshReachability::Refused | SshReachability::TimedOut
        ) {
            return Err(refuse("a machine answers at its address").hint("Switch the machine off first."));
        }
        let marked = execute::mark_out_of_service(world, name).await;
        marked.map(drop).map_err(|failure| refuse(&failure.message))
    })
}

/// Records whether a machine is paused, for `nix8s status`. Does nothing if another process holds the lock, because that process
/// soon observes the machines anyway.
pub fn record_paused(cx: &Cx<'_>, found: &ConfiguredMachine, is_paused: bool) -> Result<(), CliError> {
    let Some(state) = state_dir::try_open_locked(cx, &found.cluster.name, "node")? else { return Ok(()) };
    overview::set_paused(&*state, &found.machine.name, is_paused)
        .map_err(|error| state_dir::explain_io_error(&state, error))
}

/// The Node has changed already, so a failure to record that only causes a warning.
fn update_request(
    cx: &Cx<'_>,
    name: &MachineName,
    update: impl FnOnce(&[RecordedMachine]) -> Result<(), CliError>,
) {
    if let Err(error) = catch_up::find_machine(cx, name.as_str()).and_then(|found| update(&[found])) {
        cx.out.print_warning(&format!(
            "only the Node {name} has this change, so a restore may undo it: {error}"
        ));
    }
}

/// Runs `work` on a cluster. A real cluster is not locked, because only a Node object changes, as with kubectl.
fn run_in_world<T>(
    cx: &Cx<'_>,
    found: &ConfiguredMachine,
    work: impl AsyncFnOnce(&World) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut open = OpenCluster::open(cx, &found.cluster)?;
    open.import_unknown_machines()?;
    if cx.global.simulate {
        open = OpenCluster::lock(cx, &found.cluster, "node")?;
    }
    open.change(async |world| work(world).await)
}

/// The error of an incomplete drain, which says whether the machine is cordoned.
fn explain_failed_drain(name: &MachineName, failure: PauseError) -> CliError {
    let (Failure { message, hint, .. }, state) = match failure {
        PauseError::Cordon(failure) => {
            (failure, format!("No pod was evicted. To retry, run `nix8s node drain {name}`."))
        }
        PauseError::Drain(failure) => (
            failure,
            format!(
                "The node stays cordoned. To continue, run `nix8s node drain {name}`, with --timeout for \
                 more time. To cancel, run `nix8s node drain {name} --cancel`."
            ),
        ),
    };
    let error = CliError::new(ErrorKind::MachineFailed, format!("{name} could not be drained: {message}"));
    let error = hint.into_iter().fold(error, |error, hint| error.hint(format!("{hint}.")));
    error.hint(state)
}

fn explain_api_error(name: &MachineName, what: &str, error: &KubeError) -> CliError {
    CliError::new(ErrorKind::MachineFailed, format!("{name} {what}: {error}"))
}

/// Returns a warning if etcd would lose its quorum, and the API would be unavailable, while this machine is switched off.
pub fn predict_api_outage(api: &ObservedApi, name: &MachineName) -> Option<String> {
    if !api.nodes.get(name)?.control_plane {
        return None;
    }
    let all = api.nodes.values().filter(|node| node.control_plane).count();
    let others = api.nodes.iter().filter(|(other, node)| *other != name && node.control_plane && node.ready);
    let others = others.count();
    (others * 2 <= all).then(|| {
        format!(
            "While {name} is powered off, the API is unavailable: {others} of {all} control planes are not enough for an etcd quorum."
        )
    })
}
