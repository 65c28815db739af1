//! Resolves references to the user's secrets when a step needs the values.

use nix8s_core::secret::user_files;
use nix8s_core::tool::secrets;
use nix8s_core::tool::secrets::UserValues;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::MissingSecret;
use nix8s_core::value::redacted::reference::UserSecrets;
use nix8s_core::value::redacted::reference::has_reference;

use crate::redaction::register_secrets;
use crate::world::World;

/// Decrypts the user's secrets. Nothing is cached, so `nix8s run` notices a changed secret.
pub async fn load_values(world: &World) -> Result<UserValues, String> {
    let output = world
        .exec(&secrets::request_user_values(&world.cluster.name))
        .await
        .map_err(|error| error.to_string())?;
    if output.status != 0 {
        return Err(format!("the secrets could not be decrypted: {}", output.stderr.trim()));
    }
    let values = secrets::parse_user_values(&output.stdout.into()).map_err(|error| error.to_string())?;
    register_secrets(&[&world.cluster], values.secrets.values());
    Ok(values)
}

/// The digests of the secret files that can be rendered. `secrets check` reports why the secrets cannot be decrypted.
pub async fn digest_files(world: &World) -> user_files::FileDigests {
    if world.cluster.secrets.files.is_empty() {
        return user_files::FileDigests::new();
    }
    load_values(world)
        .await
        .map(|values| user_files::digest_files(&world.cluster, &values.secrets, &values.salt))
        .unwrap_or_default()
}

/// Resolves the secret references in a string with `resolve`. A string without references needs no decryption key.
pub async fn resolve_with(
    world: &World,
    text: &str,
    resolve: fn(&str, &UserSecrets) -> Result<Redacted, MissingSecret>,
) -> Result<Redacted, String> {
    let secrets = if has_reference(text) { load_values(world).await?.secrets } else { UserSecrets::new() };
    resolve(text, &secrets).map_err(|missing| missing.to_string())
}
