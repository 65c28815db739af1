//! Gives secrets new values, and forgets their previous values after the delivery.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::store::SecretChangeError;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::secrets::select::select_secrets;

/// A change to the values of secrets.
pub struct Rotation<'r> {
    /// The secrets; an empty list means all secrets.
    pub only: &'r [Secret],
    /// Whether the machines have the new values, so that the previous values are deleted.
    pub delivered: bool,
}

/// Changes the secrets file or the simulated secrets, and returns the names of the changed secrets.
pub fn rotate_secrets(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    rotation: &Rotation<'_>,
) -> Result<BTreeSet<Secret>, CliError> {
    if cx.global.simulate {
        rotate_simulated(cx, cluster, rotation)
    } else {
        rotate_in_file(cx, cluster, rotation)
    }
}

/// The named secrets, or all secrets that `nix8s secrets deliver` can replace.
fn select_rotatable(only: &[Secret], held: &ClusterSecrets) -> Result<BTreeSet<Secret>, CliError> {
    if let Some(secret) = only.iter().find(|secret| secret.unlocks_disks()) {
        let message =
            format!("{secret} cannot be rotated, because the machine's disks would keep the previous key");
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("To replace the key, see the manual's page on disk encryption."));
    }
    Ok(select_secrets(only, held)?.into_iter().filter(|secret| !secret.unlocks_disks()).collect())
}

fn rotate_in_file(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    rotation: &Rotation<'_>,
) -> Result<BTreeSet<Secret>, CliError> {
    let Rotation { only, delivered } = rotation;
    let vault = vault::open_vault(cx, cluster)?;
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    let chosen = select_rotatable(only, &held.merge_secrets())?;
    if let Some(fixed) = chosen.iter().find(|secret| held.fixed.contains_key(*secret)) {
        let message = format!("{fixed} is set in the configuration, which nix8s does not change");
        return Err(CliError::new(ErrorKind::Secrets, message)
            .hint("Remove the secret from the configuration, so that nix8s generates a new value."));
    }
    let mut kept = held.kept.clone();
    for secret in &chosen {
        let changed = if *delivered {
            kept.mark_delivered(secret)
        } else {
            kept.rotate(secret, vault::generate_secret(secret)?, vault::read_clock())
        };
        changed.map_err(|why| explain_refusal(secret, why))?;
    }
    kept.retire_missing_tokens(&held.kept, vault::read_clock());
    vault.write(&kept, &lock)?;
    Ok(chosen)
}

fn rotate_simulated(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    rotation: &Rotation<'_>,
) -> Result<BTreeSet<Secret>, CliError> {
    let rotate = |world: &mut nix8s_sim::world::World| {
        // A refusal for one secret must leave the other secrets unchanged.
        let mut changed = world.clone();
        let chosen = select_rotatable(rotation.only, &nix8s_sim::supplies::read_secrets(world))?;
        for secret in &chosen {
            let result = if rotation.delivered {
                changed.forget_previous_value(secret)
            } else {
                changed.rotate_secret(secret)
            };
            result.map_err(|why| explain_refusal(secret, why))?;
        }
        *world = changed;
        Ok(chosen)
    };
    OpenCluster::lock(cx, cluster, "secrets rotate")?.alter_simulation(rotate)?
}

fn explain_refusal(secret: &Secret, why: SecretChangeError) -> CliError {
    let error = CliError::new(ErrorKind::Secrets, format!("{secret} {why}"));
    match why {
        SecretChangeError::Missing => error.hint("`nix8s secrets generate` creates it."),
        SecretChangeError::NotDelivered => error.hint(format!(
            "Run `nix8s secrets deliver` first. If you have delivered the secret yourself, run `nix8s \
             secrets rotate --only {secret} --delivered`."
        )),
        SecretChangeError::NothingBefore => error,
    }
}
