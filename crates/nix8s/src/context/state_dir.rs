//! The state directory of a cluster: where it is, and how a command opens it.

use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::state::history::History;
use nix8s_engine::port::Store;
use nix8s_engine::source;
use nix8s_engine::source::Search;
use nix8s_engine::state::dir::Access;
use nix8s_engine::state::dir::OpenError;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::lock::Holder;
use nix8s_engine::state::lock::LockError;
use nix8s_engine::state::snapshot;

use super::handover;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Global;

/// The kind of state that a command uses.
pub fn choose_state_kind(global: &Global) -> StateKind {
    if global.simulate { StateKind::Simulated } else { StateKind::Real }
}

/// The directory that contains the clusters' state directories.
pub fn find_state_base(global: &Global) -> Result<PathBuf, CliError> {
    resolve_state_base(global.state_dir.as_deref(), global.config.as_deref(), global.simulate).ok_or_else(
        || {
            let message =
                "could not locate the state directory: none of --state-dir, $XDG_STATE_HOME and $HOME is set";
            CliError::new(ErrorKind::File, message)
        },
    )
}

/// The directory that contains the clusters' state directories, as these flags choose it. Simulated machines
/// belong to a project: another project has its own, even if its clusters have the same names.
pub fn resolve_state_base(
    state_dir: Option<&Path>,
    config: Option<&Path>,
    simulate: bool,
) -> Option<PathBuf> {
    if let Some(dir) = state_dir {
        return Some(dir.to_owned());
    }
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = from("XDG_STATE_HOME").map(|dir| dir.join("nix8s"));
    let base = base.or_else(|| from("HOME").map(|home| home.join(".local/state/nix8s")))?;
    if !simulate {
        return Some(base);
    }
    let here = std::env::current_dir().unwrap_or_default();
    let place = source::locate_configuration(&Search { config, from: &here }).ok().flatten();
    let project = place.map_or(here, |place| place.dir);
    let project = project.canonicalize().unwrap_or(project);
    let name = project.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let digest = nix8s_core::value::digest::short_sha256(project.as_os_str().as_encoded_bytes());
    Some(base.join(SIMULATED).join(format!("{name}-{}", &digest[..8])))
}

/// The directory that contains the simulated state of all projects. No cluster can have this name.
const SIMULATED: &str = "simulated.d";

/// The command that `nix8s run`, the service, writes into the lock file.
pub const SERVICE_COMMAND: &str = "run";

/// The commands that the service would undo or work against when it continues.
const NEED_STOPPED_SERVICE: [&str; 5] = [SERVICE_COMMAND, "operator", "destroy", "lima down", "state push"];

/// Opens a cluster's state for planning, which takes its lock. If `nix8s run` holds the lock, the service is asked to hand the
/// lock over.
pub fn open_locked(cx: &Cx<'_>, cluster: &ClusterName, command: &str) -> Result<Arc<StateDir>, CliError> {
    let mut has_asked = false;
    loop {
        let access = Access::Plan(Holder::for_this_process(command, Timestamp::now()));
        let error =
            match StateDir::open(&find_state_base(cx.global)?, cluster, choose_state_kind(cx.global), access)
            {
                Ok(state) => return Ok(Arc::new(state)),
                Err(error) => error,
            };
        // The service empties the lock file just before it releases the lock.
        let is_service = matches!(&error, OpenError::Lock(LockError::Held(holder)) if holder.as_ref().map_or(has_asked, |holder| holder.command == SERVICE_COMMAND));
        if !is_service || NEED_STOPPED_SERVICE.contains(&command) {
            return Err(explain_open_error(cluster, error));
        }
        if !std::mem::replace(&mut has_asked, true) {
            handover::request_handover(&*open_to_read(cx, cluster)?)
                .map_err(|_| explain_open_error(cluster, error))?;
            cx.out.print_message(&format!(
                "Waiting for the service of {cluster} to finish its current steps and pause."
            ));
        }
        std::thread::sleep(handover::POLL_INTERVAL);
    }
}

