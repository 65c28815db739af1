//! Node objects, and how they follow the state of their kubelets.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::Transition;
use nix8s_core::model::Version;
use nix8s_core::objects::platform;
use nix8s_core::state::observed::CORDON_ANNOTATION;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::ObservedNode;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::SECOND;
use super::World;
use super::due::Due;
use super::host::Health;
use super::system::Poison;

/// A Node object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The node's `metadata.uid`.
    pub uid: String,
    /// The node's address, as reported by the kubelet.
    #[serde(default)]
    pub ip: Option<IpAddr>,
    /// The Ready condition.
    pub ready: bool,
    /// Whether the node is not Ready because there is no pod network.
    #[serde(default)]
    pub lacks_network: bool,
    /// `spec.unschedulable`, and since when.
    pub unschedulable: Option<Ms>,
    /// The node's annotations.
    pub annotations: BTreeMap<String, String>,
    /// The node's labels.
    pub labels: BTreeMap<String, String>,
    /// Taints, without those that Kubernetes manages.
    pub taints: BTreeSet<String>,
    /// The kubelet's version.
    pub version: Version,
    /// Whether the node has the control-plane role label.
    pub control_plane: bool,
}

/// How long the API server waits before it considers a kubelet gone (node-monitor-grace-period).
pub const NODE_GRACE_PERIOD: Ms = 40 * SECOND;

/// How long a kubelet takes from its start until the node is Ready.
const READY_DELAY: Ms = 8 * SECOND;

/// How long the user takes to notice that there is no pod network, and to install one.
const MANUAL_INSTALLATION: Ms = 90 * SECOND;

/// How long the pods of a pod network take to start after its objects are applied.
const NETWORK_START_DELAY: Ms = 20 * SECOND;

/// The delay of the manual installation if nix8s manages the pod network: the user never installs it.
const NEVER: Ms = 1_000_000_000 * SECOND;

impl Node {
    /// Whether the node is cordoned, and by whom.
    pub fn cordon(&self) -> Cordon {
        match (self.unschedulable, self.annotations.contains_key(CORDON_ANNOTATION)) {
            (None, _) => Cordon::None,
            (Some(_), true) => Cordon::Managed,
            (Some(_), false) => Cordon::Foreign,
        }
    }

    /// The node as the API port returns it.
    pub fn to_node_seen(&self) -> ObservedNode {
        ObservedNode {
            uid: self.uid.clone(),
            ready: self.ready,
            ip: self.ip,
            lacks_network: self.lacks_network,
            cordon: self.cordon(),
            version: self.version.clone(),
            control_plane: self.control_plane,
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            taints: self.taints.clone(),
        }
    }
}

impl World {
    /// Updates the state that depends on a machine. Call this after every change to the machine.
    pub fn refresh(&mut self, name: &MachineName) {
        self.update_copies(name);
        let now = self.now;
        let Some(host) = self.hosts.get(name) else { return };
        let well = host.is_healthy(now);
        if well == host.health.well {
            return;
        }
        if let Some(host) = self.host_mut(name) {
            host.health = Health { well, since: now };
        }
        if well {
            self.check.taken.remove(name);
        }
        let after = if well { READY_DELAY } else { NODE_GRACE_PERIOD };
        self.schedule_event(after, Due::Heartbeat(name.clone(), now));
    }

    pub(super) fn update_node_readiness(&mut self, name: &MachineName, since: Ms) {
        let Some(host) = self.hosts.get(name) else { return };
        if host.health.since != since {
            return;
        }
        let poisoned = host.running().and_then(|p| self.poison_of(p)) == Some(Poison::NeverReady);
        let runs = host.health.well && !poisoned;
        let lacks_network = runs && self.now < self.common.connected;
        let ready = runs && !lacks_network;
        if lacks_network {
            self.schedule_event(self.common.connected - self.now, Due::Heartbeat(name.clone(), since));
        }
        if self.nodes.get(name).is_some_and(|n| n.ready != ready || n.lacks_network != lacks_network)
            && let Some(node) = self.node_mut(name)
        {
            (node.ready, node.lacks_network) = (ready, lacks_network);
        }
    }

    /// Starts the pod network after a delay, if the applied object is the pod network. A chart counts as one object, named after
    /// its set.
    pub fn start_network_if_applied(&mut self, name: &str) {
        let starts = self.now + NETWORK_START_DELAY;
        let network = match self.fleet.network.cni_set.as_deref() {
            Some(platform::NAME) => Some(platform::PACKAGE),
            set => set,
        };
        if network != Some(name) || self.common.connected <= starts {
            return;
        }
        self.common_mut().connected = starts;
        let waiting: Vec<(MachineName, Ms)> = self
            .nodes
            .keys()
            .filter_map(|name| Some((name.clone(), self.hosts.get(name)?.health.since)))
            .collect();
        for (name, since) in waiting {
            self.schedule_event(NETWORK_START_DELAY, Due::Heartbeat(name, since));
        }
    }

    /// Registers a machine's Node, or updates the kubelet's version if the Node exists.
    pub fn register_node(&mut self, name: &MachineName, version: &Version, role: Role) {
        let uid = format!("{:08x}-{:04x}", self.random("uid").next_bits() as u32, self.next_id());
        let since = self.hosts.get(name).map_or(self.now, |m| m.health.since);
        let ip = self.fleet.machines.get(name).and_then(|machine| machine.ip);
        if let Some(node) = self.node_mut(name) {
            node.ip = ip.or(node.ip);
            node.version = version.clone();
            node.control_plane = role == Role::ControlPlane;
        } else {
            let node = Node {
                uid,
                ip,
                ready: false,
                lacks_network: false,
                unschedulable: None,
                annotations: BTreeMap::new(),
                labels: BTreeMap::from([("kubernetes.io/hostname".to_owned(), name.to_string())]),
                taints: BTreeSet::new(),
                version: version.clone(),
                control_plane: role == Role::ControlPlane,
            };
            if self.nodes.is_empty() && !self.fleet.network.connects_pods {
                let is_managed = self.fleet.network.cni_set.is_some();
                let wait = if is_managed { NEVER } else { MANUAL_INSTALLATION };
                self.common_mut().connected = self.now + wait;
            }
            self.add_node(name, node);
            self.record_transition(name, Transition::Join);
        }
        self.schedule_event(READY_DELAY, Due::Heartbeat(name.clone(), since));
        self.check_registered(name, version, role);
    }
}
