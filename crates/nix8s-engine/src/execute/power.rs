//! Reboots machines, and shuts machines down.

use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::tool::on_node;

use super::POLL;
use super::StepResult;
use super::access::machine;
use super::failure::hint;
use super::failure::no_answer;
use super::failure::transient;
use super::failure::unknown_output;
use super::system::COMES_BACK;
use super::system::check_restart;
use crate::port::ExecError;
use crate::progress::StepPhase;
use crate::world::World;

/// How long a machine may keep answering after the order to shut down. The kubelet has 30 seconds for its pods, and systemd gives each
/// unit 90 seconds.
const SHUTS_DOWN: Duration = Duration::from_secs(300);

/// Reboots a machine, and waits for its next boot. Rule 4 is checked again first, because the drain may have taken minutes.
pub async fn reboot(world: &World, name: &MachineName, boot: &str) -> StepResult {
    let machine = machine(world, name)?;
    match check_restart(world, machine, true).await? {
        (probe, _) if probe.boot_id.as_deref() != Some(boot) => {
            return Ok(Some("the machine had rebooted already".to_owned()));
        }
        (_, Some(why)) => return Err(transient(why)),
        (_, None) => {}
    }
    let command = on_node::reboot(machine, boot);
    match world.exec(&command).await {
        Ok(output) if output.status != 0 => return Err(unknown_output("rebooting", &output)),
        Ok(_) | Err(ExecError::Lost | ExecError::TimedOut) => {}
        Err(error) => return Err(no_answer("rebooting", &error)),
    }
    StepPhase::enter("waiting for the machine to boot");
    let deadline = world.ports.clock.now() + COMES_BACK;
    while world.ports.clock.now() < deadline {
        world.sleep(POLL).await;
        if world.exec(&command).await.is_ok_and(|output| output.stdout.trim() == on_node::HAS_REBOOTED) {
            return Ok(None);
        }
    }
    Err(hint(
        transient("the machine did not answer within 30 minutes after the reboot"),
        "check the machine's console",
    ))
}

/// Shuts a machine down. sshd stops after the pods have ended, so a machine that no longer answers has no workloads left.
pub async fn power_off(world: &World, name: &MachineName) -> StepResult {
    let machine = machine(world, name)?;
    match world.exec(&on_node::power_off(machine)).await {
        Ok(output) if output.status != 0 => return Err(unknown_output("shutting down", &output)),
        Ok(_) | Err(ExecError::Lost | ExecError::TimedOut) => {}
        Err(error) => return Err(no_answer("shutting down", &error)),
    }
    StepPhase::enter("waiting for the machine to stop");
    let deadline = world.ports.clock.now() + SHUTS_DOWN;
    while world.ports.clock.now() < deadline {
        world.sleep(POLL).await;
        if let Err(ExecError::Refused | ExecError::TimedOut | ExecError::NotConnected { .. }) =
            world.exec(&on_node::log_in(machine)).await
        {
            return Ok(None);
        }
    }
    Err(hint(
        transient("the machine still answers 5 minutes after the order to shut down"),
        format!("`nix8s logs {name}` shows the cause"),
    ))
}
