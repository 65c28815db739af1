//! Commands that change a cluster outside of `apply` and `run`, while nix8s on other computers waits (rule 11).

use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_engine::converge::ExclusiveLease;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::dir::StateDir;
use tokio::runtime::Builder;
use tokio::runtime::Runtime;

use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::escape_controls;

/// Holds the cluster's Lease. Dropping this value releases the Lease.
pub struct ExclusiveAccess {
    lease: Option<ExclusiveLease>,
    /// Renews the Lease while the command works.
    runtime: Runtime,
}

/// Waits until no nix8s on another computer is changing the cluster, and takes the Lease so that no other change begins. Without
/// an API server, there is no Lease to wait for.
pub fn acquire_lease(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
) -> Result<ExclusiveAccess, CliError> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    let lease = runtime.block_on(async {
        let world = environment::open_for_changes(cx, cluster, state, Approval::default())?.world;
        let mut hear = |progress: &Progress| {
            if let Progress::Warning { text } = progress {
                cx.out.print_message(&format!(
                    "{} {}",
                    cx.out.paint_err.yellow("warning:"),
                    escape_controls(text)
                ));
            }
        };
        ExclusiveLease::acquire(world, &mut hear)
            .await
            .map_err(|error| state_dir::explain_io_error(state, error))
    })?;
    Ok(ExclusiveAccess { lease: Some(lease), runtime })
}

impl Drop for ExclusiveAccess {
    fn drop(&mut self) {
        if let Some(lease) = self.lease.take() {
            self.runtime.block_on(lease.release());
        }
    }
}
