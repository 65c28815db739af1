//! The volume claims that Kubernetes deletes when another object is deleted, or when a StatefulSet is scaled down.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::ops::Range;

use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use super::FIELD_MANAGER;
use super::ObjectId;
use super::former::is_installer_entry;
use super::release::runs_at;

/// A claim that Kubernetes would delete because of a change to another object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimAtStake {
    /// The PersistentVolumeClaim.
    pub claim: ObjectId,
    /// The object that is deleted, replaced or scaled down.
    pub through: ObjectId,
    /// Whether nix8s keeps the claim, by removing its reference to that object.
    pub is_kept: bool,
}

impl ClaimAtStake {
    /// The claim as `namespace/name`, which is how an approval names it.
    pub fn format_name(&self) -> String {
        format!("{}/{}", self.claim.namespace.as_deref().unwrap_or_default(), self.claim.name)
    }
}

/// For each object, the objects whose deletion deletes it too: its owners, its namespace and its CRD.
pub type Parents = BTreeMap<ObjectId, Vec<ObjectId>>;

/// A StatefulSet with `whenScaled: Delete` that loses pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleDown {
    /// The StatefulSet.
    pub id: ObjectId,
    templates: Vec<String>,
    before: Range<u64>,
    after: Range<u64>,
}

impl ScaleDown {
    /// Finds out whether applying `object` over `live` makes the StatefulSet controller delete claims.
    pub fn find(id: &ObjectId, live: &Value, object: &Value) -> Option<Self> {
        let predict = |pointer| predict_field(live, object, pointer);
        if !id.kind.is_stateful_set()
            || predict("/spec/persistentVolumeClaimRetentionPolicy/whenScaled")? != "Delete"
        {
            return None;
        }
        let list_ordinals = |[start, replicas]: [Option<&Value>; 2]| {
            let start = start.and_then(Value::as_u64).unwrap_or(0);
            start..start.saturating_add(replicas.and_then(Value::as_u64).unwrap_or(1))
        };
        let fields = ["/spec/ordinals/start", "/spec/replicas"];
        let (mut before, after) =
            (list_ordinals(fields.map(|at| live.pointer(at))), list_ordinals(fields.map(predict)));
        // A new policy also applies to the pods that an earlier scale-down has not stopped yet.
        before.end = before.end.max(before.start + live["status"]["replicas"].as_u64().unwrap_or(0));
        let templates = live["spec"]["volumeClaimTemplates"].as_array()?.iter();
        let templates =
            templates.filter_map(|it| it["metadata"]["name"].as_str().map(str::to_owned)).collect();
        (after.start > before.start || after.end < before.end).then(|| Self {
            id: id.clone(),
            templates,
            before,
            after,
        })
    }

    fn deletes(&self, claim: &ObjectId) -> bool {
        let parse_ordinal =
            |template| claim.name.strip_prefix(&format!("{template}-{}-", self.id.name))?.parse::<u64>().ok();
        claim.namespace == self.id.namespace
            && self
                .templates
                .iter()
                .filter_map(parse_ordinal)
                .any(|it| self.before.contains(&it) && !self.after.contains(&it))
    }
}

/// The value of a field after an apply; `None` for its default. A field that is left out stays only if another program owns it.
fn predict_field<'v>(live: &'v Value, object: &'v Value, pointer: &str) -> Option<&'v Value> {
    object.pointer(pointer).filter(|value| !value.is_null()).or_else(|| {
        let entries = live["metadata"]["managedFields"].as_array()?.iter();
        let mut others =
            entries.filter(|entry| entry["manager"] != FIELD_MANAGER && !is_installer_entry(entry));
        let field = pointer.replace('/', "/f:");
        live.pointer(pointer).filter(|_| others.any(|entry| entry["fieldsV1"].pointer(&field).is_some()))
    })
}

/// The hooks of a Helm operation such as `upgrade`. Helm deletes such an object in order to create it again, even if it is a database.
pub fn list_recreated_hooks(hooks: &[Value], operation: &str) -> Vec<ObjectId> {
    let runs =
        |hook: &&Value| ["pre", "post"].iter().any(|when| runs_at(hook, &format!("{when}-{operation}")));
    hooks
        .iter()
        .filter(runs)
        .filter_map(|hook| ObjectId::from_object(hook).ok())
        .filter(|id| !id.is_deletion_protected())
        .collect()
}

