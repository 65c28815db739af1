//! Blocked work, and the reason for it. nix8s reports every configured change that it does not make.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Reason;
use super::ReasonKind;
use super::Remedy;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::secret::procedure::ProcedureRecord;
use crate::state::effect::Cause;

/// Something that is configured and cannot be done now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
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
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<super::sentence::SentenceValues>")]
    pub reason: Option<Reason>,
    /// The kind of the reason, which a `Wait` from disk has too.
    #[schemars(with = "String")]
    pub kind: ReasonKind,
    /// The next steps that `text` offers, for programs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<super::sentence::SentenceValues>")]
    pub remedies: Vec<Remedy>,
}

impl<'de> Deserialize<'de> for Wait {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        /// Earlier releases stored the kind only here.
        #[derive(Deserialize)]
        struct StoredReason {
            kind: ReasonKind,
        }
        #[derive(Deserialize)]
        struct Stored {
            machine: Option<MachineName>,
            cause: Cause,
            text: String,
            until: Option<Timestamp>,
            reason: Option<StoredReason>,
            kind: Option<ReasonKind>,
            #[serde(default)]
            remedies: Vec<serde_json::Value>,
        }
        let Stored { machine, cause, text, until, reason, kind, remedies } = Stored::deserialize(from)?;
        let kind = kind.or(reason.map(|reason| reason.kind)).unwrap_or_default();
        // The text still names a remedy that only another release knows.
        let remedies = remedies.iter().filter_map(|remedy| Remedy::deserialize(remedy).ok()).collect();
        Ok(Self { machine, cause, text, until, reason: None, kind, remedies })
    }
}

impl Wait {
    /// Creates a wait from a reason.
    pub fn new(machine: Option<MachineName>, reason: Reason, until: Option<Timestamp>) -> Self {
        let remedies = match &reason {
            Reason::IsAnother { remedy, .. } => remedy.list_remedies(),
            reason => reason.list_remedies(),
        };
        Self {
            machine,
            cause: reason.cause(),
            text: reason.to_string(),
            until,
            kind: reason.kind(),
            remedies,
            reason: Some(reason),
        }
    }

    /// Whether the wait is part of an ordinary installation or rollout, and ends without the user.
    pub fn is_routine(&self) -> bool {
        matches!(self.cause, Cause::Earlier | Cause::Pause | Cause::Unavailable)
            || matches!(
                self.kind,
                ReasonKind::ClusterIsNotStarted | ReasonKind::FirstStart | ReasonKind::NodeStarts
            )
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_wait_keeps_its_kind_and_its_remedies_whatever_its_text_says() {
        let wait = Wait::new(None, Reason::IsPaused { name: "w1".parse().unwrap() }, None);
        let read = Wait::deserialize(serde_json::to_value(&wait).unwrap()).unwrap();
        assert_eq!(
            (read.kind, read.remedies),
            (ReasonKind::IsPaused, vec![Remedy::Undrain { machine: "w1".to_owned() }])
        );
        let earlier = serde_json::json!({ "cause": "silent", "text": "other words", "reason": { "kind": "first-start" } });
        assert!(Wait::deserialize(earlier).unwrap().is_routine());
    }
}
