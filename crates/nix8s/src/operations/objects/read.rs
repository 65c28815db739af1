//! Parses objects as users and programs write them: YAML documents, JSON, lists of objects.

use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

/// Every object in a string.
///
/// # Errors
/// When it is not valid YAML.
pub fn parse_objects(text: &str) -> Result<Vec<Value>, String> {
    parse_documents(text, DuplicateKeyPolicy::Error)
}

/// Every object in what a program rendered: of a key that is there twice, the last one counts.
///
/// # Errors
/// When it is not valid YAML.
pub fn parse_rendered_objects(text: &str) -> Result<Vec<Value>, String> {
    parse_documents(text, DuplicateKeyPolicy::LastWins)
}

fn parse_documents(text: &str, duplicate_keys: DuplicateKeyPolicy) -> Result<Vec<Value>, String> {
    // As in kubectl: `defaultMode: 0644` is octal. There is no size budget, because charts have thousands of objects,
    // and the files are the user's own.
    let options =
        serde_saphyr::options! { legacy_octal_numbers: true, budget: None, duplicate_keys: duplicate_keys };
    let documents: Vec<Value> = serde_saphyr::from_multiple_with_options(text, options)
        .map_err(|why| take_first_line(&why.to_string()))?;
    let mut objects = Vec::new();
    documents.into_iter().for_each(|document| add_objects(document, &mut objects));
    Ok(objects)
}

/// Adds an object, or the objects of a list; an empty document is none.
pub fn add_objects(document: Value, objects: &mut Vec<Value>) {
    match document {
        Value::Null => {}
        Value::Array(items) => items.into_iter().for_each(|item| add_objects(item, objects)),
        Value::Object(mut map)
            if map.get("items").is_some_and(Value::is_array)
                && map.get("kind").and_then(Value::as_str).is_some_and(|kind| kind.ends_with("List")) =>
        {
            add_objects(map.remove("items").unwrap_or_default(), objects);
        }
        object => objects.push(object),
    }
}

fn take_first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().trim().to_owned()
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
        assert!(parse_objects(twice).is_err());
        assert_eq!(
            parse_rendered_objects(twice).unwrap(),
            [json!({ "kind": "A", "labels": { "app": "two" } })]
        );
    }

    #[test]
    fn large_files_are_read_whole() {
        let text = "---\nkind: A\n".repeat(3000);
        assert_eq!(parse_objects(&text).unwrap().len(), 3000);
    }
}
