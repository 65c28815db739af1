//! The path to a field of an object.

use std::collections::BTreeSet;

use serde_json::Value;

/// A part of the path to a field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathSegment {
    /// A key of a map.
    Key(String),
    /// The item with this name in a list.
    Named(String),
    /// The item at this index, in a list whose items have no unique names.
    Item(usize),
}

/// The names of a list's items, if every item has a unique name.
pub fn list_item_names(list: &[Value]) -> Option<Vec<&str>> {
    let names: Option<Vec<&str>> = list.iter().map(|item| item.get("name")?.as_str()).collect();
    names.filter(|names| names.iter().collect::<BTreeSet<_>>().len() == names.len())
}

/// The keys of a map, or the items of a list.
pub fn list_parts(value: &Value) -> Vec<PathSegment> {
    match value {
        Value::Object(map) => map.keys().cloned().map(PathSegment::Key).collect(),
        Value::Array(items) => match list_item_names(items) {
            Some(names) => names.into_iter().map(|name| PathSegment::Named(name.to_owned())).collect(),
            None => (0..items.len()).map(PathSegment::Item).collect(),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

impl PathSegment {
    /// The value of this part in a map or list.
    pub fn find_in<'v>(&self, parent: &'v Value) -> Option<&'v Value> {
        match self {
            Self::Key(key) => parent.get(key),
            Self::Named(name) => parent.as_array()?.iter().find(|item| item["name"] == *name),
            Self::Item(index) => parent.get(index),
        }
    }

    /// Like [`Self::find_in`], for changing the value.
    pub fn find_mut_in<'v>(&self, parent: &'v mut Value) -> Option<&'v mut Value> {
        match self {
            Self::Key(key) => parent.get_mut(key),
            Self::Named(name) => parent.as_array_mut()?.iter_mut().find(|item| item["name"] == *name),
            Self::Item(index) => parent.get_mut(index),
        }
    }
}

/// Formats a path: `spec.template.spec.containers[web].image`.
pub fn format_path(path: &[PathSegment]) -> String {
    let mut text = String::new();
    for part in path {
        match part {
            PathSegment::Key(key) if key.contains(['.', '/', '[']) => text.push_str(&format!("[{key}]")),
            PathSegment::Key(key) if text.is_empty() => text.push_str(key),
            PathSegment::Key(key) => text.push_str(&format!(".{key}")),
            PathSegment::Named(name) => text.push_str(&format!("[{name}]")),
            PathSegment::Item(index) => text.push_str(&format!("[{index}]")),
        }
    }
    text
}
