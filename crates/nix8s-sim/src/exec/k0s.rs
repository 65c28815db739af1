//! k0s on a machine: its role file, and tokens.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::complained;
use super::kubeadm::in_charge;
use super::prints;
use super::stdin;
use super::words;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Running;

/// The prefix of every token of k0s.
const BEGINS: &str = "H4sIAAAAAAAC/";

impl SimExec {
    /// Runs the command if it is a k0s command, and returns `None` otherwise.
    pub(super) async fn k0s(&self, to: &Connection, command: &Command) -> Option<Result<Output, ExecError>> {
        Some(match words(command).as_slice() {
            ["k0s", "token", "create", "--role", role @ ("controller" | "worker"), "--expiry", "10m"] => {
                self.effect(to, (1, 3), |w, m| token(w, m, role)).await
            }
            ["nix8s", "on-node", "k0s", turn @ ("begin" | "join" | "stay")] => {
                let token = stdin(command).to_owned();
                self.effect(to, (0, 2), |w, m| take(w, m, turn, token)).await
            }
            _ => return None,
        })
    }
}

fn token(world: &mut World, name: &MachineName, role: &str) -> Output {
    if world.kind_on(name).is_none_or(|kind| kind.distribution != Distribution::K0s) {
        return complained(127, "k0s: command not found");
    }
    if in_charge(world, name).is_err() {
        return complained(1, "Error: failed to get k0s status: dial unix /run/k0s/status.sock: connect");
    }
    let token = format!("{BEGINS}{role}{:016x}", world.random("token").bits());
    let now = world.now;
    let tokens = &mut world.common_mut().tokens;
    tokens.retain(|_, until| *until > now);
    tokens.insert(token.clone(), now + 600 * SECOND);
    prints(format!("{token}\n"))
}

/// Writes the k0s role file on the machine, and starts k0s unless the role is `stay`.
fn take(world: &mut World, name: &MachineName, turn: &str, token: String) -> Output {
    let now = world.now;
    let Some(host) = world.host_mut(name) else { return complained(1, "error: no such machine") };
    if host.os != Running::NixOs {
        return complained(1, "error: this is not an installed machine");
    }
    if now < host.full {
        return complained(1, "error: could not write /var/lib/nix8s/k0s: No space left on device");
    }
    host.kube.role_file = Some(turn.to_owned());
    if turn == "join" {
        host.kube.token = Some(token);
    }
    if turn != "stay" {
        world.phase_begins("kubernetes", name);
        world.start_kubernetes(name);
    }
    prints("")
}

/// Whether a machine with this role can join with a token.
pub fn accepts_token(world: &World, token: Option<&String>, role: Role) -> bool {
    let of = match role {
        Role::ControlPlane => "controller",
        Role::Worker | Role::None => "worker",
    };
    token.is_some_and(|token| {
        let fits = token.strip_prefix(BEGINS).is_some_and(|rest| rest.starts_with(of));
        fits && world.common.tokens.get(token).is_some_and(|until| *until > world.now)
    })
}
