//! Enrols the keys of encrypted disks, and unlocks disks over SSH.

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::Unlock;
use nix8s_core::secret::delivery::INITRD_KEY;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node;
use nix8s_core::tool::unlock;

use super::StepResult;
use super::access::find_machine;
use super::failure::from_exec_error;
use super::failure::run_checked;
use super::failure::transient;
use crate::initrd;
use crate::world::World;

/// The exit status of ssh itself.
const SSH_FAILED: i32 = 255;

/// Enrols the configured method and the recovery key.
pub async fn enrol_disks(world: &World, name: &MachineName, system: &StorePath, finish: bool) -> StepResult {
    let machine = find_machine(world, name)?;
    let mut keys = initrd::load_keys(world, machine).await.map_err(transient)?;
    let marker = machine.unlock_method().filter(|_| finish).map(Unlock::marker_token_type);
    let enrol = unlock::enrol_disks(machine, system, marker.as_deref(), &keys);
    // Earlier releases encrypted disks with the file's own line ending, so a disk may have either passphrase.
    let enrol_typed = unlock::find_typed_passphrase(machine, &keys).unwrap_or_default().map(|typed| {
        keys.insert(unlock::PASSPHRASE.to_owned(), typed);
        unlock::enrol_disks(machine, system, marker.as_deref(), &keys)
    });
    // The boot loader copies this key into the initrd.
    keys.retain(|path, _| path.starts_with(INITRD_KEY));
    if !keys.is_empty() {
        run_checked(world, "writing the key of the initrd", &on_node::deliver_secrets(machine, &keys))
            .await?;
    }
    let doing = "enrolling the disk keys";
    let output = match (run_checked(world, doing, &enrol).await, enrol_typed) {
        (Err(_), Some(enrol_typed)) => run_checked(world, doing, &enrol_typed).await?,
        (result, _) => result?,
    };
    Ok(Some(last_lines(&output.stdout)).filter(|note| !note.is_empty()))
}

/// Sends the recovery key to the initrd.
pub async fn unlock_disks(world: &World, name: &MachineName) -> StepResult {
    let machine = find_machine(world, name)?;
    let keys = initrd::load_keys(world, machine).await.map_err(transient)?;
    let command = unlock::send_key(machine, &keys)
        .ok_or_else(|| transient("the machine has no address, or no initrd key"))?;
    match world.exec(&command).await {
        // The SSH server ends with the initrd, often before it has answered.
        Ok(output)
            if output.status == 0
                || output.status == SSH_FAILED && !initrd::is_locked(world, machine).await =>
        {
            Ok(None)
        }
        Ok(output) => Err(transient(format!("unlocking the disks: {}", last_lines(&output.stderr)))),
        Err(error) => Err(from_exec_error("unlocking the disks", &error)),
    }
}

/// Unlocks a machine that another step has rebooted, if the machine has reached its initrd.
pub async fn unlock_if_locked(world: &World, machine: &Machine) -> StepResult {
    if initrd::is_locked(world, machine).await { unlock_disks(world, &machine.name).await } else { Ok(None) }
}
