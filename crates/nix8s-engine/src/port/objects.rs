//! Objects of any kind in a cluster.

use std::collections::BTreeMap;

use async_trait::async_trait;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use nix8s_core::objects::digest_owned_fields;
use nix8s_core::value::redacted::Redacted;
use serde_json::Value;
use serde_json::json;
use tokio::task::JoinSet;

use super::KubeError;

/// Objects of any kind in a cluster. Every call is one request or a few; none retries by itself.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Whether objects of a kind have namespaces; `None`: the API server does not have the kind.
    async fn find_scope(&self, kind: &ObjectKind) -> Result<Option<Scope>, KubeError>;

    /// The objects of a kind that nix8s has applied, by name, each with a digest of the fields that nix8s owns
    /// ([`nix8s_core::objects::digest_owned_fields`]).
    async fn list_owned_digests(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
    ) -> Result<BTreeMap<String, String>, KubeError> {
        let with_name = |object: &Value| {
            object["metadata"]["name"].as_str().map(str::to_owned).zip(digest_owned_fields(object))
        };
        match self.list_metadata(kind, namespace, "").await {
            Err(KubeError::NotFound { .. }) => Ok(BTreeMap::new()),
            listed => Ok(listed?.iter().filter_map(with_name).collect()),
        }
    }

    /// Like [`Self::list`], but the objects may have nothing except their metadata.
    async fn list_metadata(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
        labels: &str,
    ) -> Result<Vec<Value>, KubeError> {
        self.list(kind, namespace, labels).await
    }

    /// The objects of a kind in a namespace, or in all of them, that have these labels: `app=web,tier=front`, or none.
    async fn list(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
        labels: &str,
    ) -> Result<Vec<Value>, KubeError>;

    /// The URL of the API server in use, if the server in the kubeconfig has not answered. Helm has to use the same server.
    fn find_fallback_server(&self) -> Option<String> {
        None
    }

    /// Opens a proxy through which Helm reaches the API server, but cannot overwrite what controllers write to the shared objects.
    async fn open_proxy(&self, _shared: Vec<SharedObject>) -> Result<Proxy, KubeError> {
        Err(KubeError::NotReached { why: "other programs cannot reach a simulated cluster".to_owned() })
    }

    /// The current state of an object, if it exists.
    async fn get(&self, id: &ObjectId) -> Result<Option<Value>, KubeError>;

    /// Applies an object by server-side apply, and returns the resulting object. A dry run returns the object without storing it.
    async fn apply(&self, object: &Value, how: ApplyOptions) -> Result<Value, KubeError>;

    /// Sets an object's `managedFields`, unless the object has changed since `live` was read.
    async fn set_owners(&self, id: &ObjectId, live: &Value, owners: &[Value]) -> Result<(), KubeError> {
        let version = &live["metadata"]["resourceVersion"];
        self.patch(id, &json!({ "metadata": { "managedFields": owners, "resourceVersion": version } })).await
    }

    /// Changes an object by a JSON merge patch. A `resourceVersion` or a `uid` in the patch must be that of the object.
    async fn patch(&self, id: &ObjectId, change: &Value) -> Result<(), KubeError>;

    /// Deletes an object if it still has this uid; a missing object is not an error. The object's dependents are deleted
    /// afterwards.
    async fn delete(&self, id: &ObjectId, uid: &str) -> Result<(), KubeError>;
}

/// An object that both Helm and a controller write to.
pub struct SharedObject {
    /// The object's identity.
    pub id: ObjectId,
    /// Decides what is written.
    pub fit: Box<FitToLive>,
}

/// Takes an object as Helm would write it and the live object, and returns the object to write.
pub type FitToLive = dyn Fn(Value, &Value) -> Value + Send + Sync;

/// A proxy to the API server, which runs until this value is dropped.
pub struct Proxy {
    /// The only kubeconfig that the proxy accepts.
    pub kubeconfig: Redacted,
    /// The tasks that serve the requests.
    pub tasks: JoinSet<()>,
}

/// How an object is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApplyOptions {
    /// Whether to make a dry run, which returns the resulting object without storing it.
    pub is_dry_run: bool,
    /// Takes over fields that others have set. Otherwise such fields are a conflict, and the object is refused.
    pub takes_over: bool,
    /// The field manager that owns the applied fields.
    pub manager: FieldManager,
}
