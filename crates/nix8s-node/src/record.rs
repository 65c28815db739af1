//! The state of a system switch on the machine, in two files that are written atomically: the unconfirmed switch, and the result
//! of the last switch.

use std::fs;
use std::fs::File;

use nix8s_core::model::switch::PENDING_SWITCH_FILE;
use nix8s_core::model::switch::PendingSwitch;
use nix8s_core::model::switch::SwitchResult;
use rustix::fs::FlockOperation;
use rustix::fs::flock;
use rustix::io::Errno;

use super::failed;
use super::machine::Machine;
use crate::error::NodeError;

const RESULT_FILE: &str = "/var/lib/nix8s/switch/ended.json";

/// The lock file. It is in memory, so that a machine can roll back even if its disk cannot be written.
const LOCK: &str = "/run/nix8s-switch.lock";

/// Waits for the lock on the state files. Only the process that holds this lock may read and write them.
pub fn lock(machine: &Machine) -> Result<File, NodeError> {
    let file = open_lock_file(machine)?;
    flock(&file, FlockOperation::LockExclusive).map_err(|error| explain_lock_error(error.into()))?;
    Ok(file)
}

/// Takes the lock on the state files. Returns `None` if another process holds it.
pub fn try_lock(machine: &Machine) -> Result<Option<File>, NodeError> {
    let file = open_lock_file(machine)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::WOULDBLOCK) => Ok(None),
        Err(error) => Err(explain_lock_error(error.into())),
    }
}

fn open_lock_file(machine: &Machine) -> Result<File, NodeError> {
    let path = machine.resolve_path(LOCK);
    if let Some(directory) = path.parent() {
        crate::file::make_directory(directory).map_err(explain_lock_error)?;
    }
    File::options().create(true).append(true).open(path).map_err(explain_lock_error)
}

fn explain_lock_error(error: std::io::Error) -> NodeError {
    failed(format!("could not lock {LOCK}")).because(error)
}

/// Reads a file of a switch; `None` if it does not exist.
pub fn read_json<T: serde::de::DeserializeOwned>(
    machine: &Machine,
    path: &str,
) -> Result<Option<T>, NodeError> {
    match fs::read(machine.resolve_path(path)) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|error| failed(format!("{path} is damaged")).because(error)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(format!("could not read {path}")).because(error)),
    }
}

/// Writes a file of a switch atomically.
pub fn write_json<T: serde::Serialize>(machine: &Machine, path: &str, value: &T) -> Result<(), NodeError> {
    let bytes = serde_json::to_vec(value).expect("plain data");
    machine.write(path, &bytes).map_err(|error| failed(format!("could not write {path}")).because(error))
}

/// Records how a switch ended. From then on it is no longer waiting for a confirmation.
pub fn record_switch_result(
    machine: &Machine,
    unconfirmed: &PendingSwitch,
    back: Option<String>,
) -> Result<(), NodeError> {
    let (nonce, to) = (unconfirmed.nonce.clone(), unconfirmed.to.clone());
    finish_switch(machine, &SwitchResult { nonce, to, back, lost: false })
}

/// Records how a switch ended, with all details of the result.
pub fn finish_switch(machine: &Machine, ended: &SwitchResult) -> Result<(), NodeError> {
    write_json(machine, RESULT_FILE, ended)?;
    remove_pending_switch(machine)
}

/// Removes the record of the unconfirmed switch.
pub fn remove_pending_switch(machine: &Machine) -> Result<(), NodeError> {
    let path = machine.resolve_path(PENDING_SWITCH_FILE);
    let removed = fs::remove_file(&path).and_then(|()| match path.parent() {
        // Otherwise the file could reappear after a power failure.
        Some(directory) => File::open(directory)?.sync_all(),
        None => Ok(()),
    });
    removed.map_err(|error| failed(format!("could not remove {PENDING_SWITCH_FILE}")).because(error))
}

/// The switch that waits for its confirmation. A switch with a recorded result does not count, even if its file still
/// exists.
pub fn read_pending_switch(machine: &Machine) -> Result<Option<PendingSwitch>, NodeError> {
    let Some(unconfirmed) = read_last_pending_switch(machine)? else { return Ok(None) };
    let has_ended = read_switch_result(machine)?.is_some_and(|ended| ended.nonce == unconfirmed.nonce);
    Ok((!has_ended).then_some(unconfirmed))
}

/// The last switch that waited for a confirmation, even if it has ended.
pub fn read_last_pending_switch(machine: &Machine) -> Result<Option<PendingSwitch>, NodeError> {
    read_json(machine, PENDING_SWITCH_FILE)
}

/// Records an unconfirmed switch.
pub fn record_pending_switch(machine: &Machine, unconfirmed: &PendingSwitch) -> Result<(), NodeError> {
    write_json(machine, PENDING_SWITCH_FILE, unconfirmed)
}

/// The nonce of the last switch that has ended, if no other switch has started since.
pub fn read_finished_nonce(machine: &Machine) -> Result<Option<String>, NodeError> {
    let ended = read_switch_result(machine)?;
    Ok(if read_pending_switch(machine)?.is_none() { ended.map(|ended| ended.nonce) } else { None })
}

/// How the last switch ended.
pub fn read_switch_result(machine: &Machine) -> Result<Option<SwitchResult>, NodeError> {
    read_json(machine, RESULT_FILE)
}
