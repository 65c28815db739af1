//! Resolves the names of secrets that the user has given.

use std::collections::BTreeSet;

use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;

use crate::context::suggest;
use crate::error::CliError;

/// Returns the named secrets, or all secrets if none is named. An unknown name is an error.
pub fn select_secrets(named: &[Secret], held: &ClusterSecrets) -> Result<BTreeSet<Secret>, CliError> {
    if named.is_empty() {
        return Ok(held.values.keys().cloned().collect());
    }
    for secret in named {
        if !held.values.contains_key(secret) {
            let there = held.values.keys().map(ToString::to_string).collect();
            return Err(suggest::explain_unknown_name("secret", &secret.to_string(), there));
        }
    }
    Ok(named.iter().cloned().collect())
}
