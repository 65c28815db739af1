//! Gives inline chart values and manifests the meaning that the same YAML has in a file for Helm or kubectl. The rest of the
//! configuration stays YAML 1.2, in which `no` and `0400` are strings.

use std::collections::BTreeMap;

use crate::value::syntax::parse::kubernetes::resolve_scalar;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

const PATHS: [&[&str]; 3] = [
    &["clusters", "*", "helm", "charts", "*", "values"],
    &["clusters", "*", "manifests", "resources", "*", "content"],
    &["clusters", "*", "cozystack", "values"],
];

/// Parses the `ambiguous` scalars in chart values and manifests again, as Helm and kubectl would.
pub fn reinterpret_objects(document: &mut Tree, ambiguous: &BTreeMap<Span, String>) {
    for path in PATHS {
        reinterpret_below(document, path, ambiguous);
    }
}

fn reinterpret_below(tree: &mut Tree, path: &[&str], ambiguous: &BTreeMap<Span, String>) {
    match (&mut tree.value, path) {
        (Value::Map(entries), [key, rest @ ..]) => {
            let selected = entries.iter_mut().filter(|entry| ["*", &*entry.key].contains(key));
            selected.for_each(|entry| reinterpret_below(&mut entry.tree, rest, ambiguous));
        }
        (Value::Map(entries), []) => *entries = reinterpret_entries(std::mem::take(entries), ambiguous),
        (Value::List(items), []) => items.iter_mut().for_each(|item| reinterpret_below(item, &[], ambiguous)),
        (scalar @ (Value::Text(_) | Value::Integer(_) | Value::Float(..)), []) => {
            let Some(json) = ambiguous.get(&tree.span).and_then(|text| resolve_scalar(text)) else { return };
            let float = || Value::Float(json.as_f64().unwrap_or_default(), json.to_string().into());
            *scalar =
                json.as_bool().map(Value::Bool).or(json.as_i64().map(Value::Integer)).unwrap_or_else(float);
        }
        _ => {}
    }
}

fn reinterpret_entries(entries: Vec<Entry>, ambiguous: &BTreeMap<Span, String>) -> Vec<Entry> {
    let mut by_key = BTreeMap::new();
    for mut entry in entries {
        reinterpret_below(&mut entry.tree, &[], ambiguous);
        let is_unquoted = ambiguous.contains_key(&entry.key_span);
        if is_unquoted && &*entry.key == "<<" && matches!(entry.tree.value, Value::Map(_) | Value::List(_)) {
            let merged = entry.tree.items().iter().rev().chain([&entry.tree]).flat_map(Tree::entries);
            by_key.extend(merged.map(|entry| (entry.key.to_string(), entry.clone())));
            continue;
        }
        if let Some(key) = resolve_scalar(&entry.key).filter(|_| is_unquoted) {
            entry.key = key.to_string().into();
        }
        by_key.insert(entry.key.to_string(), entry);
    }
    by_key.into_values().collect()
}
