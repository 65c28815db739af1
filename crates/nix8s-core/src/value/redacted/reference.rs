//! References to the user's own secrets: `${secret:NAME}`. The configuration, the plan and the state keep the reference, and only the code
//! that needs the value resolves it. `$${secret:NAME}` is the literal text.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use super::Redacted;
use super::redactor::percent_encode;

const START: &str = "${secret:";

/// The prefix of a user's secret in lists that also have the secrets of nix8s.
pub const USER_PREFIX: &str = "user/";

/// The user's own secrets, by name.
pub type UserSecrets = BTreeMap<String, Redacted>;

/// A reference to a secret that does not exist.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the secret {0} does not exist: create it with `nix8s secrets set {0}`")]
pub struct MissingSecret(pub String);

/// Checks the name of a user's secret. Each valid name corresponds to exactly one environment variable.
///
/// # Errors
/// If the name has other characters.
pub fn parse_name(name: &str) -> Result<String, &'static str> {
    let is_valid = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_valid {
        Ok(name.to_owned())
    } else {
        Err("the name of a secret begins with a letter, and consists of a-z, 0-9 and -")
    }
}

/// Finds the references in a string, including escaped references and invalid names, but not bash's `${secret:-default}` or
/// Kafka's `${secret:path:key}`.
fn find_references(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    text.match_indices(START).filter_map(|(start, _)| {
        let rest = &text[start + START.len()..];
        let (name, after) =
            rest.split_at(rest.find(|c: char| !c.is_ascii_alphanumeric() && !"-_./".contains(c))?);
        (after.starts_with('}') && name.starts_with(|c: char| c.is_ascii_alphabetic()))
            .then(|| (start..start + START.len() + name.len() + 1, name))
    })
}

/// The names of the secrets that a string refers to.
pub fn list_names(text: &str) -> impl Iterator<Item = &str> {
    find_references(text).filter(|(range, _)| !text[..range.start].ends_with('$')).map(|(_, name)| name)
}

/// Whether a string refers to a secret.
pub fn has_reference(text: &str) -> bool {
    list_names(text).next().is_some()
}

fn replace_references(
    text: &str,
    secrets: &UserSecrets,
    mut render: impl FnMut(&str) -> String,
) -> Result<Redacted, MissingSecret> {
    let (mut resolved, mut end) = (String::new(), 0);
    for (range, name) in find_references(text) {
        resolved.push_str(&text[end..range.start]);
        if text[..range.start].ends_with('$') {
            end = range.start + 1;
        } else {
            resolved
                .push_str(&render(secrets.get(name).ok_or_else(|| MissingSecret(name.to_owned()))?.expose()));
            end = range.end;
        }
    }
    Ok(Redacted::new(resolved + &text[end..]))
}

/// Resolves the references in a string.
///
/// # Errors
/// If a secret does not exist.
pub fn resolve_text(text: &str, secrets: &UserSecrets) -> Result<Redacted, MissingSecret> {
    replace_references(text, secrets, str::to_owned)
}

/// Resolves the references in a URL to percent-encoded values.
///
/// # Errors
/// If a secret does not exist.
pub fn resolve_url(url: &str, secrets: &UserSecrets) -> Result<Redacted, MissingSecret> {
    replace_references(url, secrets, percent_encode)
}

/// Resolves the references in a bash script to shell variables, so that no value is ever run as code.
///
/// # Errors
/// If a secret does not exist.
pub fn resolve_script(script: &str, secrets: &UserSecrets) -> Result<Redacted, MissingSecret> {
    let mut assignments = Vec::new();
    let script = replace_references(script, secrets, |value| {
        let variable = format!("nix8s_secret_{}", assignments.len());
        assignments.push(format!("{variable}='{}'; ", value.replace('\'', "'\\''")));
        format!("${{{variable}}}")
    })?;
    Ok(Redacted::new(assignments.concat() + script.expose()))
}

/// The strings of a document that have a reference, escaped or not.
pub fn list_strings_to_resolve(document: &mut Value) -> Vec<&mut String> {
    match document {
        Value::String(text) if text.contains(START) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(list_strings_to_resolve).collect(),
        Value::Object(entries) => entries.values_mut().flat_map(list_strings_to_resolve).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_quoted_for_its_place() {
        let secrets = UserSecrets::from([("db".to_owned(), "a'@ b".into())]);
        assert_eq!(resolve_text("x=${secret:db}", &secrets).unwrap().expose(), "x=a'@ b");
        assert_eq!(
            resolve_url("https://me:${secret:db}@host", &secrets).unwrap().expose(),
            "https://me:a%27%40%20b@host"
        );
        assert_eq!(
            resolve_script("login \"${secret:db}\"", &secrets).unwrap().expose(),
            "nix8s_secret_0='a'\\''@ b'; login \"${nix8s_secret_0}\""
        );
        assert_eq!(resolve_text("${secret:other}", &secrets), Err(MissingSecret("other".to_owned())));
    }

    #[test]
    fn the_syntax_of_other_programs_is_left_alone() {
        let others = "${secret:-x} ${secret:0:4} ${secret:namespace/name:key} ${secret:db";
        assert_eq!(
            resolve_text(&format!("$${{secret:db}} {others}"), &UserSecrets::new()).unwrap().expose(),
            format!("${{secret:db}} {others}")
        );
    }

    proptest::proptest! {
        #[test]
        fn a_value_arrives_unchanged_and_is_not_resolved_again(value in r"(\$\{secret:db\}|[$ä{}\n]){0,6}", around in r"(\$\{secret:|[ä{}]){0,6}") {
            let secrets = UserSecrets::from([("db".to_owned(), value.as_str().into())]);
            let resolved = resolve_text(&format!("{around}${{secret:db}}${{secret:db}}{around}"), &secrets).unwrap();
            proptest::prop_assert_eq!(resolved.expose(), format!("{around}{value}{value}{around}"));
        }
    }
}
