//! Reboots machines, shuts machines down, and controls their power.

use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::BmcProtocol;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Power;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::bmc;
use nix8s_core::tool::bmc::BmcAction;
use nix8s_core::tool::on_node;

use super::POLL;
use super::StepResult;
use super::access::find_machine;
use super::bmc::Session;
use super::failure::from_exec_error;
use super::failure::from_exit_status;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use super::system::REBOOT_TIMEOUT;
use super::unlock::unlock_if_locked;
use crate::port::ExecError;
use crate::progress::StepPhase;
use crate::world::World;

/// How long a machine may keep answering after the order to shut down. The kubelet has 30 seconds for its pods, and systemd gives each
/// unit 90 seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(300);

/// Reboots a machine, and waits for its next boot.
pub async fn reboot_machine(world: &World, name: &MachineName, boot: &str) -> StepResult {
    let machine = find_machine(world, name)?;
    let command = on_node::reboot(machine, boot);
    match world.exec(&command).await {
        Ok(output) if output.status != 0 => return Err(from_exit_status("rebooting", &output)),
        Ok(output) if output.stdout.trim() == on_node::HAS_REBOOTED => {
            return Ok(Some("the machine had already rebooted".to_owned()));
        }
        Ok(_) | Err(ExecError::Lost | ExecError::TimedOut) => {}
        Err(error) => return Err(from_exec_error("rebooting", &error)),
    }
    StepPhase::enter("waiting for the machine to boot");
    let deadline = world.ports.clock.now() + REBOOT_TIMEOUT;
    while world.ports.clock.now() < deadline {
        world.sleep(POLL).await;
        match world.exec(&command).await {
            Ok(output) if output.stdout.trim() == on_node::HAS_REBOOTED => return Ok(None),
            Ok(_) => {}
            Err(_) => drop(unlock_if_locked(world, machine).await?),
        }
    }
    Err(with_hint(
        transient("the machine did not answer within 30 minutes after the reboot"),
        "check the machine's console",
    ))
}

/// Shuts a machine down. sshd stops after the pods have ended, so a machine that no longer answers has no workloads left.
pub async fn power_off(world: &World, name: &MachineName) -> StepResult {
    let machine = find_machine(world, name)?;
    match world.exec(&on_node::power_off(machine)).await {
        Ok(output) if output.status != 0 => return Err(from_exit_status("shutting down", &output)),
        Ok(_) | Err(ExecError::Lost | ExecError::TimedOut) => {}
        Err(error) => return Err(from_exec_error("shutting down", &error)),
    }
    StepPhase::enter("waiting for the machine to stop");
    let deadline = world.ports.clock.now() + SHUTDOWN_TIMEOUT;
    while world.ports.clock.now() < deadline {
        world.sleep(POLL).await;
        if let Err(ExecError::Refused | ExecError::TimedOut | ExecError::NotConnected { .. }) =
            world.exec(&on_node::log_in(machine)).await
        {
            return Ok(await_power_off(world, machine, deadline).await.err().map(|failure| failure.message));
        }
    }
    Err(with_hint(
        transient("the machine still answers 5 minutes after the shutdown command"),
        format!("`nix8s logs {name}` shows the cause"),
    ))
}

/// Waits until the BMC reports that the power is off. Otherwise an immediate `nix8s start` would find the machine still on.
async fn await_power_off(world: &World, machine: &Machine, deadline: Timestamp) -> Result<(), Failure> {
    let Some(bmc) = machine.bmc() else { return Ok(()) };
    while Session::open(world, bmc).await?.is_on {
        if world.ports.clock.now() >= deadline {
            return Err(transient("the BMC reports that the machine is still on"));
        }
        world.sleep(POLL).await;
    }
    Ok(())
}

/// Switches a machine on. A machine that is on already is left alone.
pub async fn power_on(world: &World, name: &MachineName, uuid: Option<&str>, netboot: bool) -> StepResult {
    let machine = find_machine(world, name)?;
    let bmc = match (machine.power.as_deref(), machine.mac) {
        (Some(Power::Bmc(bmc)), _) => bmc,
        (Some(Power::WakeOnLan { address }), Some(mac)) => {
            let broadcast =
                address.parse().map_err(|_| permanent(format!("{address} is not an IPv4 address")))?;
            return run_checked(
                world,
                "sending the Wake-on-LAN packet",
                &bmc::send_wake_on_lan(mac, broadcast),
            )
            .await
            .map(|_| None);
        }
        _ => return Err(permanent("the machine has no power control")),
    };
    let session = Session::open(world, bmc).await?;
    // Switching on harms no data, so a BMC that reveals nothing about its machine is accepted.
    // With IPMI, OpenBMC may report its own UUID instead of the machine's (openbmc/openbmc#3854).
    if bmc.protocol == BmcProtocol::Redfish {
        session.verify_identity(machine, uuid).await?;
    }
    if session.is_on {
        return Ok(Some("the machine was already on".to_owned()));
    }
    if netboot {
        session.request_action(BmcAction::NetbootOnce).await?;
    }
    session.request_action(BmcAction::On).await?;
    Ok(None)
}

/// Power-cycles a machine that is still unreachable, after the BMC has proved that it belongs to that machine.
pub async fn cycle_power(world: &World, name: &MachineName, uuid: Option<&str>) -> StepResult {
    let machine = find_machine(world, name)?;
    let bmc = machine.bmc().ok_or_else(|| permanent("the machine has no BMC"))?;
    let session = Session::open(world, bmc).await?;
    if !session.verify_identity(machine, uuid).await? {
        let message = format!(
            "the BMC at {} reports no UUID or MAC address that identifies {name}, so the power was not cut",
            bmc.address
        );
        return Err(with_hint(permanent(message), "reset the machine by hand"));
    }
    if !session.is_on {
        return Ok(Some("the machine is switched off, and stays off until you run `nix8s start`".to_owned()));
    }
    if world.exec(&on_node::log_in(machine)).await.is_ok() {
        return Ok(Some("the machine answers again, so the power was not cut".to_owned()));
    }
    // A request without an answer may have been carried out, so it is never repeated automatically.
    session.request_action(BmcAction::Cycle).await.map_err(|failure| permanent(failure.message))?;
    Ok(None)
}
