//! The user's approval: derived from flags and policy, never by nix8s itself.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::Role;

/// What a step may do to running workloads and data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    /// It affects nothing that runs.
    None,
    /// Pods move, services restart, or a machine reboots.
    Interrupts,
    /// A member is removed from the cluster.
    Removes,
    /// A disk that contains data is erased.
    Erases,
}

/// A command that does one job, and leaves the other changes of the configuration to `apply`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Task {
    /// `nix8s reboot`.
    Reboot,
    /// `nix8s rollback`.
    Rollback,
    /// `nix8s shutdown`.
    Shutdown,
    /// `nix8s start`.
    Start,
    /// The end of a restore, a recovery or a CA rotation: the installed machines join again, and get no new system.
    Rejoin,
}

impl Task {
    /// The name of the task in the event log.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Reboot => "reboot",
            Self::Rollback => "rollback",
            Self::Shutdown => "shutdown",
            Self::Start => "start",
            Self::Rejoin => "rejoin",
        }
    }
}

/// The user's approval for one run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Approval {
    /// Machines that may be erased again, and which of their disks (`--erase`).
    pub erase: BTreeMap<MachineName, EraseScope>,
    /// The machines in `erase` that only `node reinstall` has named. Their approval ends with that request.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub erase_by_request: BTreeSet<MachineName>,
    /// The machines in `erase` that the operator has approved because they were unused. Their approval ends if they get Kubernetes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub erase_if_unused: BTreeSet<MachineName>,
    /// Whether machines that were never provisioned may be erased, unless they have Kubernetes (`--erase all-new`).
    pub erase_all_new: bool,
    /// New machines whose disks the plan may offer to erase, as long as they show no sign of belonging to a cluster. The user must
    /// confirm each such disk at a terminal.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub offered: BTreeSet<MachineName>,
    /// Machines whose pending removal is approved, whatever the policy says (`--remove`).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<MachineName>,
    /// Machines that may be removed, be erased or unmount a disk, although they have the only copy of a volume (`--lose-volumes`).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lose_volumes: BTreeSet<MachineName>,
    /// Volume claims that a change of objects may delete, as `namespace/name` (`--lose-volumes`).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lose_claims: BTreeSet<String>,
    /// The only machines to work on, if given (`--node`); naming a machine also approves changing its role.
    pub nodes: Option<BTreeSet<MachineName>>,
    /// The only phase whose steps are started, if given (`--phase`).
    #[serde(default)]
    pub phase: Option<String>,
    /// How many machines may be interrupted or removed (`--max-affected`); by default the policy's limit.
    pub max_affected: Option<u32>,
    /// The risks that the policy forbids this run to take without asking. Steps with such a risk are planned as waits.
    #[serde(default)]
    pub denied: BTreeSet<Risk>,
    /// Exceptions to `denied`: the highest risk that is approved for each machine.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub approved: BTreeMap<MachineName, Risk>,
    /// Whether the whole cluster is removed (`nix8s destroy`): the user has typed its name.
    #[serde(default)]
    pub destroy: bool,
    /// The only job of this run. Such a run evaluates no systems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Task>,
    /// The control plane that `nix8s start --on` has named as a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_on: Option<MachineName>,
    /// Whether the run was started automatically, not by a person. Such a run keeps to the maintenance windows, and leaves no
    /// machine waiting at its console.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unattended: bool,
}

impl Approval {
    /// Whether steps of this risk may be carried out at all.
    pub fn allows(&self, risk: Risk) -> bool {
        !self.denied.contains(&risk)
    }

    /// How many machines this run may interrupt or remove (rule 17): what the user has approved, or else the
    /// cluster's `policy.maxAffected`.
    pub fn affected_max(&self, cluster: &Cluster) -> u32 {
        let workers = cluster.machines.values().filter(|m| m.role == Role::Worker).count() as u32;
        let max = self.max_affected.or(cluster.policy.max_affected).unwrap_or((workers / 2).max(5));
        // The limit is never below the number of individually approved machines.
        max.max(self.approved.len() as u32)
    }

    /// Whether [`Self::affected_max`] also limits the machines that are only updated or rebooted. With the production defaults, only a
    /// limit that the user has set does: health checks stop a bad rollout, and no check stops a removal.
    pub fn limits_updates(&self, cluster: &Cluster) -> bool {
        !cluster.has_defaults || self.max_affected.or(cluster.policy.max_affected).is_some()
    }

    /// Whether a machine may leave the cluster and rejoin with another role. The user must have named the machine.
    pub fn allows_role_change(&self, machine: &MachineName) -> bool {
        self.nodes.as_ref().is_some_and(|nodes| nodes.contains(machine))
            || self.approved.get(machine).is_some_and(|approved| *approved >= Risk::Removes)
    }

    /// Whether steps of this risk may be carried out on this machine. Naming a machine with `--erase` also approves its removal
    /// from the cluster.
    pub fn allows_on(&self, machine: &MachineName, risk: Risk) -> bool {
        let is_approved = self.approved.get(machine).is_some_and(|approved| *approved >= risk);
        let is_named = self.remove.contains(machine) || self.erase.contains_key(machine);
        self.allows(risk) || is_approved || (risk == Risk::Removes && is_named)
    }
}
