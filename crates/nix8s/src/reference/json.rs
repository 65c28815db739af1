//! The JSON Schema of `-o json`, and the page that names the definition for each command.

use std::collections::BTreeMap;

use schemars::generate::SchemaSettings;
use serde_json::Value;
use serde_json::json;

use crate::json::add_documents;

/// Builds the schema. Its key `x-commands` has the names of the definitions that each command prints.
pub fn build_schema() -> Value {
    let mut generator = SchemaSettings::draft2020_12().for_serialize().into_generator();
    let (mut commands, mut documents) = (BTreeMap::<&str, Vec<String>>::new(), BTreeMap::new());
    for (command, reference) in add_documents(&mut generator) {
        let path = reference.get("$ref").and_then(Value::as_str).expect("a document is a named type");
        let name = path.trim_start_matches("#/$defs/").to_owned();
        commands.entry(command).or_default().push(name.clone());
        documents.insert(name, reference);
    }
    json!({
        "$schema": generator.settings().meta_schema,
        "title": "The output of nix8s with -o json",
        "anyOf": documents.into_values().collect::<Vec<_>>(),
        "x-commands": commands,
        "$defs": generator.take_definitions(true),
    })
}

/// Renders the reference page.
pub fn render_page(schema: &Value) -> String {
    let mut page = include_str!("json.txt").to_owned();
    let mut commands = BTreeMap::<&str, Vec<String>>::new();
    for (command, names) in schema["x-commands"].as_object().into_iter().flatten() {
        for name in names.as_array().into_iter().flatten().filter_map(Value::as_str) {
            commands.entry(name).or_default().push(format!("`{command}`"));
        }
    }
    for (name, commands) in commands {
        let description =
            super::escape_table_cell(schema["$defs"][name]["description"].as_str().unwrap_or_default());
        page.push_str(&format!("| {} | `{name}` | {description} |\n", commands.join(", ")));
    }
    page
}

/// schemars numbers types that have the same name, and a new type could change those numbers.
#[test]
fn no_two_types_in_the_schema_have_the_same_name() {
    let schema = build_schema();
    let numbered: Vec<_> =
        schema["$defs"].as_object().unwrap().keys().filter(|name| name.ends_with('2')).collect();
    assert!(numbered.is_empty(), "add #[schemars(rename)] to {numbered:?}");
}
