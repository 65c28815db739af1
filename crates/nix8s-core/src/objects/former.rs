//! Transfers the ownership of fields between field managers. When nix8s adopts an object that another program has installed, nix8s
//! takes over that program's fields, so that fields which are no longer configured are removed.
//!
//! The API server keeps a field as long as the field has an owner. Without the transfer, Helm and kubectl would own their fields
//! forever.

use std::collections::BTreeMap;

use serde_json::Map;
use serde_json::Value;

use super::FIELD_MANAGER;
use super::PathSegment;
use super::owner::FieldManager;

/// Field managers of programs that install objects, and lose their fields when nix8s takes over.
const INSTALLERS: &[&str] = &["helm", "kubectl", "kubectl-client-side-apply", "kubectl-create"];

pub(super) fn is_installer_entry(entry: &Value) -> bool {
    entry["manager"].as_str().is_some_and(|name| INSTALLERS.contains(&name)) && entry["subresource"].is_null()
}

/// Returns an object's `metadata.managedFields` after nix8s has taken over the fields of the program that installed the object.
/// Returns `None` if no such program owns any fields.
pub fn transfer_to_nix8s(live: &Value) -> Option<Vec<Value>> {
    transfer_fields(live, is_installer_entry, FIELD_MANAGER, "Apply")
}

/// The owners of an object's fields after a Helm release has taken the object over from nix8s.
pub fn transfer_to_helm(live: &Value) -> Option<Vec<Value>> {
    transfer_fields(live, |entry| entry["manager"] == FIELD_MANAGER, FieldManager::Helm.as_str(), "Apply")
}

/// The owners of an object's fields after a handover. Flux and Argo CD take over the fields of the manager
/// `kubectl-client-side-apply`, whereas they could never remove a field that nix8s still owns.
pub fn transfer_to_kubectl(live: &Value) -> Option<Vec<Value>> {
    transfer_fields(live, |entry| entry["manager"] == FIELD_MANAGER, "kubectl-client-side-apply", "Update")
}

fn transfer_fields(
    live: &Value,
    is_former: fn(&Value) -> bool,
    manager: &str,
    operation: &str,
) -> Option<Vec<Value>> {
    let entries = live["metadata"]["managedFields"].as_array()?;
    let mut all: Vec<Value> = entries.iter().filter(|entry| !is_former(entry)).cloned().collect();
    let version = &entries.iter().find(|entry| is_former(entry))?["apiVersion"];
    let is_managed = |entry: &&mut Value| entry["manager"] == manager && entry["operation"] == operation;
    let mut fields = Value::Object(Map::new());
    for entry in entries.iter().filter(|entry| is_former(entry) && entry["apiVersion"] == *version) {
        merge_field_sets(&mut fields, &entry["fieldsV1"]);
    }
    if let Some(managed) = all.iter_mut().find(is_managed) {
        merge_field_sets(&mut managed["fieldsV1"], &fields);
        return Some(all);
    }
    let mut managed = entries.iter().find(|entry| is_former(entry))?.clone();
    managed["manager"] = manager.into();
    managed["operation"] = operation.into();
    managed["fieldsV1"] = fields;
    all.push(managed);
    Some(all)
}

fn merge_field_sets(into: &mut Value, other: &Value) {
    if let (Value::Object(into), Value::Object(other)) = (into, other) {
        for (key, below) in other {
            merge_field_sets(into.entry(key).or_insert_with(|| Value::Object(Map::new())), below);
        }
    }
}

/// Fields that the previous owner of an object set and that are not configured: they are removed when nix8s takes over.
pub fn list_leftover_fields<'v>(live: &'v Value, wanted: &Value) -> BTreeMap<Vec<PathSegment>, &'v Value> {
    let mut found = BTreeMap::new();
    let entries = live["metadata"]["managedFields"].as_array().into_iter().flatten();
    for entry in entries.filter(|entry| is_installer_entry(entry)) {
        collect_leftover_fields(&mut Vec::new(), &entry["fieldsV1"], live, wanted, &mut found);
    }
    found
}

