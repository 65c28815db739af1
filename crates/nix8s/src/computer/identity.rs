//! The user's age identity: created once, in the user's configuration directory and never in a project.

use std::fs::DirBuilder;
use std::fs::OpenOptions;
use std::io;
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::path::PathBuf;

use age::secrecy::ExposeSecret as _;
use age::x25519;
use jiff::Timestamp;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text::decode_lossy;

use crate::error::CliError;
use crate::error::ErrorKind;

/// The prefix of an identity.
const IDENTITY_PREFIX: &str = "AGE-SECRET-KEY-1";

/// The public data of an identity.
#[derive(Debug)]
pub struct Identity {
    /// The path of its file.
    pub path: PathBuf,
    /// The recipient that secrets are encrypted for: `age1…`.
    pub recipient: String,
    /// Whether the identity was created just now.
    pub is_new: bool,
}

/// Reads the identity at the default path, or creates a new identity there.
pub fn ensure_identity() -> Result<Identity, CliError> {
    ensure_identity_at(locate_default_path()?)
}

/// Reads the identity in this file, or creates the file with a new identity.
pub fn ensure_identity_at(path: PathBuf) -> Result<Identity, CliError> {
    match std::fs::read(&path) {
        Ok(bytes) => {
            let recipient = derive_recipient(&decode_lossy(&bytes)).ok_or_else(|| {
                let message =
                    format!("{} has no age identity from which a recipient can be derived", path.display());
                let hint = format!(
                    "The file needs a line that starts with {IDENTITY_PREFIX}, as written by `age-keygen`. Move \
                     the file away to get a new identity."
                );
                CliError::new(ErrorKind::Secrets, message).hint(hint)
            })?;
            Ok(Identity { path, recipient, is_new: false })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let failed = |error: io::Error| {
                CliError::new(
                    ErrorKind::File,
                    format!("could not create the age identity {}", path.display()),
                )
                .because(error)
            };
            let (text, recipient) = format_identity_file(&x25519::Identity::generate(), Timestamp::now());
            create_private_file(&path, text.expose()).map_err(failed)?;
            Ok(Identity { path, recipient, is_new: true })
        }
        Err(error) => {
            let message = format!("could not read the age identity {}", path.display());
            Err(CliError::new(ErrorKind::File, message).because(error))
        }
    }
}

/// The path of the identity, if there is one: `$SOPS_AGE_KEY_FILE` or the user's configuration directory.
pub fn find_identity_file() -> Option<PathBuf> {
    let given = std::env::var_os("SOPS_AGE_KEY_FILE").filter(|value| !value.is_empty()).map(PathBuf::from);
    given.or_else(find_default_identity_file)
}

/// The identity in the user's configuration directory, also if `$SOPS_AGE_KEY_FILE` names another one.
pub fn find_default_identity_file() -> Option<PathBuf> {
    locate_default_path().ok().filter(|path| path.is_file())
}

/// The default path of the identity. The file is in nix8s's own configuration directory, because the identity for clusters should
/// not be used for other purposes.
fn locate_default_path() -> Result<PathBuf, CliError> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = from("XDG_CONFIG_HOME").or_else(|| from("HOME").map(|home| home.join(".config")));
    base.map(|base| base.join("nix8s/age/keys.txt")).ok_or_else(|| {
        let message = "could not locate the age identity: neither $XDG_CONFIG_HOME nor $HOME is set";
        CliError::new(ErrorKind::File, message)
    })
}

/// The hint for a computer that lacks the identity that the secrets were encrypted for.
pub fn suggest_copying_identity() -> String {
    let path = locate_default_path()
        .map_or_else(|_| "this user's home".to_owned(), |path| path.display().to_string());
    format!(
        "Copy an age identity that can decrypt the secrets to {path}, for example from the computer where the project \
         was created. Or set $SOPS_AGE_KEY_FILE to another file."
    )
}

