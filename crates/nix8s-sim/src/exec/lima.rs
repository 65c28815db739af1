//! Lima: virtual machines on the computer that runs nix8s.

use std::borrow::Cow;
use std::sync::Arc;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::lima;
use serde_json::json;

use super::SimExec;
use super::fail_with;
use super::reject_unknown_command;
use super::succeed_with;
use crate::world::World;

/// The address of all Lima machines, each of which has its own port.
const LOOPBACK: &str = "127.0.0.1";

impl SimExec {
    /// Runs a Lima command. `words` are the arguments after the program and `--tty=false`.
    pub(super) async fn run_lima_command(&self, words: &[&str], command: &Command) -> Output {
        match words {
            ["list", "--json"] => self.shared.with_world(|w| {
                let line = |(name, runs): (&MachineName, &bool)| {
                    let status = if *runs { "Running" } else { "Stopped" };
                    let port = lima::Ports::find_free(name, |_| false).ssh;
                    format!("{}\n", json!({ "name": name, "status": status, "sshLocalPort": port }))
                };
                succeed_with(w.common.lima.iter().map(line).collect::<String>())
            }),
            ["edit", "--set", _, _] => succeed_with(""),
            ["create", name, _] => {
                self.wait_random_seconds("lima", (5, 20)).await;
                let name = name.trim_start_matches("--name=").parse::<MachineName>();
                self.shared.with_world(|w| match name {
                    Ok(name) if !w.common.lima.contains_key(&name) => {
                        w.create_vm(&name);
                        w.power_off(&name);
                        w.common_mut().lima.insert(name, false);
                        succeed_with("")
                    }
                    Ok(_) | Err(_) => fail_with(1, "instance already exists"),
                })
            }
            [verb @ ("start" | "stop" | "delete"), .., name] => {
                self.wait_random_seconds("lima", (10, 40)).await;
                let name = name.parse::<MachineName>();
                let (output, boots) = self.shared.with_world(|w| match &name {
                    Ok(name) if w.common.lima.contains_key(name) => {
                        change_vm_state(w, verb, name);
                        let up_at = w.hosts.get(name).filter(|_| *verb == "start").map(|host| host.up_at);
                        (succeed_with(""), up_at.map_or(0, |at| at.saturating_sub(w.now)))
                    }
                    Ok(_) | Err(_) => (fail_with(1, "instance does not exist"), 0),
                });
                // Lima waits until it can log in.
                self.shared.sleep_ms(boots).await;
                output
            }
            _ => reject_unknown_command(command),
        }
    }
}

/// Makes the API server of a machine answer on the operator's computer.
pub(super) fn forward_api_port(world: &mut World, name: &str) -> Output {
    let now = world.now;
    match name.parse::<MachineName>() {
        Ok(name) if world.hosts.get(&name).is_some_and(|host| host.is_reachable(now)) => {
            world.common_mut().forwarded.insert(name);
            succeed_with("")
        }
        Ok(_) | Err(_) => fail_with(255, "ssh: connect to host 127.0.0.1: Connection refused"),
    }
}

impl World {
    /// Whether the operator can reach the API server: directly at a control plane, or through a forwarded port.
    pub fn is_api_forwarded(&self) -> bool {
        let is_of_lima = |machine: &Arc<Machine>| self.common.lima.contains_key(&machine.name);
        let others = self.fleet.control_planes().any(|machine| !is_of_lima(machine));
        others || !self.common.forwarded.is_empty()
    }

    /// Removes a machine's port forward, which ends with its ssh connection.
    pub(crate) fn end_forward(&mut self, name: &MachineName) {
        if self.common.forwarded.contains(name) {
            self.common_mut().forwarded.remove(name);
        }
    }
}

fn change_vm_state(world: &mut World, verb: &str, name: &MachineName) {
    let runs = verb == "start";
    match verb {
        "start" => world.reboot(name),
        "stop" => world.power_off(name),
        _ => {
            world.destroy_vm(name);
            world.common_mut().lima.remove(name);
            return;
        }
    }
    world.common_mut().lima.insert(name.clone(), runs);
}

/// Replaces the loopback address of a Lima machine in a command with the machine's address in the simulated world.
pub(super) fn resolve_address<'c>(world: &World, command: &'c Command) -> Cow<'c, Command> {
    let reached = match &command.on {
        Host::Machine { name, ssh } => Some((name, ssh)),
        Host::Here => command.reaches.as_ref().map(|(name, ssh)| (name, ssh)),
    };
    let reached = reached.filter(|(_, ssh)| ssh.host.as_deref() == Some(LOOPBACK));
    let Some(host) = reached.and_then(|(name, _)| world.hosts.get(name)) else {
        return Cow::Borrowed(command);
    };
    let mut command = command.clone();
    if let Host::Machine { ssh, .. } = &mut command.on {
        ssh.host = Some(host.address.clone());
    }
    for word in &mut command.argv {
        *word = word.replace(&format!("@{LOOPBACK}"), &format!("@{}", host.address));
    }
    Cow::Owned(command)
}
