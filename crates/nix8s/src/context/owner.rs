//! The project that a state directory belongs to. Clusters of different projects may have the same name, and must not
//! touch each other's machines.

use std::io;
use std::path::Path;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::export;
use nix8s_engine::state::layout;
use nix8s_engine::state::snapshot;

use crate::context::Cx;
use crate::context::sources;
use crate::context::state_dir::explain_io_error;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The file with the directory of the project.
const PROJECT_DIRECTORY_FILE: &str = "project";

/// The file that stores the name of the configuration file, because a directory may contain several configurations. The name is
/// empty for the configuration that commands find by default.
const CONFIG_NAME_FILE: &str = "project-file";

/// The owner of a state directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// This project.
    Here,
    /// The project in this directory.
    Other(String),
    /// Unknown, or a project that no longer exists.
    Unknown,
}

/// The owner of a state directory, according to its file.
pub fn read_owner(cx: &Cx<'_>, state: &StateDir) -> Result<Owner, CliError> {
    let failed = |error| explain_io_error(state, error);
    let here = sources::find_project_directory(cx)?.canonicalize().map_err(failed)?;
    let recorded = state.read(PROJECT_DIRECTORY_FILE).map_err(failed)?;
    Ok(match recorded.map(|bytes| String::from_utf8_lossy(&bytes).trim_end().to_owned()) {
        Some(directory) if Some(directory.as_str()) == here.to_str() => Owner::Here,
        Some(directory) if Path::new(&directory).exists() => Owner::Other(directory),
        Some(_) | None => Owner::Unknown,
    })
}

/// Whether the current configuration created this state. Only that configuration can say whether the cluster is still wanted,
/// because configuration files in the same directory are independent of each other.
pub fn is_of_this_configuration(cx: &Cx<'_>, state: &StateDir) -> bool {
    let is_it = || {
        let (recorded, here) = (read_recorded_file_name(state)?, find_config_file_name(cx)?);
        let is_gone = || sources::find_project_directory(cx).is_ok_and(|here| !here.join(&recorded).exists());
        Ok::<_, io::Error>(recorded == here || !recorded.is_empty() && is_gone())
    };
    matches!(read_owner(cx, state), Ok(Owner::Here)) && is_it().unwrap_or(false)
}

/// The name of the configuration file that created this state.
fn read_recorded_file_name(state: &StateDir) -> io::Result<String> {
    Ok(state
        .read(CONFIG_NAME_FILE)?
        .map(|bytes| String::from_utf8_lossy(&bytes).trim_end().to_owned())
        .unwrap_or_default())
}

/// The name of this command's configuration file.
fn find_config_file_name(cx: &Cx<'_>) -> io::Result<String> {
    let place = sources::locate_config(cx)?;
    Ok(place.and_then(|place| Some(place.own_file()?.display().to_string())).unwrap_or_default())
}

/// Makes this project the owner of the state. The lock must be held.
pub fn take_ownership(cx: &Cx<'_>, state: &StateDir) -> Result<(), CliError> {
    let here = sources::find_project_directory(cx)?.canonicalize();
    let written =
        here.and_then(|here| state.write(PROJECT_DIRECTORY_FILE, format!("{}\n", here.display()).as_bytes()));
    written.and_then(|()| record_file_name(cx, state)).map_err(|error| explain_io_error(state, error))
}

fn record_file_name(cx: &Cx<'_>, state: &StateDir) -> io::Result<()> {
    let file = find_config_file_name(cx)?;
    if read_recorded_file_name(state)? == file {
        Ok(())
    } else {
        state.write(CONFIG_NAME_FILE, format!("{file}\n").as_bytes())
    }
}

/// Refuses the state of another project. If the lock is held, this project is recorded as the owner.
pub fn check_ownership(cx: &Cx<'_>, cluster: &Cluster, state: &StateDir) -> Result<(), CliError> {
    let failed = |error| explain_io_error(state, error);
    let here = sources::find_project_directory(cx)?.canonicalize().map_err(failed)?;
    let recorded = state
        .read(PROJECT_DIRECTORY_FILE)
        .map_err(failed)?
        .map(|bytes| String::from_utf8_lossy(&bytes).trim_end().to_owned());
    if recorded.as_deref() == here.to_str() {
        return if state.is_locked() { record_file_name(cx, state).map_err(failed) } else { Ok(()) };
    }
    // State without installed machines may be taken over.
    // Damaged state is reported by the code that needs it.
    let Ok(snapshot::LoadedHistory { history, .. }) = snapshot::read_history(state) else { return Ok(()) };
    let installed = history
        .machines
        .iter()
        .filter(|(_, history)| history.provisioned.is_some() || history.joined.is_some());
    refuse_other_project(cluster, state, recorded.as_deref(), installed.map(|(name, _)| name.clone()))?;
    // Other checkouts of a project may use its state. The first checkout stays the owner for as long as it exists.
    let is_there = recorded.is_some_and(|directory| Path::new(&directory).exists());
    if state.is_locked() && !is_there { take_ownership(cx, state) } else { Ok(()) }
}

/// Refuses the state of another project that still exists, even if that project has not installed anything yet. For commands that
/// change the recorded state.
pub fn check_recorded_ownership(cx: &Cx<'_>, cluster: &Cluster, state: &StateDir) -> Result<(), CliError> {
    match read_owner(cx, state)? {
        Owner::Other(directory) => {
            let all = state.list(layout::NODES).map_err(|error| explain_io_error(state, error))?;
            let all = all.into_iter().filter_map(|name| name.parse().ok());
            refuse_other_project(cluster, state, Some(&directory), all)
        }
        Owner::Here | Owner::Unknown => check_ownership(cx, cluster, state),
    }
}

/// Refuses the state if none of the given recorded machines is in this cluster's configuration.
fn refuse_other_project(
    cluster: &Cluster,
    state: &StateDir,
    owner: Option<&str>,
    machines: impl Iterator<Item = MachineName>,
) -> Result<(), CliError> {
    let recorded: io::Result<Vec<_>> =
        machines.map(|name| export::read_machine_record(state, &name)).collect();
    let recorded = recorded.map_err(|error| explain_io_error(state, error))?;
    let machines: Vec<Machine> = recorded.into_iter().filter_map(|recorded| recorded.machine).collect();
    if belong_to_cluster(&machines, cluster) {
        return Ok(());
    }
    let name = &cluster.name;
    let whose =
        owner.map_or_else(|| "another project".to_owned(), |directory| format!("the project in {directory}"));
    let message = format!("the state of {name} in {} belongs to {whose}", state.root().display());
    let hint = format!(
        "None of the {} machines in that state is in this configuration. Choose another directory with --state-dir or \
         $NIX8S_STATE_DIR, or give this cluster a name other than {name}.",
        machines.len()
    );
    Err(CliError::new(ErrorKind::State, message).hint(hint))
}

/// Whether the state's machines belong to this cluster: there are none yet, or one of them is configured with the same
/// address.
fn belong_to_cluster(machines: &[Machine], cluster: &Cluster) -> bool {
    let is_configured = |machine: &Machine| {
        cluster.machines.values().any(|configured| {
            let same_ip = configured.ip.is_some() && configured.ip == machine.ip;
            same_ip || (configured.ssh.host.is_some() && configured.ssh.host == machine.ssh.host)
        })
    };
    machines.is_empty() || machines.iter().any(is_configured)
}
