//! The record of backups in the state directory, for `status` and the next plan.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::secret::backup::LastBackup;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

fn locate_record(cx: &Cx<'_>, cluster: &Cluster) -> Result<PathBuf, CliError> {
    Ok(state_dir::find_state_base(cx.global)?
        .join(state_dir::choose_state_kind(cx.global).directory_name(&cluster.name))
        .join(layout::BACKUP))
}

/// The newest backup that was made from this computer, and the last successful check. An unreadable record counts as
/// missing: the next backup writes it again.
pub fn read_last_backup(cx: &Cx<'_>, cluster: &Cluster) -> Result<Option<LastBackup>, CliError> {
    let bytes = fs::read(locate_record(cx, cluster)?).ok();
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

/// Saves the record of the last backup. Does nothing if the cluster has no state directory.
pub fn save_last_backup(cx: &Cx<'_>, cluster: &Cluster, last: &LastBackup) -> Result<(), CliError> {
    let path = locate_record(cx, cluster)?;
    if !path.parent().is_some_and(std::path::Path::is_dir) {
        return Ok(());
    }
    let bytes = serde_json::to_vec(last).expect("plain data");
    file::replace_private_files(&[(path, &bytes)], Durability::Fsync)
        .map_err(|error| CliError::new(ErrorKind::File, "could not record the last backup").because(error))
}

/// The time from which the age of a backup is counted.
pub fn read_clock(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Timestamp, CliError> {
    if !cx.global.simulate {
        return Ok(Timestamp::now());
    }
    Ok(Timestamp::from_millisecond(environment::read_simulated_world(cx, cluster)?.now).unwrap_or_default())
}
