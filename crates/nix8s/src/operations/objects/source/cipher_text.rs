//! Refuses rendered objects that still contain cipher text. kustomize and Helm read files that nix8s has not decrypted, and would
//! turn the cipher text into the password.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nix8s_core::tool::sops;
use serde_json::Value;

use crate::context::vault::age;

/// Fails if an object has a value that sops or age has encrypted.
pub fn refuse_cipher_text(object: &Value) -> Result<(), String> {
    let kind = object["kind"].as_str().unwrap_or_default();
    // An operator in the cluster decrypts a SopsSecret, and the descriptions in a CRD may show an example.
    if matches!(kind, "SopsSecret" | "CustomResourceDefinition") {
        return Ok(());
    }
    let encoded =
        object[if kind == "Secret" { "data" } else { "binaryData" }].as_object().into_iter().flatten();
    // kustomize breaks long values into lines.
    let mut decoded =
        encoded.filter_map(|(_, value)| BASE64_STANDARD.decode(value.as_str()?.replace('\n', "")).ok());
    if !has_encrypted_string(object) && !decoded.any(|bytes| is_encrypted(&String::from_utf8_lossy(&bytes))) {
        return Ok(());
    }
    Err(format!(
        "{kind} {} contains a value that is still encrypted. nix8s decrypts sops and age files only in `file`, `dir` and \
         `valuesFile`: use one of these keys for the encrypted file",
        object["metadata"]["name"].as_str().unwrap_or_default()
    ))
}

fn is_encrypted(text: &str) -> bool {
    sops::has_cipher_text(text) || age::is_encrypted(text) || text.starts_with("age-encryption.org/v1\n")
}

fn has_encrypted_string(value: &Value) -> bool {
    match value {
        Value::String(text) => is_encrypted(text),
        Value::Array(items) => items.iter().any(has_encrypted_string),
        Value::Object(entries) => entries.values().any(has_encrypted_string),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cipher_text_is_found_in_plain_and_in_encoded_values() {
        for text in [
            "password=ENC[AES256_GCM,data:AA==,iv:AA==,tag:AA==,type:str]",
            "-----BEGIN AGE ENCRYPTED FILE-----\n",
        ] {
            let mut encoded = BASE64_STANDARD.encode(text);
            encoded.insert(10, '\n');
            assert!(refuse_cipher_text(&json!({ "kind": "Secret", "data": { "a": encoded } })).is_err());
            assert!(refuse_cipher_text(&json!({ "kind": "Pod", "env": [{ "value": text }] })).is_err());
            assert!(refuse_cipher_text(&json!({ "kind": "SopsSecret", "spec": text })).is_ok());
        }
        assert!(refuse_cipher_text(&json!({ "kind": "Secret", "data": { "a": "RU5DWw==" } })).is_ok());
    }
}
