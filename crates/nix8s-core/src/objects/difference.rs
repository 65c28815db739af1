//! Compares two states of an object, field by field.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Map;
use serde_json::Value;

use super::FieldChange;
use super::PathSegment;
use super::former;
use super::owner;
use super::path::format_path;
use super::path::list_item_names;
use crate::value::redacted::credential::find_credentials;
use crate::value::redacted::credential::replace_ranges;
use crate::value::redacted::word;

/// A field that differs. A map or list that was added or removed as a whole is one difference.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Difference<'v> {
    path: Vec<PathSegment>,
    from: Option<&'v Value>,
    to: Option<&'v Value>,
}

/// Metadata that the API server writes itself.
const SERVER_METADATA: &[&str] =
    &["managedFields", "resourceVersion", "generation", "creationTimestamp", "uid", "selfLink"];

/// The fields that differ, without those that the API server and controllers write.
fn list_differences<'v>(before: &'v Value, after: &'v Value) -> Vec<Difference<'v>> {
    let mut found = Vec::new();
    collect_differences(&mut Vec::new(), Some(before), Some(after), &mut found);
    found.retain(|difference| match difference.path.as_slice() {
        [PathSegment::Key(first), ..] if first == "status" => false,
        [PathSegment::Key(first), PathSegment::Key(second), ..] if first == "metadata" => {
            !SERVER_METADATA.contains(&second.as_str())
        }
        _ => true,
    });
    found
}

fn collect_differences<'v>(
    path: &mut Vec<PathSegment>,
    before: Option<&'v Value>,
    after: Option<&'v Value>,
    found: &mut Vec<Difference<'v>>,
) {
    if before == after {
        return;
    }
    match (before, after) {
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            let keys: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
            for key in keys {
                path.push(PathSegment::Key(key.clone()));
                collect_differences(path, before.get(key), after.get(key), found);
                path.pop();
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            match (list_item_names(before), list_item_names(after)) {
                (Some(old), Some(new)) => {
                    let added = new.iter().filter(|name| !old.contains(name));
                    for name in old.iter().chain(added) {
                        let item = |list: &'v [Value], names: &[&str]| {
                            names.iter().position(|other| other == name).map(|index| &list[index])
                        };
                        path.push(PathSegment::Named((*name).to_owned()));
                        collect_differences(path, item(before, &old), item(after, &new), found);
                        path.pop();
                    }
                }
                _ => {
                    for index in 0..before.len().max(after.len()) {
                        path.push(PathSegment::Item(index));
                        collect_differences(path, before.get(index), after.get(index), found);
                        path.pop();
                    }
                }
            }
        }
        (from, to) => found.push(Difference { path: path.clone(), from, to }),
    }
}

/// The maximum length of a value in output, in characters.
const VALUE_CHARS_MAX: usize = 60;

/// Replaces values that are secrets.
const HIDDEN: &str = "(hidden)";

/// The annotation in which kubectl stores the whole manifest, including the data of Secrets.
const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Lists the fields that change when `wanted` is applied, each with the program that set the field, for display. `after` is the
/// resulting object. For the data of a Secret, only the keys are shown.
pub fn list_field_changes(live: &Value, after: &Value, wanted: &Value) -> Vec<FieldChange> {
    describe_changes(live, after, former::list_leftover_fields(live, wanted))
}

/// Like [`list_field_changes`], for an object of a Helm release. A server-side dry run does not show the fields that Helm 3 removes, so these
/// fields come from the object in the `deployed` revision.
pub fn diff_release_object(
    live: &Value,
    after: &Value,
    wanted: &Value,
    deployed: Option<&Value>,
) -> Vec<FieldChange> {
    let since_deployed = deployed
        .filter(|_| owner::is_client_side_applied(live))
        .map(|deployed| list_differences(deployed, wanted));
    let removed = since_deployed.into_iter().flatten().filter(|field| field.to.is_none());
    let mut changes =
        describe_changes(live, after, removed.filter_map(|field| Some((field.path, field.from?))).collect());
    for change in &mut changes {
        change.by.take_if(|by| by == owner::FieldManager::Helm.as_str());
    }
    changes
}

