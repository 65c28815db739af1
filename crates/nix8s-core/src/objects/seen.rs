//! The state of an object set: what applying it would change, and which objects would be deleted.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::ObjectId;

/// What applying an object does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ObjectAction {
    /// The object does not exist yet.
    Create,
    /// Some of its fields change.
    Change,
    /// It is deleted and created again, because a field is immutable.
    Replace,
    /// No field changes: it is applied only so that nix8s owns its fields and has it in the inventory.
    Keep,
}

/// What applying an object would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectChange {
    /// The object that would change.
    pub object: ObjectId,
    /// What is done to it.
    pub does: ObjectAction,
    /// The fields that change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldChange>,
}

impl ObjectChange {
    /// Whether the change stops pods.
    pub fn interrupts(&self) -> bool {
        let restarts = |change: &FieldChange| change.path.starts_with("spec.template.");
        self.does == ObjectAction::Replace
            || (self.does == ObjectAction::Change && self.fields.iter().any(restarts))
    }
}

/// A field that changes, with its values as they are displayed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FieldChange {
    /// Its path, for example `spec.template.spec.containers[web].image`.
    pub path: String,
    /// The current value; `None` if it is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The new value; `None` if the field is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The field manager that set it, if that was not nix8s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

/// The state of an object set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSeen {
    /// Digest of the wanted objects; `None` if the set is no longer configured or its objects could not be determined.
    pub digest: Option<String>,
    /// The changes that applying it would make.
    pub changes: Vec<ObjectChange>,
    /// Objects that were applied for this set and are no longer in any set.
    pub gone: Vec<ObjectId>,
    /// Whether objects that are no longer in the set are deleted.
    pub prune: bool,
    /// Whether the whole set was applied and, if nix8s waits for that, became ready.
    pub settled: bool,
    /// Why it cannot be applied until the user changes something.
    pub problems: Vec<String>,
    /// Kinds and namespaces that must exist first, and may appear without any action by the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// The set that is applied before this one, and deleted after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}
