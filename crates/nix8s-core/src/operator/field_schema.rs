//! Schemas of the fields that need Kubernetes extensions, which cannot be derived from their types.

use schemars::Schema;
use schemars::SchemaGenerator;
use schemars::json_schema;

use super::condition::Condition;

/// The schema of a map with arbitrary keys.
pub(super) fn describe_any_map(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// The schema of a list of conditions, with one condition for each type.
pub(super) fn describe_conditions(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": generator.subschema_for::<Condition>(),
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    })
}
