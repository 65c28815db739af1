//! The filter that all output and all recorded messages pass through.
//!
//! The set of secrets belongs to the process, because a secret that one part of nix8s has decrypted can come back in the error message of
//! any program.

use std::borrow::Cow;
use std::sync::LazyLock;
use std::sync::PoisonError;
use std::sync::RwLock;

use nix8s_core::model::Cluster;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::redactor::Redactor;
use serde_json::Value;

static REDACTOR: LazyLock<RwLock<Redactor>> = LazyLock::new(RwLock::default);

/// Redacts these secrets from now on. A value that looks like a word, a number or a part of a machine's name is only removed by
/// [`scrub`].
pub fn register_secrets<'s>(clusters: &[&Cluster], secrets: impl IntoIterator<Item = &'s Redacted>) {
    let is_ordinary = |text: &str| {
        let is_word = text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let mut machines = clusters.iter().flat_map(|cluster| cluster.machines.keys());
        (text.len() < 16 && (is_word || is_number)) || machines.any(|name| name.as_str().contains(text))
    };
    let (words, others): (Vec<&str>, Vec<&str>) =
        secrets.into_iter().map(Redacted::expose).partition(|text| is_ordinary(text.trim()));
    let mut redactor = REDACTOR.write().unwrap_or_else(PoisonError::into_inner);
    redactor.add_secrets(others);
    redactor.add_words(words);
}

/// Removes the registered secrets, and anything that looks like a secret. This is for text whose content nix8s does not know and that
/// other people will read: support bundles, the debug log, and excerpts of files.
pub fn scrub(text: &str) -> String {
    REDACTOR.read().unwrap_or_else(PoisonError::into_inner).scrub(text)
}

/// Redacts the registered secrets, and the password of every URL.
pub fn redact(text: &str) -> Cow<'_, str> {
    REDACTOR.read().unwrap_or_else(PoisonError::into_inner).redact(text)
}

/// Calls [`redact`] on a string that is about to be recorded.
pub fn redact_in_place(text: &mut String) {
    if let Cow::Owned(redacted) = redact(text) {
        *text = redacted;
    }
}

/// Redacts the strings of a JSON document. A secret may look like a part of the document's structure, which must stay intact.
pub fn redact_json(text: String) -> String {
    let document = matches!(redact(&text), Cow::Owned(_)).then(|| serde_json::from_str::<Value>(&text).ok());
    let Some(mut document) = document.flatten() else { return text };
    let mut pending = vec![&mut document];
    while let Some(value) = pending.pop() {
        match value {
            Value::String(string) => redact_in_place(string),
            Value::Array(items) => pending.extend(items),
            Value::Object(entries) => pending.extend(entries.values_mut()),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    if text.contains('\n') { format!("{document:#}") } else { document.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_ordinary_words_survive_redaction() {
        register_secrets(&[], &["{\n\"an-edition\":1,\n}".into(), "Made-Up-4711".into(), "postgres".into()]);
        assert_eq!(
            redact_json(r#"{"an-edition":1,"b":"postgres Made-Up-4711"}"#.to_owned()),
            r#"{"an-edition":1,"b":"postgres (redacted)"}"#
        );
        assert_eq!(scrub("postgres Made-Up-4711"), "(removed) (removed)");
    }
}
