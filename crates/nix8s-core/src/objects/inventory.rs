//! Inventories of the objects that nix8s has applied: a Secret in the cluster for each set, so that every
//! computer with nix8s can read them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::Serialize;

use super::ChartOperation;
use super::EarlierObject;
use super::ObjectId;
use super::ObjectKey;
use super::ObjectKind;
use super::contested::Repairs;
use super::outline::ChartOutline;
use super::release::ReleaseId;

/// The namespace of inventories.
pub const INVENTORY_NAMESPACE: &str = "kube-system";

/// The prefix of an inventory's name, which is followed by the name of the set.
pub const INVENTORY_PREFIX: &str = "nix8s.objects.";

/// The objects of a set that nix8s has applied or was about to apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// The objects.
    pub objects: Vec<AppliedObject>,
    /// Whether the whole set was applied and, if nix8s waits for that, became ready.
    pub settled: bool,
    /// The set's `prune` setting, which is needed after the set has been removed from the configuration.
    pub prune: bool,
    /// Whether the whole set was ever applied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub installed: bool,
    /// The set that is applied before this set, and deleted after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The state of the objects before an upgrade that has not become ready yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierObject>,
    /// The Helm release of a chart. The charts that earlier versions of nix8s installed have no release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<ReleaseLog>,
    /// What a plan needs in order to recognise that the chart is unchanged. Only a settled chart has an outline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outline: Option<ChartOutline>,
    /// Whether another tool has taken the set over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handed_over: bool,
    /// The recent repairs of drift.
    #[serde(default, skip_serializing_if = "Repairs::is_empty")]
    pub repairs: Repairs,
}

/// The revisions of a Helm release that nix8s has started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseLog {
    /// The release.
    pub id: ReleaseId,
    /// The digest of the chart and its values, by revision. An entry is written before Helm starts, so that a revision which Helm
    /// finishes after nix8s was killed is not repeated.
    pub inputs: BTreeMap<u32, String>,
    /// Whether the release is still being created from the objects of an earlier nix8s.
    pub is_adopting: bool,
    /// How to undo an upgrade that has not become ready yet.
    pub fallback: Option<Fallback>,
}

/// The revision before an upgrade, and what a rollback has to delete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fallback {
    /// The last revision that was ready.
    pub revision: u32,
    /// The objects that did not exist before.
    pub created: BTreeSet<ObjectId>,
    /// The objects whose immutable fields have changed.
    pub replaced: BTreeSet<ObjectId>,
}

/// An object that was applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedObject {
    /// The identity of the object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// The digests of the desired object, and of the fields that nix8s owned after applying it. `None` if no apply was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digests: Option<(String, String)>,
    /// Whether the live object may have values from an encrypted file or from a secret, which plans must not show.
    #[serde(default, rename = "hasSecrets", skip_serializing_if = "std::ops::Not::not")]
    pub has_secrets: bool,
}

impl Inventory {
    /// Whether applying the set is an installation or an upgrade. Inventories of earlier versions only record whether the set is settled.
    pub fn chart_operation(&self) -> ChartOperation {
        if self.installed || self.settled { ChartOperation::Upgrade } else { ChartOperation::Install }
    }

    /// Whether an earlier nix8s has installed this chart, and no Helm release has the objects yet.
    pub fn awaits_adoption(&self) -> bool {
        self.chart_operation() == ChartOperation::Upgrade
            && !self.handed_over
            && self.release.as_ref().is_none_or(|log| log.is_adopting)
    }

    /// The entries, by the identity of their objects.
    pub fn index_by_key(&self) -> BTreeMap<ObjectKey<'_>, &AppliedObject> {
        self.objects.iter().map(|applied| (applied.id.key(), applied)).collect()
    }

    /// Clears the content digests of objects that are about to be written. If the run is killed, the next run cannot know the
    /// content of these objects, and compares them in full.
    pub fn invalidate_digests<'i>(&mut self, ids: impl Iterator<Item = &'i ObjectId>) {
        let keys: BTreeSet<ObjectKey<'_>> = ids.map(ObjectId::key).collect();
        for applied in &mut self.objects {
            if let Some((content, _)) = applied.digests.as_mut().filter(|_| keys.contains(&applied.id.key()))
            {
                content.clear();
            }
        }
    }

    /// The object that stores the inventory of a set. It is a Secret, because small secrets could be guessed
    /// from their digests.
    pub fn secret_id(set: &str) -> ObjectId {
        ObjectId {
            kind: ObjectKind::new("v1", "Secret"),
            namespace: Some(INVENTORY_NAMESPACE.to_owned()),
            name: format!("{INVENTORY_PREFIX}{set}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_found_in_any_version() {
        let id = |version: &str| ObjectId {
            kind: ObjectKind::new(version, "Deployment"),
            namespace: Some("shop".to_owned()),
            name: "web".to_owned(),
        };
        let applied = AppliedObject { id: id("apps/v1"), digests: None, has_secrets: false };
        let inventory =
            Inventory { objects: vec![applied], settled: true, prune: true, ..Inventory::default() };
        assert!(inventory.index_by_key().contains_key(&id("apps/v2").key()));
        assert!(!inventory.index_by_key().contains_key(&id("batch/v1").key()));
        let text = serde_json::to_string(&inventory).unwrap();
        assert_eq!(serde_json::from_str::<Inventory>(&text).unwrap(), inventory);
        assert!(
            text.contains(r#"{"apiVersion":"apps/v1","kind":"Deployment","namespace":"shop","name":"web"}"#)
        );
    }
}
