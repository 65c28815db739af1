//! Events: the append-only log that a cluster's history is read from. Versioned JSON, one event per line.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Action;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::StorePath;
use crate::model::hardware::RecordedDisk;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::effect::FailureClass;
use crate::state::hold::Hold;
use crate::state::request::RemovalMode;
use crate::state::request::RequestKind;
use crate::state::request::VoidReason;
use crate::state::request::Work;

/// The event format that this version of nix8s writes. Earlier formats can still be read.
pub const EVENT_VERSION: u32 = 1;

/// One line of `events.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// [`EVENT_VERSION`] of the nix8s that wrote it.
    pub v: u32,
    /// Counts from 1 without gaps; a gap or a repeated number means that the log is damaged.
    pub seq: u64,
    /// When it happened.
    pub at: Timestamp,
    /// The id of the run that wrote it.
    pub run: String,
    /// Who has made or cancelled a request, usually as `USER@HOST`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// What happened, with its details.
    pub what: What,
}

/// The kinds of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum What {
    /// A run started.
    RunStarted {
        /// The command, for example `apply`.
        command: String,
    },
    /// A run ended normally.
    RunEnded {
        /// Its outcome, for display: `converged`, `interrupted`, …
        outcome: String,
    },
    /// A step is about to start. Written to disk before anything is changed.
    Started {
        /// The step's effect.
        effect: Effect,
    },
    /// A step succeeded.
    Done {
        /// The step's effect.
        effect: Effect,
        /// How long it took, in milliseconds.
        took_ms: u64,
        /// Details, for example how many pods were evicted.
        note: Option<String>,
    },
    /// A step failed.
    Failed {
        /// The step's effect.
        effect: Effect,
        /// Why it failed.
        failure: Failure,
    },
    /// A running step is stalled, for the first time or for a new reason.
    Held {
        /// The step's effect.
        effect: Effect,
        /// The reason, for display.
        why: String,
    },
    /// A machine carries the identity mark of nix8s, and the log did not know about it.
    Recognised {
        /// The machine that was recognised.
        machine: MachineName,
        /// The installation id in its mark.
        installation: String,
        /// Its DMI UUID.
        uuid: String,
    },
    /// A machine with the mark of nix8s is a Node, and the log did not know about it, or only with another
    /// uid.
    Joined {
        /// The machine that is a Node.
        machine: MachineName,
        /// The Node's uid.
        uid: String,
        /// The role in which it joined.
        role: Role,
    },
    /// The cluster exists already (a datastore or an API server that answers), and the log did not know about
    /// it.
    ClusterFound,
    /// The cluster has a backup, although the log did not know that the cluster has ever existed.
    BackupFound {
        /// The name of the newest backup.
        name: String,
    },
    /// The shared record on the control planes has facts from another computer.
    Imported {
        /// The facts, in the format of the shared record.
        facts: Vec<serde_json::Value>,
    },
    /// The API server of an existing cluster stopped answering.
    ApiLost,
    /// The API server answers again.
    ApiBack,
    /// A machine stopped answering.
    LostSight {
        /// The machine that stopped answering.
        machine: MachineName,
    },
    /// A machine answers again.
    Sighted {
        /// The machine that answers again.
        machine: MachineName,
    },
    /// A Node stopped being Ready.
    NotReady {
        /// The machine whose Node is not Ready.
        machine: MachineName,
    },
    /// A Node is Ready again.
    Ready {
        /// The machine whose Node is Ready again.
        machine: MachineName,
    },
    /// `node delete` was run, or a DELETE marker was found.
    MarkedDelete {
        /// The machine to remove.
        machine: MachineName,
        /// `--lost` was given.
        lost: bool,
        /// `node replace`: another machine takes its place and joins once this one has left.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        replace: bool,
    },
    /// `restore` or `recover` goes on without a control plane, which the user has named with `--lost`.
    LeftBehind {
        /// The control plane.
        machine: MachineName,
    },
    /// A control plane that was left behind no longer has the data of a former etcd, or takes part in a new restore or recovery.
    TakenBack {
        /// The control plane.
        machine: MachineName,
    },
    /// The hardware of an installed machine was observed for the first time, or the user has accepted a change.
    HardwareRecorded {
        /// The machine.
        machine: MachineName,
        /// The installation that runs on this hardware.
        installation: String,
        /// The DMI product UUID.
        uuid: String,
        /// The disks that nix8s has laid out.
        disks: Vec<RecordedDisk>,
    },
    /// `node undelete` was run, or a member that had been removed is no longer in the configuration.
    Undeleted {
        /// The machine that is no longer removed.
        machine: MachineName,
    },
    /// `node retry`: steps that were given up and systems that failed are tried again.
    Retry {
        /// The machine whose steps are retried.
        machine: MachineName,
    },
    /// Something is blocked that was not blocked before, or not for this cause.
    WaitBegan {
        /// The machine; `None` for the cluster.
        machine: Option<MachineName>,
        /// The cause, for programs.
        cause: Cause,
        /// The reason, as it was reported first.
        text: String,
    },
    /// Something is no longer blocked, or now has another cause.
    WaitEnded {
        /// The machine; `None` for the cluster.
        machine: Option<MachineName>,
        /// The cause as it was at the beginning.
        cause: Cause,
        /// How long it was blocked, in milliseconds.
        took_ms: u64,
    },
    /// The hooks that are configured from now on: events before this one do not trigger new hooks.
    HooksKnown {
        /// The names of the configured hooks.
        names: BTreeSet<String>,
    },
    /// `node rebuild` was run, or a config-hash file was removed.
    Rebuild {
        /// The machine to rebuild.
        machine: MachineName,
        /// The action that was asked for; `None` for the configured one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        action: Option<Action>,
    },
    /// `certs renew`: its certificates are renewed before they have to be.
    Renew {
        /// The machine whose certificates are renewed.
        machine: MachineName,
    },
    /// `nix8s reboot` was run.
    Reboot {
        /// The machine to reboot.
        machine: MachineName,
        /// A digest of all machines that the command has selected. `None` withdraws the request.
        batch: Option<String>,
    },
    /// `node drain` has paused a machine.
    Paused {
        /// The paused machine.
        machine: MachineName,
    },
    /// `nix8s rollback` was run.
    HoldBegan {
        /// The systems that the machines keep.
        #[schemars(with = "serde_json::Value")]
        hold: Arc<Hold>,
    },
    /// `nix8s rollback --cancel` was run, or the configuration of a held machine has changed.
    HoldEnded,
    /// `node reinstall`: the user approved erasing and reinstalling a machine.
    Reinstall {
        /// The machine to reinstall.
        machine: MachineName,
        /// How much of it may be erased; `None` withdraws the approval.
        scope: Option<EraseScope>,
    },
    /// A request was cancelled. Removals, reinstallations and reboots have events of their own for that.
    RequestCancelled {
        /// The machine that the request was about.
        machine: MachineName,
        /// The kind of the request.
        kind: RequestKind,
    },
    /// A run has reported that a request no longer applies.
    RequestVoid {
        /// The machine that the request was about.
        machine: MachineName,
        /// The id of the request.
        id: String,
        /// The kind of the request.
        kind: RequestKind,
        /// Why the request no longer applies.
        reason: VoidReason,
    },
    /// `state migrate`: what the state directory of an earlier tool recorded.
    Migrated {
        /// The path of that directory.
        from: String,
        /// Whether the cluster exists.
        initialized: bool,
        /// The control plane that initialised it.
        first_server: Option<MachineName>,
        /// Machines that were installed.
        machines: BTreeMap<MachineName, Migrated>,
    },
}

