//! Recognises a controller that keeps reverting a field or a Helm release which nix8s repairs.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::id::ObjectId;
use super::release::ReleaseId;
use super::seen::FieldChange;
use super::seen::ObjectChange;

/// How many repairs make a field contested. A controller may write a field twice while it starts.
const REPAIRS_MAX: u32 = 3;

/// How long a repair counts. After that time nix8s tries again, because the other controller may be gone.
const REPAIR_WINDOW: SignedDuration = SignedDuration::from_hours(1);

/// The key under which the repairs of a whole release are counted.
const RELEASE_KEY: &str = "release";

/// The number of repairs and the time of the last repair of each field, for one version of an object set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repairs {
    digest: String,
    fields: BTreeMap<String, (u32, Timestamp)>,
}

/// Lists the changed fields with their keys in [`Repairs`]. Edits with kubectl are left out, so that they are always reverted.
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

    /// Counts applied changes as repairs, unless the set itself has changed and has a new `digest`.
    pub fn record_changes(&mut self, digest: &str, changes: &[ObjectChange], now: Timestamp) {
        // The inventory has to fit into a Secret.
        self.count_repairs(digest, list_fields(changes).take(100).map(|(key, ..)| key), now);
    }

    /// Counts a new revision of a release as a repair if the revision replaces another program's revision.
    pub fn record_revision(&mut self, digest: &str, replaces_foreign: bool, now: Timestamp) {
        self.count_repairs(digest, replaces_foreign.then(|| RELEASE_KEY.to_owned()), now);
    }

    fn count_repairs(&mut self, digest: &str, keys: impl IntoIterator<Item = String>, now: Timestamp) {
        if self.digest != digest {
            *self = Self { digest: digest.to_owned(), fields: BTreeMap::new() };
            return;
        }
        self.fields.retain(|_, (_, at)| now.duration_since(*at) < REPAIR_WINDOW);
        for key in keys {
            let count = self.fields.get(&key).map_or(0, |(count, _)| *count);
            self.fields.insert(key, (count + 1, now));
        }
    }

    fn is_contested(&self, digest: &str, key: &str, now: Timestamp) -> bool {
        let repairs = self.fields.get(key).filter(|_| self.digest == digest);
        repairs.is_some_and(|(count, at)| *count >= REPAIRS_MAX && now.duration_since(*at) < REPAIR_WINDOW)
    }

    /// Returns a message if nix8s has stopped upgrading the release because another program keeps upgrading it.
    pub fn explain_contested_release(
        &self,
        digest: &str,
        release: &ReleaseId,
        now: Timestamp,
    ) -> Option<String> {
        let ReleaseId { name, namespace } = release;
        self.is_contested(digest, RELEASE_KEY, now).then(|| {
            format!(
                "another program keeps upgrading the release, so nix8s has stopped upgrading it for an hour: see \
                 `helm history {name} -n {namespace}`. To leave the chart to Flux or another tool, set `handOver: true`"
            )
        })
    }

    /// Returns a message for each field that nix8s has stopped repairing.
    pub fn explain_contested_fields(
        &self,
        digest: &str,
        changes: &[ObjectChange],
        now: Timestamp,
    ) -> Vec<String> {
        let explain = |(_, id, FieldChange { path, by, .. }): (String, &ObjectId, &FieldChange)| {
            format!(
                "{} keeps reverting {path} of {id}, so nix8s has stopped repairing the field for an hour. To leave the field to that controller, \
                 add `ignoreFields: [{{ kind: {}, name: {}, paths: [{path:?}] }}]`",
                by.as_deref().unwrap_or("another controller"),
                id.kind.kind,
                id.name
            )
        };
        list_fields(changes).filter(|(key, ..)| self.is_contested(digest, key, now)).map(explain).collect()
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
                object: Inventory::secret_id("a"),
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
        assert!(!is_stopped("operator", 3, "one", REPAIR_WINDOW));
    }

    #[test]
    fn only_repeated_revisions_of_another_program_stop_the_upgrades() {
        let release = ReleaseId { name: "web".to_owned(), namespace: "shop".to_owned() };
        let is_stopped = |replaces_foreign: bool, revisions: u32| {
            let mut repairs = Repairs::default();
            (0..=revisions)
                .for_each(|_| repairs.record_revision("one", replaces_foreign, Timestamp::UNIX_EPOCH));
            repairs.explain_contested_release("one", &release, Timestamp::UNIX_EPOCH).is_some()
        };
        assert_eq!([is_stopped(true, 3), is_stopped(true, 2), is_stopped(false, 3)], [true, false, false]);
    }
}
