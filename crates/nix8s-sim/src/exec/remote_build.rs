//! Builds on machines, and what the simulated computer can build itself.

use nix8s_core::model::Architecture;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix::Derivation;
use serde_json::json;

use super::fail_with;
use super::succeed_with;
use crate::world::World;
use crate::world::host::Running;
use crate::world::system::BuiltSystem;

/// The simulated computer has neither emulation nor remote builders, whatever the real computer is.
const ARCHITECTURE: Architecture = Architecture::X86_64;

/// The output of `nix config show --json`.
pub(super) fn show_settings() -> Output {
    succeed_with(json!({ "system": { "value": ARCHITECTURE.nix_system() } }).to_string())
}

/// The error of `nix build` if the attribute belongs to a machine whose architecture differs from the simulated computer's.
pub(super) fn refuse_architecture(world: &World, attribute: &str) -> Option<Output> {
    let machine =
        attribute.split('.').find_map(|word| world.fleet.machines.get(&word.parse::<MachineName>().ok()?))?;
    let (needed, here) = (machine.architecture.nix_system(), ARCHITECTURE.nix_system());
    (needed != here).then(|| {
        fail_with(1, format!("error: a '{needed}' with features {{}} is required to build 'system.drv', but I am a '{here}'"))
    })
}

/// Writes the derivation of a system to the store of the simulated computer.
pub(super) fn instantiate_system(world: &mut World, system: BuiltSystem) -> Output {
    let path = system.system.path.clone();
    let derivation = Derivation { file: StorePath::new(&format!("{path}.drv")), system: path };
    world.record_system(system);
    world.add_built(derivation.file.clone());
    succeed_with(serde_json::to_string(&derivation).expect("two strings"))
}

/// `nix-store --realise` on a machine, which must have the derivation.
pub(super) fn realise_derivation(world: &mut World, name: &MachineName, derivation: &str) -> Output {
    let now = world.now;
    let Some(host) = world.host_mut(name).filter(|host| host.os == Running::NixOs) else {
        return fail_with(127, "nix-store: command not found");
    };
    if now < host.full {
        return fail_with(1, "error: writing to file: No space left on device");
    }
    if host.store.remove(&StorePath::new(derivation)).is_none() {
        return fail_with(1, format!("error: path '{derivation}' is not valid"));
    }
    host.store.entry(StorePath::new(derivation.trim_end_matches(".drv"))).or_insert(now);
    succeed_with("")
}
