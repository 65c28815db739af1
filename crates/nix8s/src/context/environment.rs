//! The environment of a command: a cluster's state directory, and real or simulated machines.

use std::path::Path;
use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_core::tool::secrets;
use nix8s_engine::port::Store;
use nix8s_engine::real::LoginCredentials;
use nix8s_engine::real::Machines;
use nix8s_engine::real::Processes;
use nix8s_engine::real::leftover;
use nix8s_engine::state::copy;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::marker;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::state::snapshot;
use nix8s_engine::supplies::Supplies;
use nix8s_engine::world::World;
use nix8s_sim::Options;
use nix8s_sim::Simulation;
use nix8s_sim::fault;
use nix8s_sim::journal::Journal;
use nix8s_sim::make;

use crate::computer::askpass;
use crate::context::Cx;
use crate::context::discarding_store::DiscardingStore;
use crate::context::former_cluster;
use crate::context::known_hosts;
use crate::context::owner;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::systems;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Faults;
use crate::global::Global;
use crate::report::names;
use crate::report::screen::Time;

/// The default seed of a simulation: the same command gives the same result for every user.
pub const SEED: u64 = 1;

/// How time passes in the simulation.
pub fn choose_time_mode(global: &Global) -> Time {
    match global.pace {
        Some(minutes) => Time::Passes(minutes * 60.0),
        None if global.simulate => Time::Jumps,
        None => Time::Passes(1.0),
    }
}

/// A runtime for one command. In a simulation without a pace, its clock is paused, so that time jumps.
pub fn build_runtime(global: &Global) -> Result<tokio::runtime::Runtime, CliError> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all();
    if choose_time_mode(global) == Time::Jumps {
        builder.start_paused(true);
    }
    builder
        .build()
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))
}

/// The environment of a command that makes changes, with the simulation if there is one.
pub struct Environment {
    /// The cluster and its ports.
    pub world: World,
    simulation: Option<Simulation>,
}

impl Environment {
    /// Ends the command's work on the simulation.
    pub fn close(&self) -> std::io::Result<()> {
        self.simulation.as_ref().map_or(Ok(()), Simulation::close)
    }

    /// Gives a procedure its secret inputs. A simulation has secrets of its own.
    pub fn add_supplies(&mut self, supplies: &Supplies) {
        self.world.supplies = supplies.clone();
        if let Some(simulation) = &self.simulation {
            self.world.supplies.secrets = simulation.open_supplies(None).secrets;
        }
    }

    /// Changes the simulation directly, if there is one.
    pub fn alter_simulation<T>(&self, change: impl FnOnce(&mut nix8s_sim::world::World) -> T) -> Option<T> {
        self.simulation.as_ref().map(|simulation| simulation.with_world(change))
    }

    /// Fails if the simulation has noticed a broken rule.
    pub fn check_safety_rules(&self) -> Result<(), CliError> {
        let broken = self.simulation.as_ref().map(Simulation::violations).unwrap_or_default();
        let Some(first) = broken.first() else { return Ok(()) };
        let message = format!("a safety rule was broken in the simulation, which is a bug in nix8s: {first}");
        Err(CliError::new(ErrorKind::Rule, message))
    }
}

/// The environment of a cluster: a simulation, or the real machines. Must be called inside the runtime.
pub fn open_for_changes(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    approval: Approval,
) -> Result<Environment, CliError> {
    open_with_store(cx, cluster, state, Arc::clone(state) as Arc<dyn Store>, approval)
}

/// Like [`open_for_changes`], but records events in `store`, which must belong to the same directory as `state`. Must be called
/// inside the runtime.
pub fn open_with_store(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    store: Arc<dyn Store>,
    approval: Approval,
) -> Result<Environment, CliError> {
    owner::check_ownership(cx, cluster, state)?;
    former_cluster::refuse_claimed_machines(cx, cluster, state)?;
    if cx.global.simulate {
        let (world, simulation) = open_simulation(cx.global, cluster, state, store, approval)?;
        return Ok(Environment { world, simulation: Some(simulation) });
    }
    askpass::ask_sudo_password(cx.global)?;
    let waits = || {
        cx.out.print_message(
            "Terraform is still running from an earlier nix8s command. Waiting until Terraform has saved \
             its state.",
        );
    };
    let left = leftover::end_leftover_programs(&**state, waits)
        .map_err(|error| state_dir::explain_io_error(state, error))?;
    if left > 0 {
        let what = names::pluralise(left, "program");
        cx.out.print_message(&format!("Stopped {what}, left running by an earlier nix8s command."));
    }
    let world = open_real_world(cx, cluster, state, store, approval)?;
    Ok(Environment { world, simulation: None })
}

