//! Which secrets there are, and their names on the command line and in reports.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::MachineName;

/// The secrets of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Secret {
    /// k3s: the server token.
    Token,
    /// k3s: the agent token.
    AgentToken,
    /// The key that nix8s deploys with.
    DeployKey,
    /// A machine's SSH host key.
    HostKey(MachineName),
    /// The passphrase that opens a machine's encrypted disks if the configured method fails.
    RecoveryKey(MachineName),
    /// The key of the SSH server in a machine's initrd. nix8s also logs in there with this key.
    InitrdKey(MachineName),
}

impl Secret {
    /// The machine to which the secret belongs, unless the secret belongs to the cluster.
    pub fn machine(&self) -> Option<&MachineName> {
        match self {
            Self::Token | Self::AgentToken | Self::DeployKey => None,
            Self::HostKey(machine) | Self::RecoveryKey(machine) | Self::InitrdKey(machine) => Some(machine),
        }
    }

    /// Whether a machine's disks are unlocked with the secret. `nix8s secrets deliver` cannot replace such a secret.
    pub fn unlocks_disks(&self) -> bool {
        matches!(self, Self::RecoveryKey(_) | Self::InitrdKey(_))
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token => f.write_str("token"),
            Self::AgentToken => f.write_str("agent-token"),
            Self::DeployKey => f.write_str("deploy-key"),
            Self::HostKey(machine) => write!(f, "host-key/{machine}"),
            Self::RecoveryKey(machine) => write!(f, "recovery-key/{machine}"),
            Self::InitrdKey(machine) => write!(f, "initrd-key/{machine}"),
        }
    }
}

/// The error for a string that does not name a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("it is not one of token, agent-token, deploy-key, host-key/NAME, recovery-key/NAME, initrd-key/NAME")]
pub struct UnknownSecretName;

impl FromStr for Secret {
    type Err = UnknownSecretName;

    fn from_str(text: &str) -> Result<Self, UnknownSecretName> {
        match text {
            "token" => Ok(Self::Token),
            "agent-token" => Ok(Self::AgentToken),
            "deploy-key" => Ok(Self::DeployKey),
            other => {
                let (kind, machine) = other.split_once('/').ok_or(UnknownSecretName)?;
                let machine = machine.parse().map_err(|_| UnknownSecretName)?;
                match kind {
                    "host-key" => Ok(Self::HostKey(machine)),
                    "recovery-key" => Ok(Self::RecoveryKey(machine)),
                    "initrd-key" => Ok(Self::InitrdKey(machine)),
                    _ => Err(UnknownSecretName),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_as_it_is_written() {
        for secret in
            [Secret::Token, Secret::AgentToken, Secret::DeployKey, Secret::HostKey("cp1".parse().unwrap())]
        {
            assert_eq!(secret.to_string().parse(), Ok(secret));
        }
        for wrong in ["", "tokens", "host-key", "host-key/", "host-key/../x"] {
            assert_eq!(wrong.parse::<Secret>(), Err(UnknownSecretName), "{wrong}");
        }
    }
}
