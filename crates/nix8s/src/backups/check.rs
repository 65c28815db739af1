//! Restores a backup into a temporary directory on a control plane, to show that the backup is usable.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::secret::backup::BackupCheck;
use nix8s_core::secret::backup::record_check;
use nix8s_core::tool::backup;
use nix8s_engine::observe::survey::read_stdout;

use super::find;
use super::record;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Tests the backup that `from` names, trying one control plane after another, and records the result.
pub fn check_backup(cx: &Cx<'_>, cluster: &Arc<Cluster>, from: &str) -> Result<BackupCheck, CliError> {
    let opened = find::open_backup(cx, cluster, from, record::read_last_backup(cx, cluster)?.as_ref())?;
    let name = opened.name.clone();
    let archive = opened.decrypt_archive(cx)?.archive;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let stdout = OpenCluster::new(cx, cluster, &state).read(async |world| {
        let mut causes = Vec::new();
        for machine in
            world.list_current_control_planes().map_err(|error| state_dir::explain_io_error(&state, error))?
        {
            let test = async {
                read_stdout(world, &backup::send_archive(machine, Arc::clone(&archive))).await?;
                read_stdout(world, &backup::check_archive(machine)).await
            };
            match test.await {
                Ok(stdout) => return Ok(stdout),
                Err(cause) => causes.push(format!("{}: {cause}", machine.name)),
            }
        }
        let message = format!("{name} is complete, but no control plane could test restoring it");
        Err(CliError::new(ErrorKind::MachineFailed, message).with_output(causes))
    })?;
    let keys = backup::count_restored_keys(&stdout).ok_or_else(|| {
        CliError::new(ErrorKind::MachineFailed, format!("{name} contains no keys after a test restore"))
    })?;
    let checked = BackupCheck { at: record::read_clock(cx, cluster)?, name, keys };
    if let Some(last) = record_check(record::read_last_backup(cx, cluster)?, checked.clone()) {
        record::save_last_backup(cx, cluster, &last)?;
    }
    Ok(checked)
}
