//! Finds the objects that stay in the cluster although they have left the configuration.

use std::collections::BTreeSet;

use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::find_release;
use serde_json::Value;

use super::live::LiveObjects;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Returns the objects of `gone` that stay: objects with Helm's resource policy `keep`, and a chart's Secrets while the chart has volumes,
/// whose data may be unreadable without the Secrets.
pub async fn list_kept_objects(
    world: &World,
    set: &str,
    inventory: &Inventory,
    gone: &[ObjectId],
) -> Result<Vec<ObjectId>, KubeError> {
    let is_secret = |id: &ObjectId| id.kind.is_kind("", "Secret");
    let ids: Vec<&ObjectId> = inventory.objects.iter().map(|applied| &applied.id).chain(gone).collect();
    let keeps_secrets = match set.strip_prefix("helm.") {
        Some(release) => gone.iter().any(is_secret) && has_volumes(world, release, &ids).await?,
        None => false,
    };
    let (listed, mut kept) = (LiveObjects::prefetch(world, gone.iter().collect()).await, Vec::new());
    for id in gone.iter().filter(|id| !id.is_deletion_protected()) {
        let live = match listed.get(world, id).await {
            Err(KubeError::NotFound { .. } | KubeError::Refused { .. }) => None,
            live => live?,
        };
        // Helm leaves hooks to their deletion policy.
        let stays = |live: Value| {
            (keeps_secrets && is_secret(id))
                || live["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
                || (inventory.release.is_some() && Hook::is_hook(&live))
        };
        kept.extend(live.is_some_and(stays).then(|| id.clone()));
    }
    Ok(kept)
}

/// Whether a chart may have volumes. A chart can mount a claim that the user, a hook, a StatefulSet or an operator has created, so
/// every claim in the chart's namespaces counts, unless it is labelled with another release.
async fn has_volumes(world: &World, release: &str, ids: &[&ObjectId]) -> Result<bool, KubeError> {
    let kind = ObjectKind::new("v1", "PersistentVolumeClaim");
    for namespace in ids.iter().filter_map(|id| id.namespace.as_deref()).collect::<BTreeSet<_>>() {
        let claims = world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().list(&kind, Some(namespace), ""))
            .await?;
        if claims.iter().any(|claim| find_release(claim).is_none_or(|(_, name)| name == release)) {
            return Ok(true);
        }
    }
    Ok(false)
}
