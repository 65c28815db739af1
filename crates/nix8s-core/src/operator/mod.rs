//! The custom resources of `nix8s operator`: their fields, their conversion to a configuration, and their status.
//!
//! Groups, names and fields are those of the NIO and NICO operators, so that resources made for them keep working.

pub mod advice;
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

/// The API version of every kind.
pub const VERSION: &str = "v1alpha1";

/// The field manager of the operator.
pub const MANAGER: &str = "nix8s-operator";

/// The finalizer: the object stays until its machines are released.
pub const FINALIZER: &str = "nix8s.io/machines";

/// The finalizer of a Machine that a cluster has claimed. The object stays until the machine has left the cluster.
pub const CLAIM_FINALIZER: &str = "nix8s.io/cluster";

/// The finalizer that the NICO and NIO operators left on their objects. Those operators no longer run, so nix8s removes the
/// finalizer.
const FORMER_FINALIZER: &str = "kopf.zalando.org/KopfFinalizerMarker";

/// The annotation that pauses an object of any kind, unless its value is `false`.
pub const PAUSE_ANNOTATION: &str = "nix8s.io/paused";

/// The annotation that pauses a cluster while `nix8s operator exec` uses the cluster's state. The value identifies that process.
pub const EXEC_ANNOTATION: &str = "nix8s.io/exec";

/// The annotation that retries failed steps each time its value changes.
pub const RETRY_ANNOTATION: &str = "nix8s.io/retry";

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

/// The API group and the names of a kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourceNames {
    /// The API group.
    pub group: &'static str,
    /// The name of the kind.
    pub kind: &'static str,
    /// The plural name, as in API paths.
    pub plural: &'static str,
}

impl Kind {
    /// Every kind; machines come first, because the others refer to them.
    pub const ALL: [Self; 3] = [Self::Machine, Self::NixosConfiguration, Self::KubernetesCluster];

    /// The API group and the names of this kind.
    pub fn names(self) -> ResourceNames {
        match self {
            Self::Machine => {
                ResourceNames { group: "nio.homystack.com", kind: "Machine", plural: "machines" }
            }
            Self::NixosConfiguration => ResourceNames {
                group: "nio.homystack.com",
                kind: "NixosConfiguration",
                plural: "nixosconfigurations",
            },
            Self::KubernetesCluster => ResourceNames {
                group: "nico.homystack.com",
                kind: "KubernetesCluster",
                plural: "kubernetesclusters",
            },
        }
    }
}

/// The fields of an object's `metadata` that the operator uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    /// The name of the object.
    pub name: String,
    /// The namespace of the object.
    pub namespace: String,
    /// Distinguishes the object from a later object with the same name.
    pub uid: String,
    /// The generation, which increases with each change of the spec.
    pub generation: Option<i64>,
    /// When the object was created.
    pub creation_timestamp: Option<Timestamp>,
    /// When the deletion of the object was requested.
    pub deletion_timestamp: Option<Timestamp>,
    /// The labels, which selectors match.
    pub labels: BTreeMap<String, String>,
    /// The annotations, which hold approvals and pauses.
    pub annotations: BTreeMap<String, String>,
    /// The finalizers, which block the deletion of the object.
    pub finalizers: Vec<String>,
}

impl Metadata {
    /// The object's finalizers with the finalizer `own` added.
    pub fn finalizers_with(&self, own: &str) -> Vec<String> {
        let mut finalizers = self.finalizers_without(own);
        finalizers.push(own.to_owned());
        finalizers
    }

    /// The object's finalizers without the finalizer `own`. An object that is being deleted also loses the finalizer of the NICO
    /// and NIO operators.
    pub fn finalizers_without(&self, own: &str) -> Vec<String> {
        let is_former = |name: &String| self.deletion_timestamp.is_some() && name == FORMER_FINALIZER;
        self.finalizers.iter().filter(|name| *name != own && !is_former(name)).cloned().collect()
    }
}

/// A custom resource with its spec and its last status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, bound(deserialize = "S: Deserialize<'de> + Default, T: Deserialize<'de> + Default"))]
pub struct Resource<S, T> {
    /// The object's metadata.
    pub metadata: Metadata,
    /// The desired state.
    pub spec: S,
    /// The last reported status.
    pub status: T,
}

impl<S, T> Resource<S, T> {
    /// Whether the object is being deleted.
    pub fn is_being_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether an annotation pauses the object.
    pub fn is_paused(&self) -> bool {
        let annotations = &self.metadata.annotations;
        annotations.get(PAUSE_ANNOTATION).is_some_and(|value| value != "false")
            || annotations.contains_key(EXEC_ANNOTATION)
    }
}

/// A computer.
pub type Machine = Resource<MachineSpec, MachineStatus>;
/// The system of one machine.
pub type NixosConfiguration = Resource<NixosConfigurationSpec, NixosConfigurationStatus>;
/// A cluster of machines.
pub type KubernetesCluster = Resource<KubernetesClusterSpec, KubernetesClusterStatus>;
