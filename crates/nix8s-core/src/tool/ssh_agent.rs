//! ssh-agent and ssh-add (ssh-agent(1), ssh-add(1)): keys that programs use without seeing them.

use super::Command;
use super::SHORT;
use crate::redacted::Redacted;

/// Starts an agent that runs as long as its stdin is open, and prints its process id.
///
/// The agent exits when the program that it was given has ended, whatever happened to nix8s: `cat` ends when
/// no process is left that could write to it. A signal on the parent's death would not work: on Debian the
/// agent is set-group-id, and the kernel then clears such a request.
pub fn build_start_argv(socket: &str) -> Vec<String> {
    ["ssh-agent", "-a", socket, "sh", "-c", "echo \"$SSH_AGENT_PID\"; exec cat"].map(str::to_owned).to_vec()
}

/// Adds a key to an agent, through stdin.
pub fn add_key(socket: &str, key: Redacted) -> Command {
    let socket = format!("SSH_AUTH_SOCK={socket}");
    Command::here(["env", &socket, "ssh-add", "-q", "-"], SHORT).reading(key)
}
