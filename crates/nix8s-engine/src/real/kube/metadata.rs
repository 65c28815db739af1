//! Labels, annotations and taints of nodes: nix8s changes only those that it has set.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::Patch;
use kube::api::PatchParams;
use kube::core::Status;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::observed::MANAGED_ANNOTATION;
use nix8s_core::state::observed::ManagedMetadata;
use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::FIELD_MANAGER;
use super::failure;
use super::node;
use crate::port::KubeError;

/// Changes a node's metadata.
///
/// A first request removes labels and annotations, and changes taints. A second request applies labels and annotations, together
/// with the annotation that lists the keys that nix8s manages. If a run ends in between, that list has too many keys, and the next
/// plan corrects it.
pub async fn patch_node_metadata(
    client: &Client,
    name: &MachineName,
    patch: &MetadataPatch,
) -> Result<(), KubeError> {
    node::update_node(client, name, |node| build_removal_patch(node, patch)).await?;
    let api: Api<Node> = Api::all(client.clone());
    let failed = |why: &Error| failure::classify_error(&node::describe_node(name), why);
    let node = api.get(name.as_str()).await.map_err(|why| failed(&why))?;
    let Some(applied) = build_apply_patch(&node, patch) else { return Ok(()) };
    let applied = Patch::Apply(&applied);
    let parameters = PatchParams::apply(FIELD_MANAGER);
    match api.patch(name.as_str(), &parameters, &applied).await {
        Ok(_) => Ok(()),
        Err(Error::Api(status)) if status.code == 409 && are_conflicts_managed(&status, &node) => {
            let forced = api.patch(name.as_str(), &parameters.force(), &applied).await;
            forced.map(|_| ()).map_err(|why| failed(&why))
        }
        Err(why) => Err(failed(&why)),
    }
}

/// The patch that removes labels and annotations, and sets the complete list of taints. Taints cannot be applied with
/// nix8s as their owner: the API server merges them as one list, which Kubernetes changes too. `None` if nothing
/// changes.
fn build_removal_patch(node: &Node, patch: &MetadataPatch) -> Option<Value> {
    let gone = |there: Option<&BTreeMap<String, String>>, changes: &BTreeMap<String, Option<String>>| {
        let keys = changes.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key);
        let keys = keys.filter(|key| there.is_some_and(|there| there.contains_key(*key)));
        keys.map(|key| (key.clone(), Value::Null)).collect::<Map<String, Value>>()
    };
    let labels = gone(node.metadata.labels.as_ref(), &patch.labels);
    let annotations = gone(node.metadata.annotations.as_ref(), &patch.annotations);
    let taints = compute_taints(node, patch);
    if labels.is_empty() && annotations.is_empty() && taints.is_none() {
        return None;
    }
    let mut change = json!({ "metadata": { "labels": labels, "annotations": annotations } });
    if let Some(taints) = taints {
        change["spec"] = json!({ "taints": taints });
    }
    Some(change)
}

/// All taints of a node after a change; `None` if they do not change.
fn compute_taints(node: &Node, patch: &MetadataPatch) -> Option<Vec<Value>> {
    let there: BTreeSet<String> = node::read_taints(node).iter().map(node::format_taint).collect();
    let added: Vec<&String> = patch.add_taints.iter().filter(|taint| !there.contains(*taint)).collect();
    if added.is_empty() && patch.remove_taints.is_disjoint(&there) {
        return None;
    }
    let stay = node::read_taints(node)
        .iter()
        .filter(|taint| !patch.remove_taints.contains(&node::format_taint(taint)));
    Some(stay.map(|taint| json!(taint)).chain(added.into_iter().map(|text| parse_taint(text))).collect())
}

/// Parses a taint in kubectl's notation.
fn parse_taint(text: &str) -> Value {
    let (before, effect) = text.rsplit_once(':').unwrap_or((text, ""));
    match before.split_once('=') {
        Some((key, value)) => json!({ "key": key, "value": value, "effect": effect }),
        None => json!({ "key": before, "effect": effect }),
    }
}

/// All labels and annotations that nix8s manages after a change, for a server-side apply: the API server removes those
/// that are left out. `None` if the change does not set any. The uid prevents a node that was deleted meanwhile from
/// being created again.
fn build_apply_patch(node: &Node, patch: &MetadataPatch) -> Option<Value> {
    let is_set = |changes: &BTreeMap<String, Option<String>>| changes.values().any(Option::is_some);
    if !is_set(&patch.labels) && !is_set(&patch.annotations) {
        return None;
    }
    let mut notes = node::read_annotations(node);
    if let Some(Some(note)) = patch.annotations.get(MANAGED_ANNOTATION) {
        notes.insert(MANAGED_ANNOTATION.to_owned(), note.clone());
    }
    let managed = ManagedMetadata::from_annotations(&notes);
    let labels = node.metadata.labels.clone().unwrap_or_default();
    let labels = merge_managed_values(managed.labels, &labels, &patch.labels);
    let mut annotations = managed.annotations;
    annotations.insert(MANAGED_ANNOTATION.to_owned());
    let annotations = merge_managed_values(annotations, &notes, &patch.annotations);
    Some(json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": node.metadata.name,
            "uid": node.metadata.uid,
            "labels": labels,
            "annotations": annotations,
        },
    }))
}

