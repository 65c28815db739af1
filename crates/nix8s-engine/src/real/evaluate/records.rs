//! Keeps a record of each running system's evaluation on its machine, so that other computers need not evaluate that system.
//!
//! Like the shared record, this file is bookkeeping, and writing it is not a step of a plan. Nothing on the machine reads the
//! file.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::MachineName;
use nix8s_core::model::evaluation::origin::Origin;
use nix8s_core::tool::Command;
use nix8s_core::tool::on_node::contents;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use crate::port::Exec;
use crate::port::systems::MachineState;
use crate::port::systems::RunningSystem;
use crate::port::systems::SystemsRequest;
use crate::state::evaluations::Evaluation;
use crate::state::evaluations::Index;
use crate::state::evaluations::IndexEntry;
use crate::state::evaluations::find_evaluation;

/// Records of other versions are ignored.
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Record {
    version: u32,
    origin: Origin,
    system: Value,
}

/// Reads the records of those machines that run a system of this cluster.
pub async fn fetch_records(
    exec: &impl Exec,
    request: &SystemsRequest<'_>,
    states: &BTreeMap<MachineName, MachineState>,
    machines: &[MachineName],
) -> Vec<(MachineName, Evaluation)> {
    let fetch = async |running: &RunningSystem| {
        let stdout = run_quietly(exec, &contents::read_evaluation(&running.machine)).await?;
        let Record { version: VERSION, origin, system } = serde_json::from_str(&stdout).ok()? else {
            return None;
        };
        let evaluation =
            Evaluation { origin, system, derivation: None, contents: None, is_from_machine: true };
        let is_readable =
            serde_json::from_value::<nix8s_core::state::observed::System>(evaluation.system.clone()).is_ok();
        (is_readable && evaluation.has_path(&running.path))
            .then(|| (running.machine.name.clone(), evaluation))
    };
    let fetches: Vec<_> = machines.iter().filter_map(|name| states.get(name)?.running()).map(fetch).collect();
    let records: Vec<_> = stream::iter(fetches).buffer_unordered(request.connections).collect().await;
    records.into_iter().flatten().collect()
}

/// Writes the record of every machine that runs its wanted system and does not have that record yet.
pub async fn publish_records(
    exec: &impl Exec,
    request: &SystemsRequest<'_>,
    states: &BTreeMap<MachineName, MachineState>,
    (state, digest): (&Path, &str),
    index: &mut Index,
) {
    let recorded = std::mem::take(&mut index.recorded);
    let prepare = |(name, wanted): (&MachineName, &IndexEntry)| {
        let running =
            states.get(name)?.running().filter(|running| wanted.system["path"] == running.path.as_str())?;
        // A reinstalled machine has lost its record.
        let id = format!("{} {}", running.installation, wanted.origin);
        if wanted.is_from_machine || recorded.get(name) == Some(&id) {
            return None;
        }
        let Evaluation { origin, system, .. } = find_evaluation(state, name, &running.path)?;
        let record = serde_json::to_string(&Record { version: VERSION, origin, system }).ok()?;
        let (name, command) = (name.clone(), contents::write_evaluation(&running.machine, record));
        Some(async move { run_quietly(exec, &command).await.map(|_| (name, id)) })
    };
    let writes: Vec<_> = index.select_state(digest).iter().filter_map(prepare).collect();
    let written: Vec<_> = stream::iter(writes).buffer_unordered(request.connections).collect().await;
    index.recorded = recorded;
    index.recorded.extend(written.into_iter().flatten());
}

/// Returns the output of a successful command. A failure only costs an evaluation, so it is not reported.
async fn run_quietly(exec: &impl Exec, command: &Command) -> Option<String> {
    let output = tokio::time::timeout(command.timeout, exec.run(command)).await.ok()?.ok()?;
    (output.status == 0).then_some(output.stdout)
}