fn collect_leftover_fields<'v>(
    path: &mut Vec<PathSegment>,
    fields: &Value,
    live: &'v Value,
    wanted: &Value,
    found: &mut BTreeMap<Vec<PathSegment>, &'v Value>,
) {
    for (key, below) in fields.as_object().into_iter().flatten() {
        let (part, there, new) = if let Some(name) = key.strip_prefix("f:") {
            (PathSegment::Key(name.to_owned()), live.get(name), wanted.get(name))
        } else if let Some(keys) = key.strip_prefix("k:").and_then(|keys| serde_json::from_str(keys).ok()) {
            let Some(index) = find_item_index(live, &keys) else { continue };
            let name = keys.get("name").and_then(Value::as_str);
            let part = name.map_or(PathSegment::Item(index), |name| PathSegment::Named(name.to_owned()));
            (part, live.get(index), find_item_index(wanted, &keys).and_then(|index| wanted.get(index)))
        } else {
            continue;
        };
        let Some(there) = there else { continue };
        path.push(part);
        match new {
            None => drop(found.insert(path.clone(), there)),
            Some(new) => collect_leftover_fields(path, below, there, new, found),
        }
        path.pop();
    }
}

/// The index of the list item with these keys. A key that an item lacks has its default value, so it matches.
pub(super) fn find_item_index(list: &Value, keys: &Map<String, Value>) -> Option<usize> {
    let is_it = |item: &Value| keys.iter().all(|(key, value)| item.get(key).is_none_or(|own| own == value));
    list.as_array()?.iter().position(is_it)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn installed() -> Value {
        let container =
            json!({ ".": {}, "f:image": {}, "f:env": { "k:{\"name\":\"OLD\"}": { "f:value": {} } } });
        let fields = json!({ "f:spec": { "f:containers": { "k:{\"name\":\"web\"}": container } } });
        let env = json!([{ "name": "OLD", "value": "1" }]);
        json!({
            "metadata": { "managedFields": [
                { "manager": "helm", "operation": "Update", "apiVersion": "v1", "fieldsV1": fields },
                { "manager": "helm", "operation": "Update", "apiVersion": "v1", "subresource": "status", "fieldsV1": {} },
                { "manager": "kubelet", "operation": "Update", "apiVersion": "v1", "fieldsV1": {} },
            ] },
            "spec": { "containers": [{ "name": "web", "image": "a", "env": env }] },
        })
    }

    #[test]
    fn nix8s_takes_over_the_fields_of_an_installer() {
        let all = transfer_to_nix8s(&installed()).unwrap();
        let managers: Vec<&Value> = all.iter().map(|entry| &entry["manager"]).collect();
        assert_eq!(managers, ["helm", "kubelet", "nix8s"]);
        assert_eq!(all[2]["operation"], "Apply");
        assert_eq!(all[2]["fieldsV1"], installed()["metadata"]["managedFields"][0]["fieldsV1"]);
        let mut after = installed();
        after["metadata"]["managedFields"] = Value::Array(all);
        assert_eq!(transfer_to_nix8s(&after), None);
    }

    #[test]
    fn fields_that_are_no_longer_configured_are_found() {
        let wanted = json!({ "spec": { "containers": [{ "name": "web", "image": "b", "env": [] }] } });
        let key = |text: &str| PathSegment::Key(text.to_owned());
        let named = |text: &str| PathSegment::Named(text.to_owned());
        let live = installed();
        let paths: Vec<Vec<PathSegment>> = list_leftover_fields(&live, &wanted).into_keys().collect();
        assert_eq!(paths, [vec![key("spec"), key("containers"), named("web"), key("env"), named("OLD")]]);
        assert!(list_leftover_fields(&live, &live).is_empty());
    }
}
