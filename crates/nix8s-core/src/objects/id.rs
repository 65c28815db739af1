//! The identity of Kubernetes objects.

use std::fmt;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

/// A kind of objects, in one version of its API.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ObjectKind {
    /// For example `v1` or `apps/v1`.
    #[serde(rename = "apiVersion")]
    pub api_version: String,
    /// For example `Deployment`.
    pub kind: String,
}

impl ObjectKind {
    /// Makes a kind from its API version and name.
    pub fn new(api_version: &str, kind: &str) -> Self {
        Self { api_version: api_version.to_owned(), kind: kind.to_owned() }
    }

    /// The API group, for example `apps`; empty for the core group.
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// The version without the group, for example `v1`.
    pub fn version(&self) -> &str {
        self.api_version.rsplit('/').next().unwrap_or_default()
    }

    /// Whether this is a third-party kind: its API group is a domain outside k8s.io.
    pub fn is_third_party(&self) -> bool {
        self.group().contains('.') && !self.group().ends_with(".k8s.io")
    }

    /// Whether this kind is CustomResourceDefinition.
    pub fn is_crd(&self) -> bool {
        self.is_kind("apiextensions.k8s.io", "CustomResourceDefinition")
    }

    /// Whether this kind is StatefulSet.
    pub fn is_stateful_set(&self) -> bool {
        self.is_kind("apps", "StatefulSet")
    }

    /// Whether the API server refuses other objects until an object of this kind exists.
    pub fn is_prerequisite(&self) -> bool {
        self.is_crd() || self.is_kind("", "Namespace")
    }

    /// Whether deleting an object of this kind may end a service. A custom resource may be a database, unless its group is known.
    pub fn is_workload(&self) -> bool {
        match self.group() {
            "" => matches!(self.kind.as_str(), "Pod" | "ReplicationController"),
            "apps" => true,
            "batch" => self.kind == "CronJob",
            "metallb.io" => false,
            "monitoring.coreos.com" => !self.kind.ends_with("Monitor") && self.kind != "PrometheusRule",
            _ => self.is_third_party(),
        }
    }

    /// Whether this kind has the given group and name, in any API version.
    pub fn is_kind(&self, group: &str, kind: &str) -> bool {
        self.group() == group && self.kind == kind
    }
}

/// Whether objects of a kind belong to a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// The objects belong to a namespace.
    Namespaced,
    /// The objects are cluster-scoped.
    Cluster,
}

/// Identifies an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ObjectId {
    /// Its kind.
    #[serde(flatten)]
    pub kind: ObjectKind,
    /// Its namespace; `None` if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Its name.
    pub name: String,
}

/// Group, kind, namespace and name, which are the same in every version of an API.
pub type ObjectKey<'i> = (&'i str, &'i str, Option<&'i str>, &'i str);

/// Why a value is not a Kubernetes object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidObject {
    /// The value lacks an identifying field.
    #[error("an object has no {0}")]
    Lacks(&'static str),
    /// An object whose kind is known lacks another field that identifies it.
    #[error("{kind} {name} has no {lacks}")]
    Named {
        /// The kind of the object.
        kind: String,
        /// The name of the object.
        name: String,
        /// The missing field.
        lacks: &'static str,
    },
}

impl ObjectId {
    /// Whether deleting the object also deletes other objects or data. Only the user may delete such an object.
    pub fn is_deletion_protected(&self) -> bool {
        let kind = &self.kind;
        kind.is_kind("", "Namespace")
            || kind.is_kind("", "PersistentVolumeClaim")
            || kind.is_kind("", "PersistentVolume")
            || kind.is_crd()
            // Deleting the Package uninstalls Cozystack.
            || kind.is_kind("cozystack.io", "Package")
            // Every LINSTOR volume depends on the LinstorCluster.
            || kind.is_kind("piraeus.io", "LinstorCluster")
    }

    /// Reads the identity of an object.
    ///
    /// # Errors
    /// If the object has no kind, API version or name. `generateName` is not enough, because each attempt would create another
    /// object.
    pub fn from_object(object: &Value) -> Result<Self, InvalidObject> {
        let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        let kind = text(&object["kind"]).ok_or(InvalidObject::Lacks("kind"))?;
        let metadata = &object["metadata"];
        let name = text(&metadata["name"]).ok_or_else(|| InvalidObject::Named {
            kind: kind.clone(),
            name: text(&metadata["generateName"]).unwrap_or_default(),
            lacks: "metadata.name",
        })?;
        let Some(api_version) = text(&object["apiVersion"]) else {
            return Err(InvalidObject::Named { kind, name, lacks: "apiVersion" });
        };
        Ok(Self { kind: ObjectKind { api_version, kind }, namespace: text(&metadata["namespace"]), name })
    }

    /// Whether both are the same object, in any version of its API.
    pub fn is_same(&self, other: &Self) -> bool {
        self.key() == other.key()
    }

    /// The parts of the identity that are the same in every API version.
    pub fn key(&self) -> ObjectKey<'_> {
        (self.kind.group(), &self.kind.kind, self.namespace.as_deref(), &self.name)
    }
}

/// For example `Deployment shop/web` or `Namespace shop`.
impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{} {namespace}/{}", self.kind.kind, self.name),
            None => write!(f, "{} {}", self.kind.kind, self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_is_the_same_in_every_version_of_its_api() {
        let of = |version: &str| {
            let metadata = json!({ "name": "web", "namespace": "shop" });
            let object = json!({ "apiVersion": version, "kind": "Deployment", "metadata": metadata });
            ObjectId::from_object(&object).unwrap()
        };
        assert_eq!(of("apps/v1").to_string(), "Deployment shop/web");
        assert!(of("apps/v1").is_same(&of("apps/v1beta1")));
        assert!(!of("apps/v1").is_same(&of("extensions/v1")));
    }

    #[test]
    fn objects_without_an_identity_are_refused() {
        let why = |object: Value| ObjectId::from_object(&object).unwrap_err().to_string();
        assert_eq!(why(json!([])), "an object has no kind");
        assert_eq!(
            why(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "generateName": "a-" } })),
            "Pod a- has no metadata.name"
        );
        assert_eq!(why(json!({ "kind": "Pod", "metadata": { "name": "a" } })), "Pod a has no apiVersion");
    }
}
