//! The kinds of files that a configuration names, and what their content must be.

use crate::value::syntax::text::decode;
use crate::value::syntax::text::decode_lossy;
use crate::value::syntax::text::is_blank;

/// The size limit of a key, a certificate or a password. cryptsetup reads no larger key file either.
pub const CREDENTIAL_BYTES_MAX: u64 = 8 << 20;

/// The size limit of a file. The largest files in projects are chart archives, and binaries for installer images.
pub const FILE_BYTES_MAX: u64 = 256 << 20;

/// What a path in the configuration names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    /// A NixOS module.
    Module,
    /// A file that goes into an installer image.
    ImageFile,
    /// A file with Kubernetes objects, or with the values of a chart.
    Manifest,
    /// A directory of manifests.
    Manifests,
    /// A directory with a kustomization.
    Kustomization,
    /// A chart's directory or archive.
    Chart,
    /// The program of a command line, or the script that it passes to an interpreter. The file may exist only on the machines.
    Script,
    /// A directory with Terraform files.
    Terraform,
    /// A certificate.
    Certificate,
    /// A private key or a password.
    Credential,
    /// The passphrase of encrypted disks.
    Passphrase,
}

impl FileKind {
    /// Whether the file must stay out of the Nix store and out of snapshots.
    pub fn is_secret(self) -> bool {
        matches!(self, Self::Credential | Self::Passphrase)
    }

    /// Whether every run needs the file, for its systems or for its objects.
    pub fn is_deployed(self) -> bool {
        matches!(self, Self::Module | Self::Manifest | Self::Manifests | Self::Kustomization | Self::Chart)
    }

    /// Says what is wrong with the content of a certificate, a credential or a passphrase.
    pub fn find_content_problem(self, bytes: &[u8]) -> Option<&'static str> {
        match decode(bytes) {
            Ok(text) if self == Self::Passphrase => normalise_passphrase(&text).err(),
            Ok(text) if text.contains("BEGIN OPENSSH PRIVATE KEY-----\r") => {
                Some("has Windows line endings, which OpenSSH cannot read")
            }
            _ => is_blank(&decode_lossy(bytes)).then_some("is empty"),
        }
    }
}

/// Returns the passphrase in a file as a person types it: without the byte-order mark and the line ending that an editor has added.
///
/// # Errors
/// If the file has no passphrase that can be typed.
pub fn normalise_passphrase(text: &str) -> Result<&str, &'static str> {
    match text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']) {
        line if is_blank(line) => Err("is empty"),
        line if line.contains(char::is_control) => {
            Err("has a line break or a control character, which cannot be typed at a console")
        }
        line => Ok(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ssh_key_that_was_saved_on_windows_is_named() {
        let has_problem = |text: &str| FileKind::Credential.find_content_problem(text.as_bytes()).is_some();
        let key = concat!("-----BEGIN OPENSSH ", "PRIVATE KEY-----\nAAAA\n");
        assert!(has_problem(&key.replace('\n', "\r\n")) && !has_problem(key) && !has_problem("password\r\n"));
    }

    #[test]
    fn a_passphrase_is_what_a_person_would_type() {
        for text in ["a b ", "a b \n", "a b \r\n", "\u{feff}a b \r\n\r\n"] {
            assert_eq!(normalise_passphrase(text), Ok("a b "));
        }
        for text in ["", "\r\n", "a\r\nb\r\n", "a\0b"] {
            assert!(FileKind::Passphrase.find_content_problem(text.as_bytes()).is_some(), "{text:?}");
        }
        assert_eq!(FileKind::Passphrase.find_content_problem(b"\xff\xfea\0\r\0\n\0"), None);
    }
}
