//! Imports the state directory of another tool.

use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::config::import::state::Migration;
use nix8s_core::config::import::state::migrate_files;
use nix8s_core::model::Cluster;
use nix8s_engine::port::Store;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout;
use nix8s_engine::state::older;

use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::requests::FixedClock;

/// Returns the default directory in which cozystack-bootstrap keeps a cluster's state.
pub fn locate_default_directory(cluster: &Cluster) -> Result<PathBuf, CliError> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = from("XDG_STATE_HOME").or_else(|| from("HOME").map(|home| home.join(".local/state")));
    base.map(|base| base.join("cozystack-bootstrap").join(cluster.name.as_str())).ok_or_else(|| {
        CliError::new(
            ErrorKind::Usage,
            "could not locate the state to import: neither $XDG_STATE_HOME nor \
                                         $HOME is set",
        )
        .hint("Specify the directory with --from.")
    })
}

/// Reads the state directory of the other tool, and converts it to an event.
pub fn read_migration(cluster: &Cluster, dir: &Path) -> Result<Migration, CliError> {
    let files = older::read_files(dir).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the state to import in {}", dir.display()))
            .because(error)
            .hint("Choose another directory with --from.")
    })?;
    if files.contains_key(layout::LOG) {
        let message = format!("{} is already a nix8s state directory", dir.display());
        return Err(CliError::new(ErrorKind::State, message)
            .hint("No import is needed: pass the directory with --state-dir."));
    }
    let from = dir.canonicalize().unwrap_or_else(|_| dir.to_owned()).display().to_string();
    let migration = migrate_files(cluster, &from, &files);
    if migration.what.is_none() {
        let message = format!("{} has no record of an installed machine of {}", dir.display(), cluster.name);
        return Err(CliError::new(ErrorKind::State, message).hint(
            "The directory must contain nodes/NODE/config.json, nodes/NODE/state, k8s/members/NODE or \
             provision-NODE.done.",
        ));
    }
    Ok(migration)
}

/// Refuses to mix existing state with imported state.
pub fn refuse_existing_state(cx: &Cx<'_>, cluster: &Cluster) -> Result<(), CliError> {
    refuse_events(&*state_dir::open_to_read(cx, &cluster.name)?, cluster)
}

fn refuse_events(state: &nix8s_engine::state::dir::StateDir, cluster: &Cluster) -> Result<(), CliError> {
    let events = state.read_events().map_err(|error| state_dir::explain_io_error(state, error))?;
    if events.is_empty() {
        return Ok(());
    }
    let message = format!("state for {} already exists in {}", cluster.name, state.root().display());
    Err(CliError::new(ErrorKind::Exists, message).hint(
        "State can only be imported once, before the first `apply`. `nix8s events` shows what is recorded.",
    ))
}

/// Records the imported state as the first event of a cluster.
pub fn record_migration(cx: &Cx<'_>, cluster: &Cluster, migration: &Migration) -> Result<(), CliError> {
    let state = state_dir::open_locked(cx, &cluster.name, "state migrate")?;
    refuse_events(&state, cluster)?;
    // The simulation's time has a fixed start.
    let now = if cx.global.simulate { get_simulation_start() } else { Timestamp::now() };
    Journal::open(Arc::clone(&state) as Arc<dyn Store>, Arc::new(FixedClock(now)), "state-migrate".to_owned())
        .and_then(|mut journal| journal.record(migration.what.clone()))
        .map_err(|error| state_dir::explain_io_error(&state, error))
}

fn get_simulation_start() -> Timestamp {
    Timestamp::from_millisecond(nix8s_sim::BEGINNING).unwrap_or_default()
}
