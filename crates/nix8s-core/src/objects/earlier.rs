//! Reconstructs what nix8s last applied from the live object, so that a failed upgrade can be rolled back.

use serde::Deserialize;
use serde::Serialize;
use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::ObjectId;
use super::former::find_item_index;
use super::owner::FieldManager;

/// An object before an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierObject {
    /// The identity of the object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// The object as it was last applied. `None` if the object did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<Value>,
}

/// Extracts the fields that nix8s has applied to an object and still owns, with their values. Applying the result changes nothing.
/// Returns `None` if nix8s owns no fields.
pub fn extract_applied_fields(live: &Value) -> Option<Value> {
    let entries = live["metadata"]["managedFields"].as_array()?;
    let find_entry = |manager: FieldManager| {
        entries.iter().find(|entry| entry["manager"] == manager.as_str() && entry["operation"] == "Apply")
    };
    let managed = find_entry(FieldManager::Nix8s).or_else(|| find_entry(FieldManager::Helm))?;
    let mut object = extract_fields(&managed["fieldsV1"], live);
    object["apiVersion"] = managed["apiVersion"].clone();
    object["kind"] = live["kind"].clone();
    if object["metadata"].is_null() {
        object["metadata"] = json!({});
    }
    for key in ["name", "namespace"] {
        if let Some(value) = live["metadata"].get(key) {
            object["metadata"][key] = value.clone();
        }
    }
    Some(object)
}

/// Extracts the part of a value that a `fieldsV1` set covers.
fn extract_fields(fields: &Value, live: &Value) -> Value {
    let names = fields.as_object().filter(|names| !names.is_empty());
    let Some(names) = names else {
        // An empty set means that the value is owned as a whole.
        return live.clone();
    };
    match live {
        Value::Object(map) => {
            let owned = names.iter().filter_map(|(name, below)| {
                let name = name.strip_prefix("f:")?;
                Some((name.to_owned(), extract_fields(below, map.get(name)?)))
            });
            Value::Object(owned.collect::<Map<_, _>>())
        }
        Value::Array(items) => {
            let mut owned: Vec<(usize, Value)> = Vec::new();
            for (name, below) in names {
                if let Some(keys) = name.strip_prefix("k:").and_then(|keys| serde_json::from_str(keys).ok()) {
                    owned.extend(
                        find_item_index(live, &keys).map(|at| (at, extract_fields(below, &items[at]))),
                    );
                } else if let Some(value) = name.strip_prefix("v:") {
                    let value: Option<Value> = serde_json::from_str(value).ok();
                    owned.extend(
                        items
                            .iter()
                            .enumerate()
                            .filter(|(_, item)| value.as_ref() == Some(item))
                            .map(|(at, item)| (at, item.clone())),
                    );
                }
            }
            owned.sort_by_key(|(at, _)| *at);
            Value::Array(owned.into_iter().map(|(_, item)| item).collect())
        }
        _ => live.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_set_is_left_out() {
        let port = json!({ ".": {}, "f:containerPort": {} });
        let container = json!({
            ".": {},
            "f:name": {},
            "f:image": {},
            "f:args": {},
            "f:ports": { "k:{\"containerPort\":80,\"protocol\":\"TCP\"}": port },
        });
        let fields = json!({
            "f:metadata": { "f:labels": { "f:app": {} }, "f:finalizers": { "v:\"a/b\"": {} } },
            "f:spec": { "f:containers": { "k:{\"name\":\"web\"}": container }, "f:empty": { ".": {} } },
        });
        let entry = |manager: &str, fields: &Value| json!({ "manager": manager, "operation": "Apply", "apiVersion": "v1", "fieldsV1": fields });
        let live = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "web",
                "namespace": "shop",
                "uid": "1",
                "labels": { "app": "web", "other": "x" },
                "finalizers": ["c/d", "a/b"],
                "managedFields": [entry("other", &json!({})), entry("nix8s", &fields)],
            },
            "spec": {
                "containers": [
                    { "name": "sidecar", "image": "x" },
                    { "name": "web", "image": "web:1", "args": ["a", "b"], "ports": [{ "containerPort": 80, "protocol": "TCP" }], "tty": false },
                ],
                "empty": { "theirs": 1 },
            },
            "status": {},
        });
        let applied = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": { "name": "web", "namespace": "shop", "labels": { "app": "web" }, "finalizers": ["a/b"] },
            "spec": {
                "containers": [{ "name": "web", "image": "web:1", "args": ["a", "b"], "ports": [{ "containerPort": 80 }] }],
                "empty": {},
            },
        });
        assert_eq!(extract_applied_fields(&live), Some(applied));
        assert_eq!(
            extract_applied_fields(&json!({ "metadata": { "managedFields": [entry("other", &fields)] } })),
            None
        );
    }
}
