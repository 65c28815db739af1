//! The record of backups in the state directory, for `status` and the next plan.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::state::vitals::BACKUP_ATTEMPT_FILE;
use nix8s_core::state::vitals::BackupAttempt;
use nix8s_core::tool::Command;
use nix8s_core::tool::Connection;
use nix8s_core::tool::on_node::write_file;
use nix8s_engine::redaction::scrub;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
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

/// Records the result of an attempt to make a backup: here, and on the control planes, where the `status` of other computers finds
/// it. The attempt's own result matters more, so a record that cannot be written is no error.
pub fn note_attempt(cx: &Cx<'_>, cluster: &Cluster, control_planes: &[&Machine], error: Option<&CliError>) {
    let Ok(path) = locate_record(cx, cluster).map(|path| path.with_file_name(layout::BACKUP_ATTEMPT)) else {
        return;
    };
    let before = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let describe = |error: &CliError| match &error.source {
        Some(cause) => scrub(&format!("{}: {cause}", error.message)),
        None => scrub(&error.message),
    };
    let attempt = BackupAttempt::follow(before.as_ref(), Timestamp::now(), error.map(describe));
    let text = serde_json::to_string(&attempt).expect("plain data");
    if path.parent().is_some_and(std::path::Path::is_dir) {
        let _ = file::replace_private_files(&[(path, text.as_bytes())], Durability::Fsync);
    }
    let Ok(machines) = environment::connect_machines(cx, cluster) else { return };
    let write = |machine| Command {
        timeout: NOTE_TIMEOUT,
        connection: Connection::Borrowed,
        ..write_file(machine, BACKUP_ATTEMPT_FILE, text.clone())
    };
    let commands: Vec<Command> = control_planes.iter().copied().map(write).collect();
    let _ = real_time::block_on(join_all(
        commands.iter().map(|command| access::run_for_output(&machines, command)),
    ));
}

/// A control plane that is down must not delay a backup for long.
const NOTE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time from which the age of a backup is counted.
pub fn read_clock(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Timestamp, CliError> {
    if !cx.global.simulate {
        return Ok(Timestamp::now());
    }
    Ok(Timestamp::from_millisecond(environment::read_simulated_world(cx, cluster)?.now).unwrap_or_default())
}
