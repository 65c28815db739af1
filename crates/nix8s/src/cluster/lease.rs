//! Commands that change a cluster outside of `apply` and `run`, while nix8s on other computers waits (rule 11).

use nix8s_engine::converge::ExclusiveLease;
use tokio::runtime::Builder;
use tokio::runtime::Runtime;

use super::OpenCluster;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Holds the cluster's Lease. Dropping this value releases the Lease.
pub struct ExclusiveAccess {
    lease: Option<ExclusiveLease>,
    /// Renews the Lease while the command works.
    runtime: Runtime,
}

impl OpenCluster<'_> {
    /// Waits until no nix8s on another computer is changing the cluster, and takes the Lease so that no other change begins. Without
    /// an API server, there is no Lease to wait for. A run takes the Lease by itself.
    pub fn acquire_lease(&self) -> Result<ExclusiveAccess, CliError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| {
            CliError::new(ErrorKind::Computer, "could not start the runtime").because(error)
        })?;
        let lease = runtime.block_on(async {
            ExclusiveLease::acquire(self.open_for_changes()?.world, &mut self.build_warning_printer())
                .await
                .map_err(|error| self.explain_io_error(error))
        })?;
        Ok(ExclusiveAccess { lease: Some(lease), runtime })
    }
}

impl Drop for ExclusiveAccess {
    fn drop(&mut self) {
        if let Some(lease) = self.lease.take() {
            self.runtime.block_on(lease.release());
        }
    }
}
