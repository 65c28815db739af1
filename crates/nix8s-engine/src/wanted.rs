//! The objects that a cluster should contain.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::ChartOutline;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::Hook;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::digest_selection;
use nix8s_core::objects::drop_autoscaled_replicas;
use nix8s_core::objects::drop_server_filled_fields;
use nix8s_core::objects::keep_filled_placeholders;
use nix8s_core::objects::keep_generated;
use nix8s_core::objects::keep_ignored_fields;
use nix8s_core::objects::keep_injected_bundles;
use nix8s_core::objects::release::ReleaseId;
use nix8s_core::objects::release::Revision;
use nix8s_core::tool::objects::ChartInput;
use nix8s_core::tool::objects::KnownCharts;
use nix8s_core::tool::objects::PrintedSet;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::redactor::redact_strings_of;
use serde_json::Value;

use crate::redaction::redact;

/// The objects that a cluster should contain, by set.
#[derive(Default)]
pub struct Wanted {
    /// All sets, in the order of the configuration.
    pub sets: Vec<WantedSet>,
    /// The output of `nix8s objects`.
    pub printed: PrintedSets,
    /// The set of each object, by its [`format_unversioned_name`].
    pub owners: BTreeMap<String, String>,
    /// The [`format_unversioned_name`] of every object that nix8s has applied for any set.
    pub applied: BTreeSet<String>,
}

/// The output of `nix8s objects`.
#[derive(Default, Clone)]
pub struct PrintedSets {
    /// When the sets were printed.
    pub at: Timestamp,
    /// All sets, in the order of the configuration.
    pub sets: Vec<Arc<PrintedSet>>,
    /// The charts that were not rendered.
    pub skipped: KnownCharts,
}

/// The name of an object without its API version.
pub fn format_unversioned_name(id: &ObjectId) -> String {
    format!("{} {id}", id.kind.group())
}

/// A set of objects.
#[derive(Default)]
pub struct WantedSet {
    /// The name of the set.
    pub name: String,
    /// The digest of all objects of the set.
    pub digest: String,
    /// The objects of the set.
    pub objects: Vec<WantedObject>,
    /// Why the set cannot be applied.
    pub problems: Vec<String>,
    /// The kinds that the API server does not serve yet.
    pub unserved: BTreeSet<ObjectKind>,
    /// How the set would be changed.
    pub method: ApplyMethod,
    /// The Helm release of a chart.
    pub release: Option<WantedRelease>,
}

/// What Helm needs to deploy a set, besides the objects.
pub struct WantedRelease {
    /// The release.
    pub id: ReleaseId,
    /// The chart and its values.
    pub input: ChartInput,
    /// The number of the newest revision when the chart was rendered, or 0.
    pub last_revision: u32,
    /// Whether another program has made the newest revision.
    pub is_foreign: bool,
    /// Whether the chart is unchanged. The objects of such a chart have no content, and are never applied.
    pub is_intact: bool,
    /// The namespace and the CRDs that the chart needs, including those of other sets and tools.
    pub prerequisites: BTreeSet<ObjectId>,
    /// The objects of the deployed revision, if the release is upgraded.
    pub deployed: Vec<WantedObject>,
    /// The result of Helm's dry run.
    pub rendered: Revision,
    /// The hooks from Helm's dry run.
    pub hooks: Vec<Value>,
    /// Whether an adoption records other objects than the configuration describes, so that an upgrade has to follow.
    pub is_outdated: bool,
    /// Helm's error, if the chart may render once its CRDs exist.
    pub render_error: Option<String>,
}

/// An object that the cluster should contain.
#[derive(Clone)]
pub struct WantedObject {
    /// The object's identity.
    pub id: ObjectId,
    /// The object as it is applied.
    pub object: Value,
    /// The object's digest, without the values that change with each rendering.
    pub digest: String,
    /// JSON pointers to the values that change with each rendering. An existing object keeps its current values there.
    pub generated: Vec<String>,
    /// Whether the object comes from an encrypted file.
    pub was_encrypted: bool,
    /// The paths of the fields that are left to other controllers.
    pub ignored: Vec<String>,
    /// Whether the object belongs to the manifest of a Helm release.
    pub is_in_release: bool,
}

impl WantedObject {
    /// Redacts a message of the API server about this object. Such messages quote invalid values.
    pub fn redact_message(&self, message: &str) -> String {
        if self.was_encrypted || self.id.kind.is_kind("", "Secret") {
            redact_strings_of(&self.object, message)
        } else {
            redact(message).into_owned()
        }
    }

    /// Treats the keys of a deployed Secret as generated if the chart renders them empty: an upgrade has copied a controller's values
    /// into the manifest, and the controller may have rotated them since. If the Secret renders only against a cluster, any key may
    /// be generated.
    pub fn mark_rotatable_keys(&mut self, offline: &[Value]) {
        let is_empty = |value: &Value| value.is_null() || *value == "";
        let keys = self.object["data"].as_object().filter(|_| self.id.kind.is_kind("", "Secret"));
        for (key, _) in keys.into_iter().flatten().filter(|(_, value)| !is_empty(value)) {
            let is_configured = |object: &Value| {
                object["kind"] == "Secret"
                    && object["metadata"]["name"] == self.id.name
                    && !(is_empty(&object["data"][key]) && is_empty(&object["stringData"][key]))
            };
            if !offline.iter().any(is_configured) {
                self.generated.push(format!("/data/{key}"));
            }
        }
    }

