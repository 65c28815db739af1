//! Requests: what a user has asked a later run to do with a machine.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Action;
use crate::model::EraseScope;
use crate::model::MachineName;

/// One request about one machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Request {
    /// Identifies the request on all computers.
    pub id: String,
    /// Counts the machine's requests of this kind, so that computers agree on the latest request without comparing clocks. The
    /// requests of earlier releases have the number 0.
    pub number: u32,
    /// What was asked for.
    #[serde(flatten)]
    pub work: Work,
    /// Who has asked, usually as `USER@HOST`. Earlier releases did not record that.
    pub author: Option<String>,
    /// When the request was made.
    pub at: Timestamp,
    /// What the request is about.
    pub subject: RequestSubject,
    /// Whether the request is still open, or how it has ended.
    pub state: RequestState,
    /// Once the work has begun: the id of the boot to end, or of the new installation. For a pause, the procedure that may have undone it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<String>,
    /// Whether the request was made on this computer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
}

/// The kind of a request, with its values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Work {
    /// `node delete` or `node replace`.
    Remove {
        /// How the machine leaves.
        mode: RemovalMode,
    },
    /// `node reinstall`.
    Reinstall {
        /// The disks to erase.
        scope: EraseScope,
    },
    /// `node rebuild`.
    Rebuild {
        /// How the system is activated; `None` for the configured action.
        action: Option<Action>,
    },
    /// `certs renew`.
    Renew,
    /// `reboot`.
    Reboot {
        /// Identifies the selection of machines, so that repeating an interrupted command does not reboot a machine twice.
        batch: String,
    },
    /// `node drain`. The Node has the pause itself, and the request brings the pause back after a restore.
    Pause,
}

/// How a member is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RemovalMode {
    /// The machine is drained and cleaned.
    InOrder,
    /// The user has confirmed that the machine is permanently gone, so nothing on the machine is touched (rule 1).
    Lost,
    /// The machine is lost, and its replacement with the same name may join at once.
    Replaced,
}

/// The machine that a request is about, as the author knew it. A name alone may later belong to something else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestSubject {
    /// The machine's name.
    pub machine: MachineName,
    /// When the cluster was created; `None` if it did not exist yet.
    pub cluster: Option<Timestamp>,
    /// The machine's installation; `None` if it had none.
    pub installation: Option<String>,
    /// How often the machine had been removed from the cluster, which identifies its membership.
    pub removals: u32,
}

/// Whether a request is still open, or how it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RequestState {
    /// The request waits for a run.
    Open,
    /// The request was carried out.
    Done,
    /// A user has withdrawn the request.
    Cancelled,
    /// The request no longer applies.
    Void(VoidReason),
}

/// Why a request no longer applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum VoidReason {
    /// The cluster was destroyed, or created again.
    OtherCluster,
    /// The machine has another installation.
    OtherInstallation,
    /// The machine was removed.
    Removed,
    /// Another request has taken the place of this request.
    Superseded,
    /// The Node of a paused machine was uncordoned without nix8s.
    Uncordoned,
    /// The shared record no longer has this request of an earlier release, and does not say why.
    EndedElsewhere,
}

/// The kinds of requests. A new request replaces the machine's open request of the same kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each is the work of the same name")]
pub enum RequestKind {
    Remove,
    Reinstall,
    Rebuild,
    Renew,
    Reboot,
    Pause,
}

/// The facts about one kind of request.
#[derive(Debug)]
pub struct RequestRow {
    /// The name of the work in messages.
    pub noun: &'static str,
    /// Whether the request approves an erasure. Such a request counts only on the author's computer, because a file on a machine
    /// must not be able to order an erasure.
    pub erases: bool,
    /// Whether the work cannot be repeated without harm, so that the request is dropped if its result may have been lost.
    pub is_destructive: bool,
    /// The kinds next to which the request is refused. A later request of such a kind makes this request void.
    pub yields_to: &'static [RequestKind],
}

impl RequestKind {
    /// The facts about this kind.
    pub fn row(self) -> RequestRow {
        let (noun, erases, is_destructive, yields_to): (_, _, _, &[Self]) = match self {
            Self::Remove => ("removal", false, true, &[]),
            Self::Reinstall => ("reinstallation", true, true, &[Self::Remove]),
            Self::Rebuild => ("rebuild", false, false, &[]),
            Self::Renew => ("certificate renewal", false, false, &[]),
            Self::Reboot => ("reboot", false, false, &[]),
            Self::Pause => ("pause", false, false, &[]),
        };
        RequestRow { noun, erases, is_destructive, yields_to }
    }
}

impl Work {
    /// The kind of this work.
    pub fn kind(&self) -> RequestKind {
        match self {
            Self::Remove { .. } => RequestKind::Remove,
            Self::Reinstall { .. } => RequestKind::Reinstall,
            Self::Rebuild { .. } => RequestKind::Rebuild,
            Self::Renew => RequestKind::Renew,
            Self::Reboot { .. } => RequestKind::Reboot,
            Self::Pause => RequestKind::Pause,
        }
    }
}

impl RemovalMode {
    /// Converts the two flags that events and marker files have.
    pub fn from_flags(lost: bool, replace: bool) -> Self {
        match (lost, replace) {
            (false, _) => Self::InOrder,
            (true, false) => Self::Lost,
            (true, true) => Self::Replaced,
        }
    }
}

impl Request {
    /// Whether the request waits for a run.
    pub fn is_open(&self) -> bool {
        self.state == RequestState::Open
    }

    /// Whether a run on this computer may carry the request out.
    pub fn counts_here(&self) -> bool {
        self.is_local || !self.work.kind().row().erases
    }

    /// The requests whose numbers can be compared have the same series.
    pub fn series(&self) -> (MachineName, RequestKind, Option<Timestamp>) {
        (self.subject.machine.clone(), self.work.kind(), self.subject.cluster)
    }

    /// The author, for messages.
    pub fn describe_author(&self) -> &str {
        self.author.as_deref().unwrap_or("an earlier nix8s")
    }

    /// The command that makes this request again.
    pub fn format_repetition(&self) -> String {
        let options = match self.work {
            Work::Remove { mode: RemovalMode::Lost } => " --lost",
            Work::Reinstall { scope: EraseScope::Foreign } => " --erase foreign",
            Work::Reinstall { scope: EraseScope::All } => " --erase all",
            Work::Rebuild { action: Some(action) } => &format!(" --action {}", action.as_str()),
            _ => "",
        };
        self.format_command() + options
    }

    /// The command that makes this request, without its options. With `--cancel`, the same command cancels the request.
    pub fn format_command(&self) -> String {
        let command = match self.work {
            Work::Remove { mode: RemovalMode::Replaced } => "node replace",
            Work::Remove { mode: RemovalMode::InOrder | RemovalMode::Lost } => "node delete",
            Work::Reinstall { .. } => "node reinstall",
            Work::Rebuild { .. } => "node rebuild",
            Work::Renew => return "nix8s certs renew".to_owned(),
            Work::Reboot { .. } => "reboot",
            Work::Pause => "node drain",
        };
        format!("nix8s {command} {}", self.subject.machine)
    }
}

impl std::fmt::Display for VoidReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::OtherCluster => "the cluster was destroyed or created again",
            Self::OtherInstallation => "the machine has another installation now",
            Self::Removed => "the machine was removed",
            Self::Uncordoned => "its Node was uncordoned",
            Self::Superseded => "another request has taken its place",
            Self::EndedElsewhere => "another computer has completed, cancelled or overwritten the request",
        })
    }
}