/// Creates a file that is private from the start, and never replaces another one.
fn create_private_file(path: &Path, text: &str) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// The file in the format of `age-keygen`, and the recipient.
fn format_identity_file(identity: &x25519::Identity, at: Timestamp) -> (Redacted, String) {
    let recipient = identity.to_public().to_string();
    let secret = identity.to_string();
    let text = format!("# created: {at:.0}\n# public key: {recipient}\n{}\n", secret.expose_secret());
    (text.into(), recipient)
}

fn derive_recipient(text: &str) -> Option<String> {
    list_recipients(text).into_iter().next()
}

/// The recipients of the identities in a file. Native recipients are derived, because a comment may be wrong. Only a plugin could
/// derive its recipient, so that recipient is taken from the comment that plugins write above the identity.
pub fn list_recipients(text: &str) -> Vec<String> {
    let (mut recipients, mut commented) = (Vec::new(), None);
    for line in text.lines().map(str::trim) {
        if line.starts_with('#') {
            commented = line.split_whitespace().find(|word| word.starts_with("age1")).or(commented);
        } else if line.starts_with("AGE-PLUGIN-") {
            recipients.extend(commented.take().map(str::to_owned));
        } else if let Ok(identity) = line.parse::<x25519::Identity>() {
            recipients.push(identity.to_public().to_string());
            commented = None;
        }
    }
    recipients
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// The output of `age-keygen -y` for 32 bytes of 0x42.
    const KNOWN: [&str; 2] = [
        "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX",
        "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj",
    ];

    #[test]
    fn identities_are_those_of_age() {
        let (text, recipient) = format_identity_file(&KNOWN[0].parse().unwrap(), Timestamp::UNIX_EPOCH);
        assert_eq!(text.expose().lines().nth(2), Some(KNOWN[0]));
        assert_eq!(recipient, KNOWN[1]);
        assert_eq!(derive_recipient(text.expose()), Some(KNOWN[1].to_owned()));
        assert_eq!(
            derive_recipient(&format!("# public key: age1wrong\n{}\n", KNOWN[0])),
            Some(KNOWN[1].to_owned())
        );
        for broken in ["", "AGE-SECRET-KEY-1QQQQ", "AGE-PLUGIN-YUBIKEY-1QQQQ"] {
            assert_eq!(derive_recipient(broken), None);
        }
    }

    #[test]
    fn an_identity_is_made_once_private_and_used_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nix8s/age/keys.txt");
        let first = ensure_identity_at(path.clone()).unwrap();
        let text = std::fs::read(&path).unwrap();
        assert!(first.is_new);
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
        let second = ensure_identity_at(path.clone()).unwrap();
        assert_eq!((second.is_new, second.recipient), (false, first.recipient.clone()));
        assert_eq!(std::fs::read(&path).unwrap(), text);
        let other = ensure_identity_at(dir.path().join("other/keys.txt")).unwrap();
        assert_ne!(other.recipient, first.recipient);
    }

    /// PowerShell converts the output of `age-keygen` to UTF-16.
    #[test]
    fn an_identity_is_found_in_every_encoding_that_is_marked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.txt");
        let text = format!("\u{feff}{}\r\n", KNOWN[0]);
        let wide = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into_bytes(), wide] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(ensure_identity_at(path.clone()).unwrap().recipient, KNOWN[1]);
            assert_eq!(crate::context::vault::age_keys::read_recipients(&path).unwrap(), [KNOWN[1]]);
        }
    }

    #[test]
    fn a_file_that_is_something_else_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.txt");
        std::fs::write(&path, "AGE-PLUGIN-YUBIKEY-1QQQQ\n").unwrap();
        let error = ensure_identity_at(path.clone()).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Secrets);
        assert_eq!(std::fs::read_to_string(path).unwrap(), "AGE-PLUGIN-YUBIKEY-1QQQQ\n");
    }
}
