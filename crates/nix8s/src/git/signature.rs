//! Verifies the signature of a commit with Git itself.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::ASK;
use super::Repository;
use crate::error::CliError;
use crate::error::ErrorKind;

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
        let keyring = tempfile::tempdir().map_err(failed)?;
        let file = keyring.path().join("signers");
        fs::write(&file, signers).map_err(failed)?;
        if signers.contains("BEGIN PGP PUBLIC KEY BLOCK") {
            let mut gpg = Command::new("gpg");
            gpg.args(["--batch", "--no-autostart", "--import"]).arg(&file).env("GNUPGHOME", keyring.path());
            // Without an agent, gpg reports an error after a successful import. A missing key fails the verification.
            gpg.output()
                .map_err(|error| CliError::new(ErrorKind::NoProgram, "could not run gpg").because(error))?;
        }
        let allowed = format!("gpg.ssh.allowedSignersFile={}", file.display());
        let verified = self.run_with(
            directory,
            &["-c", &allowed, "verify-commit", commit],
            ASK,
            &[("GNUPGHOME", keyring.path())],
        );
        verified.map(drop).map_err(|error| {
            CliError::new(
                ErrorKind::Configuration,
                format!("the commit {commit:.12} is not signed by an allowed signer"),
            )
            .with_output(error.output)
            .hint("Push a signed commit on top of it, after you have reviewed its changes.")
        })
    }
}
