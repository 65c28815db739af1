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
  nix8s ssh w1                            a shell on it
  nix8s ssh w1 -- systemctl status k3s    one command; exits as ssh does
  nix8s ssh w1 -- 'dmesg | tail'          a line for a shell";

/// Log in to a machine, or run a command there
///
/// This uses your own SSH configuration, agent and keys, and the cluster's deploy key. An unknown host key is shown for
/// you to compare; a changed one is refused.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SshArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// A program and its arguments, or one argument: a line for a shell. Without it, an interactive shell
    #[arg(last = true, value_name = "CMD")]
    command: Vec<String>,
}

/// Replaces this process with ssh.
pub fn run(cx: &Cx<'_>, args: &SshArgs) -> Result<Exit, CliError> {
    let SshArgs { node, command } = args;
    access::refuse_simulated(cx, "ssh")?;
    access::refuse_json(cx, "ssh")?;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let mut argv = access::prepare_ssh_argv(cx, &found)?;
    if !command.is_empty() {
        if std::io::stdin().is_terminal() && std::io::stdout().is_terminal() {
            argv.insert(1, "-t".to_owned());
        }
        argv.push(ssh::shell(access::build_argv(command)));
    }
    Err(access::become_program(&argv))
}