/// Whether a claim is meant to last. It is not if it is being deleted, or if it ends with its pod, as an ephemeral volume does.
pub fn is_lasting_claim(claim: &Value) -> bool {
    let mut owners = claim["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    claim["metadata"]["deletionTimestamp"].is_null()
        && !owners
            .any(|owner| owner["apiVersion"] == "v1" && owner["kind"] == "Pod" && owner["controller"] == true)
}

/// Lists what these changes do to one claim. One deleted owner is enough, because another step may delete the other owners.
pub fn assess_claim(
    claim: &Value,
    parents: &Parents,
    deleted: &[&ObjectId],
    scaled: &[ScaleDown],
) -> Vec<ClaimAtStake> {
    let Ok(id) = ObjectId::from_object(claim) else { return Vec::new() };
    let list_parents = |id: &ObjectId| parents.get(id).into_iter().flatten();
    let (mut indirect, mut open) = (BTreeSet::new(), Vec::from_iter(list_parents(&id)));
    while let Some(next) = open.pop() {
        open.extend(list_parents(next).filter(|parent| indirect.insert(parent.key())));
    }
    let by_deletion = deleted.iter().filter_map(|through| {
        let is_indirect = indirect.contains(&through.key());
        // An operator may put its reference back, or delete the claim in its finalizer, so nix8s could not keep such a promise.
        let is_kept = !is_indirect && !through.kind.group().contains('.');
        (is_indirect || list_parents(&id).any(|owner| owner.is_same(through))).then_some((*through, is_kept))
    });
    let by_scaling = scaled.iter().filter(|it| it.deletes(&id)).map(|it| (&it.id, false));
    let has_no_volume = claim["status"]["phase"] == "Pending" && claim["spec"]["volumeName"].is_null();
    by_deletion
        .chain(by_scaling)
        .filter(|(_, is_kept)| *is_kept || !has_no_volume)
        .map(|(through, is_kept)| ClaimAtStake { claim: id.clone(), through: through.clone(), is_kept })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::ObjectKind;

    fn identify(api: &str, kind: &str, name: &str) -> ObjectId {
        ObjectId { kind: ObjectKind::new(api, kind), namespace: None, name: name.to_owned() }
    }

    #[test]
    fn a_scale_down_deletes_the_claims_of_the_ordinals_that_it_drops() {
        let list_deleted = |manager: &str, policy: &str, mut spec: Value| {
            let live = json!({
                "metadata": { "managedFields": [{ "manager": manager, "fieldsV1": { "f:spec": { "f:replicas": {} } } }] },
                "spec": { "replicas": 3, "volumeClaimTemplates": [{ "metadata": { "name": "data" } }] },
            });
            spec["persistentVolumeClaimRetentionPolicy"] = json!({ "whenScaled": policy });
            let found =
                ScaleDown::find(&identify("apps/v1", "StatefulSet", "db"), &live, &json!({ "spec": spec }));
            let claim = |ordinal: &u8| identify("v1", "PersistentVolumeClaim", &format!("data-db-{ordinal}"));
            Vec::from_iter(
                (0..5).filter(|ordinal| found.as_ref().is_some_and(|it| it.deletes(&claim(ordinal)))),
            )
        };
        assert_eq!(list_deleted("nix8s", "Delete", json!({ "replicas": 2 })), [2]);
        assert_eq!(
            list_deleted("nix8s", "Delete", json!({ "replicas": 3, "ordinals": { "start": 1 } })),
            [0]
        );
        assert_eq!(list_deleted("helm", "Delete", json!({})), [1, 2]);
        assert!(list_deleted("autoscaler", "Delete", json!({})).is_empty());
        assert!(list_deleted("nix8s", "Retain", json!({ "replicas": 0 })).is_empty());
    }

    #[test]
    fn owners_are_followed_through_a_cycle_and_a_claim_without_a_volume_is_no_loss() {
        let mut claim =
            json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "data" } });
        let [a, b, other] = ["a", "b", "other"].map(|name| identify("v1", "ConfigMap", name));
        let edges = [(ObjectId::from_object(&claim).unwrap(), &a), (a.clone(), &b), (b.clone(), &a)];
        let parents = Parents::from(edges.map(|(child, parent)| (child, vec![parent.clone()])));
        let found = assess_claim(&claim, &parents, &[&b, &other], &[]);
        assert_eq!(Vec::from_iter(found.iter().map(|it| (&it.through, it.is_kept))), [(&b, false)]);
        claim["status"] = json!({ "phase": "Pending" });
        assert_eq!(assess_claim(&claim, &parents, &[&b], &[]), []);
    }
}
