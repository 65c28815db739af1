//! Observes the control planes alone, which is all that a restore or a recovery needs.

use std::sync::Arc;

use futures_util::future::join_all;
use nix8s_core::model::Machine;
use nix8s_core::observed::Probe;
use nix8s_core::procedure;
use nix8s_core::procedure::ProcedureRecord;
use nix8s_core::tool::backup;
use nix8s_core::tool::etcd_wal::LogEnd;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node;

use crate::port::ExecError;
use crate::world::World;

/// Why a machine gave no usable answer.
#[derive(Debug)]
pub enum NoAnswer {
    /// The machine was not reached.
    NotReached(ExecError),
    /// The command failed, or its output has another format.
    Failed(String),
}

/// Probes every control plane that nix8s manages.
pub async fn probe_control_planes(world: &World) -> Vec<(Arc<Machine>, Result<Probe, NoAnswer>)> {
    let probe = async |machine: &Machine| {
        let stdout = read_stdout(world, &on_node::probe(machine)).await;
        let probe = stdout
            .and_then(|text| on_node::probed(&text).map_err(|error| NoAnswer::Failed(error.to_string())));
        (Arc::new(machine.clone()), probe)
    };
    join_all(world.cluster.managed_control_planes().map(probe)).await
}

/// Asks the control planes whether a restore or a recovery is unfinished.
pub async fn find_unfinished_procedure(world: &World) -> Option<ProcedureRecord> {
    let probes = probe_control_planes(world).await;
    let records = probes.iter().filter_map(|(_, probe)| probe.as_ref().ok()?.procedure.as_deref());
    procedure::find_unfinished(&world.cluster.name, records).cloned()
}

/// Reads the end of a control plane's etcd log; `None` if the machine has no data that a cluster could continue with.
///
/// # Errors
/// If the machine does not say. Its data may be the newest, so that is not the same as having no data.
pub async fn read_log_end(world: &World, machine: &Machine) -> Result<Option<LogEnd>, NoAnswer> {
    let stdout = read_stdout(world, &backup::etcd_end(machine)).await?;
    serde_json::from_str(&stdout)
        .map_err(|error| NoAnswer::Failed(format!("the end of the etcd log: {error}")))
}

/// Runs a command that only reads, and returns its output.
///
/// # Errors
/// If the command does not succeed.
pub async fn read_stdout(world: &World, command: &nix8s_core::tool::Command) -> Result<String, NoAnswer> {
    match world.exec(command).await.map_err(NoAnswer::NotReached)? {
        output if output.status == 0 => Ok(output.stdout),
        output => {
            Err(NoAnswer::Failed(format!("exit code {}: {}", output.status, last_lines(&output.stderr))))
        }
    }
}
