//! Changes a simulated world directly, for experiments: actions of a person in the server room, and accidents.
//!
//! Each function works on an open [`Simulation`](crate::Simulation); its world keeps the change.

use std::collections::BTreeMap;

use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::CORDON_ANNOTATION;
use nix8s_core::state::observed::may_move;

use crate::world::Ms;
use crate::world::World;
use crate::world::equipment::Quirk;
use crate::world::host::Content;
use crate::world::host::Installed;
use crate::world::host::KubeState;
use crate::world::host::Running;
use crate::world::host::SecretFiles;
use crate::world::host::SimDisk;
use crate::world::node::Node;

/// Cuts a machine's power.
pub fn power_off(world: &mut World, name: &MachineName) {
    world.power_off(name);
}

/// Switches a machine on, or restarts it.
pub fn power_on(world: &mut World, name: &MachineName) {
    world.reboot(name);
}

/// Replaces the disk that holds a control plane's etcd data with a blank disk.
pub fn lose_etcd_data(world: &mut World, name: &MachineName) {
    if let Some(host) = world.host_mut(name) {
        host.kube.datastore = None;
    }
    world.reboot(name);
}

/// Disconnects a machine from the computer that runs nix8s and from the other machines, each for a number of
/// milliseconds.
pub fn disconnect_machine(world: &mut World, name: &MachineName, operator: Ms, peers: Ms) {
    world.disconnect(name, operator, peers);
}

/// Repairs the network of a machine.
pub fn reconnect_machine(world: &mut World, name: &MachineName) {
    world.reconnect(name);
}

/// Cordons a node as a user would.
pub fn cordon_node(world: &mut World, name: &MachineName) {
    let now = world.now;
    if let Some(node) = world.node_mut(name)
        && node.unschedulable.is_none()
    {
        node.unschedulable = Some(now);
    }
}

/// Uncordons a node as a user would.
pub fn uncordon_node(world: &mut World, name: &MachineName) {
    if let Some(node) = world.node_mut(name) {
        node.unschedulable = None;
        node.annotations.remove(nix8s_core::state::observed::CORDON_ANNOTATION);
    }
}

/// Deletes a Node object as a user would, which leaves its kubelet orphaned.
pub fn delete_node(world: &mut World, name: &MachineName) {
    world.remove_node(name);
    world.lose_pods(name);
}

/// Puts another operating system on a machine's first disk and starts it.
pub fn install_foreign_os(world: &mut World, name: &MachineName, os: &str) {
    let Some(host) = world.host_mut(name) else { return };
    if let Some(disk) = host.disks.iter_mut().find(|d| !d.data) {
        disk.content = Content::Foreign(os.to_owned());
    }
    host.installed = None;
    host.lived = false;
    host.os = Running::Foreign(os.to_owned());
    host.store.clear();
    host.kube = KubeState { start: host.kube.start + 1, ..KubeState::default() };
    world.refresh(name);
}

/// Replaces the quirks of a machine.
pub fn set_quirks(world: &mut World, name: &MachineName, quirks: impl IntoIterator<Item = Quirk>) {
    if let Some(host) = world.host_mut(name) {
        host.quirks = quirks.into_iter().collect();
    }
}

/// Installs NixOS as a user would, without an identity mark, for the provisioners nixos-rebuild and manual.
pub fn install_by_hand(world: &mut World, name: &MachineName) {
    let now = world.now;
    let version = world.fleet.version.clone();
    let Some(kind) = world.system_of(name, &version) else { return };
    let path = kind.system.path.clone();
    world.record_system(kind);
    let Some(host) = world.host_mut(name) else { return };
    for disk in host.disks.iter_mut().filter(|d| !d.data) {
        disk.content = Content::Managed("by hand".to_owned());
    }
    host.store.insert(path.clone(), now);
    host.installed = Some(Installed {
        fence: None,
        secret_files: SecretFiles::default(),
        running: path.clone(),
        default: path,
        once: None,
        booted: None,
        mark: None,
        procedure: None,
        shared_record: None,
        secrets: BTreeMap::new(),
        archive: None,
    });
    host.os = Running::NixOs;
}

/// Leaves a machine in the state of an installation that was interrupted after erasing the disk.
pub fn interrupt_installation(world: &mut World, name: &MachineName) {
    let Some(host) = world.host_mut(name) else { return };
    for disk in host.disks.iter_mut().filter(|d| !d.data) {
        disk.content = Content::Managed("half".to_owned());
    }
    host.installed = None;
    host.os = host.boot_target();
}

/// Replaces a machine with a different machine at the same address, with other hardware and another host key.
pub fn replace_machine(world: &mut World, name: &MachineName) {
    if let Some(host) = world.host_mut(name) {
        host.key_known = false;
        host.uuid = format!("other-{}", host.uuid);
    }
}

/// Adds a Node that nix8s does not manage, as a copy of the Node `like`.
pub fn add_foreign_node(world: &mut World, name: &MachineName, like: &MachineName) {
    if let Some(node) = world.nodes.get(like) {
        let mut node = node.clone();
        node.uid = format!("foreign-{}", node.uid);
        node.annotations.remove(CORDON_ANNOTATION);
        let node = Node { control_plane: false, ready: true, unschedulable: None, ..node };
        world.add_node(name, node);
    }
}

