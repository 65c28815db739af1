//! What the API server reports about the cluster and its nodes.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use serde::Deserialize;
use serde::Serialize;

use super::managed::PAUSED_ANNOTATION;
use super::workloads::ObservedWorkloads;
use super::workloads::ReadyPods;
use crate::model::MachineName;
use crate::model::Version;
use crate::objects::ObservedObjectSet;

/// What the API server reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedApi {
    /// Node objects by name. Names that are not DNS labels cannot belong to nix8s and are left out.
    pub nodes: BTreeMap<MachineName, ObservedNode>,
    /// Installed releases of platforms, by name.
    pub platforms: BTreeMap<String, String>,
    /// Why the platform, or else LINSTOR, is not ready. Before an upgrade, the releases of the platform's tenants are checked as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unready_packages: Option<String>,
    /// The state of object sets, by name: those that are configured, and those that were applied before.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub objects: BTreeMap<String, ObservedObjectSet>,
    /// kubeadm: the version in the ClusterConfiguration. `kubeadm upgrade apply` writes this version when it upgrades the first
    /// control plane, and every other machine is then upgraded to this version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeadm: Option<Version>,
    /// kubeadm: the API endpoint in the ClusterConfiguration, which all machines use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// For each machine that a rollout has interrupted, how many ready pods its workloads had before. The cluster itself keeps this
    /// record, so that any computer can continue the rollout.
    #[serde(skip)]
    pub watched: BTreeMap<MachineName, ReadyPods>,
    /// Whether nix8s has encrypted all Secrets. The note is in etcd, so that it disappears when an older backup is restored.
    #[serde(skip)]
    pub are_secrets_encrypted: bool,
    /// With the production defaults: the distribution's DNS server and ingress controller, by name.
    #[serde(skip)]
    pub bundled: BTreeMap<String, crate::objects::bundled::BundledDeployment>,
    /// The workloads, if the plan needs them.
    #[serde(skip)]
    pub workloads: Arc<ObservedWorkloads>,
}

/// A Node object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedNode {
    /// `metadata.uid`: another uid means another node.
    pub uid: String,
    /// `status.addresses`: the address for other nodes (InternalIP).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<IpAddr>,
    /// Whether the Ready condition is True.
    pub ready: bool,
    /// Whether the node is not Ready because no pod network is installed.
    #[serde(default)]
    pub lacks_network: bool,
    /// Whether the node is cordoned, and who has cordoned it.
    pub cordon: Cordon,
    /// The kubelet's version.
    pub version: Version,
    /// Whether the node has the control-plane role label.
    pub control_plane: bool,
    /// The node's labels.
    pub labels: BTreeMap<String, String>,
    /// The node's annotations.
    pub annotations: BTreeMap<String, String>,
    /// `spec.taints` as `key=value:Effect` or `key:Effect`, without those that Kubernetes itself manages.
    pub taints: BTreeSet<String>,
}

impl ObservedNode {
    /// Whether the user has paused the node with `node drain`. The pause is stored on the Node, so every nix8s process sees it.
    pub fn is_paused(&self) -> bool {
        self.cordon == Cordon::Foreign && self.annotations.contains_key(PAUSED_ANNOTATION)
    }
}

/// Who has cordoned a node. The annotation [`super::CORDON_ANNOTATION`] marks the cordons of nix8s.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cordon {
    /// The node is schedulable.
    None,
    /// nix8s has cordoned the node.
    #[serde(rename = "ours")]
    Managed,
    /// The user or another program has cordoned the node. nix8s never removes such a cordon.
    Foreign,
}
