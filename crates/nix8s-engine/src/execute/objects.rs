//! Applies objects of the cluster, in stages.
//!
//! New objects are recorded before they are applied, and deleted ones stay on record until they are gone, so that the
//! next run can finish an apply that was killed at any point.

mod claims;
mod delete;
mod hand_over;
mod ready;
mod release;
mod release_fields;
mod release_rollback;
mod rollback;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::AppliedObject;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::ChartOperation;
use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::Stage;
use nix8s_core::objects::digest_owned_fields;
use nix8s_core::objects::find_unready_reason;
use nix8s_core::objects::has_failed;
use nix8s_core::objects::transfer_to_helm;
use nix8s_core::objects::transfer_to_nix8s;
use nix8s_core::state::event::Failure;
use serde_json::Value;

use super::StepResult;
use super::blocked::ObstacleReporter;
use super::failure::from_kube;
use super::failure::transient;
use crate::objects::LiveObjects;
use crate::objects::REQUESTS_AT_ONCE;
use crate::objects::read_inventory;
use crate::objects::read_object;
use crate::objects::should_take_over;
use crate::objects::store_inventory;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::wanted::Wanted;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;
use claims::protect_claims;
pub use delete::LeftoverObjects;
pub use delete::delete_objects;
use ready::Unready;

/// How long to wait until a new resource kind is served, or until a deleted object is gone.
const OBJECT_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How often an object is read and applied again because another program has written to it.
const CONFLICTS_MAX: usize = 8;

/// The planned changes of a set.
#[derive(Clone, Copy)]
pub struct PlannedChanges<'p> {
    /// The digest of the set when it was compared.
    pub digest: &'p str,
    /// The changes.
    pub changes: &'p [ObjectChange],
    /// How long to wait until all objects are ready.
    pub wait: Option<Duration>,
    /// How the changes are made.
    pub method: &'p ApplyMethod,
}

/// Applies the changes of a set, and waits until all its objects are ready.
pub async fn apply_set(
    world: &World,
    name: &str,
    planned: PlannedChanges<'_>,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let wanted = world.objects();
    let set = wanted.find_set(name).filter(|set| set.digest == planned.digest);
    let settings = world.cluster.objects.iter().find(|settings| settings.name == name);
    let (Some(set), Some(settings)) = (set, settings) else {
        return Err(transient(format!("{name} has changed since the plan was made")));
    };
    let before = read_inventory(world, name)
        .await
        .map_err(|error| from_kube(&format!("reading the inventory of {name}"), &error))?
        .unwrap_or_default();
    let mut kept = build_next_inventory(&before, &wanted, set, settings);
    kept.invalidate_digests(planned.changes.iter().map(|change| &change.object));
    let apply = SetApplier { world, set, settings, during: before.chart_operation(), wanted: &wanted };
    match planned.method {
        ApplyMethod::Direct if set.release.is_some() => {
            apply.apply_and_record(planned.changes, &mut kept, hold).await?;
            kept.repairs.record_changes(&set.digest, planned.changes, world.ports.clock.now());
            // A step that only updates the inventory must not fail because the application is down.
            let has_effect =
                !before.settled || planned.changes.iter().any(|change| change.does != ObjectAction::Keep);
            release_rollback::settle_or_roll_back(&apply, planned.wait.filter(|_| has_effect), kept, hold)
                .await
        }
        ApplyMethod::Direct => apply_directly(&apply, &planned, &before, kept, hold).await,
        ApplyMethod::HandOver => hand_over::hand_over_set(world, name, &before).await,
        ApplyMethod::Foundation => {
            // The other objects may come from a rendering that is never applied.
            kept.objects.retain(|entry| {
                entry.digests.is_some()
                    || entry.id.kind.is_prerequisite()
                    || before.objects.iter().any(|known| known.id.is_same(&entry.id))
            });
            apply.apply_and_record(planned.changes, &mut kept, hold).await.map(|()| None)
        }
        ApplyMethod::Adopt
        | ApplyMethod::Unlock
        | ApplyMethod::DropRemovedApis
        | ApplyMethod::Install { .. }
        | ApplyMethod::Upgrade { .. } => release::change_release(&apply, &planned, kept, hold).await,
    }
}

async fn save_inventory(world: &World, set: &str, inventory: &Inventory) -> Result<(), Failure> {
    store_inventory(world, set, Some(inventory))
        .await
        .map_err(|error| from_kube(&format!("recording the objects of {set}"), &error))
}

