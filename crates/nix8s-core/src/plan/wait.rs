//! Blocked work, and the reason for it. nix8s reports every configured change that it does not make.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Reason;
use crate::approval::Risk;
use crate::effect::Cause;
use crate::model::MachineName;
use crate::procedure::ProcedureRecord;

/// Something that is configured and cannot be done now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Wait {
    /// The machine that it concerns; `None` for the cluster.
    pub machine: Option<MachineName>,
    /// The cause, for programs.
    pub cause: Cause,
    /// The reason, and what the user can do about it.
    pub text: String,
    /// When planning again can help, if time alone resolves it.
    pub until: Option<Timestamp>,
    /// The reason for programs, with its names and numbers. A `Wait` that is read from disk has none.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<super::sentence::SentenceValues>")]
    pub reason: Option<Reason>,
}

impl Wait {
    /// Creates a wait from a reason.
    pub fn new(machine: Option<MachineName>, reason: Reason, until: Option<Timestamp>) -> Self {
        Self { machine, cause: reason.cause(), text: reason.to_string(), until, reason: Some(reason) }
    }

    /// Whether the wait is part of an ordinary installation or rollout, and ends without the user. A wait from disk has only its text.
    pub fn is_routine(&self) -> bool {
        let is_starting = |name: &MachineName| {
            let reasons = [
                Reason::ClusterIsNotStarted { name: name.clone() },
                Reason::FirstStart { name: name.clone() },
                Reason::NodeStarts { name: name.clone() },
            ];
            reasons.iter().any(|reason| reason.cause() == self.cause && reason.to_string() == self.text)
        };
        matches!(self.cause, Cause::Earlier | Cause::Pause | Cause::Unavailable)
            || self.machine.as_ref().is_some_and(is_starting)
    }

    /// Creates the wait with which an unfinished procedure blocks the whole cluster.
    pub fn for_unfinished(record: &ProcedureRecord) -> Self {
        let (procedure, cluster) = (record.noun(), record.cluster.to_string());
        Self::new(
            None,
            Reason::ProcedureIsUnfinished { procedure, cluster, command: record.finishing_command() },
            None,
        )
    }
}

impl Reason {
    /// Creates the reason for work that is blocked only because the policy requires an approval for this risk.
    pub fn for_missing_approval(name: &MachineName, risk: Risk) -> Self {
        let name = name.clone();
        match risk {
            Risk::None => Self::WorkNeedsApproval { name },
            Risk::Interrupts => Self::InterruptionNeedsApproval { name },
            Risk::Removes => Self::RemovalNeedsApproval { name },
            Risk::Erases => Self::ErasingNeedsApproval { name },
        }
    }
}
