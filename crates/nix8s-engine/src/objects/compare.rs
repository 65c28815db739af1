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
use nix8s_core::objects::AppliedObject;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::FieldChange;
use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::ObservedObjectSet;
use nix8s_core::objects::diff_release_object;
use nix8s_core::objects::find_release;
use nix8s_core::objects::hide_values;
use nix8s_core::objects::is_applied_by_nix8s;
use nix8s_core::objects::is_client_side_applied;
use nix8s_core::objects::is_deleted_when_finished;
use nix8s_core::objects::is_dry_run_unsupported;
use nix8s_core::objects::is_immutable;
use nix8s_core::objects::is_transient;
use nix8s_core::objects::list_defined_kinds;
use nix8s_core::objects::list_field_changes;
use serde_json::Value;

use super::LiveObjects;
use super::REQUESTS_AT_ONCE;
use super::place::read_object;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::redaction::redact_in_place;
use crate::wanted::Wanted;
use crate::wanted::WantedObject;
use crate::wanted::WantedSet;
use crate::wanted::format_unversioned_name;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// How often an outdated comparison is repeated. The last result counts, because applying an unchanged object does no harm.
const REREADS_MAX: usize = 4;

/// Compares one set with the cluster and with the set's inventory.
pub struct Comparison<'w> {
    pub world: &'w World,
    pub wanted: &'w Wanted,
    pub set: &'w WantedSet,
    pub settings: &'w ObjectSet,
    pub inventory: &'w Inventory,
    pub applied: BTreeMap<ObjectKey<'w>, &'w AppliedObject>,
}

/// The result of comparing an object.
enum ComparisonResult {
    Same,
    Differs(ObjectChange),
    /// Another program wrote to the object between the read and the dry run, so the change may include that program's fields.
    Outdated(ObjectChange),
    Refused(String),
    Lacks(String),
    /// The object's namespace does not exist yet.
    NoNamespace,
}

