//! Lets a command take a cluster's lock from `nix8s run`, which releases the lock between two plans and continues afterwards.
//!
//! The command holds a shared flock on the file `handover` until its process ends, so a killed command cannot block the service.

use std::fs::File;
use std::io;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

/// How often either side checks whether the other side has finished.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Creates the file which tells commands that this service can hand over its lock. The services of earlier releases cannot.
pub fn offer_handover(state: &StateDir) -> io::Result<()> {
    file::private_open_options().truncate(false).open(state.root().join(layout::HANDOVER)).map(drop)
}

/// Asks the service to release its lock until this process ends.
pub fn request_handover(state: &StateDir) -> io::Result<()> {
    static REQUESTS: Mutex<Vec<File>> = Mutex::new(Vec::new());
    let request = File::open(state.root().join(layout::HANDOVER))?;
    request.lock_shared()?;
    REQUESTS.lock().unwrap_or_else(PoisonError::into_inner).push(request);
    state.write(layout::WAKE_FOR_REQUEST, b"")
}

/// Whether a running command has asked for the lock.
pub fn is_handover_requested(state: &StateDir) -> bool {
    File::open(state.root().join(layout::HANDOVER)).is_ok_and(|request| {
        matches!(file::LockedFile(request).0.try_lock(), Err(std::fs::TryLockError::WouldBlock))
    })
}
