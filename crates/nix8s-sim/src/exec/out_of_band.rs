//! The commands that reach a machine whose system is not running: Redfish, IPMI, Wake-on-LAN, and SSH into the initrd.

use std::collections::BTreeMap;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::delivery::INITRD_KEY;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::bmc;
use nix8s_core::tool::on_node::NodeRequest;
use nix8s_core::tool::secrets;
use nix8s_core::tool::unlock;
use serde_json::json;

use super::fail_with;
use super::stdin;
use super::succeed_with;
use super::words;
use crate::world::World;
use crate::world::host::Stall;

/// Runs the command if it is an out-of-band command, and returns `None` otherwise.
pub(super) fn run_command(world: &mut World, command: &Command) -> Option<Output> {
    if let Some(NodeRequest::Wake { mac, .. }) = NodeRequest::from_argv(&command.argv) {
        let name = find_machine(world, |machine| machine.mac == Some(mac))?;
        return Some(switch_on(world, &name));
    }
    Some(match words(command).as_slice() {
        ["curl", "--disable", ..] => answer_redfish(world, stdin(command))?,
        ["ipmitool", _, _, _, "-H", host, "-p", port, _, _, _, _, "-L", _, request @ ..] => {
            let address = Some((*host, port.parse().ok()?));
            let name = find_machine(world, |it| {
                it.bmc().is_some_and(|bmc| bmc::split_ipmi_address(&bmc.address) == address)
            })?;
            answer_ipmi(world, &name, request)
        }
        ["nix8s", "-o", "json", "secrets", "files", _, _, "--unlock"] => {
            let names = [unlock::RECOVERY_KEY.to_owned(), INITRD_KEY.to_owned(), format!("{INITRD_KEY}.pub")];
            succeed_with(
                secrets::render_files(&BTreeMap::from(
                    names.map(|name| (name, File::private("simulated\n"))),
                ))
                .expose(),
            )
        }
        ["ssh", .., "--", address, request] => answer_initrd(world, address, request),
        _ => return None,
    })
}

fn find_machine(world: &World, matches: impl Fn(&Machine) -> bool) -> Option<MachineName> {
    let mut machines = world.fleet.machines.values();
    machines
        .find(|machine| matches(machine) && world.hosts.contains_key(&machine.name))
        .map(|machine| machine.name.clone())
}

fn answer_redfish(world: &mut World, request: &str) -> Option<Output> {
    let url = request.lines().find_map(|line| line.strip_prefix("url = "))?.trim_matches('"');
    let is_below = |address: &str| {
        url.strip_prefix(address).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let name = find_machine(world, |machine| {
        machine.bmc().is_some_and(|bmc| is_below(bmc.address.trim_end_matches("/redfish/v1")))
    })?;
    if request.contains("ForceRestart") {
        cycle_power(world, &name);
    } else if request.contains("ResetType") {
        switch_on(world, &name);
    }
    let host = &world.hosts[&name];
    let state = if host.power { "On" } else { "Off" };
    let resource = json!({ "Members": [{ "@odata.id": "/redfish/v1/Systems/1" }], "PowerState": state, "UUID": host.uuid });
    Some(succeed_with(format!("{resource}\n200 ")))
}

fn answer_ipmi(world: &mut World, name: &MachineName, request: &[&str]) -> Output {
    match request {
        bmc::IPMI_POWER => {
            succeed_with(if world.hosts[name].power { "Chassis Power is on" } else { "Chassis Power is off" })
        }
        bmc::IPMI_GUID => succeed_with(world.hosts[name].uuid.clone()),
        [.., "on"] => switch_on(world, name),
        [.., "cycle"] => cycle_power(world, name),
        _ => succeed_with(""),
    }
}

fn switch_on(world: &mut World, name: &MachineName) -> Output {
    if !world.hosts[name].power {
        world.reboot(name);
        world.check_former_etcd_stays_down(name);
    }
    succeed_with("")
}

fn cycle_power(world: &mut World, name: &MachineName) -> Output {
    world.check_control_plane_down(name, "a power cycle");
    world.reboot(name);
    succeed_with("")
}

fn answer_initrd(world: &mut World, address: &str, request: &str) -> Output {
    let host = world.machine_at_address(address).and_then(|name| world.hosts.get(name));
    let host = host.filter(|host| host.power && world.now >= host.up_at && host.stall == Some(Stall::Locked));
    let Some(name) = host.map(|host| host.name.clone()) else {
        return fail_with(255, "ssh: Connection refused");
    };
    if request == "status" {
        return succeed_with(unlock::LOCKED);
    }
    world.unlock(&name);
    succeed_with("")
}
