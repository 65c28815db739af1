//! `nix8s logs`: shows the journal of a machine.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Role;
use nix8s_core::model::Sudo;
use nix8s_core::tool::ssh;
use nix8s_core::value::size::parse_duration;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s logs w1                      recent logs of the Kubernetes units
  nix8s logs w1 --follow
  nix8s logs cp1 -u sshd -n 50
  nix8s logs w1 --since 2h --all     every unit, for the last two hours
  nix8s logs w1 --kernel --boot -1   the kernel's log before the last reboot";

/// Show the journal of a machine
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LogsArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Only this systemd unit; may be repeated [default: the Kubernetes units]
    #[arg(short, long, value_name = "UNIT")]
    unit: Vec<String>,
    /// The kernel's log, as dmesg shows it
    #[arg(short, long, visible_alias = "dmesg", conflicts_with_all = ["unit", "all"])]
    kernel: bool,
    /// The whole journal instead of the Kubernetes units
    #[arg(long, conflicts_with = "unit")]
    all: bool,
    /// Only lines since this time: an age such as 30m, or a time on the machine's clock such as "2026-12-30 14:00" or yesterday
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only this boot: 0 is the current boot, -1 the one before, and so on
    #[arg(short, long, value_name = "N", num_args = 0..=1, default_missing_value = "0", allow_negative_numbers = true)]
    boot: Option<i32>,
    /// Number of lines [default: 200, or all with --since]
    #[arg(short = 'n', long, value_name = "N")]
    lines: Option<u32>,
    /// Also show new lines, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
}

/// Replaces this process with ssh, which runs journalctl(1).
pub fn run(cx: &Cx<'_>, args: &LogsArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "logs")?;
    let found = project::find_machine(&project::load_fleet(cx)?, &args.node)?;
    let journal = build_journal_argv(args, list_kubernetes_units(&found));
    let journal = journal.iter().map(String::as_str);
    let sudo = found.machine.ssh.sudo;
    let mut argv = access::prepare_ssh_argv(cx, &found)?;
    if sudo == Sudo::Password {
        // sudo asks for its password on a terminal.
        argv.insert(1, "-t".to_owned());
    }
    argv.push(ssh::format_shell_line(ssh::prepend_sudo(sudo, journal)));
    Err(access::become_program(&argv))
}

fn build_journal_argv(args: &LogsArgs, usual_units: &[&str]) -> Vec<String> {
    let LogsArgs { node: _, unit, kernel, all, since, boot, lines, follow } = args;
    let mut argv = vec!["journalctl".to_owned(), "--no-pager".to_owned(), "--quiet".to_owned()];
    argv.extend(lines.or(since.is_none().then_some(200)).map(|lines| format!("--lines={lines}")));
    argv.extend(since.iter().map(|since| match parse_duration(since) {
        Ok(age) => format!("--since=-{}s", age.as_secs()),
        Err(_) => format!("--since={since}"),
    }));
    argv.extend(boot.map(|boot| format!("--boot={boot}")));
    if *kernel {
        // `--dmesg` would limit `--since` to the current boot.
        argv.push("_TRANSPORT=kernel".to_owned());
    } else if unit.is_empty() && !all {
        argv.extend(usual_units.iter().map(|unit| format!("--unit={unit}")));
    }
    argv.extend(unit.iter().map(|unit| format!("--unit={unit}")));
    argv.extend(follow.then(|| "--follow".to_owned()));
    argv
}

/// The systemd units of Kubernetes on the machine; an empty list selects everything.
fn list_kubernetes_units(found: &ConfiguredMachine) -> &'static [&'static str] {
    match found.machine.role {
        Role::None => &[],
        Role::ControlPlane | Role::Worker => found.cluster.distribution.row().units,
    }
}
