//! k0s on a machine: its role file, and tokens.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::kubeadm::ensure_working_control_plane;
use super::stdin;
use super::succeed_with;
use super::words;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Running;

/// The prefix of every token of k0s.
const TOKEN_PREFIX: &str = "H4sIAAAAAAAC/";

impl SimExec {
    /// Runs the command if it is a k0s command, and returns `None` otherwise.
    pub(super) async fn run_k0s_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        Some(match words(command).as_slice() {
            ["k0s", "token", "create", "--role", role @ ("controller" | "worker"), "--expiry", "10m"] => {
                self.run_effect(to, (1, 3), |w, m| create_token(w, m, role)).await
            }
            ["nix8s", "on-node", "k0s", turn @ ("begin" | "join" | "stay")] => {
                let token = stdin(command).to_owned();
                self.run_effect(to, (0, 2), |w, m| set_role(w, m, turn, token)).await
            }
            _ => return None,
        })
    }
}

fn create_token(world: &mut World, name: &MachineName, role: &str) -> Output {
    if world.running_system(name).is_none_or(|kind| kind.distribution != Distribution::K0s) {
        return fail_with(127, "k0s: command not found");
    }
    if ensure_working_control_plane(world, name).is_err() {
        return fail_with(1, "Error: failed to get k0s status: dial unix /run/k0s/status.sock: connect");
    }
    let token = format!("{TOKEN_PREFIX}{role}{:016x}", world.random("token").next_bits());
    let now = world.now;
    let tokens = &mut world.common_mut().tokens;
    tokens.retain(|_, until| *until > now);
    tokens.insert(token.clone(), now + 600 * SECOND);
    succeed_with(format!("{token}\n"))
}

/// Writes the k0s role file on the machine, and starts k0s unless the role is `stay`.
fn set_role(world: &mut World, name: &MachineName, turn: &str, token: String) -> Output {
    let now = world.now;
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs {
        return fail_with(1, "error: this is not an installed machine");
    }
    if now < host.full {
        return fail_with(1, "error: could not write /var/lib/nix8s/k0s: No space left on device");
    }
    host.kube.role_file = Some(turn.to_owned());
    if turn == "join" {
        host.kube.token = Some(token);
    }
    if turn != "stay" {
        world.check_phase_start("kubernetes", name);
        world.start_kubernetes(name);
    }
    succeed_with("")
}

/// Whether a machine with this role can join with a token.
pub fn accepts_token(world: &World, token: Option<&String>, role: Role) -> bool {
    let of = match role {
        Role::ControlPlane => "controller",
        Role::Worker | Role::None => "worker",
    };
    token.is_some_and(|token| {
        let fits = token.strip_prefix(TOKEN_PREFIX).is_some_and(|rest| rest.starts_with(of));
        fits && world.common.tokens.get(token).is_some_and(|until| *until > world.now)
    })
}
