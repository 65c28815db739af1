//! The history of object sets: which sets were applied, and the last failure of each.

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::Failures;
use super::History;
use crate::state::effect::Effect;
use crate::state::event::Failure;

/// The failure of an object set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetFailed {
    /// The digest of the content that failed; the failure does not apply to other content. Empty if a deletion failed.
    pub digest: String,
    /// The number of failures, and the details of the last failure.
    pub failures: Failures,
}

/// The set that an effect changes, and the digest of its content.
fn find_object_set(effect: &Effect) -> Option<(&String, &str)> {
    match effect {
        Effect::ApplyObjects { set, digest, .. } => Some((set, digest)),
        Effect::DeleteObjects { set, .. } => Some((set, "")),
        _ => None,
    }
}

impl History {
    pub(super) fn record_objects_start(&mut self, effect: &Effect) {
        if let Some((set, _)) = find_object_set(effect) {
            self.objects.entry(set.clone()).or_default();
        }
    }

    pub(super) fn record_objects_success(&mut self, effect: &Effect) {
        match effect {
            Effect::DeleteObjects { set, ends: true, .. } => {
                self.objects.remove(set);
            }
            Effect::ApplyObjects { set, .. } | Effect::DeleteObjects { set, .. } => {
                self.objects.insert(set.clone(), None);
            }
            _ => {}
        }
    }

    /// Records the failure if the effect changes an object set, and returns whether the failure was recorded.
    pub(super) fn record_objects_failure(
        &mut self,
        effect: &Effect,
        failure: &Failure,
        at: Timestamp,
    ) -> bool {
        let Some((set, digest)) = find_object_set(effect) else { return false };
        let before = self.objects.get(set).and_then(Option::as_ref).filter(|failed| failed.digest == digest);
        let count = before.map_or(0, |failed| failed.failures.count) + 1;
        let failures = Failures { count, last: at, class: failure.class, message: failure.message.clone() };
        self.objects.insert(set.clone(), Some(SetFailed { digest: digest.to_owned(), failures }));
        true
    }
}
