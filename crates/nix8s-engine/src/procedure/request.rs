//! The procedures that a user can request, and their errors.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::approval::Task;
use nix8s_core::planner::plan::Violation;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::Credentials;

/// A procedure that the user has ordered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Restores the backup in the world's supplies. With k3s, the supplies must also have the secrets.
    Restore {
        /// Which control planes are lost, and on which control plane the cluster restarts.
        restart: Restart,
        /// Whether the user accepts a backup of another cluster with the same name.
        other_cluster: bool,
        /// Whether the machines move to their configured addresses.
        renumber: bool,
    },
    /// Restarts etcd from the data of one member.
    Recover(Restart),
    /// Replaces the certificate authorities.
    RotateAuthorities(Goal),
    /// Delivers the secrets in the world's supplies.
    DeliverSecrets,
    /// Ends the record of an unfinished rotation.
    Cancel(Credentials),
}

/// The user's choices for a cluster that restarts on one control plane.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restart {
    /// The control planes that are switched off for good.
    pub lost: BTreeSet<MachineName>,
    /// The control plane on which the cluster restarts.
    pub on: Option<MachineName>,
}

impl Request {
    /// The name of the command, for the event log and the lock.
    pub fn command(&self) -> &'static str {
        match self {
            Self::Restore { .. } => "restore",
            Self::Recover(_) => "recover",
            Self::RotateAuthorities(_) | Self::Cancel(Credentials::Authorities(_)) => "certs rotate",
            Self::DeliverSecrets | Self::Cancel(Credentials::Tokens) => "secrets deliver",
        }
    }

    /// The roles of the machines that the procedure must reach. [`Role::None`] includes installed machines that have not joined.
    pub(super) fn list_affected_roles(&self) -> &'static [Role] {
        match self {
            Self::Restore { .. } | Self::Recover(_) => &[Role::ControlPlane],
            Self::RotateAuthorities(_) => &[Role::ControlPlane, Role::Worker],
            Self::DeliverSecrets => &[Role::ControlPlane, Role::Worker, Role::None],
            Self::Cancel(_) => &[],
        }
    }

    /// The user's choices, if the procedure is a restore or a recovery.
    pub fn restart(&self) -> Option<&Restart> {
        match self {
            Self::Restore { restart, .. } | Self::Recover(restart) => Some(restart),
            Self::RotateAuthorities(_) | Self::DeliverSecrets | Self::Cancel(_) => None,
        }
    }
}

/// Why a procedure has not finished.
#[derive(Debug, thiserror::Error)]
pub enum ProcedureError {
    /// The procedure was not begun.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The plan would break a safety rule, which is a bug in nix8s. No step was started.
    #[error("the plan would break rule {} ({}) in {}: {}", .0.rule.row().number, .0.rule.row().name, .0.step, .0.text)]
    Bug(Violation),
    /// A step has failed. The same request continues the procedure.
    #[error("{machine} failed: {cause}")]
    Failed {
        /// The machine of the step.
        machine: MachineName,
        /// The step's error.
        cause: String,
    },
    /// A run on another computer has taken over, and may have finished the procedure.
    #[error(
        "nix8s on {host} has taken over while this run was suspended or cut off, so this run has stopped"
    )]
    Overtaken {
        /// The host of that run.
        host: String,
    },
    /// The run was asked to stop. The same request continues the procedure.
    #[error("the procedure was interrupted")]
    Interrupted,
    /// The state directory could not be read or written.
    #[error("could not read or write the state directory: {0}")]
    State(#[from] io::Error),
}

/// Returns the cluster with the lost machines marked as `skip`, so that they are neither changed nor waited for.
pub fn skip_lost_machines(cluster: &Arc<Cluster>, lost: &BTreeSet<MachineName>) -> Arc<Cluster> {
    let mut cluster = Arc::clone(cluster);
    for machine in
        Arc::make_mut(&mut cluster).machines.values_mut().filter(|machine| lost.contains(&machine.name))
    {
        Arc::make_mut(machine).skip = true;
    }
    cluster
}

/// The approval for the run that follows a procedure. That run joins machines, and deploys no pending change.
pub fn approve_rejoining() -> Approval {
    Approval {
        task: Some(Task::Rejoin),
        denied: BTreeSet::from([Risk::Removes, Risk::Erases]),
        ..Approval::default()
    }
}
