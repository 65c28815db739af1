//! Hands the secrets to the engine: their values for a procedure, and the host keys for a computer without state.

use std::sync::Arc;
use std::sync::OnceLock;

use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::known_hosts;
use nix8s_engine::real::AcceptHostKey;
use nix8s_engine::supplies::DecryptedSecrets;
use nix8s_engine::supplies::SecretsFile;
use ssh_key::HashAlg;
use ssh_key::PublicKey;

use super::Vault;
use crate::context::known_hosts::edit_known_hosts;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Decrypts the secrets for a procedure.
pub fn decrypt_secrets(vault: Vault) -> Result<Arc<DecryptedSecrets>, CliError> {
    let content = vault.read()?;
    let values = content.merge_secrets();
    let publics = vault.derive_public_keys(&values)?;
    Ok(Arc::new(DecryptedSecrets {
        values,
        publics,
        file: Box::new(OpenedFile { vault, original: content.kept }),
    }))
}

/// Accepts a host key only if the secrets have this key for this machine. The secrets are decrypted when the first machine shows an
/// unknown key. Listing all generated keys in advance would make every machine that is not installed yet look like an impostor.
pub fn accept_generated_host_keys(vault: Vault) -> AcceptHostKey {
    let publics = OnceLock::new();
    Arc::new(move |name, ssh, fingerprint| {
        let publics = publics.get_or_init(|| {
            vault
                .read()
                .and_then(|content| vault.derive_public_keys(&content.merge_secrets()))
                .unwrap_or_default()
        });
        let has_fingerprint = |key: &&str| {
            PublicKey::from_openssh(key)
                .is_ok_and(|key| key.fingerprint(HashAlg::Sha256).to_string() == fingerprint)
        };
        let Some(key) =
            publics.get(&Secret::HostKey(name.clone())).and_then(|public| public.all().find(has_fingerprint))
        else {
            return false;
        };
        if !vault.cluster.machines.contains_key(name) {
            return edit_known_hosts(&vault.state, |existing| {
                known_hosts::add_former_machine_key(existing, name, ssh, key)
            })
            .is_ok();
        }
        // The secrets may have changed since they were cached, and `known_hosts` must not lose a newer key.
        let current = || vault.derive_public_keys(&vault.read()?.merge_secrets());
        current().and_then(|current| vault.trust_host_keys(&current, Some(name))).is_ok()
    })
}

struct OpenedFile {
    vault: Vault,
    original: ClusterSecrets,
}

impl OpenedFile {
    fn rewrite_file(&self, change: &dyn Fn(&mut ClusterSecrets)) -> Result<(), CliError> {
        let lock = self.vault.lock()?;
        let mut secrets = self.vault.read()?.kept;
        let mut original = self.original.values.iter();
        if let Some((secret, _)) = original
            .find(|(secret, value)| secrets.values.get(secret).is_none_or(|now| now.text != value.text))
        {
            return Err(CliError::new(
                ErrorKind::Secrets,
                format!("{secret} in {} has changed during the delivery", self.vault.shown),
            ));
        }
        change(&mut secrets);
        self.vault.write(&secrets, &lock).map(drop)
    }
}

impl SecretsFile for OpenedFile {
    fn update(&self, change: &(dyn Fn(&mut ClusterSecrets) + Sync)) -> Result<(), String> {
        // The vault runs sops in a runtime of its own, which cannot start on the executor's thread.
        let rewrite = || self.rewrite_file(change).map_err(|error| error.to_string());
        std::thread::scope(|scope| {
            scope.spawn(rewrite).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}
