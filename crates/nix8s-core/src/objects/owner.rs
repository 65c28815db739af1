//! Which program set which field of an object, as the API server records it (`metadata.managedFields`).

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::ObjectId;
use super::PathSegment;
use super::path::list_parts;
use crate::value::digest;

/// The field manager of nix8s.
pub const FIELD_MANAGER: &str = "nix8s";

/// The field manager with which nix8s applies an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldManager {
    /// For manifests, and for the CRDs and the namespace of a chart.
    Nix8s,
    /// For the objects of a Helm release. With a second owner, Helm could not remove a field that nix8s has repaired.
    Helm,
    /// For the few fields that the production defaults set in objects of the distribution.
    Defaults,
}

impl FieldManager {
    /// The name in `metadata.managedFields`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Nix8s => FIELD_MANAGER,
            Self::Helm => "helm",
            Self::Defaults => "nix8s-defaults",
        }
    }
}

/// Whether nix8s has applied the object under its own name.
pub fn is_applied_by_nix8s(object: &Value) -> bool {
    list_managed_fields(object).any(is_nix8s_entry)
}

/// Whether Helm has written the object without server-side apply, as Helm 3 does.
pub fn is_client_side_applied(object: &Value) -> bool {
    list_managed_fields(object)
        .any(|entry| entry["manager"] == FieldManager::Helm.as_str() && entry["operation"] == "Update")
}

/// The entries of all field managers.
fn list_managed_fields(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"]["managedFields"].as_array().into_iter().flatten()
}

fn is_nix8s_entry(entry: &Value) -> bool {
    entry["manager"] == FIELD_MANAGER && entry["operation"] == "Apply"
}

/// A digest of the fields that nix8s, or else Helm, has applied to an object and still owns; `None` if neither owns a field.
///
/// A program that changes or removes a field takes the ownership from the previous owners. So as long as this digest is the same
/// as after nix8s applied the object, no other program has changed these fields.
pub fn digest_owned_fields(object: &Value) -> Option<String> {
    let is_own = is_applied_by_nix8s(object);
    let owners = list_managed_fields(object).filter(|entry| {
        if is_own { is_nix8s_entry(entry) } else { entry["manager"] == FieldManager::Helm.as_str() }
    });
    let fields: String = owners.map(|entry| entry["fieldsV1"].to_string()).collect();
    (!fields.is_empty()).then(|| digest::short_sha256(fields.as_bytes()))
}

/// Adds an annotation to an object that has only a name, as many ServiceAccounts do. The API server records no field manager for
/// such an object, so nix8s could not distinguish it from an object of another program, and would never delete it.
pub fn annotate_empty_object(object: &mut Value) {
    let is_empty = |value: &Value| value.is_null() || value.as_object().is_some_and(Map::is_empty);
    let has_only = |map: &Value, keys: &[&str]| {
        map.as_object()
            .is_some_and(|map| map.iter().all(|(key, value)| keys.contains(&key.as_str()) || is_empty(value)))
    };
    let is_bare = has_only(object, &["apiVersion", "kind", "metadata"])
        && has_only(&object["metadata"], &["name", "namespace"]);
    if is_bare && ObjectId::from_object(object).is_ok_and(|id| !id.is_deletion_protected()) {
        object["metadata"]["annotations"] = json!({ "nix8s.io/applied": "true" });
    }
}

/// Finds the field manager other than nix8s that has most recently set a field.
pub fn find_other_manager(live: &Value, path: &[PathSegment]) -> Option<String> {
    let others = list_managed_fields(live)
        .filter(|entry| !is_nix8s_entry(entry) && contains_field(&entry["fieldsV1"], path));
    let last = others.max_by_key(|entry| entry["time"].as_str().unwrap_or_default())?;
    last["manager"].as_str().map(str::to_owned)
}

/// Whether a `fieldsV1` set contains the field at `path`, or owns an enclosing list or map as a whole.
fn contains_field(fields: &Value, path: &[PathSegment]) -> bool {
    let mut at = fields;
    for part in path {
        let Some(below) = at.as_object() else { return false };
        let is_named = |key: &str, name: &str| {
            let keys = key.strip_prefix("k:").and_then(|keys| serde_json::from_str::<Value>(keys).ok());
            keys.is_some_and(|keys| keys["name"] == name)
        };
        let next = match part {
            PathSegment::Key(key) => below.get(&format!("f:{key}")),
            PathSegment::Named(name) => {
                below.iter().find(|(key, _)| is_named(key, name)).map(|(_, fields)| fields)
            }
            PathSegment::Item(_) => None,
        };
        match next {
            Some(next) => at = next,
            // The list or map is owned as a whole.
            None => return below.is_empty() && at != fields,
        }
    }
    true
}