/// Opens the world of the real machines. Scripts run in the project directory.
fn open_real_world(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &StateDir,
    store: Arc<dyn Store>,
    approval: Approval,
) -> Result<World, CliError> {
    let unreadable = |error| state_dir::explain_io_error(state, error);
    let directory = sources::find_project_directory(cx)?;

    let env = build_child_env(cx, state.root().parent())?;
    let servers = nix8s_engine::kubeconfig::list_api_urls(cluster);
    match state.is_locked() {
        true => known_hosts::update_addresses(state.root(), cluster)?,
        false => known_hosts::update_addresses_unless_in_use(state.root(), cluster)?,
    }
    let ports = nix8s_engine::real::create_ports(
        directory,
        state.root().to_owned(),
        store,
        env,
        gather_credentials(cx, cluster),
        servers,
    );
    let mut world = World::new(Arc::clone(cluster), ports, String::new(), approval).map_err(unreadable)?;
    (world.flake, world.flake_failure) = match systems::find_prepared_flake(cx, cluster) {
        Some(flake) => (flake.reference.clone(), flake.failure.clone()),
        None => (
            String::new(),
            Some(nix8s_core::tool::Output {
                status: 1,
                stdout: String::new(),
                stderr: "there is no flake".to_owned(),
            }),
        ),
    };
    Ok(world)
}

/// The environment variables that pass this process's settings and its project to a child nix8s process.
fn build_child_env(cx: &Cx<'_>, base: Option<&Path>) -> Result<Vec<(&'static str, String)>, CliError> {
    let snapshot = super::snapshot::write_snapshot(cx)?;
    let named = [
        ("NIX8S_STATE_DIR", base),
        ("NIX8S_CONFIG", cx.global.config.as_deref()),
        ("SOPS_AGE_KEY_FILE", cx.global.identity.as_deref()),
        (nix8s_engine::real::snapshot::VARIABLE, snapshot.as_deref()),
    ];
    let absolute =
        |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string();
    Ok(named.into_iter().filter_map(|(name, path)| Some((name, absolute(path?)))).collect())
}

/// The credentials for a cluster's machines.
fn gather_credentials(cx: &Cx<'_>, cluster: &Cluster) -> LoginCredentials {
    let accept_host_key =
        vault::open_vault(cx, &Arc::new(cluster.clone())).ok().map(vault::supply::accept_generated_host_keys);
    LoginCredentials {
        accept_host_key,
        keys: Some(secrets::request_login_keys(&cluster.name)),
        password: askpass::get_sudo_password(),
    }
}

/// Prepares SSH access to a cluster's machines, for commands that need no other port.
pub fn connect_machines(cx: &Cx<'_>, cluster: &Cluster) -> Result<Machines, CliError> {
    let base = state_dir::find_state_base(cx.global)?;
    let state = base.join(StateKind::Real.directory_name(&cluster.name));
    known_hosts::update_addresses_unless_in_use(&state, cluster)?;
    let machines = Machines::new(Processes::in_directory(sources::find_project_directory(cx)?), state);
    Ok(machines
        .with_environment(build_child_env(cx, Some(&base))?)
        .with_credentials(gather_credentials(cx, cluster)))
}

/// The simulation of a cluster, stored in its state directory. Must be called inside the runtime.
fn open_simulation(
    global: &Global,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    store: Arc<dyn Store>,
    approval: Approval,
) -> Result<(World, Simulation), CliError> {
    let simulation = nix8s_sim::open_simulation(state.root(), cluster, build_simulation_options(global))
        .map_err(|error| explain_simulation_error(state, error))?;
    let world = open_simulated_world(&simulation, cluster, store, approval)
        .map_err(|error| state_dir::explain_io_error(state, error))?;
    Ok((world, simulation))
}

/// The environment of a cluster for commands that only read: nothing is written to its state. A simulation
/// stays in memory, and one that does not exist yet is shown in its initial state. Must be called inside the
/// runtime.
pub fn open_read_only(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    approval: Approval,
) -> Result<World, CliError> {
    open_for_reading(cx, cluster, state, approval).map(|environment| environment.world)
}

