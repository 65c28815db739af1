//! Turns the refusals of procedures into errors.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_engine::observe::survey::find_unfinished_procedure;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Fails while a procedure is unfinished, for commands that change machines without a plan.
pub fn ensure_no_procedure_is_unfinished(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(), CliError> {
    refuse_unfinished(cx, cluster, |_| true)
}

/// Fails while a restore is unfinished. A new backup could hold the very data that the restore replaces. That backup would become
/// `newest`, and could push the wanted backup out of `backup.keep`.
pub fn ensure_no_restore_is_unfinished(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(), CliError> {
    refuse_unfinished(cx, cluster, |record| record.backup.is_some())
}

fn refuse_unfinished(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    is_obstacle: fn(&ProcedureRecord) -> bool,
) -> Result<(), CliError> {
    OpenCluster::open(cx, cluster)?.read(async |world| {
        find_unfinished_procedure(world).await.filter(is_obstacle).map_or(Ok(()), |record| {
            Err(explain_refusal(&cluster.name, &Refusal::Unfinished(Box::new(record))))
        })
    })
}

/// The error for a refusal, with its causes and advice.
pub fn explain_refusal(cluster: &ClusterName, refusal: &Refusal) -> CliError {
    let kind =
        if refusal.is_machine_failure() { ErrorKind::MachineFailed } else { ErrorKind::MachineRefused };
    let (advice, remedies) = refusal.advise(cluster);
    CliError {
        remedies,
        ..CliError::new(kind, refusal.to_string()).with_output(refusal.list_causes()).hint(advice)
    }
}
