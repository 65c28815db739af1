//! The state of an object set: what applying it would change, and which objects would be deleted.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::ObjectId;
use super::claims::ClaimAtStake;
use super::id::ObjectKind;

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
    pub fn stops_pods(&self) -> bool {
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
pub struct ObservedObjectSet {
    /// Digest of the wanted objects; `None` if the set is no longer configured or its objects could not be determined.
    pub digest: Option<String>,
    /// The changes that applying the set would make.
    pub changes: Vec<ObjectChange>,
    /// Objects that were applied for this set and are no longer in any set.
    pub gone: Vec<ObjectId>,
    /// Whether objects that are no longer in the set are deleted.
    pub prune: bool,
    /// Whether the whole set was applied and, if nix8s waits for that, became ready.
    pub settled: bool,
    /// The problems that the user must fix before the set can be applied.
    pub problems: Vec<String>,
    /// Kinds and namespaces that must exist first, and may appear without any action by the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// The set that is applied before this one, and deleted after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// How the changes are made.
    #[serde(default, skip_serializing_if = "ApplyMethod::is_direct")]
    pub method: ApplyMethod,
    /// The objects of `gone` that stay in the cluster: Secrets whose volumes still exist, and objects with Helm's resource policy `keep`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<ObjectId>,
    /// The kinds that the API server does not serve, and that no set defines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_kinds: Vec<ObjectKind>,
    /// The other sets that have to create a CRD or a namespace first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub needs: BTreeSet<String>,
    /// The other sets that define the kinds of the changed objects.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub providers: BTreeSet<String>,
    /// The volume claims that Kubernetes would delete because of the changes and the deletions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ClaimAtStake>,
    /// Why the claims or their owners could not be read. `claims` then says nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims_error: Option<String>,
}

impl ObservedObjectSet {
    /// Splits the objects that have left the set into the objects to delete and the objects that stay.
    pub fn split_leftovers(&self) -> (Vec<ObjectId>, Vec<ObjectId>) {
        self.gone
            .iter()
            .cloned()
            .partition(|id| self.prune && !id.is_deletion_protected() && !self.kept.contains(id))
    }
}

/// How the changes of a set are made.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum ApplyMethod {
    /// nix8s applies the objects itself: a manifest, or the repair of a Helm release that has drifted.
    #[default]
    Direct,
    /// nix8s applies only the CRDs and namespaces. The other objects follow in a later step.
    Foundation,
    /// nix8s stops managing the objects, and deletes nothing.
    HandOver,
    /// Helm records the objects that an earlier nix8s has installed as a release. No hook runs.
    Adopt,
    /// nix8s marks an interrupted revision as failed, because Helm refuses to upgrade a pending release.
    Unlock,
    /// nix8s drops the objects of removed APIs from the deployed manifest, because Helm refuses to upgrade from such a manifest.
    DropRemovedApis,
    /// Helm installs the release.
    Install {
        /// The Jobs and Pods that run as hooks.
        hooks: Vec<String>,
    },
    /// Helm upgrades the release.
    Upgrade {
        /// The Jobs and Pods that run as hooks.
        hooks: Vec<String>,
        /// The objects that have left the chart.
        deletes: Vec<ObjectId>,
    },
}

impl ApplyMethod {
    /// Whether nix8s applies all objects itself.
    pub fn is_direct(&self) -> bool {
        *self == Self::Direct
    }

    /// The Helm operation whose hooks run.
    pub fn name_helm_operation(&self) -> Option<&'static str> {
        match self {
            Self::Install { .. } => Some("install"),
            Self::Upgrade { .. } => Some("upgrade"),
            Self::Direct
            | Self::Foundation
            | Self::HandOver
            | Self::Adopt
            | Self::Unlock
            | Self::DropRemovedApis => None,
        }
    }

    /// The objects that an upgrade deletes.
    pub fn list_deletions(&self) -> &[ObjectId] {
        if let Self::Upgrade { deletes, .. } = self { deletes } else { &[] }
    }

    /// The Jobs and Pods that Helm runs.
    pub fn list_hooks(&self) -> &[String] {
        if let Self::Install { hooks } | Self::Upgrade { hooks, .. } = self { hooks } else { &[] }
    }
}
