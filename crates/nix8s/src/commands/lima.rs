//! `nix8s lima`: the virtual machines of a cluster on this computer.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::created::VmState;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::error_messages::known;
use nix8s_core::tool::lima;
use nix8s_engine::port::ExecError;
use nix8s_engine::world::World;
use serde_json::json;

use crate::commands::apply;
use crate::commands::apply::ApplyArgs;
use crate::context::Cx;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::names::count;

const EXAMPLES: &str = "\
Examples:
  nix8s lima up            create, start and install them; the cluster is Ready
  nix8s lima down          shut them down; `up` starts the same cluster again
  nix8s lima status        list them, and show which are running";

/// The virtual machines of a cluster on this computer, by Lima
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LimaArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Bring the cluster up, as `nix8s apply` does
    #[command(after_help = EXAMPLES)]
    Up {
        #[command(flatten)]
        of: Of,
        /// Do not ask: `policy` in the configuration decides
        #[arg(short, long)]
        yes: bool,
    },
    /// Shut the virtual machines down; their disks are kept
    #[command(after_help = EXAMPLES)]
    Down {
        #[command(flatten)]
        of: Of,
    },
    /// Show the virtual machines
    #[command(after_help = EXAMPLES)]
    Status {
        #[command(flatten)]
        of: Of,
    },
}

#[derive(Debug, clap::Args)]
struct Of {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

impl Of {
    /// The cluster, if Lima creates any of its machines.
    fn cluster(&self, cx: &Cx<'_>) -> Result<Arc<Cluster>, CliError> {
        let cluster = project::select_cluster(&project::load_fleet(cx)?, self.cluster.as_deref())?;
        if machines(&cluster).next().is_none() {
            let message = format!("{} has no Lima machines", cluster.name);
            return Err(CliError::new(ErrorKind::Usage, message).hint("Set `provisioner: lima` on them."));
        }
        Ok(cluster)
    }
}

/// Runs a verb on virtual machines.
pub fn run(cx: &Cx<'_>, args: &LimaArgs) -> Result<Exit, CliError> {
    match &args.verb {
        Verb::Up { of, yes } => apply::run(cx, &ApplyArgs::of(&of.cluster(cx)?.name, *yes)),
        Verb::Down { of } => down(cx, &of.cluster(cx)?),
        Verb::Status { of } => status(cx, &of.cluster(cx)?),
    }
}

fn machines(cluster: &Cluster) -> impl Iterator<Item = &Arc<Machine>> {
    cluster.machines.values().filter(|machine| machine.provisioner == Provisioner::Lima)
}

fn down(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Exit, CliError> {
    let state = state_dir::open_to_plan(cx, &cluster.name, "lima down")?;
    let stopped = environment::build_runtime(cx.global)?.block_on(async {
        let environment = environment::open_for_changes(cx, cluster, &state, Approval::default())?;
        let all = listed(&environment.world).await?;
        let mut stopped = 0;
        for machine in machines(cluster).filter(|machine| all.get(&machine.name) == Some(&VmState::Runs)) {
            ran(&environment.world, &lima::stop(&machine.name)).await?;
            cx.out.say(&format!("{} is shut down", machine.name));
            stopped += 1;
        }
        environment.close().map_err(|error| state_dir::explain_io_error(&state, error))?;
        Ok::<_, CliError>(stopped)
    })?;
    if cx.out.format == Format::Json {
        cx.out.json(&json!({ "schema": 1, "stopped": stopped }));
        return Ok(Exit::Done);
    }
    cx.out.data(&match stopped {
        0 => "No virtual machine was running.\n".to_owned(),
        _ => format!("{} shut down: `nix8s lima up` starts them again.\n", count(stopped, "virtual machine")),
    });
    Ok(Exit::Done)
}

fn status(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Exit, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let all = environment::build_runtime(cx.global)?.block_on(async {
        let world = environment::open_read_only(cx, cluster, &state, Approval::default())?;
        listed(&world).await
    })?;
    let word = |machine: &Machine| match all.get(&machine.name) {
        None => "missing",
        Some(VmState::Runs) => "running",
        Some(VmState::Stopped) => "stopped",
        Some(VmState::Broken) => "broken",
    };
    if cx.out.format == Format::Json {
        let row = |machine: &Arc<Machine>| json!({ "name": machine.name, "state": word(machine), "ip": machine.ip });
        let rows: Vec<_> = machines(cluster).map(row).collect();
        cx.out.json(&json!({ "schema": 1, "machines": rows }));
        return Ok(Exit::Done);
    }
    let width = machines(cluster).map(|machine| machine.name.as_str().len()).max().unwrap_or_default();
    for machine in machines(cluster) {
        let ip = machine.ip.map(|ip| ip.to_string()).unwrap_or_default();
        let line = format!("{:width$}  {:7}  {ip}", machine.name, word(machine));
        cx.out.data(&format!("{}\n", line.trim_end()));
    }
    Ok(Exit::Done)
}

async fn listed(world: &World) -> Result<BTreeMap<MachineName, VmState>, CliError> {
    let output = ran(world, &lima::list()).await?;
    lima::listed(&output.stdout)
        .map_err(|error| CliError::new(ErrorKind::ProgramFailed, "could not run limactl").because(error))
}

async fn ran(world: &World, command: &Command) -> Result<Output, CliError> {
    let wrong = |message: &str| CliError::new(ErrorKind::ProgramFailed, message);
    match world.exec(command).await {
        Ok(output) if output.status == 0 => Ok(output),
        Ok(output) => {
            let failed = wrong(&format!("Lima failed with exit code {}", output.status));
            // What it prints as root is a panic with its stack.
            let lines = output.stderr.lines().map(str::to_owned);
            Err(match known(command, &output) {
                Some(known) => failed
                    .with_output(lines.filter(|line| line.contains(known.says)).take(1).collect())
                    .hint(format!("Try: {}.", known.hint)),
                None => failed.with_output(lines.collect()),
            })
        }
        Err(error @ ExecError::Missing { .. }) => {
            let missing = CliError::new(ErrorKind::NoProgram, "could not run limactl").because(error);
            Err(missing.hint("Install Lima 2.0 or newer: https://lima-vm.io/docs/installation."))
        }
        Err(error) => Err(wrong("could not run limactl").because(error)),
    }
}
