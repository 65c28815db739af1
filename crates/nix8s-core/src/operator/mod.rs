//! The custom resources of `nix8s operator`: what they hold, the configuration that they are, and what is reported on them.
//!
//! Groups, names and fields are those of the NIO and NICO operators, so that resources made for them keep working.

mod advice;
pub mod annotation;
pub mod claim;
pub mod condition;
pub mod convert;
pub mod describe;
mod field_schema;
pub mod kubernetes_cluster;
pub mod machine;
pub mod manifests;
pub mod nixos_configuration;
mod pod;
pub mod procedure;
pub mod schema;
pub mod standalone;
pub mod status;
pub mod ticket;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use kubernetes_cluster::KubernetesClusterSpec;
use kubernetes_cluster::KubernetesClusterStatus;
use machine::MachineSpec;
use machine::MachineStatus;
use nixos_configuration::NixosConfigurationSpec;
use nixos_configuration::NixosConfigurationStatus;

/// The version of every kind.
pub const VERSION: &str = "v1alpha1";

/// The field manager of what the operator writes.
pub const MANAGER: &str = "nix8s-operator";

/// The finalizer: the object stays until its machines are released.
pub const FINALIZER: &str = "nix8s.io/machines";

/// The finalizer of a Machine that a cluster has: its object stays until the machine has left.
pub const CLAIMED: &str = "nix8s.io/cluster";

/// The finalizer that the NICO and NIO operators left on their objects. Those operators no longer run, so this one removes it.
const FORMER_FINALIZER: &str = "kopf.zalando.org/KopfFinalizerMarker";

/// The annotation that pauses an object of any kind; its value does not matter.
pub const PAUSED: &str = "nix8s.io/paused";

/// The annotation that pauses a cluster while `nix8s operator exec` uses the cluster's state. The value identifies that process.
pub const EXEC: &str = "nix8s.io/exec";

/// The annotation whose every new value lets what has failed be tried again.
pub const RETRY: &str = "nix8s.io/retry";

/// The label with the cluster that a NixosConfiguration belongs to.
pub const CLUSTER_LABEL: &str = "nico.homystack.com/cluster";

/// The label with the role in that cluster: control-plane or worker.
pub const ROLE_LABEL: &str = "nico.homystack.com/role";

/// A kind of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A computer.
    Machine,
    /// The system of one machine.
    NixosConfiguration,
    /// A cluster of machines.
    KubernetesCluster,
}

/// How a kind is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourceRow {
    /// Its API group.
    pub group: &'static str,
    /// Its name.
    pub kind: &'static str,
    /// Its name in paths.
    pub plural: &'static str,
}

impl Kind {
    /// Every kind; machines come first, because the others refer to them.
    pub const ALL: [Self; 3] = [Self::Machine, Self::NixosConfiguration, Self::KubernetesCluster];

    /// How it is called.
    pub fn row(self) -> ResourceRow {
        match self {
            Self::Machine => ResourceRow { group: "nio.homystack.com", kind: "Machine", plural: "machines" },
            Self::NixosConfiguration => ResourceRow {
                group: "nio.homystack.com",
                kind: "NixosConfiguration",
                plural: "nixosconfigurations",
            },
            Self::KubernetesCluster => ResourceRow {
                group: "nico.homystack.com",
                kind: "KubernetesCluster",
                plural: "kubernetesclusters",
            },
        }
    }
}

/// What Kubernetes knows of every object, as far as it matters here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    /// Its name.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// Tells it from a later object with its name.
    pub uid: String,
    /// Counts the changes of its spec.
    pub generation: Option<i64>,
    /// When it was created.
    pub creation_timestamp: Option<Timestamp>,
    /// When its deletion was asked for.
    pub deletion_timestamp: Option<Timestamp>,
    /// Its labels, which selectors match.
    pub labels: BTreeMap<String, String>,
    /// Its annotations, which approve and pause.
    pub annotations: BTreeMap<String, String>,
    /// What has to be done before it can go.
    pub finalizers: Vec<String>,
}

impl Metadata {
    /// The finalizers, including one of nix8s.
    pub fn finalizers_with(&self, own: &str) -> Vec<String> {
        let mut finalizers = self.finalizers_without(own);
        finalizers.push(own.to_owned());
        finalizers
    }

    /// The finalizers without one of nix8s. An object that is being deleted also loses that of the former operators.
    pub fn finalizers_without(&self, own: &str) -> Vec<String> {
        let is_former = |name: &String| self.deletion_timestamp.is_some() && name == FORMER_FINALIZER;
        self.finalizers.iter().filter(|name| *name != own && !is_former(name)).cloned().collect()
    }
}

/// An object: what is wanted, and its last status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, bound(deserialize = "S: Deserialize<'de> + Default, T: Deserialize<'de> + Default"))]
pub struct Resource<S, T> {
    /// What Kubernetes knows of it.
    pub metadata: Metadata,
    /// What is wanted.
    pub spec: S,
    /// Its last reported status.
    pub status: T,
}

impl<S, T> Resource<S, T> {
    /// Whether it is being deleted.
    pub fn is_leaving(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether it is paused by an annotation.
    pub fn is_paused(&self) -> bool {
        let annotations = &self.metadata.annotations;
        annotations.get(PAUSED).is_some_and(|value| value != "false") || annotations.contains_key(EXEC)
    }
}

/// A computer.
pub type Machine = Resource<MachineSpec, MachineStatus>;
/// The system of one machine.
pub type NixosConfiguration = Resource<NixosConfigurationSpec, NixosConfigurationStatus>;
/// A cluster of machines.
pub type KubernetesCluster = Resource<KubernetesClusterSpec, KubernetesClusterStatus>;
