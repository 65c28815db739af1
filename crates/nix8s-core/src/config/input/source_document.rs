//! The document as written, merged from all sources, with current keys and without secrets.

use serde_json::Map;
use serde_json::Value as Json;

use super::schema::DOCUMENT;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::value::redacted::reference::has_reference;
use crate::value::syntax::report::Path;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// A document to write into a file.
#[derive(Debug, Clone)]
pub struct WrittenDocument {
    /// The document. `null` is kept, because it removes a setting of the template.
    pub document: Json,
    /// The paths of the secrets that were left out.
    pub secrets: Vec<String>,
}

/// Converts a checked document to the form that is written to a file, without secrets.
pub fn build_written_document(document: &Tree) -> WrittenDocument {
    let mut secrets = Vec::new();
    let document = convert_to_json(document, Some(&DOCUMENT), &Path::Root, &mut secrets);
    WrittenDocument { document, secrets }
}

fn convert_to_json(tree: &Tree, kind: Option<&Kind>, path: &Path<'_>, secrets: &mut Vec<String>) -> Json {
    match &tree.value {
        Value::Null => Json::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Integer(number) => (*number).into(),
        // Numbers have already been converted wherever the schema expects a string. The rest are real numbers, in any notation.
        Value::Float(number, text) => {
            serde_json::Number::from_f64(*number).map_or_else(|| (**text).into(), Json::Number)
        }
        Value::Text(text) => (**text).into(),
        Value::List(items) => {
            let kind = kind.and_then(Kind::find_item_kind);
            let one = |(index, item)| convert_to_json(item, kind, &path.item(index), secrets);
            Json::Array(items.iter().enumerate().map(one).collect())
        }
        Value::Map(entries) => {
            let mut map = Map::new();
            for entry in entries {
                let path = path.key(&entry.key);
                if kind.is_some_and(|kind| is_secret(kind, &entry.key))
                    && entry.tree.value != Value::Null
                    && !refers_to_secret(tree)
                {
                    secrets.push(path.to_string());
                    continue;
                }
                let below = kind.and_then(|kind| kind.find_value_kind(&entry.key));
                map.insert(entry.key.to_string(), convert_to_json(&entry.tree, below, &path, secrets));
            }
            Json::Object(map)
        }
    }
}

/// Whether the table's `secretKey` is only a reference to a secret. In that case, `secretKey` and `accessKey` are both kept.
fn refers_to_secret(table: &Tree) -> bool {
    table.get("secretKey").and_then(Tree::text).is_some_and(|text| has_reference(&text))
}

fn is_secret(kind: &Kind, key: &str) -> bool {
    let Kind::Table(tables) = kind else { return false };
    tables
        .iter()
        .flat_map(|table| table.iter())
        .any(|known| known.name == key && known.note == KeyStatus::Secret)
}
