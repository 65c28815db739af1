//! Carries out the actions of a restore or a recovery on a control plane.

use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::procedure::ProcedureAction;
use nix8s_core::procedure::RECORD_FILE;
use nix8s_core::tool::backup;
use nix8s_core::tool::on_node;

use super::StepResult;
use super::access;
use super::failure;
use crate::world::World;

/// How long a kubelet may take to report its address. After that time, the following `apply` reports what is wrong.
const ADDRESS_WAIT: Duration = Duration::from_secs(120);
const ADDRESS_POLL: Duration = Duration::from_secs(2);

pub async fn run_action(world: &World, name: &MachineName, action: &ProcedureAction) -> StepResult {
    let (machine, distribution) = (access::machine(world, name)?, world.cluster.distribution);
    let (doing, command) = match action {
        ProcedureAction::Record(record) => {
            let text = serde_json::to_string(record).expect("a record is plain data");
            ("writing the record", on_node::write(machine, RECORD_FILE, text))
        }
        ProcedureAction::StopEtcd => ("stopping etcd", backup::stop(machine, distribution)),
        ProcedureAction::SetAside => ("removing Kubernetes", backup::set_aside(machine, distribution)),
        ProcedureAction::RestoreBackup => ("restoring the backup", backup::restore(machine, distribution)),
        ProcedureAction::ResetEtcd => ("restarting etcd", backup::go_on_alone(machine, distribution)),
        ProcedureAction::DeleteNodes(nodes) => {
            let nodes: Vec<&MachineName> = nodes.iter().collect();
            ("deleting the Node objects", backup::forget(machine, distribution, &nodes))
        }
        ProcedureAction::AwaitAddress => return Ok(wait_for_node_address(world, machine).await),
    };
    failure::run(world, doing, &command).await.map(|_| None)
}

/// Returns a note if the Node does not get the address.
async fn wait_for_node_address(world: &World, machine: &Machine) -> Option<String> {
    let ip = machine.ip?.to_string();
    let command = backup::addresses(machine, world.cluster.distribution);
    let deadline = world.ports.clock.now() + ADDRESS_WAIT;
    while world.ports.clock.now() < deadline {
        let addresses = world.exec(&command).await.map(|output| output.stdout).unwrap_or_default();
        if addresses.split_whitespace().any(|address| address == ip) {
            return None;
        }
        world.sleep(ADDRESS_POLL).await;
    }
    Some(format!("the Node does not have the address {ip} yet"))
}