impl Comparison<'_> {
    /// The objects that may have changed since they were applied, in the configuration or in the cluster.
    async fn list_candidates(&self) -> Result<Vec<&WantedObject>, KubeError> {
        let set = self.set;
        let owned = self.digest_owned_fields(set).await?;
        let is_as_applied = |wanted: &&WantedObject| {
            let key = wanted.id.key();
            let before = self.applied.get(&key).and_then(|applied| applied.digests.as_ref());
            // Hooks and Jobs run once, and may have been deleted afterwards.
            let is_left = |managed: &String| match owned.get(&key) {
                _ if Hook::is_hook(&wanted.object) => true,
                // A new installation also recreates Jobs that have deleted themselves.
                _ if wanted.is_in_release && matches!(set.method, ApplyMethod::Install { .. }) => false,
                // A manual `helm upgrade` changes values without changing their owner.
                _ if wanted.is_in_release
                    && set.release.as_ref().is_some_and(|release| release.is_foreign) =>
                {
                    false
                }
                Some(now) => now == managed,
                None => is_deleted_when_finished(&wanted.object),
            };
            let is_not_for_now =
                Hook::from_object(&wanted.object, self.inventory.chart_operation()) == Some(Hook::Never);
            is_not_for_now
                || before.is_some_and(|(content, managed)| *content == wanted.digest && is_left(managed))
        };
        let (unchanged, mut others): (Vec<_>, Vec<_>) = set.objects.iter().partition(is_as_applied);
        // A hook in a manifest needs the service account and the roles of the same event, even if they have not changed.
        let is_due = |wanted: &&WantedObject| {
            Hook::from_object(&wanted.object, self.inventory.chart_operation())
                .is_some_and(|hook| hook != Hook::Never)
        };
        if others.iter().any(is_due) {
            others.extend(
                unchanged
                    .into_iter()
                    .filter(is_due)
                    .filter(|hook| !matches!(hook.id.kind.kind.as_str(), "Job" | "Pod")),
            );
        }
        Ok(others)
    }

    /// Adds the changes of the set to `seen`, and the API server's objections.
    pub async fn compare_objects(&self, seen: &mut ObservedObjectSet) -> Result<(), KubeError> {
        let (set, others) = (self.set, self.list_candidates().await?);
        let live = LiveObjects::prefetch(self.world, others.iter().map(|wanted| &wanted.id).collect()).await;
        let found: Vec<ComparisonResult> = stream::iter(&others)
            .map(|wanted| self.compare_object(wanted, &live))
            .buffered(REQUESTS_AT_ONCE)
            .try_collect()
            .await?;
        for (wanted, found) in others.iter().zip(found) {
            match found {
                ComparisonResult::Same => {}
                ComparisonResult::Differs(mut change) | ComparisonResult::Outdated(mut change) => {
                    let applied = self.applied.get(&wanted.id.key());
                    if wanted.was_encrypted || applied.is_some_and(|applied| applied.has_secrets) {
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
                ComparisonResult::Refused(why) => seen.problems.push(wanted.redact_message(&why)),
                ComparisonResult::Lacks(what) => seen.lacks.push(what),
                ComparisonResult::NoNamespace => {
                    self.require_namespace(wanted.id.namespace.as_deref().unwrap_or_default(), seen);
                    seen.changes.push(ObjectChange {
                        object: wanted.id.clone(),
                        does: ObjectAction::Create,
                        fields: Vec::new(),
                    });
                }
            }
        }
        // Helm stores the release in its namespace, even if no object of the chart is there.
        if let (Some(release), ApplyMethod::Install { .. } | ApplyMethod::Adopt) = (&set.release, &set.method)
            && read_object(self.world, &identify_namespace(&release.id.namespace)).await?.is_none()
        {
            self.require_namespace(&release.id.namespace, seen);
        }
        seen.lacks.sort();
        seen.lacks.dedup();
        Ok(())
    }

    /// Digests of the fields that nix8s owns in the objects that it has applied, with one request for each
    /// kind in a namespace.
    async fn digest_owned_fields<'s>(
        &self,
        set: &'s WantedSet,
    ) -> Result<BTreeMap<ObjectKey<'s>, String>, KubeError> {
        let ids = || set.objects.iter().map(|wanted| &wanted.id);
        let places: BTreeSet<(&ObjectKind, Option<&str>)> = ids()
            .filter(|id| self.applied.contains_key(&id.key()))
            .map(|id| (&id.kind, id.namespace.as_deref()))
            .collect();
        let objects = self.world.ports.kube.objects();
        let ask = |(kind, namespace)| async move {
            let owned = match self
                .world
                .call_api(API_REQUEST_TIMEOUT, objects.list_owned_digests(kind, namespace))
                .await
            {
                // Every object is then compared individually, which reports the cause.
                Err(KubeError::Refused { .. }) => BTreeMap::new(),
                owned => owned?,
            };
            Ok::<_, KubeError>(((kind, namespace), owned))
        };
        let all: BTreeMap<_, _> =
            stream::iter(places).map(ask).buffered(REQUESTS_AT_ONCE).try_collect().await?;
        let owned = |id: &'s ObjectId| {
            let there = all.get(&(&id.kind, id.namespace.as_deref()))?;
            Some((id.key(), there.get(&id.name)?.clone()))
        };
        Ok(ids().filter_map(owned).collect())
    }

    async fn compare_object(
        &self,
        wanted: &WantedObject,
        cache: &LiveObjects<'_>,
    ) -> Result<ComparisonResult, KubeError> {
        let mut result = self.compare_with_live(wanted, cache.get(self.world, &wanted.id).await).await?;
        for _ in 0..REREADS_MAX {
            let ComparisonResult::Outdated(_) = result else { break };
            let read = self.world.ports.kube.objects().get(&wanted.id);
            let live = self.world.call_api(API_REQUEST_TIMEOUT, read).await;
            result = self.compare_with_live(wanted, live).await?;
        }
        Ok(result)
    }

    async fn compare_with_live(
        &self,
        wanted: &WantedObject,
        live: Result<Option<Value>, KubeError>,
    ) -> Result<ComparisonResult, KubeError> {
        let id = &wanted.id;
        let objects = self.world.ports.kube.objects();
        let live = match live {
            // The set itself defines this kind.
            Err(KubeError::NotFound { .. }) => return Ok(plan_creation(id)),
            // An aggregated API server serves this kind, and is unavailable now.
            Err(KubeError::Refused { message }) => {
                return Ok(ComparisonResult::Lacks(format!("{id}: {message}")));
            }
            live => live?,
        };
        let object = wanted.merge_with_live(live.as_ref());
        let applied = self.applied.get(&id.key()).copied();
        let takes_over =
            match live.as_ref().map(|live| should_take_over(self.wanted, self.settings, id, live)) {
                Some(Err(whose)) => return Ok(ComparisonResult::Refused(whose)),
                Some(Ok(takes_over)) => takes_over,
                None => true,
            };
        let how = ApplyOptions { is_dry_run: true, takes_over, manager: self.set.choose_manager(wanted) };
        match (self.world.call_api(API_REQUEST_TIMEOUT, objects.apply(&object, how)).await, live) {
            (Ok(_), None) => Ok(plan_creation(id)),
            (Ok(after), Some(live)) => {
                let fields = self.diff_object(wanted, &live, &after, &object);
                let does = if fields.is_empty() { ObjectAction::Keep } else { ObjectAction::Change };
                let noted = applied.and_then(|applied| applied.digests.as_ref());
                let is_noted = noted.is_some_and(|(content, _)| *content == wanted.digest);
                if does == ObjectAction::Keep && is_noted {
                    return Ok(ComparisonResult::Same);
                }
                let change = ObjectChange { object: id.clone(), does, fields };
                // A dry run returns the version of the stored object that it was based on.
                let was_written = live["metadata"]["resourceVersion"] != after["metadata"]["resourceVersion"];
                if was_written && does == ObjectAction::Change {
                    return Ok(ComparisonResult::Outdated(change));
                }
                Ok(ComparisonResult::Differs(change))
            }
            (Err(KubeError::NotFound { .. }), _) => Ok(ComparisonResult::NoNamespace),
            (Err(KubeError::Refused { message } | KubeError::Forbidden { message }), live) => {
                Ok(self.classify_refusal(wanted, live.as_ref(), &message))
            }
            (Err(other), _) => Err(other),
        }
    }

    fn diff_object(
        &self,
        wanted: &WantedObject,
        live: &Value,
        after: &Value,
        object: &Value,
    ) -> Vec<FieldChange> {
        let Some(release) = self.set.release.as_ref().filter(|_| wanted.is_in_release) else {
            return list_field_changes(live, after, object);
        };
        let deployed = release.deployed.iter().find(|deployed| deployed.id.is_same(&wanted.id));
        diff_release_object(
            live,
            after,
            object,
            deployed.map(|deployed| deployed.merge_with_live(Some(live))).as_ref(),
        )
    }

    /// Whether Helm may succeed although the dry run of an object has failed.
    fn is_dry_run_inconclusive(&self, wanted: &WantedObject, live: Option<&Value>, message: &str) -> bool {
        if !wanted.is_in_release || self.set.method.is_direct() || message.contains("Apply failed with") {
            return false;
        }
        // A hook may delete an immutable object first, and the chart may bring a new schema, a service account or a working webhook.
        let has_own_kind = self
            .set
            .objects
            .iter()
            .any(|own| list_defined_kinds(&own.id, &own.object).contains(&wanted.id.kind));
        match is_immutable(message) {
            true => {
                !self.settings.replace
                    && !wanted.id.is_deletion_protected()
                    && self.set.method.list_hooks().iter().any(|hook| hook.starts_with("pre-"))
            }
            false => {
                has_own_kind
                    || is_transient(message)
                    || message.contains("not found")
                    || self.set.method == ApplyMethod::Foundation
                    || live.is_some_and(is_client_side_applied)
            }
        }
    }

    /// Records a missing namespace in `seen`: as a dependency on the set that creates the namespace, or else as a task for the
    /// user.
    fn require_namespace(&self, namespace: &str, seen: &mut ObservedObjectSet) {
        let advice = if self.set.release.is_some() {
            "set `createNamespace: true`"
        } else {
            "add a Namespace to the manifests"
        };
        match self.wanted.owners.get(&format_unversioned_name(&identify_namespace(namespace))) {
            Some(set) => seen.needs.extend((*set != self.set.name).then(|| set.clone())),
            None => seen.lacks.push(format!("there is no namespace {namespace}: {advice}")),
        }
    }

    /// Decides how to treat an object whose dry run the API server has refused.
    fn classify_refusal(
        &self,
        wanted: &WantedObject,
        live: Option<&Value>,
        message: &str,
    ) -> ComparisonResult {
        let id = &wanted.id;
        let is_untried =
            is_dry_run_unsupported(message) || self.is_dry_run_inconclusive(wanted, live, message);
        let Some(live) = live.filter(|_| is_immutable(message) || is_untried) else {
            return match (is_untried, is_transient(message)) {
                (true, _) => plan_creation(id),
                (false, true) => ComparisonResult::Lacks(format!("{id}: {message}")),
                (false, false) => {
                    let is_conflict = message.contains("Apply failed with");
                    let advice = if is_conflict {
                        "; set `forceConflicts: true` to take over these fields"
                    } else {
                        ""
                    };
                    ComparisonResult::Refused(format!("{id}: {message}{advice}"))
                }
            };
        };
        let is_replaced = !is_untried;
        if is_replaced && id.is_deletion_protected() {
            let why = "nix8s never replaces this object, because its contents would be deleted too";
            return ComparisonResult::Refused(format!("{id} cannot be changed: {message}; {why}"));
        }
        if is_replaced && !self.settings.replace && !Hook::is_hook(&wanted.object) {
            let advice = "set `replace: true` to delete and recreate the object";
            return ComparisonResult::Refused(format!("{id} cannot be changed: {message}; {advice}"));
        }
        // Only the wanted fields are known, not those that the API server would add.
        let mut fields = self.diff_object(wanted, live, &wanted.object, &wanted.object);
        fields.retain(|field| field.to.is_some());
        let does = if is_replaced { ObjectAction::Replace } else { ObjectAction::Change };
        ComparisonResult::Differs(ObjectChange { object: id.clone(), does, fields })
    }
}

