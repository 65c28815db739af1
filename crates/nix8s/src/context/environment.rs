//! What a command needs to reach real or simulated machines: a runtime, credentials, and the settings of its subprocesses.

use std::path::Path;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::tool::secrets;
use nix8s_engine::real::LoginCredentials;
use nix8s_engine::real::Machines;
use nix8s_engine::real::Processes;
use nix8s_engine::state::copy;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::memory::Memory;
use nix8s_sim::fault;
use nix8s_sim::journal::Journal;
use nix8s_sim::make;

use crate::computer::askpass;
use crate::context::Cx;
use crate::context::known_hosts;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Faults;
use crate::global::Global;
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

/// The environment variables that pass this process's settings and its project to a child nix8s process.
pub fn build_child_env(cx: &Cx<'_>, base: Option<&Path>) -> Result<Vec<(&'static str, String)>, CliError> {
    let snapshot = super::snapshot::write_snapshot(cx)?;
    let named = [
        ("NIX8S_STATE_DIR", base),
        ("NIX8S_CONFIG", cx.global.config.as_deref()),
        ("NIX8S_DEBUG_LOG", cx.global.debug_log.as_deref()),
        ("SOPS_AGE_KEY_FILE", cx.global.identity.as_deref()),
        (nix8s_engine::real::snapshot::VARIABLE, snapshot.as_deref()),
    ];
    let absolute =
        |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string();
    Ok(named.into_iter().filter_map(|(name, path)| Some((name, absolute(path?)))).collect())
}

/// The credentials for a cluster's machines.
pub fn gather_credentials(cx: &Cx<'_>, cluster: &Cluster) -> LoginCredentials {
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

/// Converts the value of `--faults` to the simulator's fault level.
pub fn to_fault_level(faults: Faults) -> fault::Level {
    match faults {
        Faults::None => fault::Level::None,
        Faults::Some => fault::Level::Some,
        Faults::Many => fault::Level::Many,
    }
}

/// The error for a simulation that cannot be opened.
pub fn explain_simulation_error(state: &StateDir, error: std::io::Error) -> CliError {
    let message = format!("could not open the simulation in {}", state.root().display());
    let hint = state_dir::suggest_storage_fix(&error).map(str::to_owned);
    hint.into_iter().fold(CliError::new(ErrorKind::File, message).because(error), CliError::hint)
}
