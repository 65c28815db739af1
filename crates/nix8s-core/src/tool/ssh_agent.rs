//! ssh-agent and ssh-add (ssh-agent(1), ssh-add(1)): keys that programs use without seeing them.

use super::Command;
use super::SHORT_TIMEOUT;
use crate::value::redacted::Redacted;

/// Starts an agent that runs as long as its stdin is open, and prints its process id.
///
/// The agent exits when its child, `cat`, exits, and `cat` exits when the last writer closes its stdin, even if nix8s was killed.
/// A parent-death signal would not work: on Debian the agent is set-group-id, so the kernel clears that setting.
pub fn build_start_argv(socket: &str) -> Vec<String> {
    ["ssh-agent", "-a", socket, "sh", "-c", "echo \"$SSH_AGENT_PID\"; exec cat"].map(str::to_owned).to_vec()
}

/// Adds a key to an agent, through stdin.
pub fn add_key(socket: &str, key: Redacted) -> Command {
    let socket = format!("SSH_AUTH_SOCK={socket}");
    Command::local(["env", &socket, "ssh-add", "-q", "-"], SHORT_TIMEOUT).with_stdin(key)
}