impl What {
    /// The event that makes a request.
    pub fn for_request(machine: MachineName, work: Work) -> Self {
        match work {
            Work::Remove { mode } => Self::MarkedDelete {
                machine,
                lost: mode != RemovalMode::InOrder,
                replace: mode == RemovalMode::Replaced,
            },
            Work::Reinstall { scope } => Self::Reinstall { machine, scope: Some(scope) },
            Work::Rebuild { action } => Self::Rebuild { machine, action },
            Work::Pause => Self::Paused { machine },
            Work::Renew => Self::Renew { machine },
            Work::Reboot { batch } => Self::Reboot { machine, batch: Some(batch) },
        }
    }

    /// The event that cancels a machine's request of this kind.
    pub fn for_cancellation(machine: MachineName, kind: RequestKind) -> Self {
        match kind {
            RequestKind::Remove => Self::Undeleted { machine },
            RequestKind::Reinstall => Self::Reinstall { machine, scope: None },
            RequestKind::Reboot => Self::Reboot { machine, batch: None },
            RequestKind::Rebuild | RequestKind::Renew | RequestKind::Pause => {
                Self::RequestCancelled { machine, kind }
            }
        }
    }

    /// Whether the event makes or cancels a request.
    pub fn has_author(&self) -> bool {
        matches!(
            self,
            Self::MarkedDelete { .. }
                | Self::Undeleted { .. }
                | Self::Reinstall { .. }
                | Self::Rebuild { .. }
                | Self::Renew { .. }
                | Self::Paused { .. }
                | Self::Reboot { .. }
                | Self::RequestCancelled { .. }
        )
    }
}

/// A machine in the state directory of an earlier tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Migrated {
    /// Its role as a member; `None` if it was only installed.
    pub joined: Option<Role>,
    /// Whether it was marked for removal.
    pub delete: bool,
}

/// Why a step failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    /// Whether a retry can help.
    pub class: FailureClass,
    /// What was being done and what the result was, in one sentence.
    pub message: String,
    /// What to try, if there is advice.
    pub hint: Option<String>,
    /// The system that caused it (its health checks failed, or the machine rolled it back).
    pub bad_system: Option<StorePath>,
    /// Whether the machine has refused a switch, because the system needs a reboot that the plan did not have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_reboot: bool,
}
