//! Reads, watches and writes the operator's resources.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use futures_util::Stream;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Api;
use kube::Client;
use kube::Config;
use kube::api::ApiResource;
use kube::api::DeleteParams;
use kube::api::DynamicObject;
use kube::api::ListParams;
use kube::api::Patch;
use kube::api::PatchParams;
use kube::api::PostParams;
use kube::api::Preconditions;
use kube::core::GroupVersionKind;
use nix8s_core::operator::Kind;
use nix8s_core::operator::MANAGER;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::VERSION;
use nix8s_core::value::redacted::Redacted;
use serde_json::Value;
use serde_json::json;

use super::requests::RequestCounts;
pub use super::watch::Change;
use super::watch::strip_managed_fields;
use super::watch::watch_changes;
use crate::port::KubeError;
use crate::real::failure;

/// A client for the cluster that holds the operator's resources.
#[derive(Clone)]
pub struct Resources {
    pub(super) client: Client,
    instance: String,
    /// The request counters of this client.
    pub requests: RequestCounts,
    /// The objects that this client has written.
    pub written: WrittenObjects,
}

/// Objects as the API server has returned them after a write. A watch reports them later, and until then a reader would repeat the
/// write.
#[derive(Clone, Default)]
pub struct WrittenObjects(Arc<Mutex<Vec<(Kind, Value)>>>);

impl WrittenObjects {
    /// Removes and returns the written objects, the oldest first.
    pub fn take(&self) -> Vec<(Kind, Value)> {
        std::mem::take(&mut self.lock())
    }

    /// The number of written objects that have not been taken yet.
    pub fn count(&self) -> usize {
        self.lock().len()
    }

    fn add(&self, kind: Kind, object: Value) {
        self.lock().push((kind, object));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(Kind, Value)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How long a connection may be silent: a little longer than the API server keeps a watch open.
const READ_TIMEOUT: Duration = Duration::from_secs(310);

/// How long one request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The HTTP status with which the API server answers a JSON patch whose `test` fails.
const PATCH_TEST_FAILED: u16 = 422;

/// Awaits a request, and fails if the API server does not answer in time.
pub(super) async fn with_timeout<T>(
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, kube::Error> {
    let silent = || kube::Error::Service("the API server does not answer".into());
    tokio::time::timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|_| Err(silent()))
}

/// A reference to one of the operator's resources.
#[derive(Debug, Clone, Copy)]
pub struct ResourceRef<'a> {
    /// The object's kind.
    pub kind: Kind,
    /// The object's metadata, as it was last read.
    pub metadata: &'a Metadata,
}

impl fmt::Display for ResourceRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind.names().kind, self.metadata.namespace, self.metadata.name)
    }
}

/// The type of a Kubernetes Event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventType {
    /// The Event reports normal operation.
    Normal,
    /// The Event needs a person's attention.
    Warning,
}

impl Resources {
    /// Connects with `$KUBECONFIG` or the account of the pod. `instance` tells instances of the operator apart.
    ///
    /// # Errors
    /// When there is neither a kubeconfig nor a service account, or the credentials cannot be used.
    pub async fn connect(instance: &str) -> Result<Self, KubeError> {
        let not_reached =
            |why: &dyn std::error::Error| KubeError::NotReached { why: failure::format_error_chain(why) };
        // Outside a pod, only the error's source matters, which is about the kubeconfig.
        let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        let mut config = Config::infer().await.map_err(|error| match std::error::Error::source(&error) {
            Some(cause) if !is_in_pod => not_reached(cause),
            _ => not_reached(&error),
        })?;
        // The operator retries requests itself. A watch may be silent for up to five minutes.
        config.default_retry = false;
        config.read_timeout = Some(READ_TIMEOUT);
        let requests = RequestCounts::default();
        let client = requests.build_client(config).map_err(|error| not_reached(&error))?;
        Ok(Self { requests, ..Self::new(client, instance) })
    }

    /// Wraps an existing client.
    pub fn new(client: Client, instance: &str) -> Self {
        Self {
            client,
            instance: instance.to_owned(),
            requests: RequestCounts::default(),
            written: WrittenObjects::default(),
        }
    }

