//! `nix8s ssh`: logs in to a machine.

use std::io::IsTerminal;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::tool::ssh;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s ssh w1                            an interactive shell
  nix8s ssh w1 -- systemctl status k3s    one command, with its exit code
  nix8s ssh w1 -- 'dmesg | tail'          a shell command";

/// Log in to a machine, or run a command there
///
/// nix8s uses your own SSH configuration, agent and keys, and the cluster's deploy key. You are asked to verify an unknown
/// host key; a changed host key is refused.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SshArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// A program with its arguments, or a shell command as one argument [default: an interactive shell]
    #[arg(last = true, value_name = "CMD")]
    command: Vec<String>,
}

/// Replaces this process with ssh.
pub fn run(cx: &Cx<'_>, args: &SshArgs) -> Result<Exit, CliError> {
    let SshArgs { node, command } = args;
    access::refuse_simulated(cx, "ssh")?;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let mut argv = access::prepare_ssh_argv(cx, &found)?;
    if !command.is_empty() {
        if std::io::stdin().is_terminal() && std::io::stdout().is_terminal() {
            argv.insert(1, "-t".to_owned());
        }
        argv.push(ssh::format_shell_line(access::build_argv(command)));
    }
    Err(access::become_program(&argv))
}
