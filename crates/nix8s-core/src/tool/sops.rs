//! sops 3.10 and later: encrypts the values of a YAML file and leaves its keys readable. Earlier versions
//! cannot read standard input or encrypt dates.
//!
//! Plain text is passed only on stdin and stdout: never in a file, an argument or the environment.

use super::Command;
use super::Output;
use super::SHORT_TIMEOUT;
use crate::value::redacted::Redacted;

/// The files that sops reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SopsFiles {
    /// A file with age identities; `None`: sops looks for identities itself, including other types of keys.
    pub identity: Option<String>,
    /// `.sops.yaml`; `None`: sops looks in the directory and its parents.
    pub config: Option<String>,
}

impl SopsFiles {
    /// The start of every sops command line. `env` sets the variables for sops alone, because sops has no flag for the identity.
    /// No value here is secret.
    fn build_argv_prefix(&self) -> Vec<String> {
        let mut argv = vec!["env".to_owned(), "SOPS_DISABLE_VERSION_CHECK=true".to_owned()];
        argv.extend(self.identity.iter().map(|path| format!("SOPS_AGE_KEY_FILE={path}")));
        argv.extend(self.config.iter().map(|path| format!("SOPS_CONFIG={path}")));
        argv.push("sops".to_owned());
        argv
    }
}

/// Builds the command that prints a decrypted file.
pub fn build_decrypt_command(files: &SopsFiles, file: &str) -> Command {
    let mut argv = files.build_argv_prefix();
    argv.extend(["decrypt", "--input-type", "yaml", "--output-type", "yaml", file].map(str::to_owned));
    Command::local(argv, SHORT_TIMEOUT)
}

/// Builds the command that encrypts `plain` as the content of `file`, and prints the result. If there are `recipients`, they
/// override the rules in `.sops.yaml`.
pub fn build_encrypt_command(
    files: &SopsFiles,
    file: &str,
    recipients: &[String],
    plain: Redacted,
) -> Command {
    let mut argv = files.build_argv_prefix();
    argv.push("encrypt".to_owned());
    if !recipients.is_empty() {
        argv.extend(["--age".to_owned(), recipients.join(",")]);
    }
    argv.extend(
        ["--input-type", "yaml", "--output-type", "yaml", "--filename-override", file].map(str::to_owned),
    );
    Command::local(argv, SHORT_TIMEOUT).with_stdin(plain)
}

/// Whether a string is a YAML file that was encrypted by sops: it has the top-level key `sops`.
pub fn is_encrypted(text: &str) -> bool {
    text.lines().any(|line| line.starts_with("sops:") || line.starts_with("\"sops\":"))
}

/// Whether a string contains a value that sops has encrypted, in whichever file format.
pub fn has_cipher_text(text: &str) -> bool {
    text.split_once("ENC[AES256_GCM,data:").is_some_and(|(_, rest)| rest.contains(",iv:"))
}

/// Why sops failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SopsFailure {
    /// sops is not installed.
    NotInstalled,
    /// No identity on this computer can decrypt the file.
    NoIdentity,
    /// The file was changed without sops.
    Changed,
    /// No recipients are configured.
    NoRecipients,
    /// An error that is not known.
    Other,
}

/// Interprets an exit status; 127 comes from `env`.
pub fn classify_failure(output: &Output) -> SopsFailure {
    match output.status {
        127 => SopsFailure::NotInstalled,
        128 => SopsFailure::NoIdentity,
        // 25: sops did not write one of the values.
        25 | 51 | 52 => SopsFailure::Changed,
        61 => SopsFailure::NoRecipients,
        1 if output.stderr.contains("no matching creation rules") => SopsFailure::NoRecipients,
        _ => SopsFailure::Other,
    }
}

impl SopsFailure {
    /// What to try.
    pub fn advice(self) -> Option<&'static str> {
        match self {
            Self::NotInstalled => {
                Some("Install sops, or set `secrets.provider: age`, which needs no external program.")
            }
            Self::NoIdentity => Some(
                "Check that your identity is among the file's recipients. Anyone who can decrypt the file can add you: `sops updatekeys FILE`.",
            ),
            Self::Changed => {
                Some("The file was changed without sops: restore the last good version from version control.")
            }
            Self::NoRecipients => {
                Some("List recipients in `secrets.recipients`, or add a rule for this file to `.sops.yaml`.")
            }
            Self::Other => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    #[test]
    fn command_lines_are_those_of_sops() {
        let files =
            SopsFiles { identity: Some("/c/keys.txt".to_owned()), config: Some("/p/.sops.yaml".to_owned()) };
        assert_snapshot!(build_decrypt_command(&files, "secrets/a.yaml").argv.join(" "), @"env SOPS_DISABLE_VERSION_CHECK=true SOPS_AGE_KEY_FILE=/c/keys.txt SOPS_CONFIG=/p/.sops.yaml sops decrypt --input-type yaml --output-type yaml secrets/a.yaml");
        let recipients = ["age1a".to_owned(), "age1b".to_owned()];
        let command =
            build_encrypt_command(&SopsFiles::default(), "secrets/a.yaml", &recipients, "hunter2".into());
        assert_snapshot!(command.argv.join(" "), @"env SOPS_DISABLE_VERSION_CHECK=true sops encrypt --age age1a,age1b --input-type yaml --output-type yaml --filename-override secrets/a.yaml");
        assert_eq!(command.stdin.unwrap().expose(), "hunter2");
    }

    #[test]
    fn exit_statuses_have_advice() {
        let output = |status| Output { status, stdout: String::new(), stderr: String::new() };
        let all = [127, 128, 25, 61, 1].map(|status| classify_failure(&output(status)));
        assert_eq!(
            all,
            [
                SopsFailure::NotInstalled,
                SopsFailure::NoIdentity,
                SopsFailure::Changed,
                SopsFailure::NoRecipients,
                SopsFailure::Other
            ]
        );
    }

    #[test]
    fn files_of_sops_are_recognised_by_their_metadata() {
        assert!(is_encrypted("token: ENC[..]\nsops:\n    mac: x\n"));
        assert!(!is_encrypted("token: x\n  sops: x\n"));
    }
}
