//! Waits until a Helm release is ready, and rolls a failed upgrade back. The inventory has everything that a later run needs for
//! the rollback.

use std::collections::BTreeMap;
use std::time::Duration;

use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ReleaseLog;
use nix8s_core::objects::claims::list_recreated_hooks;
use nix8s_core::objects::list_controlled_keys;
use nix8s_core::objects::release::ReleaseId;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::helm::release::extract_error;
use serde_json::Value;
use serde_json::json;

use super::SetApplier;
use super::claims::protect_claims;
use super::delete_for_replacement;
use super::mark_settled;
use super::ready;
use super::ready::Unready;
use super::release_fields::fit_for_helm;
use super::release_fields::keep_controller_writes;
use super::save_inventory;
use crate::execute::StepResult;
use crate::execute::blocked::ObstacleReporter;
use crate::execute::failure::from_kube;
use crate::execute::failure::permanent;
use crate::execute::failure::transient;
use crate::objects::read_object;
use crate::objects::release::StoredRevision;
use crate::objects::release::open_helm;
use crate::objects::release::read_revision;
use crate::objects::release::read_revisions;
use crate::port::KubeError;
use crate::wanted::WantedObject;

/// Records the release as settled once its objects are ready. If they do not become ready, the release is rolled back where
/// possible.
pub async fn settle_or_roll_back(
    apply: &SetApplier<'_>,
    wait: Option<Duration>,
    mut kept: Inventory,
    hold: &mut ObstacleReporter,
) -> StepResult {
    if let Some(limit) = wait {
        match ready::wait_until_ready(apply.world, &ready::list_objects_with_status(apply.set), limit, hold)
            .await
        {
            Ok(()) => {}
            Err(Unready::Late(why)) => return Err(fail_release(apply, kept, why).await),
            Err(Unready::Other(failure)) => return Err(failure),
        }
    }
    kept.release.iter_mut().for_each(|log| log.fallback = None);
    // Until now, a rollback could have brought back the objects that Helm has deleted.
    let leftovers: Vec<_> = kept
        .objects
        .iter()
        .map(|entry| entry.id.clone())
        .filter(|id| !apply.wanted.contains_object(id))
        .collect();
    for id in leftovers {
        let live = read_object(apply.world, &id)
            .await
            .map_err(|error| from_kube(&format!("reading {id}"), &error))?;
        if live.is_none_or(|live| Hook::is_hook(&live) || live["metadata"]["deletionTimestamp"].is_string()) {
            kept.objects.retain(|entry| entry.id != id);
        }
    }
    mark_settled(&mut kept, apply);
    save_inventory(apply.world, &apply.set.name, &kept).await.map(|()| None)
}

/// Rolls back if that is possible, and returns the failure to report.
pub async fn fail_release(apply: &SetApplier<'_>, kept: Inventory, why: String) -> Failure {
    match roll_back(apply, kept).await {
        Ok(Some(revision)) => permanent(format!("{why}. The release was rolled back to revision {revision}")),
        Ok(None) => transient(why),
        Err(failure) => permanent(format!("{why}; rolling back failed: {}", failure.message)),
    }
}

/// Indexes the objects of a revision by [`format_key`].
fn index_objects(stored: &StoredRevision, namespace: &str) -> Result<BTreeMap<String, Value>, Failure> {
    let objects = stored.revision.parse_objects().map_err(|_| {
        permanent(format!("the manifest of revision {} is not YAML", stored.revision.number()))
    })?;
    let with_key = |object| Some((format_key(ObjectId::from_object(&object).ok()?, namespace), object));
    Ok(objects.into_iter().filter_map(with_key).collect())
}

/// A key that is the same whether or not the manifest names the default namespace.
fn format_key(mut id: ObjectId, namespace: &str) -> String {
    id.namespace.take_if(|own| own == namespace);
    crate::wanted::format_unversioned_name(&id)
}

/// Updates the manifest of an earlier revision with what controllers have written since the upgrade began. Returns the updated objects.
async fn refit_manifest(
    apply: &SetApplier<'_>,
    release: &ReleaseId,
    manifest: &mut BTreeMap<String, Value>,
    upgraded: &BTreeMap<String, Value>,
) -> Result<Vec<WantedObject>, KubeError> {
    let mut fitted = Vec::new();
    for wanted in &apply.set.objects {
        let key = format_key(wanted.id.clone(), &release.namespace);
        let Some(object) = manifest.get_mut(&key) else { continue };
        let failed = upgraded.get(&key).unwrap_or(&Value::Null);
        let mut earlier = WantedObject { object: object.clone(), ..wanted.clone() };
        // Values that the failed upgrade has generated are rolled back.
        earlier.generated.retain(|at| object.pointer(at) == failed.pointer(at));
        let live = read_object(apply.world, &wanted.id).await?;
        if let Some(live) = &live {
            // A key that the chart never had must stay out of the manifest, because Helm 3 would delete it in the next upgrade.
            let mut declared = live["data"].as_object().cloned().unwrap_or_default();
            declared.retain(|name, _| object["data"].get(name).or(failed["data"].get(name)).is_some());
            earlier.ignored.extend(list_controlled_keys(&json!({ "data": declared }), live));
        }
        *object = fit_for_helm(&earlier, live.as_ref());
        earlier.object.clone_from(object);
        fitted.push(earlier);
    }
    Ok(fitted)
}

