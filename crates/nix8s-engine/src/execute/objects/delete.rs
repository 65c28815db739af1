//! Deletes objects that are no longer configured.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::stream;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::Stage;
use nix8s_core::objects::claims::list_recreated_hooks;
use nix8s_core::objects::find_release;
use nix8s_core::objects::is_applied_by_nix8s;
use nix8s_core::objects::release::ReleaseId;
use nix8s_core::objects::release::runs_at;
use nix8s_core::state::event::Failure;
use serde_json::Value;
use serde_json::json;

use super::super::StepResult;
use super::OBJECT_WAIT_TIMEOUT;
use super::claims::protect_claims;
use super::from_kube;
use super::transient;
use crate::execute::failure::run_checked;
use crate::execute::failure::with_hint;
use crate::objects::LiveObjects;
use crate::objects::REQUESTS_AT_ONCE;
use crate::objects::read_inventory;
use crate::objects::read_object;
use crate::objects::release::forget_release;
use crate::objects::release::open_helm;
use crate::objects::release::read_revisions;
use crate::objects::store_inventory;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The annotation that keeps an object of a chart when it is no longer configured.
const RESOURCE_POLICY_ANNOTATION: &str = "helm.sh/resource-policy";

/// The objects of a set that are no longer configured.
#[derive(Clone, Copy)]
pub struct LeftoverObjects<'p> {
    /// Objects to delete.
    pub objects: &'p [ObjectId],
    /// Objects that stay in the cluster, and are no longer tracked.
    pub stay: &'p [ObjectId],
    /// Whether the set itself is no longer configured.
    pub ends: bool,
}

/// Deletes objects that are no longer configured, in the reverse order of their creation, and stops tracking them.
pub async fn delete_objects(world: &World, name: &str, gone: LeftoverObjects<'_>) -> StepResult {
    let noted = |error: KubeError| from_kube(&format!("recording the remaining objects of {name}"), &error);
    let before = read_inventory(world, name).await.map_err(noted)?;
    if let Some(Inventory { release: Some(log), objects, .. }) = before.as_ref().filter(|_| gone.ends) {
        let wanted = world.objects();
        if gone.objects.is_empty()
            || objects
                .iter()
                .any(|applied| wanted.contains_object(&applied.id) && !applied.id.kind.is_prerequisite())
        {
            // The objects live on in another set, and a deletion hook would destroy their data.
            forget_release(world, &log.id).await.map_err(noted)?;
        } else {
            uninstall_release(world, name, &log.id, gone.objects).await?;
        }
    }
    let left = delete_in_stages(world, name, gone.objects).await?;
    let kept = before.filter(|_| !gone.ends).map(|mut kept| {
        let goes: BTreeSet<_> = gone.objects.iter().chain(gone.stay).map(ObjectId::key).collect();
        kept.objects.retain(|applied| !goes.contains(&applied.id.key()));
        kept
    });
    store_inventory(world, name, kept.as_ref()).await.map_err(noted)?;
    Ok((!left.is_empty()).then(|| left.join("; ")))
}

/// Lets Helm run the deletion hooks and delete these objects, but no others.
async fn uninstall_release(
    world: &World,
    set: &str,
    release: &ReleaseId,
    objects: &[ObjectId],
) -> Result<(), Failure> {
    let explain = |error: KubeError| from_kube(&format!("uninstalling {set}"), &error);
    let Some(last) = read_revisions(world, release).await.map_err(explain)?.last else { return Ok(()) };

    let helm = open_helm(world, release).await.map_err(transient)?;
    let hooks = last.revision.parse_hooks().unwrap_or_default();
    if !hooks.iter().any(|hook| runs_at(hook, "pre-delete")) {
        // Helm would delete an operator together with the custom resources whose finalizers the operator has to remove.
        delete_in_stages(
            world,
            set,
            &objects.iter().filter(|id| id.kind.is_third_party()).cloned().collect::<Vec<_>>(),
        )
        .await?;
    }
    let mut existing = Vec::new();
    for id in objects {
        if read_object(world, id).await.map_err(explain)?.is_some_and(|live| belongs_to_set(&live, set)) {
            existing.push(id);
        }
    }
    let hooks = list_recreated_hooks(&hooks, "delete");
    protect_claims(world, &Vec::from_iter(existing.iter().copied().chain(&hooks)), &[]).await?;
    let to_object = |id: &ObjectId| json!({ "apiVersion": id.kind.api_version, "kind": id.kind.kind, "metadata": { "name": id.name, "namespace": id.namespace } });
    let existing = Vec::from_iter(existing.into_iter().map(to_object));
    // If a hook fails, the shortened revision must not pass for a complete release.
    last.mark_failed("Uninstalling").replace_manifest(&existing).save(world).await.map_err(explain)?;
    let advice = "check the log of the failed hook; `helm uninstall --no-hooks` removes the release without running its hooks";
    run_checked(world, "helm uninstall", &helm.uninstall())
        .await
        .map(drop)
        .map_err(|failure| with_hint(failure, advice))
}

