//! Conditions, as Kubernetes defines them (`metav1.Condition`) and Cluster API uses them: each condition has a reason and an
//! observed generation, and is present from the start, as `Unknown` until its status is known.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// One aspect of the object's current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The type of the condition, such as `Ready`.
    #[schemars(length(max = 316), regex(pattern = r"^[A-Za-z][A-Za-z0-9]*$"))]
    #[serde(rename = "type")]
    pub kind: String,
    /// The status of the condition: `True`, `False` or `Unknown`.
    pub status: Truth,
    /// The reason for the status, as one CamelCase word.
    #[schemars(length(max = 1024))]
    #[serde(default)]
    pub reason: String,
    /// A human-readable explanation of the status.
    #[schemars(length(max = 32768))]
    #[serde(default)]
    pub message: String,
    /// When the status last changed.
    #[serde(default)]
    pub last_transition_time: Timestamp,
    /// The `metadata.generation` that this condition is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

/// Whether something is the case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Truth {
    /// It is the case.
    True,
    /// It is not the case.
    False,
    /// It is not known.
    Unknown,
}

impl From<bool> for Truth {
    fn from(is_so: bool) -> Self {
        if is_so { Self::True } else { Self::False }
    }
}

/// A condition without its transition time and generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The type of the condition.
    pub kind: &'static str,
    /// The status of the condition.
    pub status: Truth,
    /// The reason, as one CamelCase word.
    pub reason: &'static str,
    /// The message for users, which may be empty.
    pub message: String,
}

impl Finding {
    /// Creates a finding from the type, status, reason and message of a condition.
    pub fn new(
        kind: &'static str,
        status: impl Into<Truth>,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self { kind, status: status.into(), reason, message: message.into() }
    }
}

/// Merges findings into the existing conditions. A transition time changes only with the status, so that an idle operator writes
/// nothing. The conditions of other controllers are kept.
pub fn update_conditions(
    before: &[Condition],
    findings: Vec<Finding>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let now = truncate_to_seconds(now);
    let mut after: Vec<Condition> = before.to_vec();
    for Finding { kind, status, reason, message } in findings {
        let known = before.iter().find(|condition| condition.kind == kind);
        let since = known.filter(|known| known.status == status).map_or(now, |k| k.last_transition_time);
        let condition = Condition {
            kind: kind.to_owned(),
            status,
            reason: reason.to_owned(),
            message: truncate_message(message),
            last_transition_time: since,
            observed_generation: generation,
        };
        match after.iter_mut().find(|condition| condition.kind == kind) {
            Some(place) => *place = condition,
            None => after.push(condition),
        }
    }
    after
}

/// Truncates a time to whole seconds, as Kubernetes stores it.
pub fn truncate_to_seconds(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).unwrap_or(at)
}

/// Truncates a message that is too long for a condition.
fn truncate_message(message: String) -> String {
    const LENGTH_MAX: usize = 2000;
    match message.char_indices().nth(LENGTH_MAX) {
        Some((end, _)) => format!("{}…", &message[..end]),
        None => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_time_changes_only_with_the_status() {
        let ready = |status: bool, reason| vec![Finding::new("Ready", status, reason, "")];
        let first = update_conditions(&[], ready(false, "Installing"), Some(1), at(10));
        assert_eq!(first[0].last_transition_time, at(10));
        let same = update_conditions(&first, ready(false, "Joining"), Some(2), at(20));
        assert_eq!(same[0].last_transition_time, at(10));
        assert_eq!((same[0].reason.as_str(), same[0].observed_generation), ("Joining", Some(2)));
        assert_eq!(
            update_conditions(&same, ready(false, "Joining"), Some(2), at(30)),
            same,
            "nothing is written"
        );
        assert_eq!(
            update_conditions(&same, ready(true, "Ready"), Some(2), at(30))[0].last_transition_time,
            at(30)
        );
    }

    #[test]
    fn conditions_of_others_stay() {
        let others = update_conditions(&[], vec![Finding::new("Backup", true, "Done", "")], None, at(1));
        let both = update_conditions(&others, vec![Finding::new("Ready", true, "Ready", "")], None, at(2));
        assert_eq!(both.len(), 2);
        assert_eq!(both[0], others[0]);
    }
}