/// Rolls a release back. Returns the revision that was restored, or `None` if there is nothing to roll back.
async fn roll_back(apply: &SetApplier<'_>, mut kept: Inventory) -> Result<Option<u32>, Failure> {
    let SetApplier { world, set, settings, .. } = *apply;
    let explain = |error| from_kube("preparing the rollback", &error);
    let Some(ReleaseLog { id, fallback: Some(fallback), mut inputs, .. }) =
        kept.release.clone().filter(|_| settings.rollback)
    else {
        return Ok(None);
    };
    let failed = read_revisions(world, &id)
        .await
        .map_err(explain)?
        .last
        .filter(|last| last.revision.number() > fallback.revision);
    let (Some(failed), Some(target)) =
        (failed, read_revision(world, &id, fallback.revision).await.map_err(explain)?)
    else {
        return Ok(None);
    };
    let mut helm = open_helm(world, &id).await.map_err(transient)?;
    let (mut manifest, upgraded) =
        (index_objects(&target, &id.namespace)?, index_objects(&failed, &id.namespace)?);
    // A volume claim cannot shrink, and an older schema would cut fields out of custom resources.
    let count = manifest.len();
    manifest.retain(|key, object| {
        upgraded.get(key).is_none_or(|new| new == object)
            || !ObjectId::from_object(object).is_ok_and(|id| id.is_deletion_protected())
    });
    let is_whole = manifest.len() == count;
    let stored = manifest.clone();
    let fitted = refit_manifest(apply, &id, &mut manifest, &upgraded).await.map_err(explain)?;
    let added = upgraded
        .iter()
        .filter(|(key, _)| !manifest.contains_key(*key))
        .filter_map(|(_, it)| ObjectId::from_object(it).ok());
    let deleted =
        Vec::from_iter(added.filter(|id| fallback.created.contains(id) && !id.is_deletion_protected()));
    let hooks = list_recreated_hooks(&target.revision.parse_hooks().unwrap_or_default(), "rollback");
    let ending = Vec::from_iter(deleted.iter().chain(&fallback.replaced).chain(&hooks));
    protect_claims(world, &ending, &Vec::from_iter(&fitted)).await?;
    if !is_whole {
        inputs.remove(&fallback.revision);
    }
    inputs.insert(failed.revision.number() + 1, inputs.get(&fallback.revision).cloned().unwrap_or_default());
    kept.release.iter_mut().for_each(|log| log.inputs.clone_from(&inputs));
    kept.invalidate_digests(set.objects.iter().map(|wanted| &wanted.id));
    save_inventory(world, &set.name, &kept).await?;
    let _proxy = keep_controller_writes(world, &fitted, &mut helm).await?;
    if !is_whole || manifest != stored {
        target.replace_manifest(manifest.values()).save(world).await.map_err(explain)?;
    }
    // Helm deletes the objects that are only in the failed manifest. Before 4.2, Helm also fails on an object that is only in the
    // target manifest.
    for (key, object) in upgraded {
        if manifest.contains_key(&key) || ObjectId::from_object(&object).is_ok_and(|id| deleted.contains(&id))
        {
            manifest.insert(key, object);
        }
    }
    failed
        .mark_failed("Not ready in time")
        .replace_manifest(manifest.values())
        .save(world)
        .await
        .map_err(explain)?;
    for id in &fallback.replaced {
        if let Some(live) = read_object(world, id).await.map_err(explain)? {
            delete_for_replacement(world, id, &live).await?;
        }
    }
    let output = world.exec(&helm.roll_back(fallback.revision)).await;
    let output = output.map_err(|error| transient(error.to_string()))?;
    if output.status != 0 {
        return Err(transient(extract_error(&set.redact_message(&output.stderr))));
    }
    kept.objects.retain(|entry| !deleted.contains(&entry.id));

    kept.release.iter_mut().for_each(|log| log.fallback = None);
    save_inventory(world, &set.name, &kept).await?;
    Ok(Some(fallback.revision))
}
