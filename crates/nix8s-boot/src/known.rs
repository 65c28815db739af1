//! Decides what a machine boots, from the configuration and the event log.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::tool::on_node::report::PublicKey;

/// What a machine boots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Boots {
    /// An installer, which waits for nix8s.
    Installer,
    /// The system on its disk.
    Disk,
    /// A system that reports the hardware of the machine.
    Discovery,
    /// Nothing from this server.
    Nothing,
}

/// The state of a machine, as far as it matters for booting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Life {
    /// It was never installed.
    New,
    /// The installation with this id was started, and its result is not known yet.
    Installing(String),
    /// It is installed.
    Installed,
    /// It is installed, and the user has approved another installation.
    Approved,
    /// It is not installed by network boot, for this reason.
    LeftAlone(String),
}

/// A configured machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Known {
    /// Its cluster.
    pub cluster: ClusterName,
    /// Its name.
    pub name: MachineName,
    /// Its address.
    pub ip: Option<Ipv4Addr>,
    /// Its state.
    pub life: Life,
}

/// All configured machines with a MAC address, and addresses that must not be leased.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fleet {
    /// Machines by MAC address.
    pub machines: BTreeMap<MacAddr, Known>,
    /// Addresses of machines without a MAC address, and virtual addresses.
    pub taken: Vec<Ipv4Addr>,
    /// Further network cards of configured machines, as these reported them, each with the configured one.
    pub others: BTreeMap<MacAddr, MacAddr>,
    /// Public keys that may log in to installers.
    pub logins: Vec<PublicKey>,
}

impl Fleet {
    /// Adds a cluster. `approved` are machines that this run may install again.
    pub fn add(&mut self, cluster: &Cluster, history: &History, approved: &BTreeSet<MachineName>) {
        self.taken.extend(cluster.ha.vip.and_then(v4));
        for machine in cluster.machines.values() {
            let ip = machine.ip.and_then(v4);
            let Some(mac) = machine.mac else {
                self.taken.extend(ip);
                continue;
            };
            let life = life(machine, history, approved);
            let known = Known { cluster: cluster.name.clone(), name: machine.name.clone(), ip, life };
            self.machines.insert(mac, known);
        }
    }

    /// Adds the cards that machines have reported: firmware tries each of them, and some loaders only see the one that they were
    /// started from.
    pub fn with_cards(mut self, machines: &[Vec<MacAddr>]) -> Self {
        for cards in machines {
            let Some(known) = cards.iter().find(|mac| self.machines.contains_key(*mac)) else { continue };
            let others = cards.iter().filter(|mac| !self.machines.contains_key(*mac));
            self.others.extend(others.map(|mac| (*mac, *known)));
        }
        self
    }

    /// The configured card of the machine with this card; the same one if the machine is not known.
    pub fn configured(&self, mac: MacAddr) -> MacAddr {
        self.others.get(&mac).copied().unwrap_or(mac)
    }

    /// The addresses of machines, by MAC address.
    pub fn reserved(&self) -> BTreeMap<MacAddr, Ipv4Addr> {
        self.machines.iter().filter_map(|(mac, known)| Some((*mac, known.ip?))).collect()
    }
}

fn v4(ip: IpAddr) -> Option<Ipv4Addr> {
    match ip {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    }
}

fn life(machine: &Machine, history: &History, approved: &BTreeSet<MachineName>) -> Life {
    let name = &machine.name;
    let before = history.machines.get(name).cloned().unwrap_or_default();
    let alone = |why: &str| Life::LeftAlone(why.to_owned());
    if machine.provisioner != Provisioner::Pxe {
        return Life::LeftAlone(format!("its provisioner is {}", machine.provisioner.as_str()));
    }
    if machine.skip {
        return alone("skip is set");
    }
    if !machine.install {
        return alone("install.enable is false");
    }
    if before.removed || before.delete {
        return alone("it was removed");
    }
    if let Some(id) = before.installing {
        return Life::Installing(id);
    }
    // An approval is valid once (rule 2).
    let is_approved = approved.contains(name) && !history.installed.contains(name);
    if before.reinstall.is_some() || is_approved {
        return Life::Approved;
    }
    if before.provisioned.is_some() || before.joined.is_some() { Life::Installed } else { Life::New }
}

/// What a machine boots, and the reason for messages.
pub fn boots(known: Option<&Known>, discovers: Discovers) -> (Boots, String) {
    let because = |boots, why: &str| (boots, why.to_owned());
    match (known.map(|known| &known.life), discovers) {
        (Some(Life::New), _) => because(Boots::Installer, "it was never installed"),
        (Some(Life::Approved), _) => because(Boots::Installer, "installing it again is approved"),
        (Some(Life::Installed), _) => because(Boots::Disk, "it is installed"),
        (Some(Life::Installing(_)), _) => because(Boots::Disk, "it was being installed"),
        (Some(Life::LeftAlone(why)), _) => (Boots::Disk, why.clone()),
        (None, Discovers::Yes) => because(Boots::Discovery, "it is not configured"),
        (None, Discovers::No(why)) => (Boots::Nothing, format!("it is not configured, and {why}")),
    }
}

/// Whether unknown machines boot the discovery image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discovers {
    /// Unknown machines boot it.
    Yes,
    /// Unknown machines boot nothing, for this reason.
    No(&'static str),
}
