//! `secrets` of a cluster: where they are stored and who can read them.

use std::collections::BTreeSet;

use serde::Serialize;

use super::ClusterName;
use super::MachineName;
use crate::value::redacted::Redacted;

/// Where a cluster's secrets are stored: `secrets`.
#[derive(Debug, Clone, Serialize)]
pub struct SecretSettings {
    /// The provider that encrypts and stores the secrets (default: age).
    pub provider: SecretProvider,
    /// The encrypted file, relative to the project directory (default: secrets/CLUSTER.yaml).
    pub file: String,
    /// The recipients that can decrypt the file. If the list is empty, the recipients come from `.sops.yaml`.
    pub recipients: Vec<String>,
    /// The server token, if it is in the configuration, which causes a warning.
    pub token: Option<Redacted>,
    /// The agent token, if it is in the configuration.
    pub agent_token: Option<Redacted>,
    /// A public key that may log in, in addition to the deploy key.
    pub ssh_pub_key: Option<String>,
    /// Whether Secrets are encrypted in etcd (default: false).
    pub encryption_at_rest: bool,
    /// `pki.caCert` and `pki.caKey`: paths in the project, or a reference to a secret.
    #[serde(skip)]
    pub authority: Option<[String; 2]>,
    /// The names of the user's secrets that the configuration refers to.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub references: BTreeSet<String>,
    /// The files with the user's secrets on machines.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<SecretFile>,
}

/// An entry of `secrets.files`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct SecretFile {
    /// The absolute path on the machines.
    pub path: String,
    /// The content, with unresolved references.
    #[serde(skip)]
    pub content: String,
    /// The user who owns the file.
    pub owner: String,
    /// The group of the file.
    pub group: String,
    /// The permissions of the file.
    pub mode: u32,
    /// The systemd units that read the file only when they start.
    pub units: Vec<String>,
    /// The machines that get the file.
    #[serde(skip)]
    pub machines: BTreeSet<MachineName>,
}

impl SecretSettings {
    /// The default settings of a cluster.
    pub fn for_cluster(cluster: &ClusterName) -> Self {
        Self {
            provider: SecretProvider::Age,
            file: format!("secrets/{cluster}.yaml"),
            recipients: Vec::new(),
            token: None,
            agent_token: None,
            ssh_pub_key: None,
            encryption_at_rest: false,
            authority: None,
            references: BTreeSet::new(),
            files: Vec::new(),
        }
    }
}

/// What encrypts and stores secrets: `secrets.provider`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretProvider {
    /// One file, encrypted as a whole with age.
    Age,
    /// One file in the format of sops, encrypted and decrypted by sops.
    Sops,
    /// Environment variables, which nix8s only reads.
    Env,
}

impl SecretProvider {
    /// The name of the provider in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Age => "age",
            Self::Sops => "sops",
            Self::Env => "env",
        }
    }
}
