//! `nix8s exec`: runs a command on several machines.

use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use serde_json::Value;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::computer::real_time;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::output::clean;
use crate::report::json as document;
use crate::report::names::natural;

const EXAMPLES: &str = "\
Examples:
  nix8s exec prod -- uptime
  nix8s exec prod --role worker -- systemctl is-active k3s
  nix8s exec prod -- 'df -h / | tail -1'
  nix8s exec prod -o json -- uname -r

Exits with 0 if the command succeeded on every machine, else with 1.";

/// Run a command on all machines of a cluster in parallel
///
/// It runs as the SSH user of each machine and never asks: machines with an unknown host key are skipped. Ctrl-C and
/// the timeout also stop the command on the machines.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExecArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Only machines with this role
    #[arg(long, value_name = "ROLE", value_enum)]
    role: Option<Which>,
    /// Time limit for each machine, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    /// A program and its arguments, or one argument: a line for a shell
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// The roles by which `--role` selects machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Which {
    /// API server and etcd
    ControlPlane,
    /// Runs pods
    Worker,
    /// Outside Kubernetes
    None,
}

impl Which {
    fn role(self) -> Role {
        match self {
            Self::ControlPlane => Role::ControlPlane,
            Self::Worker => Role::Worker,
            Self::None => Role::None,
        }
    }
}

/// The result on one machine.
enum Outcome {
    Ran(Output),
    /// It did not run, or the result is unknown.
    NotReached(String),
    /// The user stopped it on the machine.
    Stopped,
}

/// Runs the command everywhere.
pub fn run(cx: &Cx<'_>, args: &ExecArgs) -> Result<Exit, CliError> {
    let ExecArgs { cluster, role, timeout, command } = args;
    access::refuse_simulated(cx, "exec")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let is_meant = |is: Role| role.is_none_or(|role| role.role() == is);
    let (command, timeout) = (access::build_argv(command), Duration::from_secs(*timeout));
    let mut commands: Vec<(MachineName, Command)> = cluster
        .machines
        .values()
        .filter(|machine| is_meant(machine.role))
        .map(|machine| (machine.name.clone(), access::build_user_command(machine, &command, timeout)))
        .collect();
    commands.sort_by(|(a, _), (b, _)| natural(a.as_str(), b.as_str()));
    if commands.is_empty() {
        return Err(CliError::new(ErrorKind::Usage, format!("{} has no such machines", cluster.name)));
    }
    let stop = signal::stop_on_signal(|_| {})?;
    let machines = environment::connect_machines(cx, &cluster)?;
    let at_once = cluster.reconciler.concurrency.observe;
    let outcome = real_time::block_on(everywhere(machines, commands, at_once, stop, |name, outcome| {
        if cx.out.format == Format::Text {
            show(cx, name, outcome);
        }
    }))?;
    if cx.out.format == Format::Json {
        let machines: Vec<Value> = outcome.iter().map(|(name, outcome)| reported(name, outcome)).collect();
        cx.out.json(&json!({ "version": document::VERSION, "cluster": cluster.name, "machines": machines }));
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

/// Prints each answer as it arrives, and returns all of them in the order of the machines.
async fn everywhere(
    machines: Machines,
    commands: Vec<(MachineName, Command)>,
    at_once: usize,
    stop: Stop,
    mut show: impl FnMut(&MachineName, &Outcome),
) -> Vec<(MachineName, Outcome)> {
    let (machines, turns) = (Arc::new(machines), Arc::new(Semaphore::new(at_once.max(1))));
    let mut running = JoinSet::new();
    for (at, (name, command)) in commands.into_iter().enumerate() {
        let (machines, turns, mut stop) = (Arc::clone(&machines), Arc::clone(&turns), stop.clone());
        running.spawn(async move {
            let _turn = turns.acquire().await;
            let stopped = Box::pin(async move { stop.reaches(Level::AfterRunning).await });
            let outcome =
                match tokio::time::timeout(command.timeout, machines.run_until(&command, stopped)).await {
                    Ok(None) => Outcome::Stopped,
                    Ok(Some(Ok(output))) => Outcome::Ran(output),
                    Ok(Some(Err(error))) => Outcome::NotReached(error.describe_with_advice()),
                    Err(_) => Outcome::NotReached(format!(
                        "{} after {} s",
                        ExecError::TimedOut,
                        command.timeout.as_secs()
                    )),
                };
            (at, name, outcome)
        });
    }
    let mut all = Vec::new();
    while let Some(ended) = running.join_next().await {
        let (at, name, outcome) = ended.expect("it neither panics nor is cancelled");
        show(&name, &outcome);
        all.push((at, name, outcome));
    }
    all.sort_by_key(|(at, ..)| *at);
    all.into_iter().map(|(_, name, outcome)| (name, outcome)).collect()
}

fn show(cx: &Cx<'_>, name: &MachineName, outcome: &Outcome) {
    let paint = cx.out.paint;
    let head = match outcome {
        Outcome::Ran(output) if output.status == 0 => String::new(),
        Outcome::Ran(output) => paint.red(format!(" exit code {}", output.status)),
        Outcome::NotReached(why) => format!(" {} {}", paint.red("not reached:"), clean(why)),
        Outcome::Stopped => paint.red(" stopped"),
    };
    let mut text = format!("{}{head}\n", paint.bold(name));
    if let Outcome::Ran(Output { stdout, stderr, .. }) = outcome {
        for line in stdout.lines().chain(stderr.lines()) {
            text.push_str(&format!("  {}\n", clean(line)));
        }
    }
    cx.out.data(&text);
}

fn reported(name: &MachineName, outcome: &Outcome) -> Value {
    match outcome {
        Outcome::Ran(Output { status, stdout, stderr }) => {
            json!({ "machine": name, "status": status, "stdout": stdout, "stderr": stderr })
        }
        Outcome::NotReached(why) => json!({ "machine": name, "status": null, "error": why }),
        Outcome::Stopped => json!({ "machine": name, "status": null, "error": "stopped" }),
    }
}
