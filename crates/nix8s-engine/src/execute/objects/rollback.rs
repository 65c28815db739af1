//! Rolls objects back after an upgrade that does not become ready.

use serde_json::Value;
use std::collections::BTreeSet;

use nix8s_core::objects::EarlierObject;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::digest_owned_fields;
use nix8s_core::objects::extract_applied_fields;
use nix8s_core::objects::is_immutable;
use nix8s_core::objects::list_controlled_keys;
use nix8s_core::state::event::Failure;

use super::CONFLICTS_MAX;
use super::apply_over_live;
use super::claims::protect_claims;
use super::delete_for_replacement;
use super::from_kube;
use crate::execute::failure::permanent;
use crate::objects::LiveObjects;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The size limit for the saved earlier objects, in bytes. They share a Secret with the inventory, and a Secret holds at most 1
/// MiB.
const EARLIER_BYTES_MAX: usize = 512 * 1024;

/// Reads the objects that these changes affect, for a later rollback. Objects that an interrupted upgrade has already saved keep
/// that saved state. Returns no objects if they exceed [`EARLIER_BYTES_MAX`], and the upgrade then cannot be rolled back.
pub async fn read_earlier_objects(
    world: &World,
    before: &Inventory,
    set: &WantedSet,
    changes: &[ObjectChange],
) -> Result<Vec<EarlierObject>, Failure> {
    let mut all = before.earlier.clone();
    let wanted = set.index_by_key();
    let known: BTreeSet<_> = before.earlier.iter().map(|earlier| earlier.id.key()).collect();
    let lasts = |id: &&ObjectId| {
        !id.is_deletion_protected()
            && wanted.get(&id.key()).is_some_and(|wanted| !Hook::is_hook(&wanted.object))
    };
    let ids = changes.iter().map(|change| &change.object).filter(|id| !known.contains(&id.key()));
    let ids: Vec<&ObjectId> = ids.filter(lasts).collect();
    let listed = LiveObjects::prefetch(world, ids.clone()).await;
    for id in ids {
        let live = listed.get(world, id).await;
        let live = live.map_err(|error| from_kube(&format!("reading {id}"), &error))?;
        let object = live.as_ref().map(extract_applied_fields);
        // An existing object that nix8s has not applied before is not rolled back.
        if object != Some(None) {
            all.push(EarlierObject { id: id.clone(), object: object.flatten() });
        }
    }
    let size = serde_json::to_vec(&all).map_or(0, |text| text.len());
    Ok(if size > EARLIER_BYTES_MAX { Vec::new() } else { all })
}

/// Restores the earlier objects, updates `kept` to match, and returns the failure to report.
pub async fn roll_back(world: &World, set: &WantedSet, kept: &mut Inventory, why: &str) -> Failure {
    let wanted = set.index_by_key();
    let deleted = Vec::from_iter(kept.earlier.iter().filter(|it| it.object.is_none()).map(|it| &it.id));
    let restored = Vec::from_iter(kept.earlier.iter().filter_map(|it| {
        Some(build_restored_object(&it.id, it.object.as_ref()?, wanted.get(&it.id.key()).copied(), None))
    }));
    if let Err(failure) = protect_claims(world, &deleted, &Vec::from_iter(&restored)).await {
        return Failure {
            message: format!("{why}; nothing was rolled back: {}", failure.message),
            ..failure
        };
    }
    let earlier = std::mem::take(&mut kept.earlier);
    for (at, object) in earlier.iter().enumerate().rev() {
        match restore_object(world, object, wanted.get(&object.id.key()).copied()).await {
            // The object was deleted, because it did not exist before the upgrade.
            Ok(None) => kept.objects.retain(|applied| !applied.id.is_same(&object.id)),
            Ok(Some(fields)) => {
                let entry = kept.objects.iter_mut().find(|applied| applied.id.is_same(&object.id));
                if let Some(entry) = entry {
                    // The configuration that produced this content is unknown, so the next run compares the object again.
                    entry.digests = Some((String::new(), fields));
                }
            }
            Err(failure) => {
                kept.earlier = earlier[..=at].to_vec();
                let message = format!("{why}; rolling back failed: {}", failure.message);
                return Failure { message, ..failure };
            }
        }
    }
    permanent(format!("{why}. Its objects were rolled back"))
}

/// Restores one object, or deletes it if it did not exist before. Returns the digest of the fields that nix8s then owns; `None`
/// after a deletion.
async fn restore_object(
    world: &World,
    earlier: &EarlierObject,
    wanted: Option<&WantedObject>,
) -> Result<Option<String>, Failure> {
    let (objects, id) = (world.ports.kube.objects(), &earlier.id);
    let doing = |error: KubeError| from_kube(&format!("rolling back {id}"), &error);
    let mut live = world.call_api(API_REQUEST_TIMEOUT, objects.get(id)).await.map_err(doing)?;
    let Some(object) = &earlier.object else {
        if let Some(live) = live {
            let uid = live["metadata"]["uid"].as_str().unwrap_or_default();
            world.call_api(API_REQUEST_TIMEOUT, objects.delete(id, uid)).await.map_err(doing)?;
        }
        return Ok(None);
    };
    let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Nix8s };
    let mut conflicts = 0;
    loop {
        let restored = build_restored_object(id, object, wanted, live.as_ref());
        let refusal = match apply_over_live(world, &restored, live.as_ref(), how).await {
            Ok(after) => return Ok(Some(digest_owned_fields(&after).unwrap_or_default())),
            Err(KubeError::Refused { message }) => message,
            Err(error) => return Err(doing(error)),
        };
        // The upgrade had replaced the object, so the rollback has to replace it too.
        if let Some(live) = live.as_ref().filter(|_| is_immutable(&refusal) && conflicts < CONFLICTS_MAX) {
            delete_for_replacement(world, id, live).await?;
        }
        let now = world.call_api(API_REQUEST_TIMEOUT, objects.get(id)).await.map_err(doing)?;
        if now == live || conflicts == CONFLICTS_MAX {
            return Err(doing(KubeError::Refused { message: restored.redact_message(&refusal) }));
        }
        (live, conflicts) = (now, conflicts + 1);
    }
}

fn build_restored_object(
    id: &ObjectId,
    object: &Value,
    wanted: Option<&WantedObject>,
    live: Option<&Value>,
) -> WantedObject {
    // What controllers have written since the upgrade began is not rolled back.
    let ignored = wanted.iter().flat_map(|wanted| wanted.ignored.clone());
    WantedObject {
        id: id.clone(),
        object: object.clone(),
        digest: String::new(),
        generated: Vec::new(),
        was_encrypted: wanted.is_none_or(|wanted| wanted.was_encrypted),
        ignored: ignored.chain(live.iter().flat_map(|live| list_controlled_keys(live, live))).collect(),
        is_in_release: false,
    }
}
