//! `nix8s lima`: the virtual machines of a cluster on this computer.

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::created::VmState;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::machines::LimaDownOutput;
use crate::json::machines::LimaMachine;
use crate::json::machines::LimaStatusOutput;
use crate::operations::apply_clusters;
use crate::operations::apply_clusters::Request;
use crate::operations::lima::list_lima_machines;
use crate::operations::lima::read_vm_states;
use crate::operations::lima::stop_vms;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::names::pluralise;

const EXAMPLES: &str = "\
Examples:
  nix8s lima up            create and start the VMs, and install the cluster
  nix8s lima down          stop the VMs; `up` starts the same cluster again
  nix8s lima status        list the VMs and their state";

/// Run a cluster in Lima virtual machines on this computer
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
        of: ClusterArgument,
        /// Do not prompt; run only the steps that `policy` in the configuration approves
        #[arg(short, long)]
        yes: bool,
    },
    /// Shut the virtual machines down; their disks are kept
    #[command(after_help = EXAMPLES)]
    Down {
        #[command(flatten)]
        of: ClusterArgument,
    },
    /// Show the virtual machines
    #[command(after_help = EXAMPLES)]
    Status {
        #[command(flatten)]
        of: ClusterArgument,
    },
}

#[derive(Debug, clap::Args)]
struct ClusterArgument {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
}

impl ClusterArgument {
    /// The cluster, if Lima creates any of its machines.
    fn load_lima_cluster(&self, cx: &Cx<'_>) -> Result<Arc<Cluster>, CliError> {
        let cluster = project::select_cluster(&project::load_fleet(cx)?, self.cluster.as_deref())?;
        if list_lima_machines(&cluster).next().is_none() {
            let message = format!("{} has no Lima machines", cluster.name);
            return Err(CliError::new(ErrorKind::Usage, message)
                .hint("Set `provisioner: lima` on the machines that Lima should create."));
        }
        Ok(cluster)
    }
}

/// Runs a subcommand of `nix8s lima`.
pub fn run(cx: &Cx<'_>, args: &LimaArgs) -> Result<Exit, CliError> {
    match &args.verb {
        Verb::Up { of, yes } => {
            let request = Request {
                clusters: vec![of.load_lima_cluster(cx)?.name.to_string()],
                yes: *yes,
                ..Request::default()
            };
            apply_clusters::apply_clusters(cx, &request, &project::load_fleet(cx)?)
        }
        Verb::Down { of } => shut_down_vms(cx, &of.load_lima_cluster(cx)?),
        Verb::Status { of } => print_vm_states(cx, &of.load_lima_cluster(cx)?),
    }
}

fn shut_down_vms(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Exit, CliError> {
    let stopped = stop_vms(cx, cluster)?;
    if cx.out.format == Format::Json {
        cx.out.print_json(&LimaDownOutput { version: VERSION, stopped });
        return Ok(Exit::Done);
    }
    cx.out.print_data(&match stopped {
        0 => "No virtual machine was running.\n".to_owned(),
        _ => format!(
            "{} shut down: `nix8s lima up` starts them again.\n",
            pluralise(stopped, "virtual machine")
        ),
    });
    Ok(Exit::Done)
}

fn print_vm_states(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Exit, CliError> {
    let all = read_vm_states(cx, cluster)?;
    let word = |machine: &Machine| match all.get(&machine.name) {
        None => "missing",
        Some(VmState::Runs) => "running",
        Some(VmState::Stopped) => "stopped",
        Some(VmState::Broken) => "broken",
    };
    if cx.out.format == Format::Json {
        let rows = list_lima_machines(cluster)
            .map(|machine| LimaMachine { name: &machine.name, state: word(machine), ip: machine.ip })
            .collect();
        cx.out.print_json(&LimaStatusOutput { version: VERSION, machines: rows });
        return Ok(Exit::Done);
    }
    let width =
        list_lima_machines(cluster).map(|machine| machine.name.as_str().len()).max().unwrap_or_default();
    for machine in list_lima_machines(cluster) {
        let ip = machine.ip.map(|ip| ip.to_string()).unwrap_or_default();
        let line = format!("{:width$}  {:7}  {ip}", machine.name, word(machine));
        cx.out.print_data(&format!("{}\n", line.trim_end()));
    }
    Ok(Exit::Done)
}
