//! What a cluster or a machine is to be like, and what its keeper reports.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::lifecycle::Stage;
use nix8s_core::model::MachineName;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::standalone;
use nix8s_core::operator::ticket::Ticket;
use nix8s_core::redacted::Redacted;

use crate::git::Repository;

/// What is kept, and how it is to be.
#[derive(Debug, Clone, PartialEq)]
pub struct Order {
    /// The object: its spec, without its status.
    pub wanted: Wanted,
    /// Its machines.
    pub machines: BTreeMap<String, Machine>,
    /// The keys that machines are reached with.
    pub keys: BTreeMap<String, Redacted>,
    /// The repository with its flake.
    pub repository: Option<Repository>,
    /// With `--unattended`, the machines that may be erased for their first installation.
    pub unattended: Option<BTreeSet<MachineName>>,
}

/// The object that is kept.
#[derive(Debug, Clone, PartialEq)]
pub enum Wanted {
    /// A cluster, and which machines it has.
    Cluster(Box<KubernetesCluster>, Claim),
    /// The system of one machine, and the additional files of its repository.
    System(Box<NixosConfiguration>, BTreeMap<String, Redacted>),
}

impl Order {
    /// The object's name, whether it is deleted, and its approvals.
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

/// What is known of a cluster that is kept.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The stage of each machine at the last observation.
    pub stages: BTreeMap<String, Stage>,
    /// The system of each machine.
    pub systems: BTreeMap<String, String>,
    /// A kubeconfig that works from here.
    pub kubeconfig: Option<Redacted>,
    /// The key that installed machines accept, if one of them has no key of its own.
    pub deploy_key: Option<Redacted>,
    /// Why nothing is done.
    pub trouble: Option<String>,
    /// Values that cannot be used.
    pub refusals: Vec<Refusal>,
    /// The commit that all machines have, if the configuration is from a repository.
    pub commit: Option<String>,
    /// Whether the order has changed since the machines were last observed.
    pub is_outdated: bool,
    /// Words that approve nothing.
    pub unknown_approvals: Vec<String>,
    /// Whether its machines were released.
    pub is_released: bool,
    /// Why the repository could not be asked for new commits.
    pub outage: Option<String>,
    /// Whether its keeper has ended.
    pub has_ended: bool,
    /// The latest request for a restore or a recovery.
    pub ticket: Option<Ticket>,
}
