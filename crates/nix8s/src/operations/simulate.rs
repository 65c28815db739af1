//! Changes simulated machines from outside, as an administrator or an accident would.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_sim::alter;
use nix8s_sim::journal;
use nix8s_sim::world::FOR_EVER;
use nix8s_sim::world::SECOND;
use nix8s_sim::world::World;
use nix8s_sim::world::equipment::Quirk;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Something that happens to a simulated machine.
pub enum Incident {
    /// The machine loses power.
    PowerOff,
    /// The machine is switched on or restarted.
    PowerOn,
    /// The network cable is pulled.
    Cut,
    /// The network cable is plugged in again.
    Reconnect,
    /// Another machine with blank disks takes its place.
    Replace,
    /// The machine gets a blank system disk.
    NewDisk,
    /// The first two disks come up under each other's names.
    SwapDisks,
    /// The machine gets the blank data disks that its configuration names.
    AddDisk,
    /// The machine gets another UUID and another MAC address.
    NewMainboard,
    /// The machine boots another Linux from its disk.
    OtherLinux,
    /// The machine boots an installer.
    BootInstaller,
    /// The machine gets unusual hardware.
    Hardware(Vec<Quirk>),
}

/// Applies an incident to a machine. Returns the machine and a description of its new state.
pub fn simulate_incident(
    cx: &Cx<'_>,
    node: &str,
    incident: &Incident,
) -> Result<(Arc<Cluster>, MachineName, &'static str), CliError> {
    let (cluster, name) =
        find_simulated_machine(cx, node, matches!(incident, Incident::Replace | Incident::NewDisk))?;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let precedes_installation = matches!(incident, Incident::Hardware(_) | Incident::OtherLinux);
    if !precedes_installation && !state.root().join(journal::FILE).is_file() {
        let message = format!("there are no simulated machines of {} yet", cluster.name);
        return Err(CliError::new(ErrorKind::NotKnownYet, message).hint(format!(
            "To create and install simulated machines, run `nix8s apply {} --simulate`.",
            cluster.name
        )));
    }
    let text = OpenCluster::lock(cx, &cluster, "simulate")?
        .alter_simulation(|world| apply_incident(world, incident, &name))?;
    Ok((cluster, name, text))
}

/// How much simulated time passes after an incident: enough for machines to boot, and for the API server to notice which machines
/// are gone.
const SETTLE_TIME: i64 = 180 * SECOND;

/// Finds a configured machine. Unless the incident replaces hardware, also finds a machine that has left the configuration but
/// still exists.
fn find_simulated_machine(
    cx: &Cx<'_>,
    node: &str,
    is_replaced: bool,
) -> Result<(Arc<Cluster>, MachineName), CliError> {
    let fleet = project::load_fleet(cx)?;
    let unknown = match project::find_machine(&fleet, node) {
        Ok(ConfiguredMachine { cluster, machine }) => return Ok((cluster, machine.name.clone())),
        Err(error) => error,
    };
    for cluster in fleet.clusters.values().filter(|_| !is_replaced) {
        let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
        let is_meant = |name: &&MachineName| {
            name.as_str() == node || *name.as_str() == format!("{}-{node}", cluster.name)
        };
        if let Some(name) = history.machines.keys().find(is_meant) {
            return Ok((Arc::clone(cluster), name.clone()));
        }
    }
    Err(unknown)
}

fn apply_incident(world: &mut World, incident: &Incident, name: &MachineName) -> &'static str {
    let text = match incident {
        Incident::PowerOff => {
            alter::power_off(world, name);
            "has no power"
        }
        Incident::PowerOn => {
            alter::power_on(world, name);
            "was started"
        }
        Incident::Cut => {
            alter::disconnect_machine(world, name, FOR_EVER, FOR_EVER);
            "is running but cannot be reached"
        }
        Incident::Reconnect => {
            alter::reconnect_machine(world, name);
            "can be reached again"
        }
        Incident::Replace => {
            replace_hardware(world, name, alter::replace_with_blank_machine);
            "was replaced by a machine with blank disks, which runs an installer"
        }
        Incident::NewDisk => {
            replace_hardware(world, name, alter::replace_system_disk);
            "has a new system disk, and runs an installer"
        }
        Incident::SwapDisks => {
            let before = world.hosts.get(name).cloned();
            alter::swap_disk_names(world, name);
            match world.hosts.get(name) == before.as_ref() {
                true => "is unchanged, because it does not have two disks with names such as /dev/sda",
                false => "has found its disks in another order",
            }
        }
        Incident::AddDisk => match alter::add_data_disks(world, name) {
            true => "has a new, blank disk",
            false => "is unchanged: add the disk to `install.disks.data` first",
        },
        Incident::NewMainboard => {
            alter::replace_mainboard(world, name);
            "has a new mainboard, and the same disks"
        }
        Incident::Hardware(quirks) => {
            alter::set_quirks(world, name, quirks.iter().copied());
            if quirks.is_empty() { "has ordinary hardware" } else { "now has different hardware" }
        }
        Incident::OtherLinux => {
            alter::install_foreign_os(world, name, "Debian GNU/Linux 13");
            "runs Debian"
        }
        Incident::BootInstaller => {
            alter::boot_installer(world, name);
            "runs an installer"
        }
    };
    world.advance(world.now + SETTLE_TIME);
    text
}

/// Switches a machine off for some time, and on with other hardware.
fn replace_hardware(world: &mut World, name: &MachineName, change: fn(&mut World, &Machine)) {
    // The API server notices that the machine is gone.
    alter::power_off(world, name);
    world.advance(world.now + SETTLE_TIME);
    if let Some(machine) = world.fleet.machines.get(name).cloned() {
        change(world, &machine);
    }
}
