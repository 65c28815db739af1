//! The secret inputs of a procedure. Steps are printed and recorded, so a step only names a secret, and the executor reads the
//! value from here.

use std::sync::Arc;

use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::PublicKeys;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::value::redacted::Redacted;

/// The secret inputs of a procedure. Other runs have no supplies.
#[derive(Clone, Default)]
pub struct Supplies {
    /// The backup of a restore.
    pub backup: Option<Arc<DecryptedBackup>>,
    /// The cluster's secrets, for a delivery and for the restore of k3s.
    pub secrets: Option<Arc<DecryptedSecrets>>,
}

/// A backup in memory.
pub struct DecryptedBackup {
    /// The value for `--from` that finds the backup on any computer.
    pub name: String,
    /// The backup's description of itself.
    pub manifest: Manifest,
    /// The archive that a control plane restores.
    pub archive: Arc<Vec<u8>>,
    /// The k3s server token at the time of the backup.
    pub token: Option<Redacted>,
    /// The files with the keys of encrypted objects, as a JSON map by path.
    pub keys: Option<Redacted>,
}

/// A cluster's secrets in memory.
pub struct DecryptedSecrets {
    /// The values, as they were when the procedure began.
    pub values: ClusterSecrets,
    /// The public keys of the values that are key pairs.
    pub publics: PublicKeys,
    /// The file that the values came from.
    pub file: Box<dyn SecretsFile>,
}

/// The port to the project's secrets file.
pub trait SecretsFile: Send + Sync {
    /// Changes the stored secrets, completely or not at all.
    ///
    /// # Errors
    /// If the file cannot be written, or if another command has changed a value since the procedure began.
    fn update(&self, change: &(dyn Fn(&mut ClusterSecrets) + Sync)) -> Result<(), String>;
}
