//! Recognises a controller that keeps reverting a field which nix8s repairs.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::id::ObjectId;
use super::seen::FieldChange;
use super::seen::ObjectChange;

/// A controller may write a field twice while it starts.
const REPAIRS_MAX: u32 = 3;

/// How long a repair counts. After that time nix8s tries again, because the other controller may be gone.
const MEMORY: SignedDuration = SignedDuration::from_hours(1);

/// How often and when each field was last repaired, for one content of a set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repairs {
    digest: String,
    fields: BTreeMap<String, (u32, Timestamp)>,
}

/// The changed fields with their keys. Edits with kubectl are always undone.
fn list_fields(changes: &[ObjectChange]) -> impl Iterator<Item = (String, &ObjectId, &FieldChange)> {
    let fields = changes.iter().flat_map(|change| change.fields.iter().map(|field| (&change.object, field)));
    fields
        .filter(|(_, field)| !field.by.as_ref().is_some_and(|by| by.starts_with("kubectl")))
        .map(|(id, field)| (format!("{id} {}", field.path), id, field))
}

impl Repairs {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        self.digest.is_empty()
    }

    /// Counts changes that were applied. The changes of a new content are no repairs.
    pub fn record_changes(&mut self, digest: &str, changes: &[ObjectChange], now: Timestamp) {
        if self.digest != digest {
            *self = Self { digest: digest.to_owned(), fields: BTreeMap::new() };
            return;
        }
        self.fields.retain(|_, (_, at)| now.duration_since(*at) < MEMORY);
        // The inventory has to fit into a Secret.
        for (key, ..) in list_fields(changes).take(100) {
            let count = self.fields.get(&key).map_or(0, |(count, _)| *count);
            self.fields.insert(key, (count + 1, now));
        }
    }

    /// A message for each field that is not repaired again.
    pub fn explain_contested_fields(
        &self,
        digest: &str,
        changes: &[ObjectChange],
        now: Timestamp,
    ) -> Vec<String> {
        let is_contested = |key: &String| {
            self.digest == digest
                && self
                    .fields
                    .get(key)
                    .is_some_and(|(count, at)| *count >= REPAIRS_MAX && now.duration_since(*at) < MEMORY)
        };
        let explain = |(_, id, FieldChange { path, by, .. }): (String, &ObjectId, &FieldChange)| {
            format!(
                "{} keeps reverting {path} of {id}, so nix8s has stopped repairing the field for an hour. To leave the field to that controller, \
                 add `ignoreFields: [{{ kind: {}, name: {}, paths: [{path:?}] }}]`",
                by.as_deref().unwrap_or("another controller"),
                id.kind.kind,
                id.name
            )
        };
        list_fields(changes).filter(|(key, ..)| is_contested(key)).map(explain).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Inventory;
    use crate::objects::ObjectAction;

    #[test]
    fn only_repeated_reverts_by_a_controller_stop_the_repair() {
        let is_stopped = |by: &str, repairs_made: u32, digest: &str, later: SignedDuration| {
            let field =
                FieldChange { path: "data.a".to_owned(), from: None, to: None, by: Some(by.to_owned()) };
            let changes = [ObjectChange {
                object: Inventory::id("a"),
                does: ObjectAction::Change,
                fields: vec![field],
            }];
            let mut repairs = Repairs::default();
            (0..=repairs_made).for_each(|_| repairs.record_changes("one", &changes, Timestamp::UNIX_EPOCH));
            repairs
                .explain_contested_fields(digest, &changes, Timestamp::UNIX_EPOCH + later)
                .concat()
                .starts_with(by)
        };
        assert!(is_stopped("operator", 3, "one", SignedDuration::ZERO));
        assert!(!is_stopped("operator", 2, "one", SignedDuration::ZERO));
        assert!(!is_stopped("kubectl-edit", 3, "one", SignedDuration::ZERO));
        assert!(!is_stopped("operator", 3, "two", SignedDuration::ZERO));
        assert!(!is_stopped("operator", 3, "one", MEMORY));
    }
}
