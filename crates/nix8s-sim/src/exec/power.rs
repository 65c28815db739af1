//! The commands that reboot machines and switch machines off.

use nix8s_core::model::MachineName;
use nix8s_core::observed::Cordon;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::HAS_REBOOTED;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::succeed_with;
use super::words;
use crate::world::World;

impl SimExec {
    /// Runs the command if it concerns the power of a running machine.
    pub(super) async fn run_power_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        Some(match words(command).as_slice() {
            ["nix8s", "on-node", "reboot", boot] => {
                self.run_effect(to, (0, 1), |w, m| reboot(w, m, boot)).await
            }
            ["nix8s", "on-node", "power-off"] => self.run_effect(to, (5, 30), power_off).await,
            ["sh", "-c", _, script, _, _, marker] if script.ends_with("/enrol-disks") => {
                self.run_effect(to, (2, 5), |w, m| enrol_disks(w, m, marker)).await
            }
            _ => return None,
        })
    }
}

fn reboot(world: &mut World, name: &MachineName, boot: &str) -> Output {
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

fn power_off(world: &mut World, name: &MachineName) -> Output {
    world.check_power_off(name);
    world.power_off(name);
    succeed_with("")
}

fn enrol_disks(world: &mut World, name: &MachineName, marker: &str) -> Output {
    if let Some(host) = world.host_mut(name).filter(|_| !marker.is_empty()) {
        host.disk_marker = Some(marker.to_owned());
    }
    succeed_with("")
}
