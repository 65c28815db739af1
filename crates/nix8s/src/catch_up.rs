//! Brings this computer's state directory up to date with the cluster, so that a clone and an age key are enough for every command.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::selector::is_selector;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::world::World;

use crate::backups;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::owner;
use crate::context::project;
use crate::context::state_dir;
use crate::context::vm_records;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The control planes that a command may ask about the cluster.
pub fn list_control_planes(world: &World) -> Result<Vec<&Machine>, CliError> {
    world.list_current_control_planes().map_err(|error| {
        CliError::new(ErrorKind::State, format!("could not read the history of {}", world.cluster.name))
            .because(error)
    })
}

/// Prepares the locked state for `apply` or `run`. If nothing but backups is left of a cluster, this records the backups, so that the
/// plan offers a restore instead of an empty cluster.
pub fn prepare_run(cx: &Cx<'_>, cluster: &Arc<Cluster>, state: &Arc<StateDir>) -> Result<(), CliError> {
    let open = OpenCluster::new(cx, cluster, state);
    open.import_unknown_machines()?;
    if !cluster.backup.is_on || !open.may_be_installed() {
        return Ok(());
    }
    let history = state_dir::read_history(state)?;
    if history.has_had_data || history.initialized.is_some() || open.has_file(layout::KUBECONFIG) {
        return Ok(());
    }
    let (found, errors) = backups::list_backups(cx, cluster)?;
    let Some(newest) = found.into_iter().next() else {
        return errors.into_iter().next().map_or(Ok(()), |error| {
            let message = format!(
                "could not check for backups of {} before creating an empty cluster: {}",
                cluster.name, error.message
            );
            Err(CliError { message, ..error }
                .hint("If the destination does not exist yet, remove `backup` until the cluster is running."))
        });
    };
    open.record_found_backup(newest.name)
}

/// Observes a running cluster that this computer has never observed.
pub fn ensure_observed(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(), CliError> {
    let open = OpenCluster::open(cx, cluster)?;
    if open.has_file(layout::OVERVIEW) {
        return Ok(());
    }
    open.import_unknown_machines()?;
    observe_cluster(cx, cluster, &open)
}

fn observe_cluster(cx: &Cx<'_>, cluster: &Arc<Cluster>, open: &OpenCluster<'_>) -> Result<(), CliError> {
    let has_members =
        open.has_file(layout::SHARED_RECORD) && !state_dir::read_history(&open.state)?.machines.is_empty();
    if !has_members && !open.has_file(layout::KUBECONFIG) {
        return Ok(());
    }
    let Some(locked) = OpenCluster::try_lock(cx, cluster, "status")? else { return Ok(()) };
    cx.out.print_message(&format!("Reading the state of {} from its machines.", cluster.name));
    locked.record_overview()
}

/// Calls [`ensure_observed`] for the named cluster, or for all clusters if this computer has observed no cluster of the project.
pub fn ensure_state_exists(cx: &Cx<'_>, name: Option<&str>) -> Result<(), CliError> {
    let recorded = known_clusters::open_clusters(cx, None).unwrap_or_default();
    let is_other_project =
        |state: &StateDir| matches!(owner::read_owner(cx, state), Ok(owner::Owner::Other(_)));
    let mut observed = recorded.iter().filter(|cluster| cluster.state.root().join(layout::OVERVIEW).exists());
    if observed.any(|cluster| {
        name.map_or_else(|| !is_other_project(&cluster.state), |name| cluster.name.as_str() == name)
    }) {
        return Ok(());
    }
    let clusters =
        known_clusters::try_load_fleet(cx).into_iter().flat_map(|fleet| fleet.clusters.into_values());
    clusters
        .filter(|cluster| name.is_none_or(|name| cluster.name.as_str() == name))
        .try_for_each(|cluster| ensure_observed(cx, &cluster))
}

/// Finds a machine in the state, also if another computer has installed the machine.
pub fn find_machine(cx: &Cx<'_>, name: &str) -> Result<RecordedMachine, CliError> {
    if is_selector(name) {
        return find_machine(
            cx,
            project::find_machine(&project::load_fleet(cx)?, name)?.machine.name.as_str(),
        );
    }
    known_clusters::find_machine(cx, name).or_else(|_| {
        ensure_state_exists(cx, None)?;
        for found in
            known_clusters::try_load_fleet(cx).iter().flat_map(|fleet| project::match_machines(fleet, name))
        {
            let open = OpenCluster::open(cx, &found.cluster)?;
            open.import_unknown_machines()?;
            if known_clusters::find_machine(cx, name).is_ok() {
                break;
            }
            if state_dir::read_history(&open.state)?.machines.contains_key(&found.machine.name)
                || !open.has_file(layout::OVERVIEW)
            {
                observe_cluster(cx, &found.cluster, &open)?;
            }
        }
        known_clusters::find_machine(cx, name)
    })
}

/// Like [`find_machine`], for the full names of machines in one cluster. Reads the cluster's state once, and not for each machine.
pub fn find_machines(cx: &Cx<'_>, names: &[&str]) -> Result<Vec<RecordedMachine>, CliError> {
    let mut found: Vec<RecordedMachine> = Vec::new();
    for name in names {
        let neighbour = found.last().and_then(|last| {
            let machine = name
                .parse()
                .ok()
                .filter(|machine| last.overview.machines.contains_key::<MachineName>(machine))?;
            Some(RecordedMachine {
                cluster: last.cluster.clone(),
                overview: Arc::clone(&last.overview),
                machine,
            })
        });
        found.push(neighbour.map_or_else(|| find_machine(cx, name), Ok)?);
    }
    Ok(found)
}

/// Imports the latest shared record, runs `request`, and publishes the updated record at once.
pub fn share_request<T>(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    request: impl FnOnce() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let cluster = load_cluster(cx, cluster);
    let exchange = || cluster.as_ref().map_or(Ok(false), |cluster| exchange_record(cx, cluster));
    let is_reachable = exchange()?;
    let result = request()?;
    if !(is_reachable && exchange()?) {
        cx.out.print_message("This request is saved only on this computer, so run the next `apply` here.");
    }
    Ok(result)
}

/// Exchanges the requests with other computers. Returns whether the configuration could be read and a control plane has answered.
pub fn exchange_requests(cx: &Cx<'_>, cluster: &ClusterName) -> Result<bool, CliError> {
    load_cluster(cx, cluster).map_or(Ok(false), |cluster| exchange_record(cx, &cluster))
}

fn load_cluster(cx: &Cx<'_>, name: &ClusterName) -> Option<Arc<Cluster>> {
    vm_records::add_vm_addresses(cx, known_clusters::try_load_fleet(cx)?).clusters.remove(name)
}

/// Exchanges the shared record with the control planes. Returns whether they have the record now, or will get it from the process
/// that holds the lock.
fn exchange_record(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<bool, CliError> {
    OpenCluster::try_lock(cx, cluster, "node")?.map_or(Ok(true), |locked| locked.publish_record())
}
