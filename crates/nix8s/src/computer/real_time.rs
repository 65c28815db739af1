//! Runs work in real time on this computer, independent of a simulation.

use nix8s_engine::real::Processes;

use crate::error::CliError;
use crate::error::ErrorKind;

/// Runs a future to completion on a new runtime with the real clock. A simulation has its own runtime, in which time may jump.
pub fn block_on<T>(work: impl Future<Output = T>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    Ok(runtime.block_on(work))
}

/// Creates the executor for programs that run on this computer, in the current directory.
pub fn open_local_exec() -> Processes {
    Processes::in_directory(".".into())
}
