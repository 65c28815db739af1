//! The stages of a machine's life, through which steps take the machine.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// The stage of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// It is configured, and has never answered.
    Pending,
    /// It answers, and its system is not managed by nix8s.
    Discovered,
    /// It is being installed.
    Provisioning,
    /// It runs a system of nix8s and is not in a cluster.
    Provisioned,
    /// It is joining the cluster.
    Joining,
    /// It is a Node that is not known to be Ready.
    Joined,
    /// It is a Node that is Ready, or a machine outside Kubernetes that runs what it should.
    Ready,
    /// Its system is being changed.
    Updating,
    /// It is being removed, and its pods are being evicted.
    Draining,
    /// It is being removed from the cluster.
    Deleting,
    /// It has left the cluster.
    Gone,
    /// Something failed permanently.
    Error,
    /// It was installed by nix8s and has not answered for a long time.
    Stale,
}

use Stage::*;

impl Stage {
    /// How long a machine may stay in this stage before it is reported as stuck. `None` means no limit.
    pub fn time_limit(self) -> Option<Duration> {
        let minutes = match self {
            Ready | Gone | Discovered | Error => return None,
            Pending => 60,
            Provisioning => 45,
            Provisioned | Joining => 20,
            Joined => 15,
            Updating => 45,
            Draining => 20,
            Deleting => 30,
            Stale => 0,
        };
        Some(Duration::from_secs(minutes * 60))
    }

    /// The name of the stage in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Pending => "pending",
            Discovered => "discovered",
            Provisioning => "provisioning",
            Provisioned => "provisioned",
            Joining => "joining",
            Joined => "joined",
            Ready => "ready",
            Updating => "updating",
            Draining => "draining",
            Deleting => "deleting",
            Gone => "gone",
            Error => "error",
            Stale => "stale",
        }
    }
}

impl std::fmt::Display for Stage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.as_str())
    }
}
