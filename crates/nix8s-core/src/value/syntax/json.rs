//! Trees as JSON: for digests, for output and for Nix.

use std::borrow::Cow;
use std::fmt::Write;

use super::tree::Entry;
use super::tree::Tree;
use super::tree::Value;

/// Whether a terminal interprets a character instead of showing it, or shows the characters next to it in another
/// order. Includes line breaks.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Escapes the characters of [`is_control`] in JSON, without changing its value. JSON writers escape only the first 32 control
/// characters. Line breaks between values are kept.
pub fn escape_control_characters(json: &str) -> Cow<'_, str> {
    let is_raw = |c: char| c != '\n' && is_control(c);
    if !json.contains(is_raw) {
        return Cow::Borrowed(json);
    }
    let mut out = String::with_capacity(json.len() + 16);
    for c in json.chars() {
        if is_raw(c) {
            write!(out, "\\u{:04x}", u32::from(c)).expect("writing to a String");
        } else {
            out.push(c);
        }
    }
    Cow::Owned(out)
}

/// Writes a tree with sorted keys, so that equal settings give equal strings.
pub fn write_canonical(tree: &Tree, out: &mut String) {
    match &tree.value {
        Value::Null => out.push_str("null"),
        Value::Bool(truth) => out.push_str(if *truth { "true" } else { "false" }),
        Value::Integer(number) => write!(out, "{number}").expect("writing to a String"),
        // Numbers are written by value: 1.50 becomes 1.5. If a key takes a string, its number was converted to a string earlier.
        Value::Float(number, text) if !number.is_finite() => out.push_str(text),
        Value::Float(number, _) => write!(out, "{number:?}").expect("writing to a String"),
        Value::Text(text) => write!(out, "{text:?}").expect("writing to a String"),
        Value::List(items) => {
            out.push('[');
            for item in items {
                write_canonical(item, out);
                out.push(',');
            }
            out.push(']');
        }
        Value::Map(entries) => {
            let mut sorted: Vec<_> = entries.iter().collect();
            sorted.sort_by(|a, b| a.key.cmp(&b.key));
            out.push('{');
            for entry in sorted {
                write!(out, "{:?}:", entry.key).expect("writing to a String");
                write_canonical(&entry.tree, out);
                out.push(',');
            }
            out.push('}');
        }
    }
}

/// The tree as a JSON value; entries with `null` are left out, because they mean absence.
pub fn convert_without_nulls(tree: &Tree) -> serde_json::Value {
    convert_filtered(tree, |entry| entry.tree.value != Value::Null)
}

/// The tree as a JSON value that keeps `null`, for programs such as Helm, in which `null` removes a default.
pub fn convert_with_nulls(tree: &Tree) -> serde_json::Value {
    convert_filtered(tree, |_| true)
}

fn convert_filtered(tree: &Tree, is_kept: fn(&Entry) -> bool) -> serde_json::Value {
    match &tree.value {
        Value::Null => serde_json::Value::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Integer(number) => (*number).into(),
        Value::Float(number, text) => {
            serde_json::Number::from_f64(*number).map_or_else(|| (**text).into(), serde_json::Value::Number)
        }
        Value::Text(text) => (**text).into(),
        Value::List(items) => items.iter().map(|item| convert_filtered(item, is_kept)).collect(),
        Value::Map(entries) => {
            let kept = entries.iter().filter(|entry| is_kept(entry));
            let below = kept.map(|entry| (entry.key.to_string(), convert_filtered(&entry.tree, is_kept)));
            serde_json::Value::Object(below.collect())
        }
    }
}

/// Merges a value into another: maps key by key, anything else replaces. `null` is kept, because in Helm's values it
/// removes a default of the chart.
pub fn merge_into(into: &mut serde_json::Value, over: serde_json::Value) {
    match (into, over) {
        (serde_json::Value::Object(into), serde_json::Value::Object(over)) => {
            for (key, over) in over {
                merge_into(into.entry(key).or_insert(serde_json::Value::Null), over);
            }
        }
        (into, over) => *into = over,
    }
}
