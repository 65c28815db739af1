//! Finds values of Secrets that YAML has not read as strings.

use serde_json::Value;

use super::id::ObjectId;

/// Returns an error message if a value in a Secret's `stringData` is not a string. For example, YAML reads `0123` as 83.
pub fn find_unquoted_value(object: &Value) -> Option<String> {
    let texts = object["stringData"].as_object().filter(|_| object["kind"] == "Secret")?;
    let (key, _) = texts.iter().find(|(_, value)| !value.is_string() && !value.is_null())?;
    Some(format!(
        "{}: stringData.{key} is not a string: put its value in quotes",
        ObjectId::from_object(object).ok()?
    ))
}
