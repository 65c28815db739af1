//! Finds out what applying the wanted objects would change, with dry runs on the API server.
//!
//! Objects that have not changed since they were applied, in the configuration or in the cluster, need no
//! request of their own.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::stream;
use nix8s_core::model::ObjectSet;
use nix8s_core::model::ObjectSource;
use nix8s_core::objects::Applied;
use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::SetSeen;
use nix8s_core::objects::fields;
use nix8s_core::objects::hide_values;
use nix8s_core::objects::is_immutable;
use nix8s_core::objects::is_passing;
use nix8s_core::objects::is_untried;
use nix8s_core::objects::keep_generated;
use nix8s_core::objects::leave_to_autoscaler;
use nix8s_core::objects::owned;
use nix8s_core::objects::release_of;
use nix8s_core::objects::vanishes;
use serde_json::Value;

use super::AT_ONCE;
use super::Live;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::redaction::redact_in_place;
use crate::wanted::Wanted;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::world::REQUEST;
use crate::world::World;

/// The state of every set: those that are configured, and those that were applied before.
pub async fn compare(
    world: &World,
    wanted: &Wanted,
    inventories: &BTreeMap<String, Inventory>,
) -> Result<BTreeMap<String, SetSeen>, KubeError> {
    let mut all = BTreeMap::new();
    let none = Inventory::default();
    // A set whose objects are unknown may contain an object that another set no longer has.
    let is_known = wanted.sets.iter().all(|set| set.problems.is_empty() && set.lacks.is_empty());
    let gone = |inventory: &Inventory| -> Vec<ObjectId> {
        let ids = inventory.objects.iter().map(|applied| &applied.id).filter(|id| !wanted.has(id));
        ids.filter(|_| is_known).cloned().collect()
    };
    for set in &wanted.sets {
        let Some(settings) = world.cluster.objects.iter().find(|known| known.name == set.name) else {
            continue;
        };
        let inventory = inventories.get(&set.name).unwrap_or(&none);
        let mut seen = SetSeen {
            digest: Some(set.digest.clone()),
            gone: gone(inventory),
            prune: settings.prune,
            settled: inventory.settled && is_up_to_date(wanted, set, settings, inventory),
            after: settings.after.clone(),
            problems: set.problems.clone(),
            lacks: set.lacks.iter().map(lacks_kind).collect(),
            changes: Vec::new(),
        };
        if seen.problems.is_empty() && seen.lacks.is_empty() {
            let cx = Comparison { world, wanted, settings, inventory, applied: inventory.by_key() };
            cx.compare(set, &mut seen).await?;
        }
        all.insert(set.name.clone(), seen);
    }
    for (name, inventory) in inventories.iter().filter(|(name, _)| wanted.set(name).is_none()) {
        if is_known {
            let (gone, prune) = (gone(inventory), inventory.prune);
            let (settled, after) = (inventory.settled, inventory.after.clone());
            let seen = SetSeen { gone, prune, settled, after, ..SetSeen::default() };
            all.insert(name.clone(), seen);
        }
    }
    Ok(all)
}

/// Whether an inventory says what will matter when objects are no longer configured: whether they are deleted, the version of
/// their API, and which set they belong to.
fn is_up_to_date(wanted: &Wanted, set: &WantedSet, settings: &ObjectSet, inventory: &Inventory) -> bool {
    let versions: BTreeMap<_, _> =
        set.objects.iter().map(|wanted| (wanted.id.key(), &wanted.id.kind.api_version)).collect();
    let is_current = |applied: &Applied| match versions.get(&applied.id.key()) {
        Some(version) => **version == applied.id.kind.api_version,
        None => !wanted.has(&applied.id),
    };
    inventory.prune == settings.prune
        && inventory.after == settings.after
        && inventory.objects.iter().all(is_current)
}

fn lacks_kind(kind: &ObjectKind) -> String {
    format!(
        "the API server has no {} of {} yet: install what defines that kind first",
        kind.kind, kind.api_version
    )
}

struct Comparison<'w> {
    world: &'w World,
    wanted: &'w Wanted,
    settings: &'w ObjectSet,
    inventory: &'w Inventory,
    applied: BTreeMap<ObjectKey<'w>, &'w Applied>,
}

/// The result of comparing an object.
enum Found {
    Same,
    Differs(ObjectChange),
    Refused(String),
    Lacks(String),
}

