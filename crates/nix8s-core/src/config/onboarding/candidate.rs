//! Checks that a new machine can be installed, and derives its settings from its probe.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use serde_json::json;

use crate::config::export::member::Setting;
use crate::model::DiskRule;
use crate::model::List;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::model::hardware::Equipment;
use crate::model::hardware::Firmware;
use crate::model::hardware::InterfaceKind;
use crate::model::setting::form;
use crate::state::observed::Os;
use crate::state::observed::Probe;

/// glibc and the kubelet use at most three DNS servers.
const NAMESERVERS_MAX: usize = 3;

/// A disk below this size is proposed only if there is no larger disk.
const PREFERRED_DISK_BYTES_MIN: u64 = 30_000_000_000;

/// A machine that nix8s can install.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// The machine's address, with the prefix length of its network.
    pub address: IpNet,
    /// The machine's probe.
    pub probe: Probe,
    equipment: Arc<Equipment>,
    interface: String,
    has_default_route: bool,
}

/// Why nix8s writes no configuration for a machine. Each message follows the machine's address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message documents its variant")]
pub enum UnsuitableMachine {
    #[error(
        "is the machine {machine} of the cluster {cluster}. Remove it from that cluster, and boot it from the installer"
    )]
    OtherCluster { cluster: String, machine: String },
    #[error(
        "has Kubernetes data, so it may belong to another cluster. To install it again, boot it from the installer"
    )]
    RunsKubernetes,
    #[error("has the processor architecture {0}. nix8s supports x86_64 and aarch64")]
    Architecture(String),
    #[error("enforces Secure Boot, so NixOS would not start. Disable Secure Boot in its firmware")]
    SecureBoot,
    #[error(
        "is not assigned to any interface of the machine that answered. Use the machine's own address, or configure `ssh.host` by hand"
    )]
    NotOwnAddress,
    #[error("is on the Wi-Fi interface {0}. Connect the machine with a cable")]
    Wireless(String),
    #[error("is on {0}, which is a VLAN, a bond or a bridge. Configure this machine's `network` by hand")]
    Layered(String),
    #[error("reports no disk. Check the cables, and set the storage mode in its firmware to AHCI")]
    NoDisk,
    #[error("has no suitable disk, only {0}. nix8s uses a USB disk only if you name it with --disk")]
    NoSuitableDisk(List),
    #[error("has no usable disk {path}. It has {has}")]
    UnknownDisk { path: String, has: List },
}

impl Candidate {
    /// Checks the machine that answers at an address.
    ///
    /// # Errors
    /// If the machine is in use, or nix8s cannot derive a working configuration for it.
    pub fn new(ip: IpAddr, probe: Probe) -> Result<Self, UnsuitableMachine> {
        match &probe.mark {
            // Someone has booted the installer on purpose. `apply` still erases a marked disk only if the user names the machine.
            _ if probe.os == Os::Installer => {}
            Some(mark) => {
                return Err(UnsuitableMachine::OtherCluster {
                    cluster: mark.cluster.clone(),
                    machine: mark.machine.clone(),
                });
            }
            None if probe.kubelet || probe.distribution_state => {
                return Err(UnsuitableMachine::RunsKubernetes);
            }
            None => {}
        }
        let equipment = probe.equipment.clone().unwrap_or_default();
        match equipment.architecture.as_deref() {
            Some("x86_64" | "aarch64") if equipment.secure_boot => return Err(UnsuitableMachine::SecureBoot),
            Some("x86_64" | "aarch64") => {}
            other => return Err(UnsuitableMachine::Architecture(other.unwrap_or("unknown").to_owned())),
        }
        let found = equipment.interfaces.iter().find(|(_, interface)| interface.addresses.contains(&ip));
        let address = equipment.prefix_lengths.get(&ip).and_then(|length| IpNet::new(ip, *length).ok());
        let ((name, interface), address) = found.zip(address).ok_or(UnsuitableMachine::NotOwnAddress)?;
        if interface.kind == InterfaceKind::Wireless {
            return Err(UnsuitableMachine::Wireless(name.clone()));
        }
        if !interface.lower.is_empty() {
            return Err(UnsuitableMachine::Layered(name.clone()));
        }
        // NixOS uses predictable names, which another Linux may only have as alternative names.
        let predictable =
            interface.altnames.iter().find(|_| name.starts_with("eth") && probe.os != Os::Installer);
        let (interface, has_default_route) =
            (predictable.unwrap_or(name).clone(), interface.has_default_route);
        Ok(Self { address, probe, equipment, interface, has_default_route })
    }

    /// Whether both candidates are one machine. Cheap mainboards share their DMI UUID, so only network cards are compared.
    pub fn is_same_machine(&self, other: &Self) -> bool {
        self.probe.hardware.macs.iter().any(|mac| other.probe.hardware.macs.contains(mac))
    }

