//! Brings this computer's state directory up to date with the cluster, so that a clone and an age key are enough for every command.

use std::io;
use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::event::What;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Machine;
use nix8s_core::selector::is_selector;
use nix8s_engine::converge;
use nix8s_engine::port::Store;
use nix8s_engine::progress::Progress;
use nix8s_engine::sharing;
use nix8s_engine::sharing::Direction;
use nix8s_engine::sharing::Sharing;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;
use nix8s_engine::world::World;

use crate::backups;
use crate::context::Cx;
use crate::context::environment;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::owner;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::context::vault;
use crate::context::vm_records;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::escape_controls;

fn open_journal(world: &World) -> io::Result<Journal> {
    Journal::open(Arc::clone(&world.ports.store), Arc::clone(&world.ports.clock), world.run.clone())
}

fn has_file(state: &StateDir, name: &str) -> bool {
    state.root().join(name).exists()
}

/// Whether the cluster may have been installed. A cluster without secrets has never been installed, so its machines need not be
/// asked.
fn may_be_installed(cx: &Cx<'_>, cluster: &Arc<Cluster>, state: &StateDir) -> bool {
    if cx.global.simulate {
        has_file(state, layout::WORLD)
    } else {
        vault::open_vault(cx, cluster).is_ok_and(|vault| vault.exists())
    }
}

/// Opens the machines for reading, and the locked state for writing. Must be called inside the runtime.
fn open_for_import(cx: &Cx<'_>, cluster: &Arc<Cluster>, state: &Arc<StateDir>) -> Result<World, CliError> {
    let mut world = environment::open_read_only(cx, cluster, state, Approval::default())?;
    world.ports.store = Arc::clone(state) as Arc<dyn Store>;
    Ok(world)
}

/// Imports the shared record and a kubeconfig if the configuration has machines that this computer has never seen installed. That must
/// happen before the flake is generated, which needs each machine's `stateVersion`. Later changes arrive with every observation.
pub fn import_unknown_machines(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
) -> Result<(), CliError> {
    let history = state_dir::read_history(state)?;
    let is_known = |name| {
        history.machines.get(name).is_some_and(|machine| machine.provisioned.is_some() || machine.removed)
    };
    if cluster.machines.values().all(|machine| machine.skip || is_known(&machine.name)) {
        return Ok(());
    }
    import_latest_record(cx, cluster, state)
}

/// Imports the shared record, for commands that act on the history without observing the cluster first.
pub fn import_latest_record(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
) -> Result<(), CliError> {
    if !may_be_installed(cx, cluster, state) {
        return Ok(());
    }
    let history = state_dir::read_history(state)?;
    let explain = |error| state_dir::explain_io_error(state, error);
    environment::build_runtime(cx.global)?.block_on(async {
        let world = environment::open_read_only(cx, cluster, state, Approval::default())?;
        let is_new = history.runs == 0 && !has_file(state, layout::KUBECONFIG);
        let find_kubeconfig = async { if is_new { converge::find_kubeconfig(&world).await } else { None } };
        let (copies, kubeconfig) =
            tokio::join!(sharing::fetch_existing_copies(&world, &history), find_kubeconfig);
        let known = open_journal(&world)
            .and_then(|journal| Sharing::open(&world, &journal, Direction::Import))
            .map_err(explain)?;
        if !known.differs_from(&copies) && kubeconfig.is_none() {
            return Ok(());
        }
        // Another process that has the lock imports the record itself.
        let locked = if state.is_locked() {
            Some(Arc::clone(state))
        } else {
            state_dir::try_open_locked(cx, &cluster.name, "plan")?
        };
        let Some(locked) = locked else { return Ok(()) };
        let mut world = open_for_import(cx, cluster, &locked)?;
        let import = async {
            kubeconfig.map_or(Ok(()), |text| locked.write(layout::KUBECONFIG, text.as_bytes()))?;
            let mut journal = open_journal(&world)?;
            Sharing::open(&world, &journal, Direction::Import)?
                .exchange(&mut world, &mut journal, copies)
                .await
        };
        import.await.map(drop).map_err(explain)
    })
}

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
    import_unknown_machines(cx, cluster, state)?;
    if !cluster.backup.is_on || !may_be_installed(cx, cluster, state) {
        return Ok(());
    }
    let history = state_dir::read_history(state)?;
    if history.has_had_data || history.initialized.is_some() || has_file(state, layout::KUBECONFIG) {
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
    environment::build_runtime(cx.global)?.block_on(async {
        let world = open_for_import(cx, cluster, state)?;
        let recorded = open_journal(&world).and_then(|mut journal| {
            let is_destroyed = Sharing::open(&world, &journal, Direction::Import)?.follows_destroy();
            journal.record((!is_destroyed).then_some(What::BackupFound { name: newest.name }))
        });
        recorded.map_err(|error| state_dir::explain_io_error(state, error))
    })
}

