//! Deletes objects that are no longer configured.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::stream;
use nix8s_core::event::Failure;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::Stage;
use nix8s_core::objects::owned;

use super::super::StepResult;
use super::SOON;
use super::from_kube;
use super::transient;
use crate::objects::AT_ONCE;
use crate::objects::Live;
use crate::objects::inventory;
use crate::objects::keep_inventory;
use crate::port::KubeError;
use crate::world::REQUEST;
use crate::world::World;

/// The annotation that keeps an object of a chart when it is no longer configured.
const KEEP: &str = "helm.sh/resource-policy";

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
pub async fn delete(world: &World, name: &str, gone: LeftoverObjects<'_>) -> StepResult {
    let mut left = Vec::new();
    for stage in Stage::ALL.into_iter().rev() {
        let of_stage = gone.objects.iter().filter(|id| Stage::of_kind(&id.kind) == stage);
        let live = Live::of(world, of_stage.clone().collect()).await;
        // The program that cleans up after added kinds may be among the others.
        let (added, others): (Vec<_>, Vec<_>) = of_stage.partition(|id| id.kind.is_added());
        for group in [added, others] {
            let deleted: Vec<_> =
                stream::iter(&group).map(|id| one(world, id, &live)).buffered(AT_ONCE).try_collect().await?;
            let ending =
                group.iter().zip(&deleted).filter(|(id, stays)| id.kind.is_added() && stays.is_none());
            until_gone(world, ending.map(|(id, _)| *id).collect()).await?;
            left.extend(deleted.into_iter().flatten());
        }
    }
    let noted = |error: KubeError| from_kube(&format!("recording what is left of {name}"), &error);
    let kept = inventory(world, name).await.map_err(noted)?.filter(|_| !gone.ends);
    let kept = kept.map(|mut kept| {
        let goes: BTreeSet<_> = gone.objects.iter().chain(gone.stay).map(ObjectId::key).collect();
        kept.objects.retain(|applied| !goes.contains(&applied.id.key()));
        kept
    });
    keep_inventory(world, name, kept.as_ref()).await.map_err(noted)?;
    Ok((!left.is_empty()).then(|| left.join("; ")))
}

/// Waits until objects are gone: their finalizers may take a while.
async fn until_gone(world: &World, mut ids: Vec<&ObjectId>) -> Result<(), Failure> {
    let until = world.ports.clock.now() + SOON;
    loop {
        let listed = Live::of(world, ids.clone()).await;
        let mut ending = Vec::new();
        for id in ids {
            let live = match listed.get(world, id).await {
                Err(KubeError::NotFound { .. }) => None,
                live => live.map_err(|error| from_kube(&format!("reading {id}"), &error))?,
            };
            // Otherwise another one of that name was created meanwhile.
            let live = live.filter(|live| !live["metadata"]["deletionTimestamp"].is_null());
            ending.extend(live.map(|live| (id, live["metadata"]["finalizers"].to_string())));
        }
        let Some((id, finalizers)) = ending.first() else { return Ok(()) };
        if world.ports.clock.now() >= until {
            return Err(transient(format!("{id} was deleted, and waits for its finalizers: {finalizers}")));
        }
        ids = ending.into_iter().map(|(id, _)| id).collect();
        world.sleep(Duration::from_secs(1)).await;
    }
}

/// Deletes an object if nix8s still owns it; otherwise returns why it was kept.
async fn one(world: &World, id: &ObjectId, live: &Live<'_>) -> Result<Option<String>, Failure> {
    let objects = world.ports.kube.objects();
    let doing = |error: KubeError| from_kube(&format!("deleting {id}"), &error);
    let live = match live.get(world, id).await {
        // Its kind was deleted before it, which deleted it too.
        Err(KubeError::NotFound { .. }) | Ok(None) => return Ok(None),
        Ok(Some(live)) => live,
        Err(error) => return Err(doing(error)),
    };
    if live["metadata"]["annotations"][KEEP] == "keep" {
        return Ok(Some(format!("{id} stays: its annotation {KEEP} says so")));
    }
    if owned(&live).is_none() {
        return Ok(Some(format!("{id} stays: another program has created it again")));
    }
    let uid = live["metadata"]["uid"].as_str().unwrap_or_default();
    world.kube(REQUEST, objects.delete(id, uid)).await.map_err(doing)?;
    Ok(None)
}
