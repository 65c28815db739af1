//! Decides what a machine boots, from the configuration and the event log.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::state::history::History;
use nix8s_core::tool::on_node::report::PublicKey;

use crate::reports::AcceptedReport;

/// What a machine boots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Boots {
    /// An installer, which waits for nix8s.
    Installer,
    /// The system on the machine's disk.
    Disk,
    /// A system that reports the hardware of the machine.
    Discovery,
    /// Nothing from this server.
    Nothing,
}

/// The state of a machine, as far as it matters for booting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstallState {
    /// The machine was never installed.
    New,
    /// The installation with this id was started, and its result is not known yet.
    Installing(String),
    /// The machine is installed.
    Installed,
    /// The machine is installed, and the user has approved a reinstallation.
    Approved,
    /// Network boot must not install the machine, for this reason.
    LeftAlone(String),
}

/// A configured machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownMachine {
    /// The machine's cluster.
    pub cluster: ClusterName,
    /// The machine's name.
    pub name: MachineName,
    /// The machine's IPv4 address.
    pub ip: Option<Ipv4Addr>,
    /// The machine's installation state.
    pub life: InstallState,
}

/// All configured machines with a MAC address, and addresses that must not be leased.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fleet {
    /// Machines by MAC address.
    pub machines: BTreeMap<MacAddr, KnownMachine>,
    /// Addresses of machines without a MAC address, and virtual addresses.
    pub taken: Vec<Ipv4Addr>,
    /// Maps the other MAC addresses that configured machines have reported to each machine's configured MAC address.
    pub others: BTreeMap<MacAddr, MacAddr>,
    /// Machines whose installers have found the identity mark on a disk, and when.
    pub marked: BTreeMap<MacAddr, Timestamp>,
    /// The public keys that may log in to installers.
    pub logins: Logins,
}

/// The deploy keys of the clusters whose secrets could be read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Logins {
    /// The public key of each cluster; `None` if the key has not been generated yet.
    pub of: BTreeMap<ClusterName, Option<PublicKey>>,
}

impl Logins {
    /// The keys for a machine of this cluster, or the keys of all clusters for an unknown machine. `None` if the keys have not
    /// been generated yet, so that nix8s could not log in.
    pub fn find_keys(&self, cluster: Option<&ClusterName>) -> Option<Vec<PublicKey>> {
        let wanted = || self.of.iter().filter(|(name, _)| cluster.is_none_or(|cluster| cluster == *name));
        let keys: Vec<PublicKey> = wanted().filter_map(|(_, key)| key.clone()).collect();
        (!keys.is_empty() || wanted().count() == 0).then_some(keys)
    }
}

impl Fleet {
    /// Adds a cluster. `approved` are machines that this run may install again.
    pub fn add_cluster(&mut self, cluster: &Cluster, history: &History, approved: &BTreeSet<MachineName>) {
        self.taken.extend(cluster.ha.vip.and_then(to_ipv4));
        for machine in cluster.machines.values() {
            let ip = machine.ip.and_then(to_ipv4);
            let Some(mac) = machine.mac else {
                self.taken.extend(ip);
                continue;
            };
            let life = classify_install_state(machine, history, approved);
            let known = KnownMachine { cluster: cluster.name.clone(), name: machine.name.clone(), ip, life };
            self.machines.insert(mac, known);
        }
    }

    /// Makes the machines of all other clusters boot from their disks, because the state of those clusters is not in this
    /// directory.
    pub fn keep_only(&mut self, cluster: &ClusterName) {
        for known in self.machines.values_mut().filter(|known| known.cluster != *cluster) {
            known.life = InstallState::LeftAlone(format!("this server is for the cluster {cluster}"));
        }
    }

    /// Adds the identity marks and all MAC addresses that machines have reported. Firmware tries each network card, and some
    /// loaders only see the card that they were started from.
    pub fn with_reports<'a>(mut self, reports: impl IntoIterator<Item = &'a AcceptedReport>) -> Self {
        for accepted in reports {
            let known = accepted.macs().find(|mac| self.machines.contains_key(mac));
            if let Some(known) = known {
                let others = accepted.macs().filter(|mac| !self.machines.contains_key(mac));
                self.others.extend(others.map(|mac| (mac, known)));
            }
            if accepted.report.is_installed {
                self.marked.insert(known.unwrap_or(accepted.mac), accepted.at);
            }
        }
        self
    }

    /// Decides what the machine with this configured MAC address boots, and returns the reason for messages.
    pub fn choose_boot_target(&self, mac: MacAddr, discovers: Discovers) -> (Boots, String) {
        let because = |boots, why: &str| (boots, why.to_owned());
        let is_marked = self.marked.contains_key(&mac);
        match (self.machines.get(&mac).map(|known| &known.life), discovers) {
            (Some(InstallState::New), _) if is_marked => because(
                Boots::Disk,
                "its disk has a nix8s installation: `nix8s apply --serve --erase` approves erasing the disk",
            ),
            (Some(InstallState::New), _) => because(Boots::Installer, "it was never installed"),
            (Some(InstallState::Approved), _) => because(Boots::Installer, "its reinstallation is approved"),
            (Some(InstallState::Installed), _) => because(Boots::Disk, "it is installed"),
            (Some(InstallState::Installing(_)), _) => because(Boots::Disk, "it was being installed"),
            (Some(InstallState::LeftAlone(why)), _) => (Boots::Disk, why.clone()),
            (None, _) if is_marked => {
                because(Boots::Disk, "it is not configured, and its disk has a nix8s installation")
            }
            (None, Discovers::Yes) => because(Boots::Discovery, "it is not configured"),
            (None, Discovers::No(why)) => (Boots::Nothing, format!("it is not configured, and {why}")),
        }
    }

    /// Maps any MAC address of a machine to its configured MAC address. An unknown address is returned unchanged.
    pub fn resolve_mac(&self, mac: MacAddr) -> MacAddr {
        self.others.get(&mac).copied().unwrap_or(mac)
    }

    /// The addresses of machines, by MAC address.
    pub fn list_reservations(&self) -> BTreeMap<MacAddr, Ipv4Addr> {
        self.machines.iter().filter_map(|(mac, known)| Some((*mac, known.ip?))).collect()
    }
}

fn to_ipv4(ip: IpAddr) -> Option<Ipv4Addr> {
    match ip {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    }
}

fn classify_install_state(
    machine: &Machine,
    history: &History,
    approved: &BTreeSet<MachineName>,
) -> InstallState {
    let name = &machine.name;
    let before = history.machines.get(name).cloned().unwrap_or_default();
    let alone = |why: &str| InstallState::LeftAlone(why.to_owned());
    if machine.provisioner != Provisioner::Pxe {
        return InstallState::LeftAlone(format!("its provisioner is {}", machine.provisioner.as_str()));
    }
    if machine.skip {
        return alone("skip is set");
    }
    if !machine.install {
        return alone("install.enable is false");
    }
    if before.removed || before.is_leaving() {
        return alone("it was removed");
    }
    if let Some(id) = before.installing {
        return InstallState::Installing(id);
    }
    // An approval is valid once (rule 2).
    let is_approved = approved.contains(name) && !history.installed.contains(name);
    if before.find_requested_erasure().is_some() || is_approved {
        return InstallState::Approved;
    }
    if before.provisioned.is_some() || before.joined.is_some() {
        InstallState::Installed
    } else {
        InstallState::New
    }
}

/// Whether unknown machines boot the discovery image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discovers {
    /// Unknown machines boot the discovery image.
    Yes,
    /// Unknown machines boot nothing, for this reason.
    No(&'static str),
}
