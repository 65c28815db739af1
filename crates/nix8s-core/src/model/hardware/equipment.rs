//! The equipment of a machine: processor, firmware, memory, network interfaces and their drivers.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::value::MacAddr;

/// The equipment of a machine, as its running kernel reports it. In the default value, every fact is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Equipment {
    /// The output of `uname -m`.
    pub architecture: Option<String>,
    /// The firmware that booted the machine.
    pub firmware: Option<Firmware>,
    /// Whether the firmware is known to enforce Secure Boot.
    pub secure_boot: bool,
    /// The memory that is available to the kernel, in bytes: slightly less than is installed.
    pub memory: Option<u64>,
    /// Network cards and the interfaces on top of them, by name.
    pub interfaces: BTreeMap<String, Interface>,
    /// The router of the preferred default route.
    pub gateway: Option<IpAddr>,
    /// The DNS servers, without a local stub resolver.
    pub nameservers: Vec<IpAddr>,
    /// The prefix length of each address.
    pub prefix_lengths: BTreeMap<IpAddr, u8>,
    /// The addresses that are leased from a DHCP server.
    pub leased: BTreeSet<IpAddr>,
    /// The loadable modules that drive a disk (`/dev/sda`) or a network card (`eno1`) and all of its controllers.
    /// Drivers that are built into the kernel are left out.
    pub drivers: BTreeMap<String, BTreeSet<String>>,
    /// For each module in `drivers`, the modules that depend on it.
    pub dependents: BTreeMap<String, BTreeSet<String>>,
    /// The drivers that are not part of Linux.
    pub out_of_tree: BTreeSet<String>,
}

/// The firmware that booted a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Firmware {
    /// The machine was booted by UEFI.
    Uefi,
    /// A BIOS, a UEFI in compatibility mode, or any other firmware without UEFI.
    Bios,
}

/// A network interface.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Interface {
    /// Whether the interface is a network card, a VLAN or a bond.
    pub kind: InterfaceKind,
    /// Alternative names, which systemd-networkd matches like the name.
    pub altnames: Vec<String>,
    /// The current MAC address.
    pub mac: Option<MacAddr>,
    /// Whether a cable is connected; `None` while the interface is switched off.
    pub has_link: Option<bool>,
    /// The IP addresses.
    pub addresses: Vec<IpAddr>,
    /// Whether the preferred default route uses this interface.
    pub has_default_route: bool,
    /// The interfaces directly below: the parent of a VLAN, or the members of a bond or a bridge.
    pub lower: Vec<String>,
}

/// The kind of a network interface.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum InterfaceKind {
    /// A wired network card, also that of a virtual machine.
    Card,
    /// A Wi-Fi card.
    Wireless,
    /// A tagged VLAN.
    Vlan,
    /// A bond.
    Bond,
    /// A bridge, or the interface of a container, for example.
    #[default]
    Other,
}

/// Whether Tailscale or WireGuard creates the interface with this name. `nix/lib/is-vpn.nix` has the same rule.
pub fn is_vpn_interface(name: &str) -> bool {
    name.starts_with("tailscale") || name.starts_with("wg")
}

/// Writes the name of a kernel module as sysfs does. The kernel treats `-` and `_` alike.
pub fn normalize_module(name: &str) -> String {
    name.replace('-', "_")
}