    fn api(&self, kind: Kind, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), namespace, &build_api_resource(kind))
    }

    /// Streams all objects of a kind in a namespace, and then every change, without end. The stream must be polled.
    pub fn watch(&self, kind: Kind, namespace: &str) -> impl Stream<Item = Change> + Send + use<> {
        watch_changes(self.api(kind, namespace))
    }

    /// Patches an object's status with the difference between `before` and `after`. Returns whether there was a difference.
    ///
    /// # Errors
    /// When the API server refuses, for example because the object was deleted and recreated.
    pub async fn set_status(
        &self,
        about: ResourceRef<'_>,
        before: &Value,
        after: &Value,
    ) -> Result<bool, KubeError> {
        let Some(changes) = compute_merge_patch(before, after) else { return Ok(false) };
        let patch = Patch::Merge(json!({ "metadata": { "uid": about.metadata.uid }, "status": changes }));
        let api = self.api(about.kind, &about.metadata.namespace);
        let patched =
            with_timeout(api.patch_status(&about.metadata.name, &PatchParams::default(), &patch)).await;
        self.written.add(
            about.kind,
            strip_managed_fields(
                patched.map_err(|error| failure::classify_error(&about.to_string(), &error))?,
            ),
        );
        Ok(true)
    }

    /// Sets the finalizers of an object, unless another program has changed them since the object was read: that change would be
    /// lost.
    ///
    /// # Errors
    /// When another program has changed them meanwhile, or the API server refuses.
    pub async fn set_finalizers(
        &self,
        about: ResourceRef<'_>,
        finalizers: &[String],
    ) -> Result<(), KubeError> {
        let before = Some(&about.metadata.finalizers).filter(|all| !all.is_empty());
        self.compare_and_swap(about, ["metadata", "finalizers"], json!(before), json!(finalizers)).await
    }

    /// Sets the annotations of an object, unless another program has changed them since the object was read.
    ///
    /// # Errors
    /// When another program has changed them meanwhile, or the API server refuses.
    pub async fn set_annotations(
        &self,
        about: ResourceRef<'_>,
        annotations: &BTreeMap<String, String>,
    ) -> Result<(), KubeError> {
        let before = Some(&about.metadata.annotations).filter(|all| !all.is_empty());
        self.compare_and_swap(about, ["metadata", "annotations"], json!(before), json!(annotations)).await
    }

    /// Sets the host key of a Machine that has no host key.
    ///
    /// # Errors
    /// When the Machine has a key by now, or the API server refuses.
    pub async fn pin_host_key(&self, about: ResourceRef<'_>, key: &str) -> Result<(), KubeError> {
        self.compare_and_swap(about, ["spec", "hostKey"], Value::Null, key.into()).await
    }

    /// Replaces a field if it still has the value `before`. An empty field does not exist in the API server, so its value is
    /// `null`.
    async fn compare_and_swap(
        &self,
        about: ResourceRef<'_>,
        [part, field]: [&str; 2],
        before: Value,
        after: Value,
    ) -> Result<(), KubeError> {
        let path = format!("/{part}/{field}");
        let operations = json!([
            { "op": "test", "path": "/metadata/uid", "value": about.metadata.uid },
            { "op": "test", "path": path, "value": before },
            { "op": "add", "path": path, "value": after },
        ]);
        let operations = serde_json::from_value(operations).expect("these are operations of RFC 6902");
        let patch = Patch::<()>::Json(operations);
        let api = self.api(about.kind, &about.metadata.namespace);
        let patched = with_timeout(api.patch(&about.metadata.name, &PatchParams::default(), &patch)).await;
        patched.map(|object| self.written.add(about.kind, strip_managed_fields(object))).map_err(|error| {
            match error {
                kube::Error::Api(status) if status.code == PATCH_TEST_FAILED => KubeError::Refused {
                    message: format!("the {field} of {about} were changed concurrently"),
                },
                error => failure::classify_error(&about.to_string(), &error),
            }
        })
    }

    /// Creates an object, or changes the fields that the operator owns; returns the result.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn apply(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
        object: &Value,
    ) -> Result<Value, KubeError> {
        let params = PatchParams::apply(MANAGER).force();
        let api = self.api(kind, namespace);
        let applied = with_timeout(api.patch(name, &params, &Patch::Apply(object))).await;
        applied.map(strip_managed_fields).inspect(|object| self.written.add(kind, object.clone())).map_err(
            |error| failure::classify_error(&format!("{} {namespace}/{name}", kind.names().kind), &error),
        )
    }

    /// Deletes an object. A missing object is not an error.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn delete(&self, about: ResourceRef<'_>) -> Result<(), KubeError> {
        let uid = Some(about.metadata.uid.clone());
        let params = DeleteParams {
            preconditions: Some(Preconditions { uid, resource_version: None }),
            ..DeleteParams::default()
        };
        let api = self.api(about.kind, &about.metadata.namespace);
        ignore_not_found(
            with_timeout(api.delete(&about.metadata.name, &params)).await.map(drop),
            &about.to_string(),
        )
    }

    /// The content of a Secret, if there is one.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn read_secret(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<BTreeMap<String, Redacted>>, KubeError> {
        let api = Api::<Secret>::namespaced(self.client.clone(), namespace);
        let found = with_timeout(api.get_opt(name)).await;
        let found = found
            .map_err(|error| failure::classify_error(&format!("the Secret {namespace}/{name}"), &error))?;
        let text = |value: ByteString| Redacted::from(String::from_utf8_lossy(&value.0).into_owned());
        Ok(found
            .map(|secret| secret.data.unwrap_or_default().into_iter().map(|(k, v)| (k, text(v))).collect()))
    }

    /// Writes a Secret. A Secret with an owner is garbage-collected with that owner.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn set_secret(
        &self,
        (namespace, name): (&str, &str),
        owner: Option<ResourceRef<'_>>,
        data: &BTreeMap<String, Redacted>,
    ) -> Result<(), KubeError> {
        let bytes = |value: &Redacted| ByteString(value.expose().as_bytes().to_vec());
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                owner_references: owner.map(|owner| vec![build_owner_reference(owner)]),
                ..ObjectMeta::default()
            },
            data: Some(data.iter().map(|(key, value)| (key.clone(), bytes(value))).collect()),
            ..Secret::default()
        };
        let api = Api::<Secret>::namespaced(self.client.clone(), namespace);
        let params = PatchParams::apply(MANAGER).force();
        let applied = with_timeout(api.patch(name, &params, &Patch::Apply(&secret))).await;
        applied
            .map(drop)
            .map_err(|error| failure::classify_error(&format!("the Secret {namespace}/{name}"), &error))
    }

    /// Records an Event about an object. Nothing depends on it, so a failure is not an error.
    pub async fn record_event(&self, about: ResourceRef<'_>, tone: EventType, reason: &str, note: &str) {
        const NOTE_MAX: usize = 1000;
        let row = about.kind.names();
        let reference = ObjectReference {
            api_version: Some(format!("{}/{VERSION}", row.group)),
            kind: Some(row.kind.to_owned()),
            name: Some(about.metadata.name.clone()),
            namespace: Some(about.metadata.namespace.clone()),
            uid: Some(about.metadata.uid.clone()),
            ..ObjectReference::default()
        };
        let type_ = match tone {
            EventType::Normal => "Normal",
            EventType::Warning => "Warning",
        };
        let note = note.char_indices().take_while(|(at, _)| *at < NOTE_MAX).map(|(_, c)| c).collect();
        let event = Event {
            metadata: ObjectMeta {
                generate_name: Some(format!("{}-", about.metadata.name)),
                ..ObjectMeta::default()
            },
            type_: Some(type_.to_owned()),
            reason: Some(reason.to_owned()),
            note: Some(note),
            action: Some("Reconcile".to_owned()),
            event_time: Some(MicroTime(Timestamp::now())),
            regarding: Some(reference),
            reporting_controller: Some(MANAGER.to_owned()),
            reporting_instance: Some(self.instance.clone()),
            ..Event::default()
        };
        let api = Api::<Event>::namespaced(self.client.clone(), &about.metadata.namespace);
        let _ = with_timeout(api.create(&PostParams::default(), &event)).await;
    }

    /// The namespace of the kubeconfig, or of the pod.
    pub fn namespace(&self) -> &str {
        self.client.default_namespace()
    }

    /// Every object of a kind in a namespace.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn list(&self, kind: Kind, namespace: &str) -> Result<Vec<Value>, KubeError> {
        let listed = self.api(kind, namespace).list(&ListParams::default()).await;
        let listed = listed.map_err(|error| failure::classify_error(kind.names().plural, &error))?;
        Ok(listed.items.into_iter().map(strip_managed_fields).collect())
    }

    /// Removes the finalizers of a Secret. Returns whether it exists.
    pub(super) async fn remove_secret_finalizers(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<bool, KubeError> {
        let api = Api::<Secret>::namespaced(self.client.clone(), namespace);
        let patch = Patch::Merge(json!({ "metadata": { "finalizers": null } }));
        match with_timeout(api.patch(name, &PatchParams::default(), &patch)).await {
            Ok(_) => Ok(true),
            Err(error) => match failure::classify_error(&format!("the Secret {namespace}/{name}"), &error) {
                KubeError::NotFound { .. } => Ok(false),
                other => Err(other),
            },
        }
    }

    /// Creates a Secret, or replaces it if its resourceVersion is still current. Returns the stored Secret.
    pub(super) async fn replace_secret(
        &self,
        namespace: &str,
        secret: &Secret,
    ) -> Result<Secret, kube::Error> {
        let api = Api::<Secret>::namespaced(self.client.clone(), namespace);
        let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
        match &secret.metadata.resource_version {
            None => with_timeout(api.create(&params, secret)).await,
            Some(_) => {
                with_timeout(api.replace(
                    secret.metadata.name.as_deref().unwrap_or_default(),
                    &params,
                    secret,
                ))
                .await
            }
        }
    }
}