async fn apply_directly(
    apply: &SetApplier<'_>,
    planned: &PlannedChanges<'_>,
    before: &Inventory,
    mut kept: Inventory,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let SetApplier { world, set, settings, .. } = *apply;

    if settings.rollback && planned.wait.is_some() && before.chart_operation() == ChartOperation::Upgrade {
        kept.earlier = rollback::read_earlier_objects(world, before, set, planned.changes).await?;
    }
    save_inventory(world, &set.name, &kept).await?;
    let mut digests = BTreeMap::new();
    let applied = apply.apply_in_stages(planned.changes, &mut digests, hold).await;
    let during = kept.chart_operation();
    for entry in &mut kept.objects {
        if let Some(now) = digests.remove(&entry.id) {
            entry.digests = Some(now);
        }
    }
    if applied.is_ok() {
        // Hooks for upgrades run when the chart changes, not after its installation.
        for hook in
            set.objects.iter().filter(|wanted| Hook::from_object(&wanted.object, during) == Some(Hook::Never))
        {
            if let Some(entry) = kept.objects.iter_mut().find(|entry| entry.id == hook.id) {
                entry.digests = Some((hook.digest.clone(), String::new()));
            }
        }
    }
    let mut ready = applied;
    if let (Ok(()), Some(limit)) = (&ready, planned.wait) {
        save_inventory(world, &set.name, &kept).await?;
        ready = ready::wait_until_ready(world, &ready::list_objects_with_status(set), limit, hold).await;
    }
    let result = match ready {
        Ok(()) => {
            mark_settled(&mut kept, apply);
            kept.repairs.record_changes(&set.digest, planned.changes, world.ports.clock.now());
            Ok(None)
        }
        Err(Unready::Late(why)) if !kept.earlier.is_empty() => {
            let returning: Vec<ObjectId> = kept.earlier.iter().map(|earlier| earlier.id.clone()).collect();
            kept.invalidate_digests(returning.iter());
            save_inventory(world, &set.name, &kept).await?;
            Err(rollback::roll_back(world, set, &mut kept, &why).await)
        }
        Err(unready) => Err(unready.into()),
    };
    save_inventory(world, &set.name, &kept).await?;
    result
}

/// Builds the inventory for an apply. It lists the objects that are about to be applied, under their new API version, and the
/// previously applied objects that no set contains any more.
fn build_next_inventory(
    before: &Inventory,
    wanted: &Wanted,
    set: &WantedSet,
    settings: &ObjectSet,
) -> Inventory {
    let applied = before.index_by_key();
    let now = set.objects.iter().map(|wanted| {
        let before = applied.get(&wanted.id.key());
        AppliedObject {
            id: wanted.id.clone(),
            digests: before.and_then(|applied| applied.digests.clone()),
            has_secrets: wanted.was_encrypted || before.is_some_and(|applied| applied.has_secrets),
        }
    });
    let gone = before.objects.iter().filter(|applied| !wanted.contains_object(&applied.id)).cloned();
    Inventory {
        objects: now.chain(gone).collect(),
        settled: false,
        prune: settings.prune,
        installed: before.chart_operation() == ChartOperation::Upgrade
            && !(before.handed_over && set.release.is_some()),
        after: settings.after.clone(),
        earlier: before.earlier.clone(),
        release: before.release.clone(),
        outline: None,
        handed_over: false,
        repairs: before.repairs.clone(),
    }
}

/// Records that the whole set is applied and ready, so that no rollback can bring former values back.
fn mark_settled(kept: &mut Inventory, SetApplier { set, settings, .. }: &SetApplier<'_>) {
    kept.outline = set.outline_chart(settings);
    (kept.settled, kept.installed, kept.earlier) = (true, true, Vec::new());
    let objects = set.index_by_key();
    for entry in &mut kept.objects {
        entry.has_secrets &= objects.get(&entry.id.key()).is_none_or(|wanted| wanted.was_encrypted);
    }
}

/// Two digests of an object: the digest of its configuration, and the digest of the live fields that nix8s owns after applying it.
type Digests = (String, String);

/// A set that is being applied.
struct SetApplier<'w> {
    world: &'w World,
    set: &'w WantedSet,
    settings: &'w ObjectSet,
    /// Whether the set is installed or upgraded.
    during: ChartOperation,
    wanted: &'w Wanted,
}

