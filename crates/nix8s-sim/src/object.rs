//! Kubernetes objects of any kind in the simulated API server, and the output of `nix8s objects`.

use async_trait::async_trait;
use nix8s_core::model::ObjectSet;
use nix8s_core::model::ObjectSource;
use nix8s_core::objects::FIELD_MANAGER;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use nix8s_core::tool::objects::Printed;
use nix8s_core::tool::objects::PrintedSet;
use nix8s_core::value::digest;
use nix8s_engine::port::ApplyOptions;
use nix8s_engine::port::KubeError;
use nix8s_engine::port::Objects;
use serde_json::Value;
use serde_json::json;

use crate::kube::SimKube;
use crate::world::World;

/// Kinds without a namespace. Every kind exists in the simulation.
const CLUSTER_SCOPED_KINDS: &[&str] = &[
    "Namespace",
    "Node",
    "PersistentVolume",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "StorageClass",
    "IngressClass",
    "PriorityClass",
    "RuntimeClass",
    "ValidatingWebhookConfiguration",
    "MutatingWebhookConfiguration",
];

/// The output of `nix8s objects`: the inline objects of the configuration, and one placeholder for each set of files or charts,
/// which the simulation does not read.
pub fn render_objects(world: &World) -> Printed {
    let set = |set: &ObjectSet| {
        let objects = match &set.source {
            ObjectSource::Objects(objects) => objects.iter().cloned().map(redact_secret).collect(),
            // The placeholder is named after its set, because the simulation recognises a pod network by that name.
            _ => vec![json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": { "name": set.name },
                "data": { "from": digest::short_sha256(format!("{:?}", set.source).as_bytes()) },
            })],
        };
        PrintedSet { name: set.name.clone(), objects, ..PrintedSet::default() }
    };
    Printed { version: 1, sets: world.fleet.objects.iter().map(set).collect() }
}

/// Replaces the values of a Secret with their digests, so that the simulated world holds no secrets.
fn redact_secret(mut object: Value) -> Value {
    let is_secret = object["kind"] == "Secret";
    for key in ["data", "stringData"].into_iter().filter(|_| is_secret) {
        let values = object.get_mut(key).and_then(Value::as_object_mut).into_iter().flatten();
        values.for_each(|(_, value)| *value = digest::short_sha256(value.to_string().as_bytes()).into());
    }
    object
}

fn format_object_key(id: &ObjectId) -> String {
    format!("{} {id}", id.kind.group())
}

fn merge_patch(object: &mut Value, change: &Value) {
    let (Some(fields), Some(changes)) = (object.as_object_mut(), change.as_object()) else {
        return object.clone_from(change);
    };
    for (key, value) in changes {
        match value {
            Value::Null => drop(fields.remove(key)),
            _ => merge_patch(fields.entry(key).or_insert(Value::Null), value),
        }
    }
}

/// An object with the status that its controller would set.
fn with_status(mut object: Value) -> Value {
    let replicas = object["spec"]["replicas"].as_i64().unwrap_or(1);
    let condition = |kinds: &[&str]| {
        let all: Vec<_> = kinds.iter().map(|kind| json!({ "type": kind, "status": "True" })).collect();
        json!({ "conditions": all })
    };
    object["status"] = match object["kind"].as_str().unwrap_or_default() {
        "Deployment" => json!({ "updatedReplicas": replicas, "availableReplicas": replicas }),
        "StatefulSet" => json!({ "readyReplicas": replicas }),
        "DaemonSet" => json!({ "desiredNumberScheduled": 0 }),
        "Job" => condition(&["Complete"]),
        "CustomResourceDefinition" => condition(&["Established"]),
        "HelmRelease" | "Package" => condition(&["Ready"]),
        "LinstorCluster" => condition(&["Available", "Configured"]),
        _ => return object,
    };
    object
}

#[async_trait]
impl Objects for SimKube {
    async fn find_scope(&self, kind: &ObjectKind) -> Result<Option<Scope>, KubeError> {
        let is_in_cluster = CLUSTER_SCOPED_KINDS.contains(&kind.kind.as_str());
        Ok(Some(if is_in_cluster { Scope::Cluster } else { Scope::Namespaced }))
    }

    async fn list(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
        labels: &str,
    ) -> Result<Vec<Value>, KubeError> {
        let is_listed = |object: &&Value| {
            let has = |(key, value): (&str, &str)| object["metadata"]["labels"][key] == value;
            let is_here = |id: ObjectId| {
                id.kind.is_kind(kind.group(), &kind.kind)
                    && (namespace.is_none() || id.namespace.as_deref() == namespace)
            };
            ObjectId::from_object(object).is_ok_and(is_here)
                && labels.split(',').filter_map(|label| label.split_once('=')).all(has)
        };
        self.call("list", &kind.kind, (0, 1), |w| {
            Ok(w.common.objects.values().filter(is_listed).cloned().map(with_status).collect())
        })
        .await
    }

    async fn get(&self, id: &ObjectId) -> Result<Option<Value>, KubeError> {
        self.call("get", &id.to_string(), (0, 1), |w| {
            Ok(w.common.objects.get(&format_object_key(id)).cloned().map(with_status))
        })
        .await
    }

    async fn apply(&self, object: &Value, how: ApplyOptions) -> Result<Value, KubeError> {
        let id =
            ObjectId::from_object(object).map_err(|why| KubeError::Refused { message: why.to_string() })?;
        let what = if how.is_dry_run { "try" } else { "apply" };
        self.call(what, &id.to_string(), (0, 1), |w| {
            let there = w.common.objects.get(&format_object_key(&id));
            let uid = there.and_then(|there| there["metadata"]["uid"].as_str().map(str::to_owned));
            let mut after = object.clone();
            // Only nix8s changes objects in the simulation, so it owns every field.
            let fields = json!({ "f:all": digest::short_sha256(object.to_string().as_bytes()) });
            let entry = json!({ "manager": FIELD_MANAGER, "operation": "Apply", "fieldsV1": fields });
            after["metadata"]["managedFields"] = json!([entry]);
            after["metadata"]["uid"] = match (uid, how.is_dry_run) {
                (Some(uid), _) => uid.into(),
                (None, true) => Value::Null,
                (None, false) => format!("object-{}", w.next_id()).into(),
            };
            if !how.is_dry_run {
                w.common_mut().objects.insert(format_object_key(&id), after.clone());
                w.start_network_if_applied(&id.name);
            }
            Ok(after)
        })
        .await
    }

    async fn patch(&self, id: &ObjectId, change: &Value) -> Result<(), KubeError> {
        self.call("patch", &id.to_string(), (0, 1), |w| {
            if let Some(there) = w.common_mut().objects.get_mut(&format_object_key(id)) {
                merge_patch(there, change);
            }
            Ok(())
        })
        .await
    }

    async fn delete(&self, id: &ObjectId, uid: &str) -> Result<(), KubeError> {
        self.call("delete", &id.to_string(), (0, 1), |w| {
            if w.common
                .objects
                .get(&format_object_key(id))
                .is_some_and(|there| there["metadata"]["uid"] == uid)
            {
                w.common_mut().objects.remove(&format_object_key(id));
            }
            Ok(())
        })
        .await
    }
}
