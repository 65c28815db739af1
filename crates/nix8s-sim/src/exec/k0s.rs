//! k0s on a machine: its role file, and tokens.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node::request::K0sTurn;

use super::fail_with;
use super::kubeadm::ensure_working_control_plane;
use super::succeed_with;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Running;

/// The prefix of every token of k0s.
const TOKEN_PREFIX: &str = "H4sIAAAAAAAC/";

pub(super) fn create_token(world: &mut World, name: &MachineName, role: &str) -> Output {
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
pub(super) fn set_role(world: &mut World, name: &MachineName, turn: K0sTurn, token: String) -> Output {
    let now = world.now;
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs {
        return fail_with(1, "error: this is not an installed machine");
    }
    if now < host.full {
        return fail_with(1, "error: could not write /var/lib/nix8s/k0s: No space left on device");
    }
    let role = match turn {
        K0sTurn::Begin => "begin",
        K0sTurn::Join => "join",
        K0sTurn::Stay | K0sTurn::LogInAgain => "stay",
    };
    host.kube.role_file = Some(role.to_owned());
    if turn == K0sTurn::Join {
        host.kube.token = Some(token);
    }
    if turn != K0sTurn::Stay {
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
