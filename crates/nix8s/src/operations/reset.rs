//! Moves the recorded state of a cluster aside.

use std::path::PathBuf;

use jiff::Timestamp;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::forget;
use nix8s_engine::state::layout::KUBECONFIG;

use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::kubeconfig;
use crate::operations::kubeconfig::MergedFile;
use crate::report::names::pluralise;

/// The local state of a cluster.
pub struct LocalState {
    /// The entries of the state directory.
    pub files: Vec<String>,
    /// A description of the state, line by line.
    pub about: Vec<String>,
    /// The user's kubeconfigs that contain the cluster.
    pub merged: Vec<MergedFile>,
}

/// Moves the recorded state into a new sibling of the state directory, and returns the new path. If `machines` is set, the
/// simulated machines move too.
pub fn move_state_aside(state: &StateDir, memory: &LocalState, machines: bool) -> Result<PathBuf, CliError> {
    let directory = choose_aside_path(state);
    // The simulation is in the same directory.
    let put_aside = match machines {
        true => std::fs::rename(state.root(), &directory),
        false => forget::move_state_to(state, &directory).map(|_| ()),
    };
    put_aside.map_err(|error| {
        let message = format!(
            "could not move all of {} aside; the moved part is in {}",
            state.root().display(),
            directory.display()
        );
        CliError::new(ErrorKind::File, message).because(error)
    })?;
    for (number, merged) in memory.merged.iter().enumerate() {
        kubeconfig::write_kubeconfig(&directory.join(format!("users-kubeconfig-{number}")), &merged.text)?;
        kubeconfig::write_kubeconfig(&merged.path, &merged.without)?;
    }
    Ok(directory)
}

/// A path next to the state directory, with a name that no cluster can have.
fn choose_aside_path(state: &StateDir) -> PathBuf {
    let name = state.root().file_name().unwrap_or_default().to_string_lossy();
    let at = Timestamp::now().strftime("%Y-%m-%dT%H-%M-%S%.6fZ");
    state.root().with_file_name(format!("{name}.forgotten-{at}"))
}

/// The content of the state directory, and the user's kubeconfigs that contain the cluster.
pub fn inspect_local_state(state: &StateDir) -> Result<LocalState, CliError> {
    let unreadable = |error| state_dir::explain_io_error(state, error);
    let files = forget::list_entries_to_move(state).map_err(unreadable)?;
    let mut about = Vec::new();
    // A damaged log is one more reason to reset the state.
    match state.read_events() {
        Ok(events) => about.push(format!("events.jsonl: {}", pluralise(events.len(), "event"))),
        Err(error) => about.push(format!("events.jsonl: {error}")),
    }
    let machines = state.list(nix8s_engine::state::layout::NODES).map_err(unreadable)?;
    if !machines.is_empty() {
        about.push(format!("nodes/: {}, with pending requests", pluralise(machines.len(), "machine")));
    }
    let kept = state.read(KUBECONFIG).map_err(unreadable)?;
    let kept = kept.and_then(|bytes| String::from_utf8(bytes).ok());
    let mut merged = Vec::new();
    if let Some(kept) = kept {
        about.push("k8s/kubeconfig".to_owned());
        merged = kubeconfig::find_merged_files(&kept);
    }
    about.extend(merged.iter().map(|one| format!("its context in {}", one.path.display())));
    let known = ["events.jsonl", "nodes", "k8s"];
    let rest: Vec<&str> = files.iter().map(String::as_str).filter(|name| !known.contains(name)).collect();
    if !rest.is_empty() {
        about.push(rest.join(", "));
    }
    Ok(LocalState { files, about, merged })
}
