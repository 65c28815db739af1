//! Verifies the signature of a commit with Git itself.

use nix8s_engine::real::trace;

use std::fs;
use std::path::Path;
use std::process::Command;

use super::COMMAND_TIMEOUT;
use super::Repository;
use crate::error::CliError;
use crate::error::ErrorKind;

const OPENPGP_KEY: &str = "BEGIN PGP PUBLIC KEY BLOCK";

impl Repository {
    /// Fails unless one of the signers has signed the commit. `signers` has the format of OpenSSH's allowed signers, or holds OpenPGP
    /// public keys. The user's own keyring never counts.
    pub(super) fn verify_signature(
        &self,
        directory: &Path,
        commit: &str,
        signers: &str,
    ) -> Result<(), CliError> {
        let failed = |error| {
            CliError::new(ErrorKind::Computer, "could not prepare the keys of the signers").because(error)
        };
        ensure_lists_keys(signers)?;
        let object =
            self.run(directory, &["cat-file", "commit", commit], COMMAND_TIMEOUT).map_err(|error| {
                CliError::new(ErrorKind::File, format!("could not read the commit {commit:.12}"))
                    .with_output(error.output)
            })?;
        let has_signature =
            object.lines().take_while(|line| !line.is_empty()).any(|line| line.starts_with("gpgsig"));
        let keyring = tempfile::tempdir().map_err(failed)?;
        let file = keyring.path().join("signers");
        fs::write(&file, signers).map_err(failed)?;
        if signers.contains(OPENPGP_KEY) {
            let mut gpg = Command::new("gpg");
            gpg.args(["--batch", "--no-autostart", "--import"]).arg(&file).env("GNUPGHOME", keyring.path());
            // Without an agent, gpg reports an error after a successful import. A missing key fails the verification.
            trace::collect_output(&mut gpg)
                .map_err(|error| CliError::new(ErrorKind::NoProgram, "could not run gpg").because(error))?;
        }
        let allowed = format!("gpg.ssh.allowedSignersFile={}", file.display());
        let verified = self.run_with_environment(
            directory,
            &["-c", &allowed, "verify-commit", commit],
            COMMAND_TIMEOUT,
            &[("GNUPGHOME", keyring.path())],
        );
        verified.map(drop).map_err(|error| {
            let cause = if has_signature {
                "the signing key is unknown or has expired, or the signature is invalid"
            } else {
                "it has no signature"
            };
            CliError::new(
                ErrorKind::Configuration,
                format!("the commit {commit:.12} is not signed by an allowed signer: {cause}"),
            )
            .with_output(error.output)
            .hint("Review the commit's changes, then push a signed commit on top.")
        })
    }
}

/// Fails if the signers list has no key: an empty list, or a plain `.pub` file, whose lines lack the signer's name. Git's own
/// error would blame the commit.
fn ensure_lists_keys(signers: &str) -> Result<(), CliError> {
    let is_key_type = |word: &str| ["ssh-", "ecdsa-", "sk-"].iter().any(|prefix| word.starts_with(prefix));
    let has_key = |line: &str| line.split_whitespace().skip(1).any(is_key_type);
    if signers.contains(OPENPGP_KEY) || signers.lines().any(has_key) {
        return Ok(());
    }
    Err(CliError::new(ErrorKind::Configuration, "the list of allowed signers contains no key").hint(
        "Write lines such as `alice@example.com ssh-ed25519 AAAA…`, or the output of `gpg --export --armor`.",
    ))
}
