//! Lists and stops the virtual machines of Lima.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::created::VmState;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::error_messages::find_known_message;
use nix8s_core::tool::lima;
use nix8s_engine::port::ExecError;
use nix8s_engine::world::World;

use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Shuts the running virtual machines of a cluster down, and returns their number.
pub fn stop_vms(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<usize, CliError> {
    let state = state_dir::open_locked(cx, &cluster.name, "lima down")?;
    environment::build_runtime(cx.global)?.block_on(async {
        let environment = environment::open_for_changes(cx, cluster, &state, Approval::default())?;
        let all = list_vms(&environment.world).await?;
        let mut stopped = 0;
        for machine in
            list_lima_machines(cluster).filter(|machine| all.get(&machine.name) == Some(&VmState::Runs))
        {
            run_limactl(&environment.world, &lima::stop_vm(&machine.name)).await?;
            cx.out.print_message(&format!("{} is shut down", machine.name));
            stopped += 1;
        }
        environment.close().map_err(|error| state_dir::explain_io_error(&state, error))?;
        Ok::<_, CliError>(stopped)
    })
}

/// Asks Lima which virtual machines exist, and whether they run.
pub fn read_vm_states(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
) -> Result<BTreeMap<MachineName, VmState>, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    environment::build_runtime(cx.global)?.block_on(async {
        let world = environment::open_read_only(cx, cluster, &state, Approval::default())?;
        list_vms(&world).await
    })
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
