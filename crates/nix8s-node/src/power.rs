//! Reboots a machine, shuts the machine down, or wakes another machine.

use std::fs;
use std::net::Ipv4Addr;
use std::net::UdpSocket;

use nix8s_core::model::MacAddr;
use nix8s_core::tool::on_node::HAS_REBOOTED;

use super::failed;
use super::machine::Machine;
use super::record;
use crate::error::ErrorKind;
use crate::error::NodeError;

/// A marker file that exists while the machine is about to reboot or shut down, so that nothing else starts in the last seconds.
/// The file is gone after the boot.
pub const SHUTDOWN_MARKER: &str = "/run/nix8s/boots";

/// Reboots the machine if it still has this boot ID. The caller repeats the command until the machine answers with another boot
/// ID.
pub fn reboot(machine: &Machine, boot: &str) -> Result<(), NodeError> {
    if machine.boot_id()? != boot {
        println!("{HAS_REBOOTED}");
        return Ok(());
    }
    schedule_shutdown(machine, "reboot")
}

/// Shuts the machine down. The kubelet delays the shutdown until it has stopped its pods.
pub fn power_off(machine: &Machine) -> Result<(), NodeError> {
    schedule_shutdown(machine, "poweroff")
}

/// Broadcasts the magic packet: six bytes 0xff, and the MAC address 16 times. Nothing acknowledges the packet, so it is sent three times.
pub fn send_wake_on_lan(mac: MacAddr, broadcast: Ipv4Addr) -> Result<(), NodeError> {
    let bytes: Vec<u8> =
        mac.to_string().split(':').filter_map(|byte| u8::from_str_radix(byte, 16).ok()).collect();
    let packet = [vec![0xff; 6], bytes.repeat(16)].concat();
    let sent = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
        socket.set_broadcast(true)?;
        (0..3).try_for_each(|_| socket.send_to(&packet, (broadcast, 9)).map(drop))
    });
    sent.map_err(|error| failed(format!("could not send a packet to {broadcast}")).because(error))
}

/// Reboots after a second, so that the response to nix8s is sent first.
pub fn reboot_soon(machine: &Machine) -> Result<(), NodeError> {
    schedule_systemctl(machine, "reboot")
}

fn schedule_shutdown(machine: &Machine, verb: &str) -> Result<(), NodeError> {
    let _lock = record::lock(machine)?;
    if let Some(switch) = record::read_pending_switch(machine)? {
        let message = format!("a switch to {} is still waiting for confirmation", switch.to);
        return Err(NodeError::new(ErrorKind::Refused, message));
    }
    if machine.resolve_path(SHUTDOWN_MARKER).exists() { Ok(()) } else { schedule_systemctl(machine, verb) }
}

fn schedule_systemctl(machine: &Machine, verb: &str) -> Result<(), NodeError> {
    machine
        .write(SHUTDOWN_MARKER, b"")
        .map_err(|error| failed(format!("could not write {SHUTDOWN_MARKER}")).because(error))?;
    let scheduled = machine.run(&[
        "systemd-run",
        "--quiet",
        "--collect",
        "--on-active=1s",
        "--timer-property=AccuracySec=100ms",
        "--timer-property=DefaultDependencies=no",
        "--property=DefaultDependencies=no",
        "systemctl",
        // Since systemd 257, a block inhibitor also stops root, and the timer would fail unseen. The kubelet's delay inhibitor still applies.
        "--check-inhibitors=no",
        verb,
    ]);
    if scheduled.is_err() {
        let _ = fs::remove_file(machine.resolve_path(SHUTDOWN_MARKER));
    }
    scheduled
}