impl Comparison<'_> {
    async fn compare(&self, set: &WantedSet, seen: &mut SetSeen) -> Result<(), KubeError> {
        let owned = self.owned(set).await?;
        let renews = set.renews_certificates(|wanted| owned.contains_key(&wanted.id.key()));
        let is_as_applied = |wanted: &&WantedObject| {
            if renews && wanted.makes_certificate() {
                return false;
            }
            let key = wanted.id.key();
            let before = self.applied.get(&key).and_then(|applied| applied.digests.as_ref());
            // What runs once may have been deleted afterwards.
            let is_left = |managed: &String| match owned.get(&key) {
                _ if Hook::is(&wanted.object) => true,
                Some(now) => now == managed,
                None => vanishes(&wanted.object),
            };
            let is_not_for_now = Hook::of(&wanted.object, self.inventory.during()) == Some(Hook::Never);
            is_not_for_now
                || before.is_some_and(|(content, managed)| *content == wanted.digest && is_left(managed))
        };
        let others: Vec<_> = set.objects.iter().filter(|object| !is_as_applied(object)).collect();
        let live = Live::of(self.world, others.iter().map(|wanted| &wanted.id).collect()).await;
        let found: Vec<Found> = stream::iter(&others)
            .map(|wanted| self.inspect(wanted, &live, renews))
            .buffered(AT_ONCE)
            .try_collect()
            .await?;
        for (wanted, found) in others.iter().zip(found) {
            match found {
                Found::Same => {}
                Found::Differs(mut change) => {
                    if wanted.was_encrypted {
                        hide_values(&mut change.fields);
                    }
                    change
                        .fields
                        .iter_mut()
                        .flat_map(|field| [&mut field.from, &mut field.to])
                        .flatten()
                        .for_each(redact_in_place);
                    seen.changes.push(change);
                }
                Found::Refused(why) => seen.problems.push(wanted.redact_message(&why)),
                Found::Lacks(what) => seen.lacks.push(what),
            }
        }
        seen.lacks.sort();
        seen.lacks.dedup();
        Ok(())
    }

    /// Digests of the fields that nix8s owns in the objects that it has applied, with one request for each
    /// kind in a namespace.
    async fn owned<'s>(&self, set: &'s WantedSet) -> Result<BTreeMap<ObjectKey<'s>, String>, KubeError> {
        let ids = || set.objects.iter().map(|wanted| &wanted.id);
        let places: BTreeSet<(&ObjectKind, Option<&str>)> = ids()
            .filter(|id| self.applied.contains_key(&id.key()))
            .map(|id| (&id.kind, id.namespace.as_deref()))
            .collect();
        let objects = self.world.ports.kube.objects();
        let ask = |(kind, namespace)| async move {
            let owned = match self.world.kube(REQUEST, objects.owned(kind, namespace)).await {
                // Looking at each object tells what is wrong.
                Err(KubeError::Refused { .. }) => BTreeMap::new(),
                owned => owned?,
            };
            Ok::<_, KubeError>(((kind, namespace), owned))
        };
        let all: BTreeMap<_, _> = stream::iter(places).map(ask).buffered(AT_ONCE).try_collect().await?;
        let owned = |id: &'s ObjectId| {
            let there = all.get(&(&id.kind, id.namespace.as_deref()))?;
            Some((id.key(), there.get(&id.name)?.clone()))
        };
        Ok(ids().filter_map(owned).collect())
    }

    async fn inspect(
        &self,
        wanted: &WantedObject,
        live: &Live<'_>,
        renews: bool,
    ) -> Result<Found, KubeError> {
        let id = &wanted.id;
        let objects = self.world.ports.kube.objects();
        let live = match live.get(self.world, id).await {
            // The set itself defines this kind.
            Err(KubeError::NotFound { .. }) => return Ok(created(id)),
            // Another program answers for this kind, and does not now.
            Err(KubeError::Refused { message }) => return Ok(Found::Lacks(format!("{id}: {message}"))),
            live => live?,
        };
        let object = fitted(wanted, live.as_ref(), renews);
        let applied = self.applied.get(&id.key()).copied();
        let takes_over = match live.as_ref().map(|live| is_taken_over(self.settings, applied, id, live)) {
            Some(Err(whose)) => return Ok(Found::Refused(whose)),
            Some(Ok(takes_over)) => takes_over,
            None => true,
        };
        let how = ApplyOptions { is_dry_run: true, takes_over };
        match (self.world.kube(REQUEST, objects.apply(&object, how)).await, live) {
            (Ok(_), None) => Ok(created(id)),
            (Ok(after), Some(live)) => {
                let fields = fields(&live, &after, &object);
                let does = if fields.is_empty() { ObjectAction::Keep } else { ObjectAction::Change };
                let noted = applied.and_then(|applied| applied.digests.as_ref());
                let is_noted = noted.is_some_and(|(content, _)| *content == wanted.digest);
                if does == ObjectAction::Keep && is_noted {
                    return Ok(Found::Same);
                }
                Ok(Found::Differs(ObjectChange { object: id.clone(), does, fields }))
            }
            (Err(KubeError::NotFound { .. }), _) => Ok(self.without_namespace(id)),
            (Err(KubeError::Refused { message } | KubeError::Forbidden { message }), live) => {
                Ok(self.refused(wanted, live.as_ref(), &message))
            }
            (Err(other), _) => Err(other),
        }
    }

    /// If the namespace is missing, a set creates it, or else the user has to.
    fn without_namespace(&self, id: &ObjectId) -> Found {
        let namespace = id.namespace.clone().unwrap_or_default();
        let kind = ObjectKind::new("v1", "Namespace");
        let wanted = ObjectId { kind, namespace: None, name: namespace.clone() };
        if self.wanted.has(&wanted) {
            return created(id);
        }
        Found::Lacks(format!("there is no namespace {namespace}: add a Namespace to the manifests"))
    }

    /// What to do about an object that the API server refuses.
    fn refused(&self, wanted: &WantedObject, live: Option<&Value>, message: &str) -> Found {
        let id = &wanted.id;
        let Some(live) = live.filter(|_| is_immutable(message) || is_untried(message)) else {
            return match (is_untried(message), is_passing(message)) {
                (true, _) => created(id),
                (false, true) => Found::Lacks(format!("{id}: {message}")),
                (false, false) => {
                    let is_conflict = message.contains("Apply failed with");
                    let advice = if is_conflict { "; `forceConflicts: true` takes them over" } else { "" };
                    Found::Refused(format!("{id}: {message}{advice}"))
                }
            };
        };
        let is_replaced = is_immutable(message);
        if is_replaced && id.is_precious() {
            let why = "nix8s never deletes it, because what belongs to it would be deleted, too";
            return Found::Refused(format!("{id} cannot be changed: {message}; {why}"));
        }
        if is_replaced && !self.settings.replace && !Hook::is(&wanted.object) {
            let advice = "with `replace: true` it is deleted and created again";
            return Found::Refused(format!("{id} cannot be changed: {message}; {advice}"));
        }
        // Only the wanted fields are known, not those that the API server would add.
        let mut fields = fields(live, &wanted.object, &wanted.object);
        fields.retain(|field| field.to.is_some());
        let does = if is_replaced { ObjectAction::Replace } else { ObjectAction::Change };
        Found::Differs(ObjectChange { object: id.clone(), does, fields })
    }
}

