//! Parses objects as users and programs write them: YAML documents, JSON, lists of objects.

use serde_json::Value;

use crate::value::syntax::parse::kubernetes::ParseError;
use crate::value::syntax::parse::kubernetes::parse_documents;

/// Parses all objects in a YAML or JSON text.
///
/// # Errors
/// If the text is not valid YAML.
pub fn parse_objects(text: &str) -> Result<Vec<Value>, ParseError> {
    // Concatenated files keep their byte-order marks.
    let documents = parse_documents(&text.replace("\n\u{feff}", "\n"))?;
    let mut objects = Vec::new();
    documents.into_iter().for_each(|document| add_objects(document, &mut objects));
    Ok(objects)
}

/// Appends the object in a document, or the items of a list, to `objects`. An empty document adds nothing.
pub fn add_objects(document: Value, objects: &mut Vec<Value>) {
    match document {
        Value::Null => {}
        Value::Array(items) => items.into_iter().for_each(|item| add_objects(item, objects)),
        Value::Object(mut map)
            if map.get("items").is_some_and(Value::is_array)
                && map.get("kind").and_then(Value::as_str).is_some_and(|kind| kind.ends_with("List")) =>
        {
            let mut items = map.remove("items").unwrap_or_default();
            // The items of a typed list, such as a SecretList, leave out their kind.
            let kind = map["kind"].as_str().and_then(|kind| kind.strip_suffix("List")).unwrap_or_default();
            for item in items.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
                if !kind.is_empty() && !item.contains_key("kind") {
                    item.insert("kind".to_owned(), kind.into());
                    item.extend(
                        map.get("apiVersion").map(|version| ("apiVersion".to_owned(), version.clone())),
                    );
                }
            }
            add_objects(items, objects);
        }
        object => objects.push(object),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn manifests_are_read_as_kubectl_reads_them() {
        let text = "# a comment\n---\nkind: A\nmode: 0644\n---\n---\nkind: List\nitems: [{ kind: B }, { kind: C }]\n";
        let read = parse_objects(text).unwrap();
        assert_eq!(
            read,
            [json!({ "kind": "A", "mode": 420 }), json!({ "kind": "B" }), json!({ "kind": "C" })]
        );
        assert_eq!(parse_objects(r#"{ "kind": "A" }"#).unwrap(), [json!({ "kind": "A" })]);
        assert_eq!(parse_objects("").unwrap(), [Value::Null; 0]);
        assert!(parse_objects("a: [").is_err());
        let twice = "kind: A\nlabels: { app: one, app: two }\n";

        assert_eq!(parse_objects(twice).unwrap(), [json!({ "kind": "A", "labels": { "app": "two" } })]);
    }

    #[test]
    fn large_files_are_read_whole() {
        let text = "---\nkind: A\n".repeat(3000);
        assert_eq!(parse_objects(&text).unwrap().len(), 3000);
    }
}