impl SetApplier<'_> {
    /// Applies some of the set's changes, and saves the inventory before and afterwards.
    async fn apply_and_record(
        &self,
        changes: &[ObjectChange],
        kept: &mut Inventory,
        hold: &mut ObstacleReporter,
    ) -> Result<(), Failure> {
        save_inventory(self.world, &self.set.name, kept).await?;
        let mut digests = BTreeMap::new();
        self.apply_in_stages(changes, &mut digests, hold).await?;
        for entry in &mut kept.objects {
            entry.digests = digests.remove(&entry.id).or(entry.digests.take());
        }
        save_inventory(self.world, &self.set.name, kept).await
    }

    async fn apply_in_stages(
        &self,
        changes: &[ObjectChange],
        digests: &mut BTreeMap<ObjectId, Digests>,
        hold: &mut ObstacleReporter,
    ) -> Result<(), Unready> {
        let wanted = self.set.index_by_key();
        let all: Vec<(&ObjectChange, &WantedObject)> =
            changes.iter().filter_map(|change| Some((change, *wanted.get(&change.object.key())?))).collect();
        let during = self.during;
        for stage in Stage::ALL {
            let of_stage = all
                .iter()
                .filter(|(_, wanted)| Stage::for_object(&wanted.id.kind, &wanted.object, during) == stage);
            let of_stage: Vec<_> = of_stage.copied().collect();
            match stage {
                Stage::HookBefore | Stage::HookAfter => {
                    self.run_hooks(of_stage.clone(), digests, hold).await?;
                }
                Stage::Foundation | Stage::Class | Stage::Rest | Stage::Webhook => {
                    self.apply_concurrently(&of_stage, digests).await?;
                }
            }
            if stage == Stage::Foundation {
                let kinds = of_stage.iter().map(|(_, wanted)| *wanted);
                let kinds: Vec<_> = kinds.filter(|wanted| wanted.id.kind.is_crd()).collect();
                ready::wait_until_ready(self.world, &kinds, OBJECT_WAIT_TIMEOUT, hold).await?;
            }
        }
        Ok(())
    }

    /// Applies objects concurrently. A failure does not stop the others.
    async fn apply_concurrently(
        &self,
        all: &[(&ObjectChange, &WantedObject)],
        digests: &mut BTreeMap<ObjectId, Digests>,
    ) -> Result<(), Failure> {
        let existing = all.iter().filter(|(change, _)| change.does != ObjectAction::Create);
        let live = LiveObjects::prefetch(self.world, existing.map(|(_, wanted)| &wanted.id).collect()).await;
        let mut all = stream::iter(all)
            .map(|(change, wanted)| self.apply_object(change, wanted, &live))
            .buffer_unordered(REQUESTS_AT_ONCE);
        let mut failed = None;
        while let Some(result) = all.next().await {
            match result {
                Ok((id, now)) => drop(digests.insert(id, now)),
                Err(failure) => drop(failed.get_or_insert(failure)),
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Runs hooks in the order of their weight, and waits for each to finish. Within one weight, supporting objects are applied
    /// before Jobs and Pods.
    async fn run_hooks(
        &self,
        mut all: Vec<(&ObjectChange, &WantedObject)>,
        digests: &mut BTreeMap<ObjectId, Digests>,
        hold: &mut ObstacleReporter,
    ) -> Result<(), Unready> {
        let runs = |id: &ObjectId| id.kind.is_kind("batch", "Job") || id.kind.is_kind("", "Pod");
        // Nothing is listed in advance: each hook is read just before it is applied.
        let live = LiveObjects::prefetch(self.world, Vec::new()).await;
        all.sort_by_key(|(_, wanted)| (Hook::from_object(&wanted.object, self.during), runs(&wanted.id)));
        for (change, wanted) in all {
            if runs(&wanted.id) && change.does != ObjectAction::Create {
                self.delete_finished_hook(change, &wanted.id).await?;
            }
            let (id, now) = self.apply_object(change, wanted, &live).await?;
            if runs(&id) || id.kind.is_crd() {
                let limit = self.settings.wait.unwrap_or(HOOK_TIMEOUT);
                ready::wait_until_ready(self.world, &[wanted], limit, hold).await?;
            }
            digests.insert(id, now);
        }
        Ok(())
    }

    /// Deletes the object of a hook that has to run again, because the hook failed, or ended before the chart changed.
    /// A hook that is still running is waited for.
    async fn delete_finished_hook(&self, change: &ObjectChange, id: &ObjectId) -> Result<(), Failure> {
        let live = self.world.call_api(API_REQUEST_TIMEOUT, self.world.ports.kube.objects().get(id)).await;
        let live = live.map_err(|error| from_kube(&format!("reading {id}"), &error))?;
        let is_over = |live: &Value| {
            has_failed(id, live)
                || (change.does == ObjectAction::Change && find_unready_reason(id, live).is_none())
        };
        match live.filter(is_over) {
            Some(live) => delete_for_replacement(self.world, id, &live).await,
            None => Ok(()),
        }
    }

    async fn apply_object(
        &self,
        change: &ObjectChange,
        wanted: &WantedObject,
        live: &LiveObjects<'_>,
    ) -> Result<(ObjectId, Digests), Failure> {
        let (world, id) = (self.world, &wanted.id);
        let doing = |error: KubeError| {
            let failure = from_kube(&format!("applying {id}"), &error);
            Failure { message: wanted.redact_message(&failure.message), ..failure }
        };
        let mut live = match change.does {
            ObjectAction::Create => None,
            ObjectAction::Change | ObjectAction::Keep | ObjectAction::Replace => {
                live.get(world, id).await.map_err(doing)?
            }
        };
        if let Some(there) = live.take_if(|_| change.does == ObjectAction::Replace) {
            delete_for_replacement(world, id, &there).await?;
        }
        protect_claims(world, &[], &[wanted]).await?;

        let mut conflicts = 0;
        loop {
            let takes_over = live.as_ref().map(|live| should_take_over(self.wanted, self.settings, id, live));
            let takes_over = takes_over.unwrap_or(Ok(self.settings.force_conflicts)).map_err(transient)?;
            let how =
                ApplyOptions { is_dry_run: false, takes_over, manager: self.set.choose_manager(wanted) };
            let refusal = match apply_over_live(world, wanted, live.as_ref(), how).await {
                Ok(after) => {
                    return Ok((
                        id.clone(),
                        (wanted.digest.clone(), digest_owned_fields(&after).unwrap_or_default()),
                    ));
                }
                Err(refusal @ KubeError::Refused { .. }) if live.is_some() && conflicts < CONFLICTS_MAX => {
                    refusal
                }
                Err(error) => return Err(doing(error)),
            };
            match read_object(world, id).await {
                Ok(now) if now.as_ref().and_then(find_version) != live.as_ref().and_then(find_version) => {
                    live = now;
                }
                _ => return Err(doing(refusal)),
            }
            conflicts += 1;
        }
    }
}

fn find_version(live: &Value) -> Option<&Value> {
    live.pointer("/metadata/resourceVersion")
}

/// Applies an object. The API server refuses the request if it repeats values of `live`, and the object has changed since.
async fn apply_over_live(
    world: &World,
    wanted: &WantedObject,
    live: Option<&Value>,
    how: ApplyOptions,
) -> Result<Value, KubeError> {
    let objects = world.ports.kube.objects();
    if let Some(live) = live
        && let Some(owners) =
            if wanted.is_in_release { transfer_to_helm(live) } else { transfer_to_nix8s(live) }
    {
        world.call_api(API_REQUEST_TIMEOUT, objects.set_owners(&wanted.id, live, &owners)).await?;
    }
    let mut object = wanted.merge_with_live(live);
    if let Some(version) = live.and_then(find_version)
        && (release_fields::may_lose_writes(wanted) || object != wanted.merge_with_live(None))
    {
        object["metadata"]["resourceVersion"] = version.clone();
    }
    world.call_api(API_REQUEST_TIMEOUT, objects.apply(&object, how)).await
}

/// The time limit of a hook whose chart is applied without waiting.
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);

async fn delete_for_replacement(world: &World, id: &ObjectId, live: &Value) -> Result<(), Failure> {
    let objects = world.ports.kube.objects();
    let doing = |error: KubeError| from_kube(&format!("deleting {id} to recreate it"), &error);
    let uid = live["metadata"]["uid"].as_str().unwrap_or_default();
    protect_claims(world, &[id], &[]).await?;
    world.call_api(API_REQUEST_TIMEOUT, objects.delete(id, uid)).await.map_err(doing)?;
    let until = world.ports.clock.now() + OBJECT_WAIT_TIMEOUT;
    while let Some(there) = world.call_api(API_REQUEST_TIMEOUT, objects.get(id)).await.map_err(doing)? {
        if there["metadata"]["uid"].as_str() != Some(uid) {
            break;
        }
        if world.ports.clock.now() >= until {
            return Err(transient(format!("{id} was deleted, but still exists after a minute")));
        }
        world.sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}
