//! Replaces known secrets in text, in every notation that a program may have printed them in.

use std::borrow::Cow;

use serde_json::Value;

use super::MARK;
use super::REMOVED;
use super::Redacted;
use super::VALUE_MIN;
use super::credential::find_url_passwords;
use super::credential::replace_ranges;
use super::shapes::remove_secret_shapes;

/// A line of a secret that is shorter than this is not replaced on its own.
const LINE_MIN: usize = 12;

/// A set of secrets to replace.
#[derive(Debug, Default)]
pub struct Redactor {
    /// The longest notation comes first, because it may contain a shorter notation.
    notations: Vec<Redacted>,
    /// The notations of secrets that look like ordinary words.
    words: Vec<Redacted>,
}

impl Redactor {
    /// Adds secrets to the set.
    pub fn add_secrets<'s>(&mut self, secrets: impl IntoIterator<Item = &'s str>) {
        add_notations(&mut self.notations, secrets);
    }

    /// Adds secrets that look like ordinary words. Only [`Self::scrub`] replaces them: replacing `postgres` everywhere would damage
    /// the output, and the gaps would reveal the value.
    pub fn add_words<'s>(&mut self, secrets: impl IntoIterator<Item = &'s str>) {
        add_notations(&mut self.words, secrets);
    }

    /// Redacts the secrets of the set, and the password of every URL.
    pub fn redact<'t>(&self, text: &'t str) -> Cow<'t, str> {
        replace_notations(&self.notations, replace_ranges(text, &find_url_passwords(text), MARK), MARK)
    }

    /// Removes all secrets of the set, and anything that looks like a secret, from text that other people will read.
    pub fn scrub(&self, text: &str) -> String {
        let text = replace_notations(&self.notations, text.into(), REMOVED);
        remove_secret_shapes(&replace_notations(&self.words, text, REMOVED))
    }
}

fn add_notations<'s>(notations: &mut Vec<Redacted>, secrets: impl IntoIterator<Item = &'s str>) {
    notations.extend(secrets.into_iter().flat_map(list_notations).map(Redacted::new));
    notations.sort_by(|a, b| (b.expose().len(), b.expose()).cmp(&(a.expose().len(), a.expose())));
    notations.dedup();
}

fn replace_notations<'t>(notations: &[Redacted], text: Cow<'t, str>, replacement: &str) -> Cow<'t, str> {
    notations.iter().map(Redacted::expose).fold(text, |text, secret| {
        if text.contains(secret) { text.replace(secret, replacement).into() } else { text }
    })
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
    fn known_secrets_are_found_however_they_are_written() {
        let secret = Redacted::new("pa\"ss wörd/of prod");
        let key = Redacted::new("-----BEGIN X-----\nAAAABBBBCCCCDDDD\nEEEE\n-----END X-----\n");
        let mut redactor = Redactor::default();
        redactor.add_secrets([secret.expose(), key.expose(), "abc"]);
        for text in [
            "it is pa\"ss wörd/of prod",
            r#"{"a":"pa\"ss wörd/of prod"}"#,
            "https://x/?q=pa%22ss%20w%C3%B6rd%2Fof%20prod",
            "data: cGEic3Mgd8O2cmQvb2YgcHJvZA==",
            "Nov 21 k3s[1]: AAAABBBBCCCCDDDD",
            "LS0tLS1CRUdJTiBYLS0tLS0KQUFBQUJCQkJDQ0NDREREREQK",
        ] {
            let out = redactor.scrub(text);
            assert!(out.contains(REMOVED), "{text}: {out}");
            for part in ["pa\"ss", "wörd", "cGEic", "AAAABBBB", "pa%22", "QUFBQ"] {
                assert!(!out.contains(part), "{text}: {out}");
            }
        }
        assert_eq!(redactor.scrub("abcdef"), "abcdef", "too short to be looked for");
    }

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
