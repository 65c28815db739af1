//! The hardware requirements of a machine that follow from the configuration alone.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::hardware::InterfaceKind;
use crate::model::hardware::Modules;
use crate::model::hardware::Needs;

/// What the configuration requires of a machine's hardware.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Requirements {
    /// The needs of the system if no NixOS module changes them. They apply if the flake reports none.
    pub needs: Needs,
    /// The network cards that the configuration identifies by name, uplinks first.
    pub cards: Vec<NamedCard>,
    /// The name in `network.interface`, if the system finds that card by `network.mac`. k3s still uses the name.
    pub name_of_mac: Option<String>,
    /// The VLAN or bond with the machine's address, if the address is not on a network card.
    pub virtual_uplink: Option<(InterfaceKind, String)>,
    /// The kernel modules that the configuration lists. They count where Nix reports none, as in the simulated world.
    pub modules: Modules,
    /// `skipHardwareChecks`.
    pub skipped: Vec<HardwareCheck>,
}

impl Requirements {
    /// Whether the configuration sets nothing that concerns the hardware.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// A network card that the configuration identifies by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedCard {
    /// The name of the card.
    pub name: String,
    /// The key that has the name, for example `network.bonds.bond0.interfaces`.
    pub key: String,
    /// Whether the machine's address is on this card, or on a VLAN or bond on top of it.
    pub is_uplink: bool,
}

/// A comparison of a system with the hardware, as `skipHardwareChecks` names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HardwareCheck {
    /// The system is built for the machine's processor.
    Architecture,
    /// The firmware can start the boot loader.
    Firmware,
    /// Secure Boot is off, or the system is signed.
    SecureBoot,
    /// The memory is enough for kexec and for Kubernetes.
    Memory,
    /// The configured network cards exist, and the uplink has a cable.
    Interface,
    /// The system has the addresses at which the machine is reached now.
    Address,
    /// The initrd has the drivers of the system disk.
    DiskDriver,
    /// The system has the drivers of the network cards.
    NetworkDriver,
    /// The installer that kexec boots can be reached.
    Kexec,
}
