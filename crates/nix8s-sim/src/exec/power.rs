//! The commands that reboot machines and switch machines off.

use nix8s_core::model::MachineName;
use nix8s_core::state::observed::Cordon;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::HAS_REBOOTED;

use super::succeed_with;
use crate::world::World;

pub(super) fn reboot(world: &mut World, name: &MachineName, boot: &str) -> Output {
    if world.hosts[name].boots.to_string() != boot {
        return succeed_with(HAS_REBOOTED);
    }
    world.check_pods_left(name, "rebooted");
    world.check_drained_before_reboot(name);
    // A cordoned worker has counted as down since the cordon, and keeps its turn if another worker fails.
    if world.nodes.get(name).is_none_or(|node| node.cordon() != Cordon::Managed) {
        world.check_worker_down(name, "a reboot");
    }
    world.check_copies(name, "a reboot");
    world.check_control_plane_down(name, "a reboot");
    world.reboot(name);
    succeed_with("")
}

pub(super) fn power_off(world: &mut World, name: &MachineName) -> Output {
    world.check_power_off(name);
    world.power_off(name);
    succeed_with("")
}

pub(super) fn enrol_disks(world: &mut World, name: &MachineName, marker: &str) -> Output {
    if let Some(host) = world.host_mut(name).filter(|_| !marker.is_empty()) {
        host.disk_marker = Some(marker.to_owned());
    }
    succeed_with("")
}
