//! Turns the refusals of procedures into errors.

use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::procedure_plan::Refusal;
use nix8s_engine::observe::survey::find_unfinished_procedure;
use nix8s_engine::state::dir::StateDir;

use crate::context::Cx;
use crate::context::environment;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Fails while a procedure is unfinished, for commands that change machines without a plan.
pub fn ensure_none_is_unfinished(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
) -> Result<(), CliError> {
    environment::build_runtime(cx.global)?.block_on(async {
        let record =
            find_unfinished_procedure(&environment::open_read_only(cx, cluster, state, Approval::default())?)
                .await;
        record.map_or(Ok(()), |record| {
            Err(explain_refusal(&cluster.name, &Refusal::Unfinished(Box::new(record))))
        })
    })
}

/// The error for a refusal, with its causes and advice.
pub fn explain_refusal(cluster: &ClusterName, refusal: &Refusal) -> CliError {
    let kind =
        if refusal.is_machine_failure() { ErrorKind::MachineFailed } else { ErrorKind::MachineRefused };
    CliError::new(kind, refusal.to_string()).with_output(refusal.list_causes()).hint(refusal.advise(cluster))
}
