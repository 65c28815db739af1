//! The actions of a restore that need the backup, or that wait.

use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::backup;

use super::run_step;
use crate::execute::StepResult;
use crate::execute::failure::permanent;
use crate::execute::failure::run_checked;
use crate::supplies::DecryptedBackup;
use crate::world::World;

/// How long a kubelet may take to report its address. After that time, the following `apply` reports what is wrong.
const ADDRESS_WAIT: Duration = Duration::from_secs(120);
const ADDRESS_POLL: Duration = Duration::from_secs(2);

fn require_backup(world: &World) -> Result<&DecryptedBackup, Failure> {
    world.supplies.backup.as_deref().ok_or_else(|| permanent("this run has no backup"))
}

pub async fn send_backup(world: &World, machine: &Machine) -> StepResult {
    let archive = Arc::clone(&require_backup(world)?.archive);
    run_step(world, "copying the backup", backup::send_archive(machine, archive)).await
}

/// Restores the backup into a temporary directory on a machine, as a test. The machine deletes its copy of the backup during the
/// test, because the copy has the cluster's keys in clear text.
pub async fn test_backup(world: &World, machine: &Machine) -> StepResult {
    send_backup(world, machine).await?;
    let output = run_checked(
        world,
        "restoring the backup into a temporary directory",
        &backup::check_archive(machine),
    )
    .await?;
    let keys = backup::count_restored_keys(&output.stdout)
        .ok_or_else(|| permanent("the backup contains no etcd keys"))?;
    Ok(Some(format!("{keys} keys")))
}

pub async fn write_encryption_keys(world: &World, machine: &Machine) -> StepResult {
    let Some(keys) = &require_backup(world)?.keys else { return Ok(None) };
    run_step(world, "writing the encryption keys", backup::write_missing_keys(machine, keys.clone())).await
}

/// Waits until the machine's Node reports the machine's IP address. Returns a note if that does not happen in time.
pub async fn wait_for_node_address(world: &World, machine: &Machine) -> Option<String> {
    let ip = machine.ip?.to_string();
    let command = backup::list_node_addresses(machine, world.cluster.distribution);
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
