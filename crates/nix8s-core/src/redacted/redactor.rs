//! Replaces known secrets in text, in every notation that a program may have printed them in.

use std::borrow::Cow;

use serde_json::Value;

use super::MARK;
use super::Redacted;
use super::credential::find_url_passwords;
use super::credential::replace_ranges;

/// The minimum length of a secret that is replaced. A shorter value would match everywhere.
pub const VALUE_MIN: usize = 6;

/// A line of a secret that is shorter than this is not replaced on its own.
const LINE_MIN: usize = 12;

/// A set of secrets to replace.
#[derive(Debug, Default)]
pub struct Redactor {
    /// The longest notation comes first, because it may contain a shorter notation.
    notations: Vec<Redacted>,
}

impl Redactor {
    /// Adds secrets to the set.
    pub fn add_secrets<'s>(&mut self, secrets: impl IntoIterator<Item = &'s str>) {
        self.notations.extend(secrets.into_iter().flat_map(list_notations).map(Redacted::new));
        self.notations.sort_by(|a, b| (b.expose().len(), b.expose()).cmp(&(a.expose().len(), a.expose())));
        self.notations.dedup();
    }

    /// Replaces the secrets of the set.
    pub fn replace_secrets<'t>(&self, text: Cow<'t, str>, replacement: &str) -> Cow<'t, str> {
        self.notations.iter().map(Redacted::expose).fold(text, |text, secret| {
            if text.contains(secret) { text.replace(secret, replacement).into() } else { text }
        })
    }

    /// Redacts the secrets of the set, and the password of every URL.
    pub fn redact<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.replace_secrets(replace_ranges(text, &find_url_passwords(text), MARK), MARK)
    }
}

/// Redacts the strings of a decrypted document in an error message about that document. The identity of an object stays readable.
pub fn redact_strings_of(document: &Value, message: &str) -> String {
    let identity =
        ["/apiVersion", "/kind", "/metadata/name", "/metadata/namespace"].map(|path| document.pointer(path));
    let (mut pending, mut strings) = (vec![document], Vec::new());
    while let Some(value) = pending.pop() {
        strings.extend(value.as_str().filter(|_| !identity.contains(&Some(value))));
        pending.extend(value.as_array().into_iter().flatten());
        pending.extend(value.as_object().into_iter().flat_map(|map| map.values()));
    }
    // In quotes, a short string is recognisable too.
    let message =
        strings.iter().fold(message.to_owned(), |message, text| message.replace(&format!("{text:?}"), MARK));
    let mut redactor = Redactor::default();
    redactor.add_secrets(strings);
    redactor.redact(&message).into_owned()
}

/// Encodes a string for any part of a URL.
pub fn percent_encode(text: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet =
        &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    percent_encoding::utf8_percent_encode(text, RESERVED).to_string()
}

/// Lists the forms in which a secret may be printed: verbatim, line by line, JSON-escaped, percent-encoded, and in base64 with or
/// without padding.
fn list_notations(secret: &str) -> Vec<String> {
    let trimmed = secret.trim();
    if trimmed.len() < VALUE_MIN {
        return Vec::new();
    }
    let json = Value::from(trimmed).to_string();
    let encode = |text| base64::Engine::encode(&base64::prelude::BASE64_STANDARD_NO_PAD, text);
    let lines =
        trimmed.lines().map(str::trim).filter(|line| line.len() >= LINE_MIN && !line.starts_with("-----"));
    lines
        .chain([trimmed, &json[1..json.len() - 1]])
        .map(str::to_owned)
        .chain([percent_encode(trimmed), encode(trimmed), encode(secret)])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_keeps_the_name_of_the_object_and_loses_its_values() {
        let object = serde_json::json!({ "kind": "Service", "metadata": { "name": "database" }, "spec": { "type": "pin", "ips": ["hunter2"] } });
        assert_eq!(
            redact_strings_of(
                &object,
                "Service \"database\" is invalid: spec.type: Unsupported value: \"pin\", spec.ips: [hunter2]"
            ),
            "Service \"database\" is invalid: spec.type: Unsupported value: (redacted), spec.ips: [(redacted)]"
        );
    }
}
