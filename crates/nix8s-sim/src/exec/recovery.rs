//! The commands with which `nix8s recover` restarts etcd on one control plane.

use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::complained;
use super::prints;
use super::words;
use crate::world::World;
use crate::world::host::KubeState;

impl SimExec {
    /// Runs the command if it belongs to a recovery.
    pub(super) async fn run_recovery_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        Some(match words(command).as_slice() {
            ["nix8s", "on-node", "etcd-end"] => self.effect(to, (0, 2), print_log_end).await,
            ["nix8s", "on-node", "stop", _] => self.effect(to, (1, 5), stop_etcd).await,
            ["nix8s", "on-node", "clean", "--keep-data", _] => self.effect(to, (5, 20), set_aside).await,
            ["nix8s", "on-node", "go-on-alone", ..] => match self.effect(to, (5, 15), reset_etcd).await {
                Ok(output) if output.status == 0 => {
                    self.effect(to, (20, 40), |world, _| ask_api(world)).await
                }
                failed => failed,
            },
            [
                "sh",
                "-c",
                _,
                "kubectl",
                _,
                "delete",
                "node",
                "--ignore-not-found",
                "--wait=false",
                nodes @ ..,
            ] => self.effect(to, (0, 2), |world, _| delete_nodes(world, nodes)).await,
            // A simulated machine has no other address than its own.
            ["ip", "-oneline", "address", "show", "to", _] => {
                self.effect(to, (0, 1), |_, _| prints("")).await
            }
            _ => return None,
        })
    }
}

fn print_log_end(world: &mut World, name: &MachineName) -> Output {
    prints(serde_json::to_string(&world.find_log_end(name)).expect("plain data"))
}

fn stop_etcd(world: &mut World, name: &MachineName) -> Output {
    world.check_quorum_is_lost(name, "etcd was stopped for a recovery");
    if let Some(host) = world.host_mut(name) {
        host.kube.active = false;
        host.kube.start += 1;
    }
    world.refresh(name);
    prints("")
}

fn reset_etcd(world: &mut World, name: &MachineName) -> Output {
    if world.find_log_end(name).is_none() {
        return complained(1, "error: etcd did not start again");
    }
    world.check_quorum_is_lost(name, "a second cluster was started");
    world.make_only_member(name);
    world.start_kubernetes(name);
    prints("")
}

fn set_aside(world: &mut World, name: &MachineName) -> Output {
    world.check_left(name, "its data was set aside");
    if let Some(host) = world.host_mut(name) {
        host.kube = KubeState { start: host.kube.start + 1, ..KubeState::default() };
    }
    world.lose_copies(name);
    world.refresh(name);
    prints("")
}

fn ask_api(world: &World) -> Output {
    if world.api_up() { prints("") } else { complained(1, "error: the API server does not answer") }
}

fn delete_nodes(world: &mut World, nodes: &[&str]) -> Output {
    if world.api_up() {
        for node in nodes.iter().filter_map(|node| node.parse::<MachineName>().ok()) {
            world.check_left(&node, "its Node was deleted");
            if world.nodes.contains_key(&node) {
                world.remove_node(&node);
                world.lose_pods(&node);
            }
        }
        world.schedule();
    }
    ask_api(world)
}