/// Whether to take over fields that others have set. nix8s corrects objects that it has applied before, and a
/// chart takes over the objects of the Helm release with its name.
///
/// # Errors
/// If the object belongs to another release. The message names that release.
pub fn should_take_over(
    wanted: &Wanted,
    settings: &ObjectSet,
    id: &ObjectId,
    live: &Value,
) -> Result<bool, String> {
    if settings.force_conflicts
        || wanted.applied.contains(&format_unversioned_name(id))
        || is_applied_by_nix8s(live)
    {
        return Ok(true);
    }
    let namespace = settings.namespace.as_deref().unwrap_or("default");
    let own = settings.as_chart().map(|chart| (namespace, chart.release.as_str()));
    match find_release(live) {
        release @ Some(_) if release == own => Ok(true),
        Some((namespace, name)) => Err(format!(
            "{id} belongs to the Helm release {name} in {namespace}; set `forceConflicts: true` to take over the object"
        )),
        None => Ok(false),
    }
}

fn identify_namespace(name: &str) -> ObjectId {
    ObjectId { kind: ObjectKind::new("v1", "Namespace"), namespace: None, name: name.to_owned() }
}

fn plan_creation(id: &ObjectId) -> ComparisonResult {
    ComparisonResult::Differs(ObjectChange {
        object: id.clone(),
        does: ObjectAction::Create,
        fields: Vec::new(),
    })
}
