//! `nix8s exec`: runs a command on several machines.

use std::time::Duration;

use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::selection;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::machines::ExecOutput;
use crate::json::machines::ExecResult;
use crate::operations::exec::Outcome;
use crate::operations::exec::run_on_machines;
use crate::output::Format;
use crate::output::escape_controls;
use crate::report::json::VERSION;
use crate::report::names::compare_naturally;

const EXAMPLES: &str = "\
Examples:
  nix8s exec prod -- uptime
  nix8s exec prod --role worker -- systemctl is-active k3s
  nix8s exec prod -- 'df -h / | tail -1'
  nix8s exec prod -o json -- uname -r

Exits with 0 if the command succeeded on every machine, and with 1 otherwise.";

/// Run a command on all machines of a cluster in parallel
///
/// The command runs as each machine's SSH user. nix8s never prompts, and skips machines with an unknown host key. Ctrl-C and
/// the timeout also stop the command on the machines.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExecArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Only machines with this role
    #[arg(long, value_name = "ROLE", value_enum)]
    role: Option<RoleFilter>,
    /// Only this machine, or the machines that a selector such as label:zone=a matches; may be repeated
    #[arg(long = "node", value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    nodes: Vec<String>,
    /// Time limit for each machine, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    /// A program with its arguments, or a shell command as one argument
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// The roles by which `--role` selects machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum RoleFilter {
    /// Runs the API server and etcd
    ControlPlane,
    /// Runs pods
    Worker,
    /// Is not a Kubernetes node
    None,
}

impl RoleFilter {
    fn role(self) -> Role {
        match self {
            Self::ControlPlane => Role::ControlPlane,
            Self::Worker => Role::Worker,
            Self::None => Role::None,
        }
    }
}

/// Runs the command on the selected machines.
pub fn run(cx: &Cx<'_>, args: &ExecArgs) -> Result<Exit, CliError> {
    let ExecArgs { cluster, role, nodes, timeout, command } = args;
    access::refuse_simulated(cx, "exec")?;
    let (cluster, selected) =
        selection::select_in_one_cluster(&project::load_fleet(cx)?, cluster.as_deref(), nodes)?;
    let is_meant = |is: Role| role.is_none_or(|role| role.role() == is);
    let (command, timeout) = (access::build_argv(command), Duration::from_secs(*timeout));
    let mut commands: Vec<(MachineName, Command)> = cluster
        .machines
        .values()
        .filter(|machine| is_meant(machine.role) && selected.contains(&machine.name))
        .map(|machine| (machine.name.clone(), access::build_user_command(machine, &command, timeout)))
        .collect();
    commands.sort_by(|(a, _), (b, _)| compare_naturally(a.as_str(), b.as_str()));
    if commands.is_empty() {
        return Err(CliError::new(ErrorKind::Usage, format!("{} has no such machines", cluster.name)));
    }
    let outcome = run_on_machines(cx, &cluster, commands, |name, outcome| {
        if cx.out.format == Format::Text {
            print_outcome(cx, name, outcome);
        }
    })?;
    if cx.out.format == Format::Json {
        let machines = outcome.iter().map(|(name, outcome)| describe_outcome(name, outcome)).collect();
        cx.out.print_json(&ExecOutput { version: VERSION, cluster: &cluster.name, machines });
    }
    if outcome.iter().any(|(_, outcome)| matches!(outcome, Outcome::Stopped)) {
        return Ok(Exit::Interrupted);
    }
    let failed =
        outcome.iter().filter(|(_, outcome)| !matches!(outcome, Outcome::Ran(output) if output.status == 0));
    match failed.count() {
        0 => Ok(Exit::Done),
        // The JSON document contains the failures.
        _ if cx.out.format == Format::Json => Ok(Exit::Failed),
        failed => {
            let message = format!("the command failed on {failed} of {} machines", outcome.len());
            Err(CliError::new(ErrorKind::MachineFailed, message))
        }
    }
}

fn print_outcome(cx: &Cx<'_>, name: &MachineName, outcome: &Outcome) {
    let paint = cx.out.paint;
    let head = match outcome {
        Outcome::Ran(output) if output.status == 0 => String::new(),
        Outcome::Ran(output) => paint.red(format!(" exit code {}", output.status)),
        Outcome::NotReached(why) => format!(" {} {}", paint.red("not reached:"), escape_controls(why)),
        Outcome::Stopped => paint.red(" stopped"),
    };
    let mut text = format!("{}{head}\n", paint.bold(name));
    if let Outcome::Ran(Output { stdout, stderr, .. }) = outcome {
        for line in stdout.lines().chain(stderr.lines()) {
            text.push_str(&format!("  {}\n", escape_controls(line)));
        }
    }
    cx.out.print_data(&text);
}

fn describe_outcome<'a>(machine: &'a MachineName, outcome: &'a Outcome) -> ExecResult<'a> {
    match outcome {
        Outcome::Ran(Output { status, stdout, stderr }) => {
            ExecResult::Ran { machine, status: *status, stdout, stderr }
        }
        Outcome::NotReached(why) => ExecResult::Unknown { machine, status: (), error: why },
        Outcome::Stopped => ExecResult::Unknown { machine, status: (), error: "stopped" },
    }
}