    /// Whether a DHCP server has leased the address, and may give it to another device later.
    pub fn has_leased_address(&self) -> bool {
        self.equipment.leased.contains(&self.address.addr())
    }

    /// All addresses of the machine.
    pub fn list_own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.equipment.prefix_lengths.keys().copied()
    }

    /// The addresses that the machine knows to be in use.
    pub fn list_known_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.list_own_addresses()
            .chain(self.equipment.nameservers.iter().copied())
            .chain(self.equipment.gateway)
    }

    /// The disks that match a rule, with the proposed system disk first: an empty, fast and small disk leaves the most for data.
    ///
    /// # Errors
    /// If no disk matches.
    pub fn list_suitable_disks(&self, rule: &DiskRule) -> Result<Vec<&Disk>, UnsuitableMachine> {
        let all = &self.probe.hardware.disks;
        let mut disks: Vec<&Disk> = all.iter().filter(|disk| rule.matches(disk)).collect();
        disks.sort_by_key(|disk| {
            (
                disk.size < PREFERRED_DISK_BYTES_MIN,
                disk.content != DiskContent::Empty,
                disk.details.kind,
                disk.size,
            )
        });
        match (all.is_empty(), disks.is_empty()) {
            (true, _) => Err(UnsuitableMachine::NoDisk),
            (false, true) => Err(UnsuitableMachine::NoSuitableDisk(List::new(all))),
            (false, false) => Ok(disks),
        }
    }

    /// The disk with the path or the serial number that the user has named.
    ///
    /// # Errors
    /// If there is no such disk, or the disk is the installer's own medium.
    pub fn find_disk(&self, named: &str) -> Result<&Disk, UnsuitableMachine> {
        let usable = || self.probe.hardware.disks.iter().filter(|disk| !disk.details.is_unusable);
        usable().find(|disk| disk.has_path(named) || (!named.is_empty() && disk.serial == named)).ok_or_else(
            || {
                let has = List::new(usable().filter_map(|disk| disk.paths.first()));
                UnsuitableMachine::UnknownDisk {
                    path: named.to_owned(),
                    has: if has.is_empty() { List::new(["no other disk"]) } else { has },
                }
            },
        )
    }

    /// The settings for the processor, the firmware and the network. The current address becomes a static address.
    pub fn derive_settings(&self) -> Vec<Setting> {
        let Equipment { architecture, firmware, gateway, nameservers, .. } = &*self.equipment;
        // With two cables in one network, the default route may be on the other interface.
        let is_usable = |gateway: &IpAddr| {
            self.address.contains(gateway)
                || self.has_default_route && gateway.is_ipv4() == self.address.addr().is_ipv4()
        };
        let gateway = gateway.filter(is_usable);
        // The installed system has an address of this IP version only.
        let reachable = nameservers.iter().filter(|server| server.is_ipv4() == self.address.addr().is_ipv4());
        let nameservers: Vec<&IpAddr> = reachable.take(NAMESERVERS_MAX).collect();
        let settings = [
            ("system", json!(architecture.as_ref().map(|name| format!("{name}-linux")))),
            ("boot.loader", json!((*firmware == Some(Firmware::Bios)).then_some("grub"))),
            ("network.interface", json!(self.interface)),
            ("network.dhcp", json!(false)),
            ("network.prefixLength", json!(self.address.prefix_len())),
            ("network.gateway", json!(gateway)),
            ("network.nameservers", json!(Some(nameservers).filter(|servers| !servers.is_empty()))),
        ];
        settings.into_iter().filter(|(_, value)| !value.is_null()).collect()
    }

    /// Describes the memory, the firmware and the system disk in one line.
    pub fn describe_hardware(&self, disk: &Disk) -> String {
        let memory = self.equipment.memory.map(|bytes| format!("{} GB of memory, ", bytes.div_ceil(1 << 30)));
        let firmware = self
            .equipment
            .firmware
            .map(|firmware| if firmware == Firmware::Uefi { "UEFI, " } else { "BIOS, " });
        format!("{}{}{disk}", memory.unwrap_or_default(), firmware.unwrap_or_default())
    }
}

/// The most stable path of a disk that the configuration allows.
pub(super) fn choose_disk_path(disk: &Disk) -> &str {
    let allowed = || disk.list_permanent_paths().filter(|path| (form::DEVICE.check)(path).is_ok());
    let below = |directory: &str| allowed().find(|path| path.starts_with(directory));
    below("/dev/disk/by-id/")
        .or_else(|| below("/dev/disk/by-path/"))
        .or_else(|| allowed().next())
        .unwrap_or_default()
}
