//! Stores and removes the user's own secrets.

use std::io::IsTerminal;
use std::io::Read;

use nix8s_core::model::Cluster;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text::decode;

use super::generate::Scope;
use super::generate::generate_secrets;
use crate::computer::askpass::ask_at_terminal;
use crate::context::Cx;
use crate::context::suggest;
use crate::context::vault::Vault;
use crate::context::vault::age;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::objects::list_used_secrets;

const VALUE_BYTES_MAX: u64 = 64 << 10;

/// Reads a value from standard input, or from the terminal without an echo.
pub fn read_value(name: &str) -> Result<Redacted, CliError> {
    let mut bytes = Vec::new();
    let read = if std::io::stdin().is_terminal() {
        ask_at_terminal(&format!("Value of {name}: ")).map(|typed| bytes.extend(typed.expose().bytes()))
    } else {
        std::io::stdin().take(VALUE_BYTES_MAX + 1).read_to_end(&mut bytes).map(drop)
    };
    read.map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the value of {name}")).because(error)
    })?;
    parse_value(&bytes).map_err(|why| CliError::new(ErrorKind::Usage, format!("the value of {name} {why}")))
}

fn parse_value(bytes: &[u8]) -> Result<Redacted, &'static str> {
    if bytes.len() as u64 > VALUE_BYTES_MAX {
        return Err("is larger than 64 KiB");
    }
    let text =
        decode(bytes).ok().filter(|text| !text.contains('\0')).ok_or("is not text: encode it with base64")?;
    if text.trim().is_empty() {
        return Err("is empty");
    }
    if age::is_encrypted(&text) || nix8s_core::tool::sops::has_cipher_text(&text) {
        return Err("is still encrypted: decrypt it first");
    }
    // `echo` appends a line break to a password, but a PEM file needs its last line break.
    let line = text.trim_end_matches(['\r', '\n']);
    Ok(Redacted::new(if line.contains('\n') { &*text } else { line }))
}

/// Stores a secret, or replaces its value.
pub fn store_secret(
    cx: &Cx<'_>,
    cluster: &Cluster,
    vault: &mut Vault,
    name: &str,
    value: Redacted,
) -> Result<(), CliError> {
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    if !vault.exists() {
        generate_secrets(cx, cluster, vault, &Scope::Missing)?;
    }
    let lock = vault.lock()?;
    let mut secrets = vault.read()?.kept;
    if secrets.user.insert(name.to_owned(), value).as_ref() != secrets.user.get(name) {
        vault.write(&secrets, &lock)?;
    }
    Ok(())
}

/// Removes a secret that the configuration no longer refers to.
pub fn remove_secret(cx: &Cx<'_>, cluster: &Cluster, vault: &Vault, name: &str) -> Result<(), CliError> {
    if list_used_secrets(cx, cluster)?.contains(name) {
        let message = format!("the configuration of {} still refers to the secret {name}", cluster.name);
        return Err(CliError::new(ErrorKind::Usage, message).hint("Remove the reference first."));
    }
    let lock = vault.lock()?;
    let mut secrets = vault.read()?.kept;
    match secrets.user.remove(name) {
        Some(_) => vault.write(&secrets, &lock).map(drop),
        None => Err(suggest::explain_unknown_name("secret", name, secrets.user.into_keys().collect())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_loses_what_editors_add_and_a_file_stays_whole() {
        for (bytes, expected) in
            [(&b"\xef\xbb\xbf a \r\n"[..], " a "), (b"\xff\xfea\0\n\0", "a"), (b"a\nb\n", "a\nb\n")]
        {
            assert_eq!(parse_value(bytes).unwrap().expose(), expected);
        }
        for refused in [&b""[..], b"\xef\xbb\xbf\n", b"abc\xff", &vec![b'a'; 65_537]] {
            assert!(parse_value(refused).is_err());
        }
    }
}
