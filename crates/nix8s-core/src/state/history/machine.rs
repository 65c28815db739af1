//! The history of one machine.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::Occurrences;
use super::ScriptHistory;
use crate::model::Action;
use crate::model::Role;
use crate::model::StorePath;
use crate::model::Transition;
use crate::model::hardware::RecordedDisk;
use crate::state::effect::EffectKind;
use crate::state::effect::FailureClass;
use crate::state::request::Request;

/// The history of one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineHistory {
    /// The installation that nix8s made or recognised.
    pub provisioned: Option<Provisioned>,
    /// When Terraform or Lima created the machine for nix8s. The machine exists until the user names it for erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<Timestamp>,
    /// How many installations were started. The id of the next installation is derived from this count.
    pub installs: u32,
    /// The membership that nix8s made or recognised.
    pub joined: Option<Joined>,
    /// Whether joining was started and has not been confirmed as finished.
    #[serde(default)]
    pub joining: bool,
    /// Failures of steps since the last success of the same kind.
    pub failures: BTreeMap<EffectKind, Failures>,
    /// Since when the machine has not answered.
    pub silent_since: Option<Timestamp>,
    /// Since when its Node has not been Ready.
    pub not_ready_since: Option<Timestamp>,
    /// The open requests of all computers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<Request>,
    /// Whether the machine has left the cluster. The machine stays out until `node undelete`, or until it is removed from the
    /// configuration.
    pub removed: bool,
    /// Whether a restore or a recovery went on without this control plane, whose disk may still have the data of the former etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub left_behind: bool,
    /// Systems that failed their health checks on this machine, with the message.
    pub bad: BTreeMap<StorePath, String>,
    /// The last system that passed its health checks on this machine.
    pub good: Option<StorePath>,
    /// A system that the machine has refused to activate without a reboot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_reboot_for: Option<StorePath>,
    /// A system that was activated with `boot` or `test` instead of `switch`. After a reboot, the machine keeps the system that it
    /// has booted until another system is wanted or the user asks for a change.
    #[serde(default)]
    pub held: Option<PendingActivation>,
    /// The id of an installation that was started and whose result is not known yet.
    #[serde(default)]
    pub installing: Option<String>,
    /// The id of the installation that was on the machine when the latest installation was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// How often the kubelet was restarted since the node was last Ready, and the time of the last restart.
    pub restarts: Option<Restarts>,
    /// When its certificates were last renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Timestamp>,
    /// Whether `nix8s shutdown` has switched the machine off, and the machine has not answered since the cluster was started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_powered_off: bool,
    /// The power action that nix8s has tried since the machine last answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power_attempt: Option<EffectKind>,
    /// When nix8s last asked the BMC for the power state, since the machine last answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power_checked: Option<Timestamp>,
    /// Whether the machine's workloads were recorded, and the machine has not switched to another system since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unchanged_since_watch: bool,
    /// The system that the machine is booting on trial, and since when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_boot: Option<(StorePath, Timestamp)>,
    /// When nix8s cordoned the node. Cleared when nix8s uncordons the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cordoned_at: Option<Timestamp>,
    /// How long the node was cordoned the last time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_outage: Option<jiff::SignedDuration>,
    /// The history of its scripts, by name.
    #[serde(default)]
    pub scripts: BTreeMap<String, ScriptHistory>,
    /// The system of a switch that was started and whose result is not known yet.
    #[serde(default)]
    pub updating: Option<StorePath>,
    /// Whether the system of the machine's last switch has yet to pass its health checks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untried: bool,
    /// How many drains have ended. A drain ends with a switch to a new system, with the machine's removal, or with an uncordon.
    #[serde(default)]
    pub drains: u32,
    /// How often each transition happened to the machine, and when it last happened.
    #[serde(default)]
    pub transitions: BTreeMap<Transition, Occurrences>,
    /// How often a step failed on the machine that had not failed before.
    #[serde(default)]
    pub errors: Option<Occurrences>,
}

impl MachineHistory {
    /// Whether the machine must stay off, because it was left behind and has not been removed or replaced since.
    pub fn must_stay_off(&self) -> bool {
        self.left_behind && !self.removed && (self.provisioned.is_some() || self.joined.is_some())
    }
}

/// Restarts of a kubelet since its node was last Ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restarts {
    /// The number of restarts.
    pub count: u32,
    /// The time of the last restart.
    pub last: Timestamp,
}

/// A system that is active only until the next reboot, or only from then on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingActivation {
    /// The system that was activated.
    pub system: StorePath,
    /// [`Action::Boot`] or [`Action::Test`].
    pub action: Action,
}

/// An installation of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provisioned {
    /// Its id, as in the identity mark.
    pub installation: String,
    /// The hardware's DMI UUID at that time.
    pub uuid: Option<String>,
    /// The machine's disks. They are recorded when the installed system is first observed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<RecordedDisk>,
    /// When the installation was made or recognised.
    pub at: Timestamp,
}

/// The membership of a machine in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    /// The role in which the machine joined.
    pub role: Role,
    /// The uid of the machine's Node, once nix8s has observed the Node.
    pub uid: Option<String>,
    /// When the machine joined or was recognised.
    pub at: Timestamp,
}

/// Failures of one kind of step since its last success.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The number of consecutive failures.
    pub count: u32,
    /// The time of the last failure.
    pub last: Timestamp,
    /// Whether a retry can help.
    pub class: FailureClass,
    /// The error message.
    pub message: String,
}
