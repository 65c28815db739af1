//! Encrypts a whole file in the format of age, with ASCII armour.

use std::io::Read;
use std::io::Write;
use std::path::Path;

use age::Decryptor;
use age::armor::ArmoredReader;
use age::armor::ArmoredWriter;
use age::armor::Format;
use nix8s_core::value::redacted::Redacted;

use super::age_keys::create_encryptor;
use super::age_keys::read_identities;
use super::age_keys::read_recipients;
use crate::computer::identity;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The first line of an armoured age file.
const BEGIN: &str = "-----BEGIN AGE ENCRYPTED FILE-----";

/// Whether a string is an armoured age file.
pub fn is_encrypted(text: &str) -> bool {
    text.trim_start().starts_with(BEGIN)
}

/// Encrypts a string for these recipients.
pub fn encrypt_text(plain: &Redacted, recipients: &[String]) -> Result<String, CliError> {
    let failed = |error: std::io::Error| {
        CliError::new(ErrorKind::File, "could not encrypt the secrets").because(error)
    };
    let encryptor = create_encryptor(recipients)?;
    let mut out = Vec::new();
    let armored = ArmoredWriter::wrap_output(&mut out, Format::AsciiArmor).map_err(failed)?;
    let mut writer = encryptor.wrap_output(armored).map_err(failed)?;
    writer.write_all(plain.expose().as_bytes()).map_err(failed)?;
    writer.finish().and_then(ArmoredWriter::finish).map_err(failed)?;
    Ok(String::from_utf8(out).expect("armour is ASCII"))
}

/// Encrypts bytes for these recipients, without armour.
pub fn encrypt_bytes(plain: &[u8], recipients: &[String]) -> Result<Vec<u8>, CliError> {
    let encryptor = create_encryptor(recipients)?;
    let mut out = Vec::new();
    let sealed = encryptor.wrap_output(&mut out).and_then(|mut writer| {
        writer.write_all(plain)?;
        writer.finish().map(drop)
    });
    sealed.map_err(|error| CliError::new(ErrorKind::File, "could not encrypt the data").because(error))?;
    Ok(out)
}

/// Decrypts the text of an armoured age file.
pub fn decrypt_text(text: &str, identity: Option<&Path>) -> Result<Redacted, CliError> {
    let Some(path) = identity else {
        return Err(CliError::new(ErrorKind::Secrets, "there is no age identity")
            .hint(identity::suggest_copying_identity()));
    };
    let keys = read_identities(path)?;
    let wrong = |error: age::DecryptError| {
        if matches!(error, age::DecryptError::Plugin(_)) {
            return CliError::new(ErrorKind::Secrets, "the age plugin failed")
                .because(error)
                .hint("Check that the hardware key is connected and unlocked.");
        }
        if !matches!(error, age::DecryptError::NoMatchingKeys) {
            return explain_damage().because(error);
        }
        let message = format!("no identity in {} is a recipient of the file", path.display());
        let own = read_recipients(path).unwrap_or_default();
        let own = own.first().map_or("your recipient", String::as_str);
        let hint = format!(
            "Ask someone who can decrypt the file to add {own} to `secrets.recipients` and run `nix8s \
             secrets generate`. Or use an identity that is already a recipient."
        );
        CliError::new(ErrorKind::Secrets, message).hint(hint)
    };
    // Editors add spaces and blank lines, which age does not accept.
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let text = lines.join("\n") + "\n";
    let decryptor = Decryptor::new_buffered(ArmoredReader::new(text.as_bytes())).map_err(wrong)?;
    let mut reader = decryptor.decrypt(keys.iter().map(AsRef::as_ref)).map_err(wrong)?;
    let mut plain = String::new();
    match reader.read_to_string(&mut plain) {
        Ok(_) => Ok(Redacted::new(plain)),
        Err(error) => {
            drop(Redacted::new(plain));
            Err(explain_damage().because(error))
        }
    }
}

fn explain_damage() -> CliError {
    CliError::new(ErrorKind::Secrets, "it is damaged").hint("Restore the file from Git or from a copy.")
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret;
    use age::x25519;

    use super::*;

    fn keys(directory: &Path, name: &str) -> (std::path::PathBuf, String) {
        let key = x25519::Identity::generate();
        let path = directory.join(name);
        std::fs::write(&path, format!("# a comment\n{}\n", key.to_string().expose_secret())).unwrap();
        (path, key.to_public().to_string())
    }

    #[test]
    fn only_recipients_can_decrypt() {
        let directory = tempfile::tempdir().unwrap();
        let [(a, to_a), (b, to_b), (c, _)] = ["a", "b", "c"].map(|name| keys(directory.path(), name));
        let text = encrypt_text(&"hunter2".into(), &[to_a.clone(), to_b]).unwrap();
        assert!(is_encrypted(&text) && !text.contains("hunter2"));
        for path in [a.as_path(), b.as_path()] {
            assert_eq!(decrypt_text(&text, Some(path)).unwrap().expose(), "hunter2");
        }
        assert!(decrypt_text(&text, Some(&c)).unwrap_err().message.contains("is a recipient of"));
        assert_eq!(decrypt_text(&text, None).unwrap_err().message, "there is no age identity");
        assert_eq!(read_recipients(&a).unwrap(), [to_a]);
        let half = &text[..text.len() / 2];
        assert!(decrypt_text(half, Some(&a)).is_err());
    }

    #[test]
    fn a_recipient_of_another_kind_is_refused_by_name() {
        let error = encrypt_text(&"x".into(), &["ssh-ed25519 AAAA".to_owned()]).unwrap_err();
        assert!(error.message.contains("\"ssh-ed25519 AAAA\""), "{error:?}");
        assert!(encrypt_text(&"x".into(), &[]).is_err());
    }
}
