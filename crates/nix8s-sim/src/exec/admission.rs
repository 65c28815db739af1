//! The admission of a command by its machine. Like the Lease, it takes no time and has no faults of its own.

use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::NOT_CONFIRMED;
use nix8s_core::tool::on_node::ONLY_ADMISSION;
use nix8s_core::tool::on_node::admission::Fence;
use nix8s_engine::port::ExecError;

use super::connect_to_address;
use super::fail_with;
use super::lima;
use super::succeed_with;
use crate::world::World;
use crate::world::host::Running;

/// Returns the result of a command that ends with its admission. This is the guard of nix8s-node, and not a check of the simulation.
pub(super) fn answer_admission(world: &mut World, command: &Command) -> Option<Result<Output, ExecError>> {
    let is_all = command.argv == ONLY_ADMISSION;
    let Some(admission) = &command.admission else { return is_all.then(|| Ok(succeed_with(""))) };
    let Host::Machine { ssh, .. } = &lima::resolve_address(world, command).on else { return None };
    let name = match connect_to_address(world, ssh.host.as_deref()) {
        Ok(to) => to.name,
        Err(error) => return is_all.then_some(Err(error)),
    };
    let host = &world.hosts[&name];
    let installed = host.installed.as_ref().filter(|_| host.os == Running::NixOs);
    let (mark, stored) = installed.map_or((None, None), |it| (it.mark.as_ref(), it.fence.as_ref()));
    if let Some(rejection) = admission.find_rejection(mark, stored) {
        return Some(Ok(Output {
            stdout: rejection.render(),
            ..fail_with(NOT_CONFIRMED, rejection.to_string())
        }));
    }
    if let Some(fence) = admission.find_new_fence(stored).filter(|_| world.now >= host.full) {
        world.host_mut(&name)?.installed.as_mut()?.fence =
            Some(Fence { host: "another computer".to_owned(), ..fence.clone() });
    }
    is_all.then(|| Ok(succeed_with("")))
}