/// Whether a controller owns a field. After an upgrade, Helm owns the same field as well.
fn is_set_by_controller(live: &Value, path: &[PathSegment]) -> bool {
    let is_controller = |name: &str| ![FIELD_MANAGER, "helm"].contains(&name) && !name.starts_with("kubectl");
    list_managed_fields(live).any(|entry| {
        entry["manager"].as_str().is_some_and(is_controller) && contains_field(&entry["fieldsV1"], path)
    })
}

/// Keeps the keys and passwords that a controller has written into the empty placeholders of a Secret. There may be no other copy.
pub fn keep_filled_placeholders(object: &mut Value, live: &Value) {
    if object["kind"] != "Secret" {
        return;
    }
    for (key, value) in object.get_mut("data").and_then(Value::as_object_mut).into_iter().flatten() {
        let path = [PathSegment::Key("data".to_owned()), PathSegment::Key(key.clone())];
        if (value.is_null() || *value == "") && is_set_by_controller(live, &path) {
            value.clone_from(&live["data"][key]);
        }
    }
}

/// The paths of the keys that a controller owns in a Secret, and that have their live values in `object`.
pub fn list_controlled_keys(object: &Value, live: &Value) -> Vec<String> {
    let keys = live["data"].as_object().filter(|_| live["kind"] == "Secret").into_iter().flatten();
    keys.filter(|(key, value)| object["data"][key] == **value)
        .map(|(key, _)| [PathSegment::Key("data".to_owned()), PathSegment::Key(key.clone())])
        .filter(|path| is_set_by_controller(live, path))
        .map(|path| super::path::format_path(&path))
        .collect()
}

/// Removes the empty fields that Kubernetes fills itself. Applying them again would take all permissions from an aggregated role, and the
/// API server refuses to unbind a claim.
pub fn drop_server_filled_fields(object: &mut Value) {
    let (parent, key) = match object["kind"].as_str() {
        Some("ClusterRole") if object["aggregationRule"].is_object() => ("", "rules"),
        Some("PersistentVolumeClaim") => ("/spec", "volumeName"),
        _ => return,
    };
    if let Some(fields) = object.pointer_mut(parent).and_then(Value::as_object_mut)
        && fields.get(key).is_some_and(|value| [Value::Null, json!(""), json!([])].contains(value))
    {
        fields.remove(key);
    }
}

/// Keeps the CA bundles that a controller has injected into webhooks, CRDs and APIServices. Manifests ship placeholders there, and
/// MetalLB's placeholder is even a real certificate.
pub fn keep_injected_bundles(object: &mut Value, live: Option<&Value>) {
    let keys = |path: &str| path.split('.').map(|key| PathSegment::Key(key.to_owned())).collect::<Vec<_>>();
    let webhooks = list_parts(&object["webhooks"])
        .into_iter()
        .map(|hook| [keys("webhooks"), vec![hook], keys("clientConfig")].concat());
    let parents: Vec<_> = match object["kind"].as_str() {
        Some("CustomResourceDefinition") => vec![keys("spec.conversion.webhook.clientConfig")],
        Some("APIService") => vec![keys("spec")],
        _ => webhooks.collect(),
    };
    for parent in parents {
        let own = parent
            .iter()
            .try_fold(&mut *object, |value, part| part.find_mut_in(value))
            .and_then(Value::as_object_mut);
        let Some(own) = own.filter(|own| own.contains_key("caBundle")) else { continue };
        let path = [parent, keys("caBundle")].concat();
        let injected = live.filter(|live| is_set_by_controller(live, &path));
        if let Some(bundle) =
            injected.and_then(|live| path.iter().try_fold(live, |value, part| part.find_in(value)))
        {
            own["caBundle"] = bundle.clone();
        } else if own["caBundle"] == "Cg==" {
            // Since Kubernetes 1.31, a CRD with kubebuilder's placeholder is not served.
            own.remove("caBundle");
        }
    }
}

