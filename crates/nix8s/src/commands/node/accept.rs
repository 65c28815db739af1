//! `nix8s node accept`: takes the present mainboard and disks of a running machine into its record.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::state::event::What;
use nix8s_engine::observe::inspect_machine;

use super::pause::print_result;
use crate::catch_up;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::requests;

const EXAMPLES: &str = "\
Example:
  nix8s node accept w3
Use this command after you have replaced a mainboard or a data disk, or have moved the disks to another computer. The machine must run its \
installed system, and have its host key. Nothing is erased. If a data disk is gone, the next `apply` formats a blank disk at its configured path.";

/// Accept the changed hardware of a machine that still has its system disk
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct AcceptArgs {
    /// The machine
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// Records the hardware that the machine reports now.
pub fn run(cx: &Cx<'_>, args: &AcceptArgs) -> Result<Exit, CliError> {
    let AcceptArgs { node } = args;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let recorded = catch_up::find_machine(cx, node)?;
    let name = &found.machine.name;
    let refuse =
        |why: &str| CliError::new(ErrorKind::MachineFailed, format!("{name} was not accepted: {why}"));
    let seen =
        OpenCluster::open(cx, &found.cluster)?.read(async |world| Ok(inspect_machine(world, name).await))?;
    let probe = seen
        .probe
        .ok_or_else(|| refuse("it does not answer with its host key").hint("`nix8s plan` says why."))?;
    let history = state_dir::read_history(&recorded.cluster.state)?;
    let installed = history.machines.get(name).and_then(|known| known.provisioned.as_ref());
    let running =
        probe.mark.as_ref().filter(|_| probe.os.nixos_release().is_some()).map(|mark| &mark.installation);
    let Some(installation) = installed.map(|it| it.installation.clone()).filter(|it| Some(it) == running)
    else {
        let hint = format!(
            "Boot the machine from its system disk. If that disk is gone too, run `nix8s node replace {name}`."
        );
        return Err(refuse("it does not run the system that nix8s has installed on it").hint(hint));
    };
    let (uuid, disks) = (probe.hardware.uuid.clone(), probe.list_labelled_disks());
    requests::submit_requests(
        cx,
        &recorded,
        "node accept",
        vec![What::HardwareRecorded { machine: name.clone(), installation, uuid, disks }],
    )?;
    print_result(cx, &found, "accept", "is accepted with its present hardware. Run `nix8s apply` next");
    Ok(Exit::Done)
}
