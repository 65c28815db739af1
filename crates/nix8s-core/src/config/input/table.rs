//! Reads a table of a document into a type of the model, with the defaults of the schema.

use serde::de::DeserializeOwned;
use serde_json::Map;
use serde_json::Value as Json;

use super::schema::cluster;
use super::schema::document;
use super::schema::validate;
use crate::model::Backup;
use crate::model::Gates;
use crate::model::Policy;
use crate::model::ReconcilerSettings;
use crate::model::Upgrade;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::value::syntax::json;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Reads a table into a type of the model.
pub fn read_with_defaults<T: DeserializeOwned>(configured: Option<&Tree>, table: &'static Kind) -> T {
    convert_to_model(fill_defaults(configured, table))
}

/// Converts the result of [`fill_defaults`] into a type of the model.
pub fn convert_to_model<T: DeserializeOwned>(filled: Json) -> T {
    serde_json::from_value(filled).expect("validated values and schema defaults match the model's types")
}

/// Converts a table to JSON, with defaults for missing keys. Invalid values have already been reported, and count as missing.
pub fn fill_defaults(configured: Option<&Tree>, table: &'static Kind) -> Json {
    let mut all = Map::new();
    for key in table.keys().into_iter().filter(|key| !matches!(key.note, KeyStatus::Older(_))) {
        let configured = configured.and_then(|tree| tree.get(key.name));
        let value = match (&key.kind, configured) {
            (Kind::Table(_), configured) => Some(fill_defaults(configured, &key.kind)),
            (kind, Some(configured)) if is_valid_value(configured, kind) => {
                Some(convert_configured_value(configured, kind))
            }
            (_, _) => key.default_value(),
        };
        all.extend(value.map(|value| (key.name.to_owned(), value)));
    }
    Json::Object(all)
}

fn convert_configured_value(configured: &Tree, kind: &'static Kind) -> Json {
    match kind {
        Kind::List(item) if matches!(item, Kind::Table(_)) => {
            configured.items().iter().map(|configured| fill_defaults(Some(configured), item)).collect()
        }
        _ => json::convert_without_nulls(configured),
    }
}

fn is_valid_value(configured: &Tree, kind: &Kind) -> bool {
    let mut report = Report::default();
    validate::check_value(configured, kind, &Path::Root, &mut report);
    report.is_clean()
}

impl Default for Upgrade {
    fn default() -> Self {
        read_with_defaults(None, &cluster::UPGRADE)
    }
}

impl Default for Gates {
    fn default() -> Self {
        read_with_defaults(None, &cluster::GATES)
    }
}

impl Default for Backup {
    fn default() -> Self {
        read_with_defaults(None, &cluster::BACKUP)
    }
}

impl Default for ReconcilerSettings {
    fn default() -> Self {
        read_with_defaults(None, &document::RECONCILER)
    }
}

impl Default for Policy {
    fn default() -> Self {
        read_with_defaults(None, &document::POLICY)
    }
}
