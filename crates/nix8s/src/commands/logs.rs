//! `nix8s logs`: shows the journal of a machine.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Role;
use nix8s_core::model::Sudo;
use nix8s_core::tool::ssh;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s logs w1                          recent logs of the Kubernetes units
  nix8s logs w1 --follow
  nix8s logs cp1 --unit sshd.service --lines 50";

/// Show the journal of a machine
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LogsArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Only this systemd unit; may be repeated [default: the Kubernetes units]
    #[arg(long, value_name = "UNIT")]
    unit: Vec<String>,
    /// Number of lines
    #[arg(long, value_name = "N", default_value_t = 200)]
    lines: u32,
    /// Also show new lines, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
}

/// Replaces this process with ssh, which runs journalctl(1).
pub fn run(cx: &Cx<'_>, args: &LogsArgs) -> Result<Exit, CliError> {
    let LogsArgs { node, unit, lines, follow } = args;
    access::refuse_simulated(cx, "logs")?;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let lines = lines.to_string();
    let mut journal = vec!["journalctl", "--no-pager", "--quiet", "--lines", &lines];
    let usual = list_kubernetes_units(&found);
    let named: Vec<&str> = unit.iter().map(String::as_str).collect();
    for unit in if named.is_empty() { usual } else { &named } {
        journal.extend(["--unit", unit]);
    }
    if *follow {
        journal.push("--follow");
    }
    let sudo = found.machine.ssh.sudo;
    let mut argv = access::prepare_ssh_argv(cx, &found)?;
    if sudo == Sudo::Password {
        // sudo asks for its password on a terminal.
        argv.insert(1, "-t".to_owned());
    }
    argv.push(ssh::format_shell_line(ssh::prepend_sudo(sudo, journal)));
    Err(access::become_program(&argv))
}

/// The systemd units of Kubernetes on the machine; an empty list selects everything.
fn list_kubernetes_units(found: &ConfiguredMachine) -> &'static [&'static str] {
    match found.machine.role {
        Role::None => &[],
        Role::ControlPlane | Role::Worker => found.cluster.distribution.row().units,
    }
}