fn warn(cx: &Cx<'_>, text: &str) {
    cx.out.print_message(&format!("{} {}", cx.out.paint_err.yellow("warning:"), escape_controls(text)));
}

/// Observes a running cluster that this computer has never observed.
pub fn ensure_observed(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(), CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    if has_file(&state, layout::OVERVIEW) {
        return Ok(());
    }
    import_unknown_machines(cx, cluster, &state)?;
    observe_cluster(cx, cluster, &state)
}

fn observe_cluster(cx: &Cx<'_>, cluster: &Arc<Cluster>, state: &StateDir) -> Result<(), CliError> {
    let has_members =
        has_file(state, layout::SHARED_RECORD) && !state_dir::read_history(state)?.machines.is_empty();
    if !has_members && !has_file(state, layout::KUBECONFIG) {
        return Ok(());
    }
    let Some(state) = state_dir::try_open_locked(cx, &cluster.name, "status")? else { return Ok(()) };
    cx.out.print_message(&format!("Reading the state of {} from its machines.", cluster.name));
    // Without Nix, everything but the wanted systems is still known.
    if let Err(error) = systems::prepare_systems(cx, cluster, &*state_dir::open_to_read(cx, &cluster.name)?) {
        warn(cx, &error.to_string());
    }
    environment::build_runtime(cx.global)?.block_on(async {
        let mut world = open_for_import(cx, cluster, &state)?;
        let mut hear = |progress: &Progress| {
            if let Progress::Warning { text } = progress {
                warn(cx, text);
            }
        };
        let explain = |error| state_dir::explain_io_error(&state, error);
        let mut journal = open_journal(&world).map_err(explain)?;
        converge::record_overview(&mut world, &mut journal, &mut hear).await.map_err(explain)
    })
}

/// Calls [`ensure_observed`] for the named cluster, or for all clusters if this computer has observed no cluster of the project.
pub fn ensure_state_exists(cx: &Cx<'_>, name: Option<&str>) -> Result<(), CliError> {
    let recorded = known_clusters::open_clusters(cx, None).unwrap_or_default();
    let is_other_project =
        |state: &StateDir| matches!(owner::read_owner(cx, state), Ok(owner::Owner::Other(_)));
    let mut observed = recorded.iter().filter(|cluster| has_file(&cluster.state, layout::OVERVIEW));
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
            let state = state_dir::open_to_read(cx, &found.cluster.name)?;
            import_unknown_machines(cx, &found.cluster, &state)?;
            if known_clusters::find_machine(cx, name).is_ok() {
                break;
            }
            if state_dir::read_history(&state)?.machines.contains_key(&found.machine.name)
                || !has_file(&state, layout::OVERVIEW)
            {
                observe_cluster(cx, &found.cluster, &state)?;
            }
        }
        known_clusters::find_machine(cx, name)
    })
}

/// Imports the latest shared record, runs `request`, and publishes the updated record at once.
pub fn share_request<T>(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    request: impl FnOnce() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let fleet = known_clusters::try_load_fleet(cx).map(|fleet| vm_records::add_vm_addresses(cx, fleet));
    let Some(cluster) = fleet.and_then(|mut fleet| fleet.clusters.remove(cluster)) else { return request() };
    let is_reachable = exchange_record(cx, &cluster)?;
    let result = request()?;
    if !(is_reachable && exchange_record(cx, &cluster)?) {
        cx.out.print_message("This request is saved only on this computer, so run the next `apply` here.");
    }
    Ok(result)
}

/// Exchanges the shared record with the control planes. Returns whether they have the record now, or will get it from the process
/// that holds the lock.
fn exchange_record(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<bool, CliError> {
    let Some(state) = state_dir::try_open_locked(cx, &cluster.name, "node")? else { return Ok(true) };
    if !may_be_installed(cx, cluster, &state) {
        return Ok(false);
    }
    environment::build_runtime(cx.global)?.block_on(async {
        let mut environment = environment::open_for_changes(cx, cluster, &state, Approval::default())?;
        let exchange = async {
            let world = &mut environment.world;
            let mut journal = open_journal(world)?;
            let mut sharing = Sharing::open(world, &journal, Direction::Both)?;
            let copies = sharing::fetch_existing_copies(world, journal.history()).await;
            marker::record_markers(&*state, cluster, &mut journal)?;
            sharing.exchange(world, &mut journal, copies).await?;
            environment.close().map(|()| sharing.is_published())
        };
        let result = exchange.await;
        state_dir::print_warnings(cx, &state);
        result.map_err(|error| state_dir::explain_io_error(&state, error))
    })
}
