//! Normalises rendered objects for applying: sets their namespaces, and removes server-written fields.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use nix8s_core::objects::annotate_empty_object;
use nix8s_core::objects::find_unquoted_value;
use nix8s_core::objects::list_defined_kinds;
use nix8s_core::tool::objects::PrintedSet;
use serde_json::Map;
use serde_json::Value;

use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The kinds that configured CRDs define, with their scopes.
pub type DefinedKinds = BTreeMap<ObjectKind, Scope>;

/// Reads the CRDs among these objects.
pub fn collect_defined_kinds<'o>(objects: impl Iterator<Item = &'o Value>) -> DefinedKinds {
    let list_kinds = |object: &Value| {
        let scope = if object["spec"]["scope"] == "Cluster" { Scope::Cluster } else { Scope::Namespaced };
        ObjectId::from_object(object)
            .map(|id| list_defined_kinds(&id, object))
            .unwrap_or_default()
            .into_iter()
            .map(move |kind| (kind, scope))
    };
    objects.flat_map(list_kinds).collect()
}

/// Returns the name of a Namespace that has no other settings, as `createNamespace` adds it. Several sets may share such a
/// Namespace.
pub fn as_bare_namespace(object: &Value) -> Option<&str> {
    let is_bare = object["kind"] == "Namespace"
        && object.as_object().is_some_and(|object| object.len() == 3)
        && object["metadata"].as_object().is_some_and(|metadata| metadata.len() == 1);
    object["metadata"]["name"].as_str().filter(|_| is_bare)
}

/// Reads a live object. An object of a kind that is not served counts as absent.
pub async fn read_object(world: &World, id: &ObjectId) -> Result<Option<Value>, KubeError> {
    match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(id)).await {
        Err(KubeError::NotFound { .. }) => Ok(None),
        live => live,
    }
}

/// Adds the namespaces to the objects of a set. An object of an unknown kind is left out.
pub async fn normalise_set(
    world: &World,
    set: &PrintedSet,
    settings: &ObjectSet,
    defined: &DefinedKinds,
) -> Result<WantedSet, KubeError> {
    let mut placed = WantedSet {
        name: settings.name.clone(),
        problems: set.error.iter().cloned().collect(),
        ..WantedSet::default()
    };
    for (index, object) in set.objects.iter().enumerate() {
        let Ok(ObjectId { kind, .. }) =
            ObjectId::from_object(object).map_err(|why| placed.problems.push(why.to_string()))
        else {
            continue;
        };
        let served = match placed.unserved.contains(&kind) {
            true => None,
            false => {
                match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().find_scope(&kind)).await
                {
                    // The aggregated API server for this kind is unavailable.
                    Err(KubeError::Refused { .. }) => None,
                    served => served?,
                }
            }
        };
        placed.unserved.extend(served.is_none().then(|| kind.clone()));
        let Some(scope) = served.or_else(|| defined.get(&kind).copied()) else { continue };
        placed.problems.extend(find_unquoted_value(object));
        let object = normalise_object(object.clone(), scope, settings.namespace.as_deref());
        let id = ObjectId::from_object(&object).expect("it had a kind and a name before");
        let generated = set.generated.get(&index).into_iter().flatten();
        let mut wanted = WantedObject {
            // The API server moves values from `stringData` to `data`.
            generated: generated.map(|at| at.replacen("/stringData/", "/data/", 1)).collect(),
            was_encrypted: set.encrypted.contains(&index),
            ignored: settings.list_ignored_paths(&id.kind.kind, &id.name),
            is_in_release: false,
            digest: String::new(),
            id,
            object,
        };
        wanted.update_digest();
        placed.objects.push(wanted);
    }
    Ok(placed)
}

/// The object as it is applied: with its namespace, and without the fields that only an API server writes.
fn normalise_object(mut object: Value, scope: Scope, namespace: Option<&str>) -> Value {
    const OF_THE_SERVER: &[&str] =
        &["creationTimestamp", "managedFields", "resourceVersion", "uid", "generation", "selfLink"];
    if let Some(map) = object.as_object_mut() {
        map.remove("status");
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.retain(|key, _| !OF_THE_SERVER.contains(&key.as_str()));
        let is_in_one = metadata.get("namespace").and_then(Value::as_str).is_some_and(|n| !n.is_empty());
        match scope {
            Scope::Cluster => drop(metadata.remove("namespace")),
            Scope::Namespaced if is_in_one => {}
            Scope::Namespaced => {
                metadata.insert("namespace".to_owned(), namespace.unwrap_or("default").into());
            }
        }
    }

    if object["kind"] == "Secret" && object["apiVersion"] == "v1" {
        encode_string_data(&mut object);
    }
    annotate_empty_object(&mut object);
    object
}

/// Moves the `stringData` of a Secret to its `data`, as the API server does: only keys that were applied in
/// `data` can be removed again.
fn encode_string_data(secret: &mut Value) {
    let Some(Value::Object(texts)) = secret.as_object_mut().and_then(|map| map.remove("stringData")) else {
        return;
    };
    if !secret["data"].is_object() {
        secret["data"] = Value::Object(Map::new());
    }
    for (key, value) in texts {
        let text = value.as_str().unwrap_or_default();
        secret["data"][key] = STANDARD.encode(text).into();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_of_secrets_are_strings() {
        let secret = |value: Value| json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" }, "stringData": { "pin": value } });
        assert_eq!(
            find_unquoted_value(&secret(83.into())).unwrap(),
            "Secret a: stringData.pin is not a string: put its value in quotes"
        );
        assert_eq!(find_unquoted_value(&secret(Value::Null)), None);
        assert_eq!(normalise_object(secret(Value::Null), Scope::Namespaced, None)["data"]["pin"], "");
    }
}
