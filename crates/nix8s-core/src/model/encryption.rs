//! How the encrypted disks of a machine are unlocked at boot.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::value::digest;

/// The type of the LUKS token that systemd-cryptenroll writes for a TPM.
const TPM_TOKEN: &str = "systemd-tpm2";

/// `install.encryption` of a machine with encrypted disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Encryption {
    /// The configured method. Without a method, nix8s leaves the key slots as they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlock: Option<Unlock>,
}

/// Where the key of a disk comes from at boot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Unlock {
    /// A person types the key.
    Console,
    /// The machine's TPM releases the key.
    Tpm,
    /// The initrd recovers the key with the help of a Tang server.
    Tang {
        /// The server's URL.
        url: String,
        /// The thumbprint of the server's signing key.
        thumbprint: String,
    },
    /// nix8s sends the recovery key to an SSH server in the initrd.
    Ssh,
}

impl Unlock {
    /// The value of `install.encryption.unlock`.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Console => "console",
            Self::Tpm => "tpm",
            Self::Tang { .. } => "tang",
            Self::Ssh => "ssh",
        }
    }

    /// The type of the LUKS token which records that a disk has the key slots of exactly this method.
    pub fn marker_token_type(&self) -> String {
        match self {
            Self::Tang { url, thumbprint } => {
                format!("nix8s-tang-{}", &digest::short_sha256(format!("{url} {thumbprint}").as_bytes())[..8])
            }
            Self::Console | Self::Tpm | Self::Ssh => format!("nix8s-{}", self.as_str()),
        }
    }
}

impl Encryption {
    /// Whether disks with these LUKS tokens have the key slots of the configured method.
    pub fn is_enrolled(&self, tokens: &BTreeSet<String>) -> bool {
        self.unlock.as_ref().is_none_or(|unlock| tokens.contains(&unlock.marker_token_type()))
    }

    /// Whether a person must type a key after a reboot. An update enrols the configured method first, and a plain reboot does not.
    pub fn needs_console(&self, tokens: &BTreeSet<String>, is_update: bool) -> bool {
        match &self.unlock {
            Some(Unlock::Console) => true,
            Some(_) if is_update || self.is_enrolled(tokens) => false,
            Some(_) | None => !tokens.contains(TPM_TOKEN),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_needed_until_a_method_is_enrolled_or_about_to_be() {
        let tokens = |token: &str| BTreeSet::from([token.to_owned()]);
        let (unset, ssh) = (Encryption { unlock: None }, Encryption { unlock: Some(Unlock::Ssh) });
        assert!(unset.needs_console(&BTreeSet::new(), true));
        assert!(!unset.needs_console(&tokens(TPM_TOKEN), false), "the user has enrolled the TPM by hand");
        assert!(ssh.needs_console(&tokens("nix8s-console"), false));
        assert!(!ssh.needs_console(&tokens("nix8s-console"), true));
        assert!(!ssh.needs_console(&tokens("nix8s-ssh"), false));
    }
}
