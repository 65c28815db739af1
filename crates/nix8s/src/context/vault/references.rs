//! Resolves references to the user's secrets. The secrets are decrypted at the first reference, so a project without references
//! needs no key.

use std::cell::OnceCell;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::MissingSecret;
use nix8s_core::value::redacted::reference::UserSecrets;
use nix8s_core::value::redacted::reference::has_reference;

use super::Vault;
use super::open_vault;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The user's secrets of one cluster.
#[derive(Default)]
pub struct Resolver {
    vault: Option<Vault>,
    secrets: OnceCell<Result<UserSecrets, String>>,
}

impl Resolver {
    /// Prepares to resolve the references of a cluster.
    pub fn new(cx: &Cx<'_>, cluster: &Cluster) -> Self {
        Self { vault: open_vault(cx, &Arc::new(cluster.clone())).ok(), secrets: OnceCell::new() }
    }

    /// Resolves the secret references in a string with `resolve`. A missing secret is a configuration error, whereas a missing
    /// decryption key is a secrets error.
    pub fn resolve_with(
        &self,
        text: &str,
        resolve: fn(&str, &UserSecrets) -> Result<Redacted, MissingSecret>,
    ) -> Result<Redacted, CliError> {
        let decrypt = || {
            let vault = self
                .vault
                .as_ref()
                .ok_or("--simulate does not read secrets: run the command without --simulate")?;
            vault.read().map(|content| content.kept.user).map_err(|error| error.to_string())
        };
        let secrets =
            if has_reference(text) { self.secrets.get_or_init(decrypt) } else { &Ok(UserSecrets::new()) };
        let secrets = secrets.as_ref().map_err(|why| CliError::new(ErrorKind::Secrets, why.clone()))?;
        resolve(text, secrets).map_err(|missing| CliError::new(ErrorKind::Configuration, missing.to_string()))
    }
}
