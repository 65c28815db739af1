//! The desired state of a cluster or a single machine, and the report of the keeper that reconciles it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::health::Health;
use nix8s_core::model::MachineName;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::standalone;
use nix8s_core::operator::ticket::Ticket;
use nix8s_core::state::effect::Stage;
use nix8s_core::value::redacted::Redacted;

use crate::git::Repository;

/// The desired state that the operator sends to a keeper.
#[derive(Debug, Clone, PartialEq)]
pub struct Order {
    /// The resource, with its spec but without its status.
    pub wanted: Wanted,
    /// The resource's Machines, by name.
    pub machines: BTreeMap<String, Machine>,
    /// The SSH keys and passwords for logging in to the machines.
    pub keys: BTreeMap<String, Redacted>,
    /// The Git repository with the resource's flake.
    pub repository: Option<Repository>,
    /// With `--unattended`, the machines that may be erased for their first installation.
    pub unattended: Option<BTreeSet<MachineName>>,
}

/// The resource that a keeper reconciles.
#[derive(Debug, Clone, PartialEq)]
pub enum Wanted {
    /// A cluster, and the machines that it has claimed.
    Cluster(Box<KubernetesCluster>, Claim),
    /// The system of one machine, and the additional files of its repository.
    System(Box<NixosConfiguration>, BTreeMap<String, Redacted>),
}

impl Order {
    /// Returns the resource's metadata: its name, its deletion timestamp, and the annotations with approvals.
    pub fn metadata(&self) -> &Metadata {
        match &self.wanted {
            Wanted::Cluster(cluster, _) => &cluster.metadata,
            Wanted::System(configuration, _) => &configuration.metadata,
        }
    }

    /// Whether the object is being deleted.
    pub fn is_leaving(&self) -> bool {
        self.metadata().deletion_timestamp.is_some()
    }

    /// Whether the machine gets another system before it is released.
    pub fn has_last_system(&self) -> bool {
        match &self.wanted {
            Wanted::Cluster(..) => false,
            Wanted::System(configuration, _) => standalone::find_flake_output(configuration).is_some(),
        }
    }

    /// The directory of the configuration in its repository.
    pub fn subdir(&self) -> Option<&str> {
        let subdir = match &self.wanted {
            Wanted::Cluster(cluster, _) => &cluster.spec.configuration_subdir,
            Wanted::System(configuration, _) => &configuration.spec.configuration_subdir,
        };
        self.repository.as_ref().and(subdir.as_deref())
    }
}

/// The state of a cluster, as reported by its keeper.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The stage of each machine at the last observation.
    pub stages: BTreeMap<String, Stage>,
    /// The latest health record.
    pub health: Option<Health>,
    /// The system of each machine.
    pub systems: BTreeMap<String, String>,
    /// A kubeconfig that works from the operator's network.
    pub kubeconfig: Option<Redacted>,
    /// The deploy key, which installed machines accept. It is only set if a machine has no SSH key of its own.
    pub deploy_key: Option<Redacted>,
    /// The problem that keeps the keeper from working.
    pub trouble: Option<String>,
    /// The values in the resources that cannot be used.
    pub refusals: Vec<Refusal>,
    /// The commit that all machines have, if the configuration is from a repository.
    pub commit: Option<String>,
    /// Whether the order has changed since the machines were last observed.
    pub is_outdated: bool,
    /// The words in the approval annotation that approve nothing.
    pub unknown_approvals: Vec<String>,
    /// Whether the cluster's machines were released.
    pub is_released: bool,
    /// Why new commits could not be fetched from the repository.
    pub outage: Option<String>,
    /// Whether the keeper has ended.
    pub has_ended: bool,
    /// The latest request for a restore or a recovery.
    pub ticket: Option<Ticket>,
}