/// Opens a cluster's state for planning; `None` if another process holds the lock.
pub fn try_open_locked(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    command: &str,
) -> Result<Option<Arc<StateDir>>, CliError> {
    let access = Access::Plan(Holder::for_this_process(command, Timestamp::now()));
    let opened = StateDir::open(&find_state_base(cx.global)?, cluster, choose_state_kind(cx.global), access);
    match opened {
        Ok(state) => Ok(Some(Arc::new(state))),
        Err(OpenError::Lock(LockError::Held(_))) => Ok(None),
        Err(error) => Err(explain_open_error(cluster, error)),
    }
}

/// Opens a cluster's state for reading.
pub fn open_to_read(cx: &Cx<'_>, cluster: &ClusterName) -> Result<Arc<StateDir>, CliError> {
    let base = find_state_base(cx.global)?;
    let opened = StateDir::open(&base, cluster, choose_state_kind(cx.global), Access::Read);
    opened.map(Arc::new).map_err(|error| explain_open_error(cluster, error))
}

fn explain_open_error(cluster: &ClusterName, error: OpenError) -> CliError {
    let (kind, hint) = match &error {
        OpenError::Lock(LockError::Io(why)) | OpenError::Io { source: why, .. } => {
            let hint = suggest_storage_fix(why).map(str::to_owned);
            let wrong = CliError::new(ErrorKind::File, format!("could not work on {cluster}")).because(error);
            return hint.into_iter().fold(wrong, CliError::hint);
        }
        OpenError::Lock(LockError::Held(Some(holder))) if holder.command == SERVICE_COMMAND => (
            ErrorKind::State,
            "Stop the service first: this command cannot run while the service is running.",
        ),
        OpenError::Lock(LockError::Held(_)) => (
            ErrorKind::State,
            "Wait for the other command to finish, or stop that command; its progress is saved.",
        ),
        OpenError::OtherKind { .. } => (
            ErrorKind::State,
            "Simulated and real machines cannot share a state directory: choose another --state-dir.",
        ),
    };
    CliError::new(kind, format!("could not work on {cluster}")).because(error).hint(hint)
}

/// The history of a cluster, from its state.
pub fn read_history(state: &StateDir) -> Result<History, CliError> {
    snapshot::read_history(state).map(|read| read.history).map_err(|error| explain_io_error(state, error))
}

/// Prints the warnings of a state directory.
pub fn print_warnings(cx: &Cx<'_>, state: &StateDir) {
    for text in state.take_warnings() {
        cx.out.print_warning(&text);
    }
}

/// Advice for an I/O error that is caused by a full disk, a read-only file system or missing permissions.
pub fn suggest_storage_fix(error: &std::io::Error) -> Option<&'static str> {
    use std::io::ErrorKind::PermissionDenied;
    use std::io::ErrorKind::QuotaExceeded;
    use std::io::ErrorKind::ReadOnlyFilesystem;
    use std::io::ErrorKind::StorageFull;
    match error.kind() {
        StorageFull | QuotaExceeded => Some(
            "Free some space. Or move the parent of the cluster's state directory to another disk, and \
             set --state-dir to the new path.",
        ),
        ReadOnlyFilesystem | PermissionDenied => Some(
            "Give this user read and write access. Or copy the parent of the cluster's state directory, \
             and set --state-dir to the copy.",
        ),
        _ => None,
    }
}

/// The error for a state directory that cannot be read or written.
pub fn explain_io_error(state: &StateDir, error: std::io::Error) -> CliError {
    let hint = suggest_storage_fix(&error).map(str::to_owned);
    let done = match &hint {
        // Reading fails for this reason as well as writing.
        Some(_) if error.kind() == std::io::ErrorKind::PermissionDenied => "open",
        Some(_) => "write",
        None => "read",
    };
    let wrong =
        CliError::new(ErrorKind::File, format!("could not {done} the state in {}", state.root().display()));
    hint.into_iter().fold(wrong.because(error), CliError::hint)
}