/// The values of all managed and newly set keys: the new value, or else the current one.
fn merge_managed_values(
    managed: BTreeSet<String>,
    there: &BTreeMap<String, String>,
    changes: &BTreeMap<String, Option<String>>,
) -> BTreeMap<String, String> {
    let set = changes.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
    let kept = managed.into_iter().filter(|key| changes.get(key).is_none_or(Option::is_some));
    let kept = kept.filter_map(|key| there.get(&key).cloned().map(|value| (key, value)));
    kept.collect::<BTreeMap<_, _>>().into_iter().chain(set).collect()
}

/// Whether a conflict is only about values that nix8s set before and a user has changed by hand, or about roles, which kubeadm
/// labels with empty values.
fn are_conflicts_managed(status: &Status, node: &Node) -> bool {
    let managed = ManagedMetadata::from_annotations(&node::read_annotations(node));
    let labels = managed.labels.iter().map(|key| format!(".metadata.labels.{key}"));
    let annotations = managed.annotations.iter().map(|key| format!(".metadata.annotations.{key}"));
    let note = format!(".metadata.annotations.{MANAGED_ANNOTATION}");
    let managed: BTreeSet<String> = labels.chain(annotations).chain([note]).collect();
    let causes: Vec<_> = status.details.iter().flat_map(|details| &details.causes).collect();
    let is_managed = |field: &str| {
        managed.contains(field) || field.starts_with(".metadata.labels.node-role.kubernetes.io/")
    };
    !causes.is_empty()
        && causes.iter().all(|cause| cause.reason == "FieldManagerConflict" && is_managed(&cause.field))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> Node {
        let note = r#"{"labels":["old","tier"],"annotations":[],"taints":["ours:NoSchedule"]}"#;
        serde_json::from_value(json!({
            "metadata": {
                "name": "w1", "uid": "1",
                "labels": { "old": "1", "tier": "a", "theirs": "x" },
                "annotations": { MANAGED_ANNOTATION: note, "theirs": "x" },
            },
            "spec": { "taints": [
                { "key": "ours", "effect": "NoSchedule" },
                { "key": "node.kubernetes.io/not-ready", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z" },
            ] },
        }))
        .unwrap()
    }

    fn note(text: &str) -> (String, Option<String>) {
        (MANAGED_ANNOTATION.to_owned(), Some(text.to_owned()))
    }

    #[test]
    fn removed_keys_are_named_and_taints_of_others_stay() {
        let patch = MetadataPatch {
            labels: BTreeMap::from([("old".to_owned(), None), ("gone".to_owned(), None)]),
            annotations: BTreeMap::new(),
            add_taints: BTreeSet::from(["gpu=yes:NoExecute".to_owned()]),
            remove_taints: BTreeSet::from(["ours:NoSchedule".to_owned()]),
        };
        assert_eq!(
            build_removal_patch(&node(), &patch).unwrap(),
            json!({
                "metadata": { "labels": { "old": null }, "annotations": {} },
                "spec": { "taints": [
                    { "key": "node.kubernetes.io/not-ready", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z" },
                    { "key": "gpu", "value": "yes", "effect": "NoExecute" },
                ] },
            })
        );
        assert_eq!(build_removal_patch(&node(), &MetadataPatch::default()), None);
    }

    #[test]
    fn all_managed_labels_are_applied_and_no_others() {
        let managed = r#"{"labels":["new","tier"],"annotations":[],"taints":[]}"#;
        let patch = MetadataPatch {
            labels: BTreeMap::from([("new".to_owned(), Some("2".to_owned())), ("old".to_owned(), None)]),
            annotations: BTreeMap::from([note(managed)]),
            ..MetadataPatch::default()
        };
        let applied = build_apply_patch(&node(), &patch).unwrap();
        assert_eq!(applied["metadata"]["labels"], json!({ "new": "2", "tier": "a" }));
        assert_eq!(applied["metadata"]["annotations"], json!({ MANAGED_ANNOTATION: managed }));
        assert_eq!(applied["metadata"]["uid"], "1");
        assert_eq!(super::build_apply_patch(&node(), &MetadataPatch::default()), None);
    }

    #[test]
    fn only_conflicts_about_managed_labels_are_forced() {
        let conflict = |fields: &[&str]| -> Status {
            let causes =
                fields.iter().map(|field| json!({ "reason": "FieldManagerConflict", "field": field }));
            let causes: Vec<Value> = causes.collect();
            serde_json::from_value(json!({ "code": 409, "details": { "causes": causes } })).unwrap()
        };
        assert!(are_conflicts_managed(&conflict(&[".metadata.labels.tier"]), &node()));
        assert!(!are_conflicts_managed(
            &conflict(&[".metadata.labels.tier", ".metadata.labels.theirs"]),
            &node()
        ));
        assert!(are_conflicts_managed(
            &conflict(&[".metadata.labels.node-role.kubernetes.io/control-plane"]),
            &node()
        ));
        assert!(!are_conflicts_managed(&conflict(&[]), &node()));
    }
}