/// Builds the owner reference that points at `owner`.
pub(super) fn build_owner_reference(owner: ResourceRef<'_>) -> OwnerReference {
    let row = owner.kind.names();
    OwnerReference {
        api_version: format!("{}/{VERSION}", row.group),
        kind: row.kind.to_owned(),
        name: owner.metadata.name.clone(),
        uid: owner.metadata.uid.clone(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

fn build_api_resource(kind: Kind) -> ApiResource {
    let row = kind.names();
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(row.group, VERSION, row.kind), row.plural)
}

pub(super) fn ignore_not_found(result: Result<(), kube::Error>, what: &str) -> Result<(), KubeError> {
    match result.map_err(|error| failure::classify_error(what, &error)) {
        Err(KubeError::NotFound { .. }) => Ok(()),
        other => other,
    }
}

/// The merge patch (RFC 7386) from one value to another; `None` if they are the same.
pub fn compute_merge_patch(before: &Value, after: &Value) -> Option<Value> {
    match (before, after) {
        (Value::Object(old), Value::Object(new)) => {
            let set = new.iter().filter_map(|(key, value)| {
                let changed = match old.get(key) {
                    Some(old) => compute_merge_patch(old, value)?,
                    None => value.clone(),
                };
                Some((key.clone(), changed))
            });
            let removed =
                old.keys().filter(|key| !new.contains_key(*key)).map(|key| (key.clone(), Value::Null));
            let all: serde_json::Map<String, Value> = set.chain(removed).collect();
            (!all.is_empty()).then_some(Value::Object(all))
        }
        _ => (before != after).then(|| after.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_is_written() {
        let before = json!({ "phase": "Ready", "plan": { "steps": ["a"] }, "conditions": [1] });
        assert_eq!(compute_merge_patch(&before, &before), None);
        let after = json!({ "phase": "Updating", "conditions": [1, 2], "new": {} });
        let expected = json!({ "phase": "Updating", "plan": null, "conditions": [1, 2], "new": {} });
        assert_eq!(compute_merge_patch(&before, &after), Some(expected));
    }
}
