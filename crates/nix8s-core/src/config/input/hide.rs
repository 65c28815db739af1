//! Redacts secrets in free-form settings: the data of Secrets in manifests, and passwords in the values of charts.

use serde_json::Value;

use crate::value::redacted::MARK;
use crate::value::redacted::credential::find_credentials;
use crate::value::redacted::credential::name_value;
use crate::value::redacted::credential::replace_ranges;
use crate::value::redacted::word::is_credential;
use crate::value::redacted::word::is_secret;
use crate::value::syntax::report::Path;

/// Redacts the secrets in a resolved cluster's manifests and chart values, before the cluster is printed.
pub fn redact_cluster(cluster: &mut Value) {
    let below = |value: &mut Value, path: &str, key: &str, hide: fn(&mut Value)| {
        let all = value.pointer_mut(path).and_then(Value::as_object_mut);
        all.into_iter().flatten().filter_map(|(_, item)| item.get_mut(key)).for_each(hide);
    };
    below(cluster, "/manifests/resources", "content", redact_secret_objects);
    below(cluster, "/helm/charts", "values", |value| {
        redact_secret_objects(value);
        redact_secret_values(value);
    });
    cluster.pointer_mut("/cozystack/values").into_iter().for_each(redact_secret_values);
}

/// Replaces every credential in any part of a document, and returns the paths of the changed values.
pub fn replace_credentials(document: &mut Value, replacement: &str) -> Vec<String> {
    let mut paths = Vec::new();
    replace_credentials_below(document, "", &Path::Root, replacement, &mut paths);
    paths
}

fn replace_credentials_below(
    value: &mut Value,
    name: &str,
    path: &Path<'_>,
    replacement: &str,
    paths: &mut Vec<String>,
) {
    let is_secret_as_a_whole = match &*value {
        Value::Number(_) => is_credential(name),
        Value::String(text) => text
            .split("kind")
            .skip(1)
            .any(|rest| rest.trim_start_matches([':', ' ', '"', '\'']).starts_with("Secret")),
        _ => false,
    };
    if is_secret_as_a_whole {
        *value = replacement.into();
        return paths.push(path.to_string());
    }
    match value {
        Value::String(text) => {
            let found = find_credentials(name, text);
            if !found.is_empty() {
                *text = replace_ranges(text, &found, replacement).into_owned();
                paths.push(path.to_string());
            }
        }
        Value::Array(items) => {
            // In a list of arguments, a flag serves as the name of the next item.
            let mut flag = None;
            for (index, item) in items.iter_mut().enumerate() {
                let next = item.as_str().filter(|text| text.starts_with("--")).map(str::to_owned);
                replace_credentials_below(
                    item,
                    flag.as_deref().filter(|_| next.is_none()).unwrap_or(name),
                    &path.item(index),
                    replacement,
                    paths,
                );
                flag = next;
            }
        }
        Value::Object(entries) => {
            let variable = entries.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            let is_secret = entries.get("kind").is_some_and(|kind| kind == "Secret");
            for (key, value) in entries {
                let name = match key.as_str() {
                    _ if name == SECRET_DATA => SECRET_DATA,
                    "data" | "stringData" if is_secret => SECRET_DATA,
                    "value" => &variable,
                    other => name_value(name, other),
                };
                replace_credentials_below(value, name, &path.key(key), replacement, paths);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The name under which all data of a Secret counts as credentials.
const SECRET_DATA: &str = "data of a Secret: credentials";

/// Redacts the data of Secrets at any depth: in lists of objects, in a `List`, or among the values of a chart.
fn redact_secret_objects(content: &mut Value) {
    match content {
        Value::Array(items) => items.iter_mut().for_each(redact_secret_objects),
        Value::String(text) if text.contains("kind") && text.contains("Secret") => *text = MARK.to_owned(),
        Value::Object(object) if object.get("kind").is_some_and(|kind| kind == "Secret") => {
            for key in ["data", "stringData"] {
                object.get_mut(key).into_iter().for_each(redact_all);
            }
        }
        Value::Object(object) => object.values_mut().for_each(redact_secret_objects),
        _ => {}
    }
}

fn redact_secret_values(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact_secret_values),
        Value::Object(map) => {
            for (key, value) in map {
                if is_secret(key) { redact_all(value) } else { redact_secret_values(value) }
            }
        }
        _ => {}
    }
}

/// Redacts all values and keeps their keys.
fn redact_all(value: &mut Value) {
    match value {
        Value::Object(map) => map.values_mut().for_each(redact_all),
        Value::Array(items) => items.iter_mut().for_each(redact_all),
        Value::Null | Value::Bool(_) => {}
        Value::Number(_) | Value::String(_) => *value = MARK.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_are_shown_and_secrets_are_not() {
        let secret = |data: &str| json!({ "kind": "Secret", "metadata": { "name": "a" }, "stringData": { "key": data } });
        let mut cluster = json!({
            "manifests": { "resources": {
                "a": { "content": [secret("hunter2"), { "kind": "ConfigMap", "data": { "b": "c" } }] },
                "b": { "content": "kind: Secret\nstringData: { a: hunter2 }" },
                "c": { "file": "./a.yaml" },
                "d": { "content": { "kind": "List", "items": [secret("hunter2")] } },
            } },
            "helm": { "charts": { "d": { "values": { "auth": { "adminPassword": "hunter2", "enabled": true }, "size": 1 } },
                "e": { "values": { "extraObjects": [secret("hunter2"), "kind: Secret\nstringData: { a: hunter2 }"] } },
            } },
        });
        redact_cluster(&mut cluster);
        assert_eq!(cluster.pointer("/manifests/resources/a/content/0"), Some(&secret(MARK)));
        assert_eq!(cluster.pointer("/manifests/resources/a/content/1/data/b"), Some(&json!("c")));
        assert_eq!(cluster.pointer("/helm/charts/d/values/size"), Some(&json!(1)));
        assert!(!cluster.to_string().contains("hunter2"), "{cluster}");
    }

    #[test]
    fn webhooks_numbers_private_keys_and_secrets_in_text_are_credentials() {
        let key = "-----BEGIN EC PRIVATE KEY-----\n4711\n-----END EC PRIVATE KEY-----\n";
        let mut cluster = serde_json::json!({ "notify": { "url": "https://chat.example.com/4711" }, "content": "kind: Secret\nstringData: { uri: a4711 }", "values": { "password": 4711, "tls": { "key": key }, "port": 80 } });
        assert_eq!(
            replace_credentials(&mut cluster, "X"),
            ["content", "notify.url", "values.password", "values.tls.key"]
        );
        assert!(!cluster.to_string().contains("4711"), "{cluster}");
    }
}