fn describe_changes(
    live: &Value,
    after: &Value,
    removed: BTreeMap<Vec<PathSegment>, &Value>,
) -> Vec<FieldChange> {
    let mut all: BTreeMap<Vec<PathSegment>, (Option<&Value>, Option<&Value>)> =
        removed.into_iter().map(|(path, from)| (path, (Some(from), None))).collect();
    for Difference { path, from, to } in list_differences(live, after) {
        all.insert(path, (from, to));
    }
    let is_kubectls = |path: &[PathSegment]| {
        path.iter().any(|part| *part == PathSegment::Key(LAST_APPLIED_ANNOTATION.to_owned()))
    };
    all.retain(|path, _| !is_kubectls(path));
    let is_secret = live["kind"] == "Secret" && live["apiVersion"] == "v1";
    let change = |(path, (from, to)): (Vec<PathSegment>, (Option<&Value>, Option<&Value>))| {
        let hides = (is_secret && path.first() != Some(&PathSegment::Key("metadata".to_owned())))
            || path.iter().any(is_secret_name);
        let show = |value: &Value| if hides { HIDDEN.to_owned() } else { format_value(value) };
        FieldChange {
            path: format_path(&path),
            from: from.map(show),
            to: to.map(show),
            by: from.and_then(|_| owner::find_other_manager(live, &path)),
        }
    };
    all.into_iter().map(change).collect()
}

/// Hides the values of fields, and keeps their paths.
pub fn hide_values(fields: &mut [FieldChange]) {
    let values = fields.iter_mut().flat_map(|field| [&mut field.from, &mut field.to]);
    values.flatten().for_each(|value| HIDDEN.clone_into(value));
}

/// Whether a part of the path shows that the value is a secret: `env[DB_PASSWORD]`.
fn is_secret_name(part: &PathSegment) -> bool {
    match part {
        PathSegment::Key(name) | PathSegment::Named(name) => word::is_secret(name),
        PathSegment::Item(_) => false,
    }
}

fn format_value(value: &Value) -> String {
    let text = value.to_string();
    let text = replace_ranges(&text, &find_credentials("", &text), HIDDEN).into_owned();
    if text.chars().count() <= VALUE_CHARS_MAX {
        return text;
    }
    let what = match value {
        Value::Object(map) => return format!("{{{}}}", format_keys(map)),
        Value::Array(items) => return format!("a list of {}", items.len()),
        _ => text,
    };
    what.chars().take(VALUE_CHARS_MAX - 1).chain(['…']).collect()
}

fn format_keys(map: &Map<String, Value>) -> String {
    let all = map.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    if all.chars().count() <= VALUE_CHARS_MAX { all } else { format!("{} keys", map.len()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn describe_differences(before: impl Into<Value>, after: impl Into<Value>) -> Vec<String> {
        let (before, after) = (before.into(), after.into());
        let line = |change: FieldChange| {
            let word = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
            format!("{}: {} > {}", change.path, word(change.from), word(change.to))
        };
        list_field_changes(&before, &after, &after).into_iter().map(line).collect()
    }

    #[test]
    fn items_with_names_are_compared_by_name() {
        let pod = |containers: Value| json!({ "kind": "Pod", "spec": { "containers": containers } });
        let before = pod(json!([{ "name": "web", "image": "a:1" }, { "name": "log", "image": "b" }]));
        let after = pod(json!([{ "name": "log", "image": "b" }, { "name": "web", "image": "a:2" }]));
        assert_eq!(describe_differences(before, after), [r#"spec.containers[web].image: "a:1" > "a:2""#]);
        let list = |items: Value| json!({ "args": items });
        assert_eq!(
            describe_differences(list(json!(["a", "b"])), list(json!(["a"]))),
            [r#"args[1]: "b" > -"#]
        );
    }

    #[test]
    fn fields_of_the_api_server_are_ignored() {
        let object = |version: &str, label: &str| {
            json!({
                "metadata": { "resourceVersion": version, "labels": { "a.b/c": label } },
                "status": { "replicas": version },
            })
        };
        assert_eq!(describe_differences(object("1", "x"), object("2", "x")), [""; 0]);
        assert_eq!(
            describe_differences(object("1", "x"), object("2", "y")),
            [r#"metadata.labels[a.b/c]: "x" > "y""#]
        );
    }

    #[test]
    fn data_of_secrets_is_hidden() {
        let secret = |data: Value, kept: &str| {
            json!({
                "apiVersion": "v1", "kind": "Secret", "data": data,
                "metadata": {
                    "labels": { "app": kept },
                    "annotations": { "kubectl.kubernetes.io/last-applied-configuration": kept },
                },
            })
        };
        let lines = describe_differences(
            secret(json!({ "key": "b25l" }), "1"),
            secret(json!({ "key": "dHdv" }), "2"),
        );
        assert_eq!(lines, ["data.key: (hidden) > (hidden)", r#"metadata.labels.app: "1" > "2""#,]);
        let lines = describe_differences(
            json!({ "apiVersion": "v1", "kind": "Secret" }),
            secret(json!({ "a": "b2s=" }), "1"),
        );
        assert!(lines.iter().all(|line| !line.contains("b2s=")), "{lines:?}");
    }

    #[test]
    fn long_values_are_cut() {
        let lines = describe_differences(json!({ "a": 1 }), json!({ "a": "x".repeat(100) }));
        assert_eq!(lines[0].chars().count(), "a: 1 > ".len() + VALUE_CHARS_MAX);
    }
}
