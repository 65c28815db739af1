//! Lists and stops the virtual machines of Lima.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::model::created::VmState;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::error_messages::find_known_message;
use nix8s_core::tool::lima;
use nix8s_engine::port::ExecError;
use nix8s_engine::world::World;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Shuts the running virtual machines of a cluster down, and returns their number.
pub fn stop_vms(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<usize, CliError> {
    OpenCluster::lock(cx, cluster, "lima down")?.change(async |world| {
        let all = list_vms(world).await?;
        let mut stopped = 0;
        for machine in
            list_lima_machines(cluster).filter(|machine| all.get(&machine.name) == Some(&VmState::Runs))
        {
            run_limactl(world, &lima::stop_vm(&machine.name)).await?;
            cx.out.print_message(&format!("{} is shut down", machine.name));
            stopped += 1;
        }
        Ok(stopped)
    })
}

/// Asks Lima which virtual machines exist, and whether they run.
pub fn read_vm_states(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
) -> Result<BTreeMap<MachineName, VmState>, CliError> {
    OpenCluster::open(cx, cluster)?.read(async |world| list_vms(world).await)
}

/// The machines that Lima creates.
pub fn list_lima_machines(cluster: &Cluster) -> impl Iterator<Item = &Arc<Machine>> {
    cluster.machines.values().filter(|machine| machine.provisioner == Provisioner::Lima)
}

async fn list_vms(world: &World) -> Result<BTreeMap<MachineName, VmState>, CliError> {
    let output = run_limactl(world, &lima::list_vms()).await?;
    lima::parse_vms(&output.stdout)
        .map_err(|error| CliError::new(ErrorKind::ProgramFailed, "could not run limactl").because(error))
}

async fn run_limactl(world: &World, command: &Command) -> Result<Output, CliError> {
    let wrong = |message: &str| CliError::new(ErrorKind::ProgramFailed, message);
    match world.exec(command).await {
        Ok(output) if output.status == 0 => Ok(output),
        Ok(output) => {
            let failed = wrong(&format!("Lima failed with exit code {}", output.status));
            // When run as root, limactl prints a panic with a stack trace.
            let lines = output.stderr.lines().map(str::to_owned);
            Err(match find_known_message(command, &output) {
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
