//! The hardware requirements of a system.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Firmware;

/// The needs of a system, as `nix/lib/needs.nix` reports them. The default value describes a system whose settings
/// all have their defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Needs {
    /// The processor, as `uname -m` names it.
    pub architecture: String,
    /// The boot loader, for messages.
    pub loader: String,
    /// The firmware that can start the boot loader; empty if nix8s does not know the boot loader.
    pub firmware: Vec<Firmware>,
    /// Whether the boot loader and the kernel are signed for Secure Boot.
    pub is_signed: bool,
    /// Whether network cards keep the kernel's names, such as `eth0`.
    pub uses_kernel_names: bool,
    /// Whether the system runs a program that can join a Wi-Fi network.
    pub has_wifi: bool,
    /// The interfaces that the system looks for by name, except those that it creates or renames itself. `None` if only
    /// the configuration is known.
    pub interfaces: Option<BTreeSet<String>>,
    /// How the system gets its addresses. `None` if only the configuration is known, or if a program such as NetworkManager decides.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Addresses>,
    /// The kernel modules; `None` if only the configuration is known.
    pub modules: Option<Modules>,
}

impl Default for Needs {
    fn default() -> Self {
        Self {
            architecture: "x86_64".to_owned(),
            loader: "systemd-boot".to_owned(),
            firmware: vec![Firmware::Uefi],
            is_signed: false,
            uses_kernel_names: false,
            has_wifi: false,
            interfaces: None,
            addresses: None,
            modules: None,
        }
    }
}

/// The addresses of a system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Addresses {
    /// The static addresses, without their prefix lengths.
    pub fixed: BTreeSet<String>,
    /// Whether any interface asks a DHCP server for an IPv4 address.
    pub has_dhcp: bool,
}

/// The kernel modules of a system, spelled as in its NixOS options.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Modules {
    /// The modules in the initrd, without their dependencies.
    pub initrd: Vec<String>,
    /// Whether the initrd needs the network, for example to receive the key of an encrypted disk.
    pub initrd_has_network: bool,
    /// The modules that the system loads by name, and the names of its packages with further modules.
    pub added: Vec<String>,
    /// The modules that the system never loads.
    pub blacklisted: Vec<String>,
}
