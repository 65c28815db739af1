//! `nix8s hive`: machines in the hands of colmena.

use std::process::Command;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::tool::colmena;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::environment;
use crate::context::exclusive;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::hive::CONFIG;
use crate::operations::hive::is_hidden;
use crate::operations::hive::list_managed_machines;
use crate::operations::hive::select_deployed_machines;
use crate::operations::hive::write_login_files;
use crate::procedures;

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
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Arguments for colmena
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

/// Runs colmena on the systems of a cluster.
pub fn run(cx: &Cx<'_>, args: &HiveArgs) -> Result<Exit, CliError> {
    let (verb, program) = match &args.verb {
        Verb::Build(program) => ("build", program),
        Verb::Deploy(program) => ("apply", program),
    };
    access::refuse_simulated(cx, "hive")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, program.cluster.as_deref())?;
    run_colmena(cx, &cluster, verb, &program.args)
}

/// Runs `colmena build` or `colmena apply` on the systems of a cluster.
fn run_colmena(cx: &Cx<'_>, cluster: &Arc<Cluster>, verb: &str, args: &[String]) -> Result<Exit, CliError> {
    // While it has the lock, no other nix8s works on these machines.
    let state = state_dir::open_to_plan(cx, &cluster.name, "hive")?;
    systems::prepare_systems(cx, cluster, &state_dir::read_history(&state)?)?;
    let flake = systems::find_flake_directory(cx, cluster)?;
    if let ("apply", Some(machine)) = (verb, cluster.machines.values().find(|it| !it.skip && is_hidden(it))) {
        let message =
            format!("colmena cannot reach {}, whose address is not in the configuration", machine.name);
        return Err(CliError::new(ErrorKind::Usage, message).hint("`nix8s apply` can."));
    }
    let missing = |error: ExecError| {
        match error {
        ExecError::Missing { .. } => CliError::new(ErrorKind::NoProgram, "colmena is not installed")
            .hint("`nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#colmena`, or let `nix8s apply` do it."),
        error => CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error),
    }
    };
    let _held = (verb == "apply").then(|| exclusive::acquire_lease(cx, cluster, &state)).transpose()?;
    if verb == "apply" {
        procedures::ensure_none_is_unfinished(cx, cluster, &state)?;
    }
    let version =
        real_time::block_on(real_time::open_local_exec().run(&colmena::version()))?.map_err(missing)?.stdout;
    let flake = flake.display().to_string();
    let command = colmena::run(&version, &flake, verb, &list_managed_machines(cluster)?, args);
    let (program, words) = command.argv.split_first().expect("it has a program");
    let mut colmena = Command::new(program);
    // The agent with the deploy key and the files exist until these are dropped.
    let _login = match verb {
        "apply" => {
            let machines = environment::connect_machines(cx, cluster)?;
            let files = write_login_files(cx, &select_deployed_machines(cluster, args), &machines)?;
            colmena.env(colmena::SSH_CONFIG, files.path().join(CONFIG));
            Some((machines, files))
        }
        _ => None,
    };
    match colmena.args(words).status() {
        Ok(status) if status.success() => Ok(Exit::Done),
        Ok(status) => Err(CliError::new(ErrorKind::ProgramFailed, format!("colmena failed ({status})"))),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error)),
    }
}