    /// Marks the generated values that an upgrade takes over from the objects in use, because someone may rotate them before Helm writes.
    pub fn mark_kept_values(&mut self, in_use: &[Self]) {
        if let Some(live) = in_use.iter().find(|live| live.id.is_same(&self.id)) {
            let is_kept = |at: &&String| self.object.pointer(at) == live.object.pointer(at);
            self.generated = live.generated.iter().filter(is_kept).cloned().collect();
        }
    }

    /// Computes the digest again, after the object has changed.
    pub fn update_digest(&mut self) {
        let mut lasting = self.object.clone();
        for at in &self.generated {
            lasting.pointer_mut(at).into_iter().for_each(|value| *value = Value::Null);
        }
        self.digest = digest::short_sha256((lasting.to_string() + &self.ignored.join("\n")).as_bytes());
    }

    /// The object to apply over the live object, without undoing what other controllers may set.
    pub fn merge_with_live(&self, live: Option<&Value>) -> Value {
        let mut object = self.object.clone();
        drop_server_filled_fields(&mut object);
        if let Some(live) = live {
            keep_generated(&mut object, live, &self.generated);
            keep_ignored_fields(&mut object, live, &self.ignored);
            keep_filled_placeholders(&mut object, live);
            drop_autoscaled_replicas(&mut object, live);
        }
        keep_injected_bundles(&mut object, live);
        // A failed Job that is deleted at once would look like a Job that has succeeded.
        if let Some(seconds) =
            object.pointer_mut("/spec/ttlSecondsAfterFinished").filter(|_| Hook::is_hook(&self.object))
        {
            *seconds = seconds.as_u64().map(|seconds| seconds.max(60)).into();
        }
        object
    }
}

impl WantedSet {
    /// The objects of the set, by their identity.
    pub fn index_by_key(&self) -> BTreeMap<ObjectKey<'_>, &WantedObject> {
        self.objects.iter().map(|wanted| (wanted.id.key(), wanted)).collect()
    }

    /// The field manager that owns an object of this set now.
    pub fn choose_manager(&self, wanted: &WantedObject) -> FieldManager {
        if wanted.is_in_release && self.method != ApplyMethod::Adopt {
            FieldManager::Helm
        } else {
            FieldManager::Nix8s
        }
    }

    /// Whether `objects` has all objects of the set.
    pub fn is_complete(&self) -> bool {
        self.problems.is_empty()
            && self.unserved.is_empty()
            && !matches!(
                self.method,
                ApplyMethod::Foundation
                    | ApplyMethod::DropRemovedApis
                    | ApplyMethod::Unlock
                    | ApplyMethod::Adopt
            )
    }

    /// The outline that a chart has once this set is applied; `None` if some of the chart's objects are unknown.
    pub fn outline_chart(&self, settings: &ObjectSet) -> Option<ChartOutline> {
        let release = self.release.as_ref().filter(|_| self.is_complete())?;
        let objects = self.index_by_key();
        let is_outside = |id: &&ObjectId| objects.get(&id.key()).is_none_or(|wanted| !wanted.is_in_release);
        Some(ChartOutline {
            input: release.input.digest.clone(),
            revision: match self.method {
                ApplyMethod::Install { .. } => 1,
                ApplyMethod::Upgrade { .. } => release.last_revision + 1,
                _ => release.last_revision,
            },
            prerequisites: release.prerequisites.iter().filter(is_outside).cloned().collect(),
            selection: digest_selection(settings, self.objects.iter().map(|wanted| &wanted.id)),
        })
    }

    /// Redacts a message that may quote any object or value of this set.
    pub fn redact_message(&self, message: &str) -> String {
        let values = self
            .release
            .iter()
            .filter(|release| release.input.is_secret)
            .map(|release| &release.input.values);
        let hooks = self.release.iter().flat_map(|release| &release.hooks);
        let secrets = self
            .objects
            .iter()
            .map(|wanted| &wanted.object)
            .chain(hooks)
            .filter(|object| object["kind"] == "Secret");
        let documents = values.chain(secrets.map(|secret| &secret["data"]));
        documents
            .fold(redact(message).into_owned(), |message, document| redact_strings_of(document, &message))
    }
}

impl Wanted {
    /// The set with this name.
    pub fn find_set(&self, name: &str) -> Option<&WantedSet> {
        self.sets.iter().find(|set| set.name == name)
    }

    /// Whether a set contains this object.
    pub fn contains_object(&self, id: &ObjectId) -> bool {
        self.owners.contains_key(&format_unversioned_name(id))
    }
}
