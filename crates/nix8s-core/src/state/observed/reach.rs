//! The result of connecting to a machine.

use serde::Deserialize;
use serde::Serialize;

/// How a machine answered over SSH.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SshReachability {
    /// No connection was attempted, or the address is unknown.
    Unknown,
    /// The connection was refused.
    Refused,
    /// The machine's initrd answers, and waits for the key of an encrypted disk.
    Locked,
    /// There was no answer.
    TimedOut,
    /// The host key differs from the expected key, so this may not be the machine that nix8s manages.
    WrongKey {
        /// The fingerprint of the key that the machine presents.
        fingerprint: String,
    },
    /// nix8s does not know which host key to expect.
    UnknownKey {
        /// The fingerprint of the key that the machine presents.
        fingerprint: String,
    },
    /// The machine refuses the login.
    Denied {
        /// The error message of ssh.
        #[serde(rename = "said")]
        message: String,
        /// Set if the login has worked, and sudo has denied the command.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sudo: Option<SudoDenial>,
    },
    /// The machine accepted the connection and ran the probe.
    Answered,
}

/// Why sudo denies a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SudoDenial {
    /// sudo wants a password, and nix8s has none.
    NoPassword,
    /// sudo does not accept the password.
    WrongPassword,
}
