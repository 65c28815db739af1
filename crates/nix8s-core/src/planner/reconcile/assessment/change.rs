//! Classifies the change from one system to another by what differs.

use super::machine_facts::MachineFacts;
use crate::model::Action;
use crate::model::Cluster;
use crate::model::List;
use crate::model::Parts;
use crate::model::Reboot;
use crate::state::observed::System;

/// How disruptive the change from one system to another is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeClass {
    /// Both systems are the same.
    Same,
    /// Units restart; pods keep running.
    InPlace,
    /// Kernel, initrd, Kubernetes, disks or network differ: the node is drained first.
    Drain,
}

/// Classifies the change from one system to another.
pub fn classify_change(running: &System, wanted: &System) -> ChangeClass {
    if running.path == wanted.path {
        return ChangeClass::Same;
    }
    let Parts { kernel, initrd, kubernetes, disks, network, rest: _ } = &*running.parts;
    let w = &wanted.parts;
    let same = *kernel == w.kernel
        && *initrd == w.initrd
        && *kubernetes == w.kubernetes
        && *disks == w.disks
        && *network == w.network
        && running.version == wanted.version;
    if same { ChangeClass::InPlace } else { ChangeClass::Drain }
}

/// Whether activating the wanted system reboots the machine.
pub fn needs_reboot(cluster: &Cluster, machine: &MachineFacts<'_>, wanted: &System) -> bool {
    let differs = |running: &System| {
        running.parts.kernel != wanted.parts.kernel || running.parts.initrd != wanted.parts.initrd
    };
    machine.action == Action::Switch
        && match cluster.upgrade.reboot {
            Reboot::Always => true,
            Reboot::Never => false,
            // The machine compares with the kernel that it has booted, which may be older than the running system.
            Reboot::Auto => {
                machine.running_system().is_some_and(differs)
                    || machine.probe.is_some_and(|probe| probe.needs_reboot)
                    || machine.history.needs_reboot_for.as_ref() == Some(&wanted.path)
            }
        }
}

/// The parts that differ, for display.
pub fn list_differences(running: &System, wanted: &System) -> List {
    let (r, w) = (&running.parts, &wanted.parts);
    let is_upgrade = running.version != wanted.version;
    // The digests leave out some parts, such as the activation script with the users.
    let differs_elsewhere = running.path != wanted.path && r == w && !is_upgrade;
    let changes_kubernetes_settings = !is_upgrade && r.kubernetes != w.kubernetes;
    let rest = if changes_kubernetes_settings { "other settings" } else { "packages and settings" };
    let all = [
        ("Kubernetes", is_upgrade),
        ("Kubernetes settings", changes_kubernetes_settings),
        ("kernel", r.kernel != w.kernel),
        ("initrd", r.initrd != w.initrd),
        ("disks", r.disks != w.disks),
        ("network", r.network != w.network),
        (rest, r.rest != w.rest || differs_elsewhere),
    ];
    List::new(all.into_iter().filter_map(|(name, differs)| differs.then_some(name)))
}
