//! A NixOS system, and the cluster settings that the system was built for.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::Distribution;
use crate::model::Mesh;
use crate::model::Networks;
use crate::model::Parts;
use crate::model::StorePath;
use crate::model::Version;
use crate::model::WatchedSettings;
use crate::model::distribution::FIXED_SETTINGS;
use crate::model::hardware::Needs;

/// A NixOS system: its store path and its parts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct System {
    /// The system's store path: `config.system.build.toplevel`.
    pub path: StorePath,
    /// Digests of the system's parts.
    pub parts: Arc<Parts>,
    /// The system's Kubernetes version, if it includes Kubernetes.
    pub version: Option<Version>,
    /// The cluster settings that the system was built for, if it reports them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foundation: Option<Foundation>,
    /// The disk layout that the system was built for, by configuration key. Only an installation changes the layout. `None` if the
    /// system does not report a layout, or if nix8s does not partition the disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout: Option<Arc<BTreeMap<String, String>>>,
    /// The hardware requirements of an evaluated system. Flakes that are locked to an earlier nix8s do not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<Arc<Needs>>,
    /// `config.warnings` of an evaluated system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl System {
    /// The first setting that cannot take effect on a running cluster and that differs in `wanted`, with the wanted value and
    /// this system's value.
    pub fn find_changed_fixed_setting(&self, wanted: &Self) -> Option<(&'static str, String, String)> {
        let (is, wanted) = (self.watched()?.fixed.as_ref()?, wanted.watched()?.fixed.as_ref()?);
        let key = *FIXED_SETTINGS.iter().find(|key| is.get(**key) != wanted.get(**key))?;
        let print = |settings: &BTreeMap<String, String>| {
            settings.get(key).map_or("its default", String::as_str).to_owned()
        };
        Some((key, print(wanted), print(is)))
    }

    /// Whether `wanted` changes a setting that workers fetch from the control planes when they start.
    pub fn changes_settings_of_workers(&self, wanted: &Self) -> bool {
        let [is, wanted] = [self, wanted].map(|system| system.watched()?.from_control_planes.as_ref());
        is.zip(wanted).is_some_and(|(is, wanted)| is != wanted)
    }

    fn watched(&self) -> Option<&WatchedSettings> {
        self.foundation.as_ref().map(|foundation| &foundation.watched)
    }
}

/// Settings that are fixed for the life of a cluster, because they cannot be changed one machine at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Foundation {
    /// The Kubernetes distribution.
    pub distribution: Distribution,
    /// The network of pods.
    pub pod_cidr: Networks,
    /// The network of services.
    pub service_cidr: Networks,
    /// The domain of services; `None` if the system does not report it.
    #[serde(default)]
    pub cluster_domain: Option<String>,
    /// The pod network (CNI); `None` if the system does not report it.
    #[serde(default)]
    pub cni: Option<String>,
    /// The enabled settings that an adopted kubeadm cluster would not get by a switch, by key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protections: Vec<String>,
    /// The settings of the distribution whose change needs more than a rollout.
    #[serde(flatten)]
    pub watched: WatchedSettings,
    /// Whether these are the values that Kubernetes was started with, including the distribution's own
    /// settings. Systems of earlier versions report the values under `network`, even if the distribution's
    /// settings override them.
    #[serde(default)]
    #[serde(rename = "asTold")]
    pub as_configured: bool,
    /// For the configuration: whether the distribution's own settings override `network`.
    #[serde(skip)]
    #[serde(rename = "isToldOtherwise")]
    pub is_configured_otherwise: bool,
}

/// The keys of [`Foundation::protections`]. `nix/nixos/system.nix` has the same keys.
const PROTECTIONS: [&str; 3] = ["network.mesh", "pki", "secrets.encryptionAtRest"];

/// The protections that only a new cluster can get.
const FIXED_PROTECTIONS: [&str; 2] = ["network.mesh", "pki"];

fn list_protections(cluster: &Cluster) -> Vec<String> {
    let secrets = &cluster.secrets;
    let enabled =
        [cluster.network.mesh == Mesh::Wireguard, secrets.authority.is_some(), secrets.encryption_at_rest];
    let keys = PROTECTIONS
        .into_iter()
        .zip(enabled)
        .filter(|(_, is_on)| *is_on && cluster.distribution == Distribution::Kubeadm);
    keys.map(|(key, _)| key.to_owned()).collect()
}

impl Foundation {
    /// The configured values.
    pub fn from_cluster(cluster: &Cluster) -> Self {
        Self {
            distribution: cluster.distribution,
            pod_cidr: cluster.network.pod_cidr,
            service_cidr: cluster.network.service_cidr,
            cluster_domain: Some(cluster.cluster_domain.clone()),
            cni: Some(cluster.network.cni.clone()),
            protections: list_protections(cluster),
            watched: cluster.watched.clone(),
            as_configured: true,
            is_configured_otherwise: cluster.network.is_configured_otherwise,
        }
    }

    /// The first configuration key whose values differ, with the value in `self` and the value in `other`.
    pub fn find_difference(&self, other: &Self) -> Option<(&'static str, String, String)> {
        let net = |key, managed: Networks, theirs: Networks| {
            (managed != theirs).then(|| (key, managed.to_string(), theirs.to_string()))
        };
        if self.distribution != other.distribution {
            return Some(("distribution", self.distribution.to_string(), other.distribution.to_string()));
        }
        let describe =
            |it: &Self, key| if it.protections.iter().any(|own| own == key) { "on" } else { "off" };
        if let Some(key) =
            FIXED_PROTECTIONS.into_iter().find(|key| describe(self, *key) != describe(other, *key))
        {
            return Some((key, describe(self, key).to_owned(), describe(other, key).to_owned()));
        }
        if self.is_configured_otherwise && !other.as_configured {
            return None;
        }
        net("network.podCidr", self.pod_cidr, other.pod_cidr)
            .or_else(|| net("network.serviceCidr", self.service_cidr, other.service_cidr))
            .or_else(|| {
                let (managed, theirs) = (self.cluster_domain.as_ref()?, other.cluster_domain.as_ref()?);
                (managed != theirs).then(|| ("clusterDomain", managed.clone(), theirs.clone()))
            })
    }
}
