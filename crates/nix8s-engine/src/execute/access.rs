//! Finds the machine that a step names.

use std::sync::Arc;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Failure;

use super::failure::permanent;
use super::failure::with_hint;
use crate::world::World;

/// Looks up a machine, with its connection settings, by name.
///
/// # Errors
/// When the machine is neither in the configuration nor in the state directory.
pub fn find_machine<'a>(world: &'a World, name: &MachineName) -> Result<&'a Arc<Machine>, Failure> {
    world.machine(name).ok_or_else(|| {
        let lost =
            permanent(format!("the address of {name} is neither in the configuration nor in the state"));
        with_hint(
            lost,
            format!("add the machine to the configuration again, or run `nix8s node delete --lost {name}`"),
        )
    })
}
