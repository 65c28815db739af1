//! The JSON Schema for editors. It has the rules for single values, but no rules that involve several keys.

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::DOCUMENT;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;

/// Builds the JSON Schema (draft 2020-12) of a configuration.
pub fn build_json_schema() -> Value {
    let mut all = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "A configuration of nix8s",
    });
    if let (Value::Object(all), Value::Object(document)) =
        (&mut all, build_kind_schema(&DOCUMENT, Descriptions::Given))
    {
        all.extend(document);
    }
    all
}

/// Whether keys get descriptions. Keys below a deprecated key get none, because they are described below the current key.
#[derive(Clone, Copy)]
enum Descriptions {
    Given,
    LeftOut,
}

/// Builds the schema of a kind of value. `null` is valid for every key, because it removes a setting of the template.
fn build_kind_schema(kind: &Kind, sentences: Descriptions) -> Value {
    match kind {
        Kind::Any => json!({}),
        Kind::AnyMap => json!({ "type": ["object", "null"] }),
        Kind::Flag => json!({ "type": ["boolean", "null"] }),
        Kind::Int(least, most) => json!({ "type": ["integer", "null"], "minimum": least, "maximum": most }),
        Kind::Number(least, most) => {
            let mut number = json!({ "type": ["number", "null"] });
            for (key, bound) in [("minimum", least), ("maximum", most)] {
                if bound.abs() < f64::MAX {
                    number[key] = json!(bound);
                }
            }
            number
        }
        // A version such as 1.34 is accepted as a string even without quotes.
        Kind::Text(form) => json!({ "type": ["string", "number", "null"], "description": form.what }),
        Kind::Words(words, older) => build_enum_schema(words, older),
        Kind::List(item) => {
            json!({ "type": ["array", "null"], "items": without_null(build_kind_schema(item, sentences)) })
        }
        Kind::Table(tables) => build_table_schema(tables, sentences),
        Kind::Named(name, below) => json!({
            "type": ["object", "null"],
            "description": format!("by name: {}", name.what),
            "patternProperties": { "^x-": true },
            "additionalProperties": build_kind_schema(below, sentences),
        }),
        Kind::Either(kinds) => {
            let mut all: Vec<Value> = kinds.iter().map(|kind| build_kind_schema(kind, sentences)).collect();
            // With a bounded number as an alternative, an unquoted number is not accepted as a string.
            if kinds.iter().any(|kind| matches!(kind, Kind::Int(..))) {
                let types = all.iter_mut().filter_map(|kind| kind["type"].as_array_mut());
                types.for_each(|types| types.retain(|kind| *kind != "number"));
            }
            json!({ "anyOf": all })
        }
    }
}

fn build_enum_schema(words: &[&str], older: &[&str]) -> Value {
    let word = |word: &&str| match *word {
        "true" => json!(true),
        "false" => json!(false),
        word => json!(word),
    };
    let all: Vec<Value> = words.iter().chain(older).map(word).chain([Value::Null]).collect();
    json!({ "enum": all })
}

/// Removes `null`, which is not valid as an item of a list.
fn without_null(mut schema: Value) -> Value {
    if let Some(kinds) = schema.get_mut("type").and_then(Value::as_array_mut) {
        kinds.retain(|kind| *kind != "null");
    }
    if let Some(words) = schema.get_mut("enum").and_then(Value::as_array_mut) {
        words.retain(|word| !word.is_null());
    }
    if let Some(kinds) = schema.get_mut("anyOf").and_then(Value::as_array_mut) {
        kinds.iter_mut().for_each(|kind| *kind = without_null(kind.take()));
    }
    schema
}

fn build_table_schema(tables: &[&[Key]], sentences: Descriptions) -> Value {
    let keys = tables.iter().flat_map(|table| table.iter());
    let one = |key: &Key| (key.name.to_owned(), build_key_schema(key, sentences));
    let properties: Map<String, Value> = keys.map(one).collect();
    json!({
        "type": ["object", "null"],
        "properties": properties,
        "patternProperties": { "^x-": true },
        "additionalProperties": false,
    })
}

/// The schema of a key: description, format, default and status.
fn build_key_schema(key: &Key, sentences: Descriptions) -> Value {
    let configured = if matches!(key.note, KeyStatus::Older(_)) { Descriptions::LeftOut } else { sentences };
    let mut schema = build_kind_schema(&key.kind, configured);
    let mut sentences: Vec<String> = match configured {
        Descriptions::Given => vec![key.about.to_owned()],
        Descriptions::LeftOut => Vec::new(),
    };
    if let Some(form) = schema["description"].as_str() {
        sentences.push(format!("Written as {form}."));
    }
    if let Some(default) = key.default_value() {
        schema["default"] = default;
    }
    match key.note {
        KeyStatus::Now => {}
        KeyStatus::Older(now) => {
            schema["deprecated"] = true.into();
            sentences.push(match now {
                Some(now) => format!("An older spelling, replaced by {now}."),
                None => format!("The key has no effect: {}.", key.about),
            });
        }
        KeyStatus::Secret => {
            schema["writeOnly"] = true.into();
            sentences
                .push("This value is a secret: store it in the encrypted secrets file instead.".to_owned());
        }
    }
    if !sentences.is_empty() {
        schema["description"] = sentences.join(" ").into();
    }
    schema
}