/// Whether to take over fields that others have set. nix8s corrects objects that it has applied before, and a
/// chart takes over the objects of the Helm release with its name.
///
/// # Errors
/// If the object belongs to another release, with a message that names it.
pub fn is_taken_over(
    settings: &ObjectSet,
    applied: Option<&Applied>,
    id: &ObjectId,
    live: &Value,
) -> Result<bool, String> {
    let is_noted = applied.is_some_and(|applied| applied.digests.is_some());
    if settings.force_conflicts || is_noted || owned(live).is_some() {
        return Ok(true);
    }
    let namespace = settings.namespace.as_deref().unwrap_or("default");
    let own = match &settings.source {
        ObjectSource::Chart(chart) => Some((namespace, chart.release.as_str())),
        _ => None,
    };
    match release_of(live) {
        release @ Some(_) if release == own => Ok(true),
        Some((namespace, name)) => Err(format!(
            "{id} belongs to the Helm release {name} in {namespace}; `forceConflicts: true` takes it over"
        )),
        None => Ok(false),
    }
}

/// The object to apply, given the existing one: generated values are kept, unless the set `renews` its certificates, and so is
/// what an autoscaler has set.
pub fn fitted(wanted: &WantedObject, live: Option<&Value>, renews: bool) -> Value {
    let mut object = wanted.object.clone();
    if let Some(live) = live {
        if !(renews && wanted.makes_certificate()) {
            keep_generated(&mut object, live, &wanted.generated);
        }
        leave_to_autoscaler(&mut object, live);
    }
    object
}

fn created(id: &ObjectId) -> Found {
    Found::Differs(ObjectChange { object: id.clone(), does: ObjectAction::Create, fields: Vec::new() })
}
