//! The state directory's record of the machines that Terraform or Lima creates, and of their addresses.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Vm;
use crate::model::VmSettings;

/// The record of the machines that Terraform or Lima has created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    /// The machines that were created, with their addresses.
    pub machines: BTreeMap<MachineName, CreatedMachine>,
    /// Machines that were ordered, and whose first host key is not accepted yet.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ordered: BTreeSet<MachineName>,
    /// A digest of the configuration that Terraform last applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<String>,
    /// The addresses that machines with `ip: auto` reported when they booted over the network. The addresses are stored in a
    /// separate file, which only the boot server writes.
    #[serde(skip)]
    pub reported_addresses: BTreeMap<MachineName, IpAddr>,
    /// The current state of each Lima VM; `None` if Lima was not queried, or has not answered.
    #[serde(skip)]
    pub lima: Option<BTreeMap<MachineName, VmState>>,
    /// When Terraform was last queried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<Timestamp>,
    /// Terraform's pending plan, if a plan was made since the last apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<TerraformPlan>,
}

/// The state of a virtual machine, as Lima reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VmState {
    /// The VM is running.
    Runs,
    /// The VM is switched off.
    Stopped,
    /// Lima cannot use the VM.
    Broken,
}

/// A machine that was created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedMachine {
    /// Its address in the cluster's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<IpAddr>,
    /// The SSH host, if it differs from `ip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The SSH port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Whether the machine was created at nix8s's request. Such a machine holds nothing worth keeping until it is installed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "is_ours")]
    pub is_managed: bool,
    /// The port on this computer that leads to the machine's API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<u16>,
    /// The settings that it was created with.
    #[serde(default, skip_serializing_if = "VmSettings::is_empty")]
    pub settings: VmSettings,
}

/// A plan as Terraform reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TerraformPlan {
    /// A digest of the machines and files that the plan was made for.
    pub digest: String,
    /// The planned resource changes.
    pub changes: Vec<ResourceChange>,
    /// The machines for which Terraform knows at least one resource.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub known: BTreeSet<MachineName>,
    /// The directory in which the plan was made.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dir: String,
}

/// A change of one resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ResourceChange {
    /// The address of the resource: `hcloud_server.machine["prod-w1"]`.
    pub address: String,
    /// The machine that it belongs to: the key of `for_each`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineName>,
    /// What happens to it.
    pub does: ResourceAction,
    /// Whether it is replaced because creating it failed halfway.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tainted: bool,
}

/// What happens to a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ResourceAction {
    /// It is created.
    Create,
    /// It stays, with other settings.
    Update,
    /// It is destroyed, and another one created.
    Replace,
    /// It is destroyed.
    Delete,
}

impl ResourceAction {
    /// Whether the action destroys the existing resource.
    pub fn destroys(self) -> bool {
        matches!(self, Self::Replace | Self::Delete)
    }
}

impl Created {
    /// Whether nix8s had this machine created, or has ordered it.
    pub fn is_managed(&self, name: &MachineName) -> bool {
        self.ordered.contains(name) || self.machines.get(name).is_some_and(|machine| machine.is_managed)
    }

    /// Returns the cluster with the recorded addresses filled in; `None` if that changes nothing.
    pub fn apply_addresses(&self, cluster: &Cluster) -> Option<Cluster> {
        let moved = |machine: &Arc<Machine>| {
            let located = self.apply_machine_address(machine)?;
            let is_there = located.ip == machine.ip && located.ssh == machine.ssh && located.vm == machine.vm;
            (!is_there).then(|| (located.name.clone(), Arc::new(located)))
        };
        let moved: Vec<_> = cluster.machines.values().filter_map(moved).collect();
        if moved.is_empty() {
            return None;
        }
        let mut cluster = cluster.clone();
        cluster.machines.extend(moved);
        Some(cluster)
    }

    /// Returns the machine with its recorded address filled in; `None` if the machine has no `vm` settings.
    fn apply_machine_address(&self, machine: &Machine) -> Option<Machine> {
        let vm = machine.vm.as_deref()?;
        let created = self.machines.get(&machine.name);
        let ip =
            vm.ip.or_else(|| created?.ip).or_else(|| self.reported_addresses.get(&machine.name).copied());
        let api = created.and_then(|created| created.api);
        let port = created.and_then(|created| created.port).filter(|_| vm.host.is_none());
        let vm = Vm { api, port, ..vm.clone() };
        let mut located = Machine { ip, vm: Some(Arc::new(vm.clone())), ..machine.clone() };
        let host = || created.and_then(|created| created.host.clone());
        located.ssh.host = vm.host.or_else(host).or_else(|| ip.map(|ip| ip.to_string()));
        if let Some(port) = port {
            located.ssh.port = port;
        }
        Some(located)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::input::DocumentPart;
    use crate::config::input::Source;
    use crate::config::input::load;

    #[test]
    fn machines_are_where_they_were_created_unless_the_configuration_says_where() {
        let document = json!({
            "nodes": { "w": { "role": "control-plane", "install": { "disk": "/dev/sda" } } },
            "clusters": { "c": { "version": "1.34", "provisioner": "terraform", "members": {
                "auto": { "node": "w", "ip": "auto" },
                "fixed": { "node": "w", "ip": "10.0.0.9" },
                "aside": { "node": "w", "ip": "auto", "ssh": { "host": "gate", "port": 2222 } },
            } } },
            "provisioning": { "terraform": { "provider": "hcloud" } },
        });
        let source = Source {
            name: "nix8s.json".to_owned(),
            at: DocumentPart::Document,
            bytes: document.to_string().into_bytes(),
        };
        let fleet = load(&[source]).fleet.expect("the document is in order");
        let cluster = &fleet.clusters.values().next().expect("there is one");
        let at = |ip: &str, port| CreatedMachine { ip: ip.parse().ok(), port, ..CreatedMachine::default() };
        let machine = |name: &str, at| (format!("c-{name}").parse().unwrap(), at);
        let mut created = Created {
            machines: BTreeMap::from([
                machine("auto", at("192.0.2.1", None)),
                machine("fixed", at("192.0.2.2", None)),
                machine("aside", at("192.0.2.3", Some(22))),
            ]),
            ..Created::default()
        };
        let cluster = created.apply_addresses(cluster).expect("addresses are new");
        let place = |cluster: &Cluster, name: &str| {
            let machine = &cluster.machines[&name.parse::<MachineName>().unwrap()];
            format!("{} {}:{}", machine.ip.unwrap(), machine.ssh.host.as_deref().unwrap(), machine.ssh.port)
        };
        assert_eq!(place(&cluster, "c-auto"), "192.0.2.1 192.0.2.1:22");
        assert_eq!(place(&cluster, "c-fixed"), "10.0.0.9 10.0.0.9:22");
        assert_eq!(place(&cluster, "c-aside"), "192.0.2.3 gate:2222");
        assert!(created.apply_addresses(&cluster).is_none(), "nothing is new");
        created.machines.remove(&"c-auto".parse::<MachineName>().unwrap());
        created.reported_addresses =
            BTreeMap::from([("c-auto".parse().unwrap(), "192.0.2.77".parse().unwrap())]);
        let cluster = created.apply_addresses(&cluster).expect("it has reported another address");
        assert_eq!(place(&cluster, "c-auto"), "192.0.2.77 192.0.2.77:22");
    }
}