/// Removes `spec.replicas` from an object that will be applied, if an autoscaler has set the field. A replica count that the user
/// has set with kubectl is overwritten.
pub fn drop_autoscaled_replicas(object: &mut Value, live: &Value) {
    let scales = |entry: &Value| {
        let by_hand = entry["manager"].as_str().is_none_or(|manager| manager.starts_with("kubectl"));
        entry["subresource"] == "scale" && !by_hand && !entry["fieldsV1"]["f:spec"]["f:replicas"].is_null()
    };
    if list_managed_fields(live).any(scales)
        && let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut)
    {
        spec.remove("replicas");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn live() -> Value {
        let entry = |manager: &str, operation: &str, time: &str, fields: Value| json!({ "manager": manager, "operation": operation, "time": time, "fieldsV1": fields });
        let image = json!({ "f:spec": { "f:containers": { "k:{\"name\":\"web\"}": { "f:image": {} } } } });
        let mut scaler =
            entry("kube-controller-manager", "Update", "4", json!({ "f:spec": { "f:replicas": {} } }));
        scaler["subresource"] = json!("scale");
        json!({ "metadata": { "managedFields": [
            entry("nix8s", "Apply", "9", json!({ "f:data": { "f:a": {} } })),
            entry("nix8s", "Update", "9", json!({ "f:data": { "f:b": {} } })),
            entry("helm", "Update", "1", image.clone()),
            entry("kubectl-edit", "Update", "2", image),
            entry("argo", "Apply", "3", json!({ "f:spec": { "f:args": {} } })),
            scaler,
        ] } })
    }

    fn key(key: &str) -> PathSegment {
        PathSegment::Key(key.to_owned())
    }

    #[test]
    fn the_last_program_that_set_a_field_is_found() {
        let image = [key("spec"), key("containers"), PathSegment::Named("web".to_owned()), key("image")];
        assert_eq!(find_other_manager(&live(), &image).as_deref(), Some("kubectl-edit"));
        assert_eq!(
            find_other_manager(&live(), &[key("spec"), key("args"), PathSegment::Item(1)]).as_deref(),
            Some("argo")
        );
        assert_eq!(find_other_manager(&live(), &[key("data"), key("a")]), None);
        assert_eq!(find_other_manager(&live(), &[key("spec"), key("other")]), None);
    }

    #[test]
    fn the_digest_changes_with_the_fields_of_nix8s() {
        let mut other = live();
        assert_eq!(digest_owned_fields(&live()), digest_owned_fields(&other));
        other["metadata"]["managedFields"][0]["fieldsV1"] = json!({ "f:data": {} });
        assert_ne!(digest_owned_fields(&live()), digest_owned_fields(&other));
        assert_eq!(digest_owned_fields(&json!({})), None);
    }

    #[test]
    fn a_placeholder_keeps_the_value_of_a_controller_even_if_helm_shares_the_field() {
        let entry = |manager: &str, time: &str, fields: Value| json!({ "manager": manager, "time": time, "fieldsV1": { "f:data": fields } });
        let live = json!({
            "data": { "filled": "live", "edited": "live", "configured": "live" },
            "metadata": { "managedFields": [
                entry("rotator", "1", json!({ "f:filled": {}, "f:configured": {} })),
                entry("kubectl-edit", "1", json!({ "f:edited": {} })),
                entry("helm", "2", json!({ "f:filled": {} })),
            ] },
        });
        let mut secret =
            json!({ "kind": "Secret", "data": { "filled": "", "edited": "", "configured": "own" } });
        keep_filled_placeholders(&mut secret, &live);
        assert_eq!(secret["data"], json!({ "filled": "live", "edited": "", "configured": "own" }));
    }

    #[test]
    fn only_empty_fields_that_kubernetes_fills_are_dropped() {
        let is_changed = |object: Value| {
            let mut dropped = object.clone();
            drop_server_filled_fields(&mut dropped);
            dropped != object
        };
        assert!(is_changed(json!({ "kind": "ClusterRole", "aggregationRule": {}, "rules": [] })));
        assert!(!is_changed(json!({ "kind": "ClusterRole", "rules": [] })));
        assert!(is_changed(json!({ "kind": "PersistentVolumeClaim", "spec": { "volumeName": "" } })));
        assert!(!is_changed(json!({ "kind": "PersistentVolumeClaim", "spec": { "volumeName": "data" } })));
    }

    #[test]
    fn replicas_are_left_to_autoscalers_but_not_to_kubectl() {
        let wanted = || json!({ "spec": { "replicas": 2, "other": 1 } });
        let (mut scaled, mut by_hand) = (wanted(), wanted());
        drop_autoscaled_replicas(&mut scaled, &live());
        assert_eq!(scaled, json!({ "spec": { "other": 1 } }));
        let mut live = live();
        live["metadata"]["managedFields"][5]["manager"] = json!("kubectl");
        drop_autoscaled_replicas(&mut by_hand, &live);
        assert_eq!(by_hand, wanted());
    }
}
