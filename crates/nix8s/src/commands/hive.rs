//! `nix8s hive`: machines in the hands of colmena.

use std::process::Command;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::Provisioner;
use nix8s_core::tool::colmena;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::commands::Cx;
use crate::commands::access;
use crate::commands::complete;
use crate::commands::exclusive;
use crate::commands::project;
use crate::commands::real_time;
use crate::commands::state_dir;
use crate::commands::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s hive build                      the systems of every machine
  nix8s hive deploy                     colmena deploys them to the machines
  nix8s hive deploy -- --on prod-w1     only to one
  nix8s hive deploy -- --reboot boot    any other argument of colmena

colmena deploys the same systems as `nix8s apply`. You can switch between them at any time.";

/// Build and deploy systems with colmena, instead of `nix8s apply`
///
/// colmena changes all machines at once. It does not drain them, check their health or roll back.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct HiveArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Build the systems
    #[command(after_help = EXAMPLES)]
    Build(ProgramArgs),
    /// Build the systems, and switch the machines to them
    #[command(after_help = EXAMPLES)]
    Deploy(ProgramArgs),
}

#[derive(Debug, clap::Args)]
struct ProgramArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
    cluster: Option<String>,
    /// Arguments for colmena
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

/// Runs colmena on the systems of a cluster.
pub fn run(cx: &Cx<'_>, args: &HiveArgs) -> Result<Exit, CliError> {
    let (verb, announced) = match &args.verb {
        Verb::Build(announced) => ("build", announced),
        Verb::Deploy(announced) => ("apply", announced),
    };
    access::refuse_simulated(cx, "hive")?;
    let cluster = project::changing(&project::fleet(cx)?, announced.cluster.as_deref())?;
    // While it has the lock, no other nix8s works on these machines.
    let state = state_dir::open_to_plan(cx, &cluster.name, "hive")?;
    systems::prepare(cx, &cluster, &state_dir::history(&state)?)?;
    let flake = systems::dir(cx, &cluster)?;
    if let ("apply", Some(machine)) = (verb, cluster.machines.values().find(|it| !it.skip && is_hidden(it))) {
        let message =
            format!("colmena cannot reach {}, whose address is not in the configuration", machine.name);
        return Err(CliError::new(ErrorKind::Usage, message).hint("`nix8s apply` can."));
    }
    let missing = |error: ExecError| match error {
        ExecError::Missing { .. } => CliError::new(ErrorKind::NoProgram, "colmena is not installed")
            .hint("`nix profile install nixpkgs#colmena`, or let `nix8s apply` do it."),
        error => CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error),
    };
    let _held = (verb == "apply").then(|| exclusive::hold(cx, &cluster, &state)).transpose()?;
    let version = real_time::wait(real_time::programs().run(&colmena::version()))?.map_err(missing)?.stdout;
    let flake = flake.display().to_string();
    let command = colmena::run(&version, &flake, verb, &machines(&cluster)?, &announced.args);
    let (program, words) = command.argv.split_first().expect("it has a program");
    match Command::new(program).args(words).status() {
        Ok(status) if status.success() => Ok(Exit::Done),
        Ok(status) => Err(CliError::new(ErrorKind::ProgramFailed, format!("colmena failed ({status})"))),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error)),
    }
}

/// Whether only nix8s knows where a machine is: it got its address when it was created, or is behind a port of this computer.
fn is_hidden(machine: &Machine) -> bool {
    machine.ssh.host.is_none() || machine.provisioner == Provisioner::Lima
}

/// The machines that are not left alone.
fn machines(cluster: &Arc<Cluster>) -> Result<Vec<String>, CliError> {
    let machines = cluster.machines.values().filter(|machine| !machine.skip);
    let names: Vec<String> = machines.map(|machine| machine.name.to_string()).collect();
    match names.is_empty() {
        true => Err(CliError::new(ErrorKind::Usage, format!("{} has no machines to deploy", cluster.name))),
        false => Ok(names),
    }
}