fn belongs_to_set(live: &Value, set: &str) -> bool {
    is_applied_by_nix8s(live)
        || find_release(live).is_some_and(|(_, name)| set.strip_prefix("helm.") == Some(name))
}

/// Deletes objects in the reverse order of the stages. Returns an explanation for each object that was kept.
async fn delete_in_stages(world: &World, set: &str, objects: &[ObjectId]) -> Result<Vec<String>, Failure> {
    let mut left = Vec::new();
    for stage in Stage::ALL.into_iter().rev() {
        let of_stage = objects.iter().filter(|id| Stage::for_kind(&id.kind) == stage);
        let live = LiveObjects::prefetch(world, of_stage.clone().collect()).await;
        // Custom resources are deleted first, because the operator that cleans up after them may be among the other objects.
        let (added, others): (Vec<_>, Vec<_>) = of_stage.partition(|id| id.kind.is_third_party());
        for group in [added, others] {
            left.extend(delete_together(world, set, &group, &live).await?);
        }
    }
    Ok(left)
}

/// Waits until objects are gone: their finalizers may take a while.
async fn wait_until_gone(world: &World, mut ids: Vec<&ObjectId>) -> Result<(), Failure> {
    let until = world.ports.clock.now() + OBJECT_WAIT_TIMEOUT;
    loop {
        let listed = LiveObjects::prefetch(world, ids.clone()).await;
        let mut ending = Vec::new();
        for id in ids {
            let live = match listed.get(world, id).await {
                Err(KubeError::NotFound { .. }) => None,
                live => live.map_err(|error| from_kube(&format!("reading {id}"), &error))?,
            };
            // An object without a deletion timestamp is a new object that was created under the same name meanwhile.
            let live = live.filter(|live| !live["metadata"]["deletionTimestamp"].is_null());
            ending.extend(live.map(|live| (id, live["metadata"]["finalizers"].to_string())));
        }
        let Some((id, finalizers)) = ending.first() else { return Ok(()) };
        if world.ports.clock.now() >= until {
            return Err(transient(format!(
                "{id} was deleted, but is blocked by its finalizers: {finalizers}"
            )));
        }
        ids = ending.into_iter().map(|(id, _)| id).collect();
        world.sleep(Duration::from_secs(1)).await;
    }
}

/// Deletes the objects that nix8s still owns. Returns why each other object was kept.
async fn delete_together(
    world: &World,
    set: &str,
    ids: &[&ObjectId],
    live: &LiveObjects<'_>,
) -> Result<Vec<String>, Failure> {
    let explain = |id: &ObjectId, error: KubeError| from_kube(&format!("deleting {id}"), &error);
    let found: Vec<_> =
        stream::iter(ids).map(|id| live.get(world, id)).buffered(REQUESTS_AT_ONCE).collect().await;
    let (mut deleted, mut left) = (Vec::new(), Vec::new());
    for (&id, live) in ids.iter().zip(found) {
        match live {
            // The object's kind was deleted earlier, which deleted the object too.
            Err(KubeError::NotFound { .. }) | Ok(None) => {}
            Err(error) => return Err(explain(id, error)),
            Ok(Some(live)) if live["metadata"]["annotations"][RESOURCE_POLICY_ANNOTATION] == "keep" => {
                left.push(format!(
                    "{id} was not deleted: it has the annotation {RESOURCE_POLICY_ANNOTATION}: keep"
                ));
            }
            Ok(Some(live)) if !belongs_to_set(&live, set) => {
                left.push(format!("{id} was not deleted: another program has recreated it"));
            }
            Ok(Some(live)) => {
                deleted.push((id, live["metadata"]["uid"].as_str().unwrap_or_default().to_owned()));
            }
        }
    }
    let ids = Vec::from_iter(deleted.iter().map(|(id, _)| *id));
    protect_claims(world, &ids, &[]).await?;
    let requests = stream::iter(deleted).map(|(id, uid)| async move {
        world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().delete(id, &uid))
            .await
            .map_err(|error| explain(id, error))
    });
    requests.buffered(REQUESTS_AT_ONCE).try_collect::<()>().await?;
    wait_until_gone(world, ids.into_iter().filter(|id| id.kind.is_third_party()).collect()).await?;
    Ok(left)
}
