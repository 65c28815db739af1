//! Files in the format of sops, which the sops program reads and writes.

use std::path::Path;

use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::sops;
use nix8s_core::tool::sops::SopsFailure;
use nix8s_core::tool::sops::SopsFiles;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::port::Exec as _;

use crate::computer::real_time;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Decrypts a file.
pub fn decrypt_file(path: &Path, files: &SopsFiles) -> Result<Redacted, CliError> {
    run_sops(&sops::build_decrypt_command(files, &path.display().to_string()))
}

/// Encrypts a string for a file with this name.
pub fn encrypt_text(
    path: &Path,
    files: &SopsFiles,
    recipients: &[String],
    plain: &Redacted,
) -> Result<String, CliError> {
    let command = sops::build_encrypt_command(files, &path.display().to_string(), recipients, plain.clone());
    let text = run_sops(&command)?;
    // If another program is called sops and does not encrypt, the secrets would end up in the repository.
    let leaks = plain.expose().lines().any(|line| line.len() >= 40 && text.expose().contains(line.trim()));
    if leaks || !sops::is_encrypted(text.expose()) {
        let message = "the output of sops is not encrypted, so it was not written";
        return Err(CliError::new(ErrorKind::NoProgram, message)
            .hint("Check that `sops` on your PATH is the getsops binary."));
    }
    Ok(text.expose().to_owned())
}

fn run_sops(command: &Command) -> Result<Redacted, CliError> {
    let asked =
        async { tokio::time::timeout(command.timeout, real_time::open_local_exec().run(command)).await };
    let output = match real_time::block_on(asked)? {
        Ok(Ok(output)) => output,
        Ok(Err(error)) => {
            return Err(CliError::new(ErrorKind::NoProgram, "could not run sops").because(error));
        }
        Err(_) => return Err(CliError::new(ErrorKind::ProgramFailed, "sops is not responding")),
    };
    if output.status == 0 {
        return Ok(Redacted::new(output.stdout));
    }
    let why = sops::classify_failure(&output);
    let (kind, message) = match why {
        SopsFailure::NotInstalled => (ErrorKind::NoProgram, "sops is not installed".to_owned()),
        SopsFailure::NoIdentity => (ErrorKind::Secrets, "no available key decrypts the file".to_owned()),
        SopsFailure::Changed => (ErrorKind::Secrets, "the file was modified without sops".to_owned()),
        SopsFailure::NoRecipients => {
            (ErrorKind::Configuration, "sops has no recipient for the secrets file".to_owned())
        }
        SopsFailure::Other => {
            (ErrorKind::ProgramFailed, format!("sops failed with exit code {}", output.status))
        }
    };
    let error = CliError::new(kind, message).with_output(extract_last_errors(why, &output));
    Err(why.advice().into_iter().fold(error, CliError::hint))
}

/// The end of the program's error output.
fn extract_last_errors(why: SopsFailure, output: &Output) -> Vec<String> {
    /// Enough for sops's explanation of a failure.
    const LINES_MAX: usize = 10;
    // sops quotes plain text in the file in some of its messages, and that text may be secret.
    if matches!(why, SopsFailure::NotInstalled | SopsFailure::Changed) {
        return Vec::new();
    }
    let lines: Vec<&str> = output.stderr.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(LINES_MAX)..].iter().map(|line| (*line).to_owned()).collect()
}
