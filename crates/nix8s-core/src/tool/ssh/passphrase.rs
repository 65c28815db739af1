//! Finds out whether a login failed because `ssh.keyFile` has a passphrase. In batch mode, ssh skips such a key without
//! a message.

use crate::tool::Command;
use crate::tool::SHORT_TIMEOUT;

/// The text that names this cause in the message of a refused login.
pub(super) const LOCKED: &str = "`ssh.keyFile` has a passphrase, and the key is not in your SSH agent";

/// Exits with 0 if the key cannot be opened with an empty passphrase, and the user's agent does not have the key. ssh
/// expands `~/` itself, and ssh-keygen does not.
const IS_LOCKED: &str = r#"case $1 in '~/'*) set -- "$HOME/${1#??}" ;; esac
case $(ssh-keygen -y -P '' -f "$1" 2>&1) in *'incorrect passphrase'*) ;; *) exit 1 ;; esac
fingerprint=$(ssh-keygen -l -f "$1") || exit 0
fingerprint=${fingerprint#* }
case $(ssh-add -l) in *"${fingerprint%% *}"*) exit 1 ;; esac"#;

/// The command that succeeds if ssh cannot use the key without asking for its passphrase.
pub fn test_locked(key_file: &str) -> Command {
    Command::local(["sh", "-c", IS_LOCKED, "sh", key_file], SHORT_TIMEOUT)
}

/// Describes a locked key, for the message of a refused login.
pub fn describe_locked(key_file: &str) -> String {
    format!("{LOCKED}: {key_file}")
}