/// Opens the world of [`open_read_only`] together with its simulation.
pub fn open_for_reading(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    approval: Approval,
) -> Result<Environment, CliError> {
    owner::check_ownership(cx, cluster, state)?;
    former_cluster::refuse_claimed_machines(cx, cluster, state)?;
    if !cx.global.simulate {
        askpass::ask_sudo_password(cx.global)?;
        let store = Arc::new(DiscardingStore(Arc::clone(state) as Arc<dyn Store>));
        return Ok(Environment {
            world: open_real_world(cx, cluster, state, store, approval)?,
            simulation: None,
        });
    }
    let options = build_simulation_options(cx.global);
    let kept =
        Journal::read(state.root(), cluster).map_err(|error| explain_simulation_error(state, error))?;
    let mut world = kept.unwrap_or_else(|| make::create_world(cluster, options.seed, nix8s_sim::BEGINNING));
    make::add_missing_hosts(&mut world);
    let simulation = Simulation::new(world, options);
    let store = Arc::new(DiscardingStore(Arc::clone(state) as Arc<dyn Store>));
    let world = open_simulated_world(&simulation, cluster, store, approval)
        .map_err(|error| state_dir::explain_io_error(state, error))?;
    Ok(Environment { world, simulation: Some(simulation) })
}

/// A copy of a cluster's simulated world. A world that does not exist yet is returned in its initial state.
pub fn read_simulated_world(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
) -> Result<nix8s_sim::world::World, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let stored =
        Journal::read(state.root(), cluster).map_err(|error| explain_simulation_error(&state, error))?;
    Ok(stored.unwrap_or_else(|| make::create_world(cluster, SEED, nix8s_sim::BEGINNING)))
}

/// Takes the lock for `command`, lets `work` change the cluster's environment, and saves the simulation if there is one.
pub fn change_environment<T>(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    command: &str,
    work: impl AsyncFnOnce(&Environment) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let state = state_dir::open_locked(cx, &cluster.name, command)?;
    build_runtime(cx.global)?.block_on(async {
        let environment = open_for_changes(cx, cluster, &state, Approval::default())?;
        let result = work(&environment).await;
        environment.close().map_err(|error| state_dir::explain_io_error(&state, error))?;
        result
    })
}

/// The starting point of a rehearsal: a copy of the stored simulation and history, or blank machines.
pub fn copy_simulation(
    global: &Global,
    cluster: &Arc<Cluster>,
    state: &StateDir,
) -> Result<(Option<nix8s_sim::world::World>, Memory), CliError> {
    if !global.simulate {
        return Ok((None, Memory::new()));
    }
    let kept =
        Journal::read(state.root(), cluster).map_err(|error| explain_simulation_error(state, error))?;
    let remembered =
        copy::copy_into_memory(state.root()).map_err(|error| state_dir::explain_io_error(state, error))?;
    Ok((kept, remembered))
}

fn open_simulated_world(
    simulation: &Simulation,
    cluster: &Arc<Cluster>,
    store: Arc<dyn Store>,
    approval: Approval,
) -> std::io::Result<World> {
    simulation.start_run(&approval);
    let history = snapshot::read_history(&*store).map(|read| read.history).unwrap_or_default();
    let history = marker::add_pending_requests(&*store, cluster, &history)?;
    simulation.with_world(|world| world.learn_requests(&history));
    World::new(Arc::clone(cluster), simulation.ports(store), ".".to_owned(), approval)
}

fn build_simulation_options(global: &Global) -> Options {
    let faults = to_fault_level(global.faults.unwrap_or(Faults::None));
    Options { seed: global.seed.unwrap_or(SEED), faults, pace: global.pace, not_before: None }
}

/// Converts the value of `--faults` to the simulator's fault level.
pub fn to_fault_level(faults: Faults) -> fault::Level {
    match faults {
        Faults::None => fault::Level::None,
        Faults::Some => fault::Level::Some,
        Faults::Many => fault::Level::Many,
    }
}

fn explain_simulation_error(state: &StateDir, error: std::io::Error) -> CliError {
    let message = format!("could not open the simulation in {}", state.root().display());
    let hint = state_dir::suggest_storage_fix(&error).map(str::to_owned);
    hint.into_iter().fold(CliError::new(ErrorKind::File, message).because(error), CliError::hint)
}
