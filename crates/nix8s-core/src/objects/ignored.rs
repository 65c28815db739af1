//! `ignoreFields`: leaves fields to other controllers.

use std::collections::BTreeSet;

use serde_json::Value;

use super::path::PathSegment;
use super::path::format_path;
use super::path::list_parts;

/// Gives the fields at these paths their live values. Leaving the fields out would not be enough, because the API server replaces
/// many lists as a whole, and Helm 3 deletes every field that has left a manifest.
pub fn keep_ignored_fields(wanted: &mut Value, live: &Value, paths: &[String]) {
    if !paths.is_empty() {
        copy_ignored_fields(&mut Vec::new(), wanted, live, paths);
    }
}

fn copy_ignored_fields(path: &mut Vec<PathSegment>, wanted: &mut Value, live: &Value, ignored: &[String]) {
    let parts: BTreeSet<PathSegment> = list_parts(wanted).into_iter().chain(list_parts(live)).collect();
    for part in parts {
        path.push(part.clone());
        let (text, live) = (format_path(path), part.find_in(live));
        if ignored.contains(&text) {
            set_part(wanted, &part, live);
        } else if ignored.iter().any(|other| other.starts_with(&text))
            && let Some(wanted) = part.find_mut_in(wanted)
        {
            copy_ignored_fields(path, wanted, live.unwrap_or(&Value::Null), ignored);
        }
        path.pop();
    }
}

fn set_part(parent: &mut Value, part: &PathSegment, value: Option<&Value>) {
    if let (Some(own), Some(value)) = (part.find_mut_in(parent), value) {
        return own.clone_from(value);
    }
    match (parent, part, value) {
        (Value::Object(map), PathSegment::Key(key), Some(value)) => {
            drop(map.insert(key.clone(), value.clone()));
        }
        (Value::Object(map), PathSegment::Key(key), None) => drop(map.remove(key)),
        (Value::Array(items), PathSegment::Named(_) | PathSegment::Item(_), Some(value)) => {
            items.push(value.clone());
        }
        (Value::Array(items), PathSegment::Named(name), None) => items.retain(|item| item["name"] != *name),
        (Value::Array(items), PathSegment::Item(index), None) => items.truncate(*index),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::list_field_changes;

    #[test]
    fn every_path_that_a_plan_prints_can_be_ignored() {
        let wanted = json!({ "data": { "a.b": 1, "gone": 1 }, "pools": [{ "cidr": 1 }], "env": [{ "name": "a", "value": 1 }, { "name": "b" }] });
        let live = json!({ "data": { "a.b": 2 }, "pools": [{ "cidr": 1, "name": "added" }], "env": [{ "name": "a", "value": 2 }, { "name": "c" }] });
        let list_paths = |wanted: &Value| {
            list_field_changes(&live, wanted, wanted).into_iter().map(|field| field.path).collect::<Vec<_>>()
        };
        let paths = list_paths(&wanted);
        for count in 0..=paths.len() {
            let mut wanted = wanted.clone();
            keep_ignored_fields(&mut wanted, &live, &paths[..count]);
            assert_eq!(list_paths(&wanted), paths[count..]);
        }
    }
}
