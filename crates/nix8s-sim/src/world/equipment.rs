//! The processor, firmware, memory, network cards and drivers of a simulated machine. They match the machine's
//! configuration, except where the machine has a quirk.

use std::collections::BTreeSet;

use nix8s_core::model::Machine;
use nix8s_core::model::hardware::Equipment;
use nix8s_core::model::hardware::Firmware;
use nix8s_core::model::hardware::Interface;
use nix8s_core::model::hardware::InterfaceKind;
use serde::Deserialize;
use serde::Serialize;

use super::host::Host;
use super::host::Running;

/// A way in which a machine differs from what its configuration may expect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quirk {
    /// The processor is an aarch64.
    Aarch64,
    /// The firmware has no UEFI.
    Bios,
    /// The firmware enforces Secure Boot.
    SecureBoot,
    /// The machine has [`LITTLE_MEMORY_MIB`].
    LittleMemory,
    /// The network cards are called `enp9s0`, `enp9s1` and so on.
    OtherInterface,
    /// The disks are behind a controller that needs [`RARE_DISK_DRIVER`].
    RareController,
    /// The network cards need [`VENDOR_DRIVER`].
    VendorDriver,
    /// The running system has its address on a tagged VLAN.
    Vlan,
}

impl Quirk {
    /// Every quirk.
    pub const ALL: [Self; 8] = [
        Self::Aarch64,
        Self::Bios,
        Self::SecureBoot,
        Self::LittleMemory,
        Self::OtherInterface,
        Self::RareController,
        Self::VendorDriver,
        Self::Vlan,
    ];
}

/// The driver of ordinary simulated disks, which every simulated initrd has.
pub const DISK_DRIVER: &str = "ahci";
/// A disk driver that a simulated initrd has only if the configuration adds it.
pub const RARE_DISK_DRIVER: &str = "myrs";
/// The driver of ordinary simulated network cards.
pub const NETWORK_DRIVER: &str = "igb";
/// A network driver that is not part of Linux.
pub const VENDOR_DRIVER: &str = "r8168";
/// An amount of memory that is enough for a worker, but not for a control plane or for kexec.
pub const LITTLE_MEMORY_MIB: u64 = 700;

impl Host {
    /// Whether the machine has this quirk.
    pub fn has_quirk(&self, quirk: Quirk) -> bool {
        self.quirks.contains(&quirk)
    }

    /// The names that NixOS gives to the network cards, uplinks first.
    pub fn card_names(&self, machine: &Machine) -> Vec<String> {
        let required = &machine.requirements;
        let named = required.cards.iter().map(|card| &card.name);
        let configured: Vec<String> = required.name_of_mac.iter().chain(named).cloned().collect();
        if configured.is_empty() || self.has_quirk(Quirk::OtherInterface) {
            return (0..configured.len().max(1)).map(|at| format!("enp9s{at}")).collect();
        }
        configured
    }

    /// The VLAN or bond on which the running system has its address. An installer answers on a plain card.
    pub fn virtual_uplink(&self, machine: &Machine) -> Option<(InterfaceKind, String)> {
        let of_quirk = self.has_quirk(Quirk::Vlan).then(|| (InterfaceKind::Vlan, "vlan10".to_owned()));
        machine.requirements.virtual_uplink.clone().or(of_quirk).filter(|_| self.os != Running::Installer)
    }

    /// The equipment, as the probe reports it.
    pub fn equipment(&self, machine: &Machine) -> Equipment {
        let configured = machine.requirements.needs.architecture.as_str();
        let mut equipment = Equipment {
            architecture: Some(
                if self.has_quirk(Quirk::Aarch64) { "aarch64" } else { configured }.to_owned(),
            ),
            firmware: Some(if self.has_quirk(Quirk::Bios) { Firmware::Bios } else { Firmware::Uefi }),
            secure_boot: self.has_quirk(Quirk::SecureBoot),
            memory: Some(if self.has_quirk(Quirk::LittleMemory) {
                LITTLE_MEMORY_MIB << 20
            } else {
                64 << 30
            }),
            out_of_tree: self
                .has_quirk(Quirk::VendorDriver)
                .then(|| VENDOR_DRIVER.to_owned())
                .into_iter()
                .collect(),
            ..Equipment::default()
        };
        let driver = |quirk, special: &str, usual: &str| {
            BTreeSet::from([if self.has_quirk(quirk) { special } else { usual }.to_owned()])
        };
        for path in self.disks.iter().filter_map(|disk| disk.paths.first()) {
            equipment
                .drivers
                .insert(path.clone(), driver(Quirk::RareController, RARE_DISK_DRIVER, DISK_DRIVER));
        }
        let mut names = self.card_names(machine);
        // Many cloud images switch predictable names off.
        if matches!(self.os, Running::Foreign(_)) {
            names = (0..names.len()).map(|at| format!("eth{at}")).collect();
        }
        let uplink = self.virtual_uplink(machine);
        for (at, name) in names.iter().enumerate() {
            let card = Interface {
                kind: InterfaceKind::Card,
                mac: self.macs.get(at).copied(),
                has_link: Some(true),
                has_default_route: at == 0 && uplink.is_none(),
                ..Interface::default()
            };
            equipment.interfaces.insert(name.clone(), card);
            equipment
                .drivers
                .insert(name.clone(), driver(Quirk::VendorDriver, VENDOR_DRIVER, NETWORK_DRIVER));
        }
        if let Some((kind, name)) = uplink {
            names.truncate(1);
            let link = Interface { kind, has_default_route: true, lower: names, ..Interface::default() };
            equipment.interfaces.insert(name, link);
        }
        equipment
    }
}
