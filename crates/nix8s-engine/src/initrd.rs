//! Finds out whether a machine that does not answer is waiting for its disk key.

use nix8s_core::model::Machine;
use nix8s_core::model::Unlock;
use nix8s_core::tool::secrets;
use nix8s_core::tool::unlock;
use nix8s_core::tool::unlock::UnlockKeys;

use crate::world::World;

/// Decrypts the keys that unlock a machine.
pub async fn load_keys(world: &World, machine: &Machine) -> Result<UnlockKeys, String> {
    let command = secrets::request_unlock_keys(&world.cluster.name, &machine.name);
    let output = world.exec(&command).await.map_err(|error| error.to_string())?;
    if output.status != 0 {
        return Err(format!("the disk keys could not be decrypted: {}", output.stderr.trim()));
    }
    secrets::parse_files(&output.stdout.into()).map_err(|error| error.to_string())
}

/// Whether the machine's initrd shows the pinned host key, and asks for a disk key.
pub async fn is_locked(world: &World, machine: &Machine) -> bool {
    if machine.unlock_method() != Some(&Unlock::Ssh) {
        return false;
    }
    let keys = load_keys(world, machine).await.ok();
    let Some(command) = keys.and_then(|keys| unlock::ask_initrd(machine, &keys)) else { return false };
    world.exec(&command).await.is_ok_and(|output| output.stdout.trim() == unlock::LOCKED)
}