/// Replaces a machine with a new machine that has blank disks and runs an installer.
pub fn replace_with_blank_machine(world: &mut World, machine: &nix8s_core::model::Machine) {
    let before = world.hosts.get(&machine.name);
    let seed = world.seed.wrapping_add(crate::random::hash_text(before.map_or("", |m| &m.uuid)));
    // Failures of systems are recorded by machine name, so they stay after the hardware was replaced, until
    // an installation.
    let failed = before.map(|m| m.failed.clone()).unwrap_or_default();
    let up_at = world.now;
    let host = crate::make::create_host(seed, machine);
    world.add_host(crate::world::host::Host { uuid: format!("new-{}", host.uuid), up_at, failed, ..host });
}

/// Replaces a machine's system disk with a blank disk. The machine then runs an installer.
pub fn replace_system_disk(world: &mut World, machine: &nix8s_core::model::Machine) {
    let Some(before) = world.hosts.get(&machine.name).cloned() else { return };
    replace_with_blank_machine(world, machine);
    if let Some(host) = world.host_mut(&machine.name) {
        let (data, system): (Vec<_>, Vec<_>) = before.disks.into_iter().partition(|disk| disk.data);
        host.disks.retain(|disk| !disk.data);
        // The kernel names a disk by its slot.
        for (new, old) in host.disks.iter_mut().zip(system) {
            new.paths[0].clone_from(&old.paths[0]);
        }
        host.disks.extend(data);
        (host.uuid, host.macs) = (before.uuid, before.macs);
    }
}

/// Boots a machine from its installer although its disk is bootable.
pub fn boot_installer(world: &mut World, name: &MachineName) {
    world.reboot(name);
    if let Some(host) = world.host_mut(name) {
        host.os = Running::Installer;
    }
}

/// Boots a machine from a hoster's rescue system, which leaves its disks as they are.
pub fn boot_rescue_system(world: &mut World, name: &MachineName) {
    world.reboot(name);
    if let Some(host) = world.host_mut(name) {
        host.os = Running::Foreign("a rescue system".to_owned());
    }
}

/// Lets the first two disks of a machine come up under each other's names. Their by-id paths stay.
pub fn swap_disk_names(world: &mut World, name: &MachineName) {
    if let Some([first, second, ..]) = world.host_mut(name).map(|host| &mut host.disks[..])
        && may_move(&first.paths[0])
        && may_move(&second.paths[0])
    {
        std::mem::swap(&mut first.paths[0], &mut second.paths[0]);
    }
}

/// Connects a blank disk at each configured path of a data disk that has no disk. Returns whether there was such a path.
pub fn add_data_disks(world: &mut World, name: &MachineName) -> bool {
    let complete =
        world.fleet.machines.get(name).map(|machine| crate::make::create_host(world.seed, machine));
    let Some((host, complete)) = world.host_mut(name).zip(complete) else { return false };
    let new: Vec<_> = complete
        .disks
        .into_iter()
        .filter(|disk| disk.data && host.disk_mut(&disk.paths[0]).is_none())
        // The serial number follows from the position, which the disk may take over from another disk.
        .map(|disk| SimDisk { serial: format!("ADD{:X}", crate::random::hash_text(&disk.paths[0])), ..disk })
        .collect();
    host.disks.extend_from_slice(&new);
    !new.is_empty()
}

/// Gives a machine another UUID and another network card. Its disks stay.
pub fn replace_mainboard(world: &mut World, name: &MachineName) {
    if let Some(host) = world.host_mut(name) {
        let [a, b, c, d, ..] = crate::random::hash_text(&host.uuid).to_be_bytes();
        (host.uuid, host.macs) =
            (format!("board-{}", host.uuid), vec![MacAddr::new([0x52, 0x54, a, b, c, d])]);
    }
    world.reboot(name);
}

/// Crashes the etcd of a control plane, whose Node stays Ready.
pub fn crash_etcd(world: &mut World, name: &MachineName) {
    if let Some(host) = world.host_mut(name) {
        host.kube.has_etcd_crashed = host.kube.datastore.is_some();
    }
}

/// Ends the faults of a machine that time alone would end: a full disk, a wrong clock, and a cut network.
pub fn repair_machine(world: &mut World, name: &MachineName) {
    if let Some(host) = world.host_mut(name) {
        (host.full, host.skewed) = (0, 0);
    }
    world.reconnect(name);
}

/// The cluster in the identity marks that [`toggle_other_cluster`] writes.
pub const OTHER_CLUSTER: &str = "other";

/// Lets a member's address lead to a machine of another cluster, or to the member again. Only the identity mark differs.
pub fn toggle_other_cluster(world: &mut World, name: &MachineName) {
    let own = world.fleet.name.to_string();
    if let Some(mark) = world.host_mut(name).and_then(|host| host.installed.as_mut()?.mark.as_mut()) {
        mark.cluster = if mark.cluster == own { OTHER_CLUSTER.to_owned() } else { own };
    }
}
