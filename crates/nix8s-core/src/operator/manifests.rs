//! The manifests that install the operator: CRDs, a ServiceAccount with minimal permissions, and the Deployment.

use serde_json::Value;
use serde_json::json;

use super::Kind;
use super::schema;

/// The settings of one installation of the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The namespace of the operator.
    pub namespace: String,
    /// The operator's container image.
    pub image: String,
    /// The namespaces that the operator watches.
    pub watched: Vec<String>,
    /// The number of replicas. One replica is the leader, and the others are on standby.
    pub replicas: Value,
    /// The default repository for clusters without `spec.gitRepo`.
    pub git_repo: Option<String>,
    /// Whether the operator trusts SSH host keys on first use, and needs no approvals.
    pub unattended: bool,
}

/// The name of every object of the operator.
pub const OPERATOR_NAME: &str = "nix8s-operator";

/// The port for health checks.
pub const HEALTH_PORT: u16 = 8080;

/// The port for metrics.
pub const METRICS_PORT: u16 = 8000;

/// The unprivileged user in the image.
const USER_ID: u32 = 65532;

/// Every object, in the order in which they can be applied.
pub fn build_objects(settings: &Settings) -> Vec<Value> {
    let definitions = Kind::ALL.map(schema::build_crd);
    let rights = settings.watched.iter().flat_map(|namespace| build_role_and_binding(settings, namespace));
    let own = [
        build_object("v1", "Namespace", &settings.namespace, None, json!({})),
        build_object("v1", "ServiceAccount", OPERATOR_NAME, Some(&settings.namespace), json!({})),
    ];
    let program = [
        build_leader_role(settings),
        build_role_binding(settings, &settings.namespace, LEADER_ROLE),
        build_deployment(settings),
        build_service(settings),
    ];
    definitions.into_iter().chain(own).chain(rights).chain(program).collect()
}

/// The role for leader election.
const LEADER_ROLE: &str = "nix8s-operator-leader";

fn build_object(api: &str, kind: &str, name: &str, namespace: Option<&str>, more: Value) -> Value {
    let labels = json!({ "app.kubernetes.io/name": OPERATOR_NAME, "app.kubernetes.io/part-of": "nix8s" });
    let mut object =
        json!({ "apiVersion": api, "kind": kind, "metadata": { "name": name, "labels": labels } });
    if let Some(namespace) = namespace {
        object["metadata"]["namespace"] = namespace.into();
    }
    if let (Value::Object(object), Value::Object(more)) = (&mut object, more) {
        object.extend(more);
    }
    object
}

/// Builds the operator's permissions for one watched namespace. The operator reads Secrets by name, and cannot list them.
pub fn build_role_and_binding(settings: &Settings, namespace: &str) -> [Value; 2] {
    let [machines, configurations, clusters] = Kind::ALL.map(Kind::names);
    let rule = |group: &str, resources: &[String], verbs: &[&str]| json!({ "apiGroups": [group], "resources": resources, "verbs": verbs });
    let status = |row: super::ResourceNames| format!("{}/status", row.plural);
    let finalizers = |row: super::ResourceNames| format!("{}/finalizers", row.plural);
    let all = [machines, configurations].map(|row| row.plural.to_owned());
    let rules = json!([
        rule(machines.group, &all, &["get", "list", "watch", "patch"]),
        rule(configurations.group, &[configurations.plural.to_owned()], &["create", "delete"]),
        rule(machines.group, &[status(machines), status(configurations)], &["patch"]),
        // The Secrets with the state of a NixosConfiguration have an owner reference to that object.
        rule(configurations.group, &[finalizers(configurations)], &["update"]),
        rule(clusters.group, &[clusters.plural.to_owned()], &["get", "list", "watch", "patch"]),
        rule(clusters.group, &[status(clusters), finalizers(clusters)], &["patch", "update"]),
        rule("", &["secrets".to_owned()], &["get", "create", "update", "patch"]),
        rule("events.k8s.io", &["events".to_owned()], &["create"]),
    ]);
    let role = build_object(
        "rbac.authorization.k8s.io/v1",
        "Role",
        OPERATOR_NAME,
        Some(namespace),
        json!({ "rules": rules }),
    );
    [role, build_role_binding(settings, namespace, OPERATOR_NAME)]
}

fn build_leader_role(settings: &Settings) -> Value {
    let rules = json!([
        { "apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"] },
        { "apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [OPERATOR_NAME], "verbs": ["get", "update"] },
    ]);
    let more = json!({ "rules": rules });
    build_object("rbac.authorization.k8s.io/v1", "Role", LEADER_ROLE, Some(&settings.namespace), more)
}

fn build_role_binding(settings: &Settings, namespace: &str, role: &str) -> Value {
    let more = json!({
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": role },
        "subjects": [{ "kind": "ServiceAccount", "name": OPERATOR_NAME, "namespace": settings.namespace }],
    });
    build_object("rbac.authorization.k8s.io/v1", "RoleBinding", role, Some(namespace), more)
}

fn build_deployment(settings: &Settings) -> Value {
    let mut arguments = ["operator", "run", "--collect-garbage=24h"].map(str::to_owned).to_vec();
    arguments.extend(settings.watched.iter().map(|namespace| format!("--watch={namespace}")));
    arguments.extend(settings.git_repo.iter().map(|repo| format!("--default-git-repo={repo}")));
    arguments.extend(settings.unattended.then(|| "--unattended".to_owned()));
    arguments.extend([format!("--health=[::]:{HEALTH_PORT}"), format!("--metrics=[::]:{METRICS_PORT}")]);
    let field =
        |name: &str, path: &str| json!({ "name": name, "valueFrom": { "fieldRef": { "fieldPath": path } } });
    let probe = |path: &str, failures: u32| json!({ "httpGet": { "path": path, "port": "health" }, "periodSeconds": 10, "failureThreshold": failures });
    let container = json!({
        "name": "operator",
        "image": settings.image,
        "args": arguments,
        "env": [
            field("POD_NAME", "metadata.name"),
            field("POD_NAMESPACE", "metadata.namespace"),
            { "name": "HOME", "value": "/data" },
            { "name": "NIX8S_STATE_DIR", "value": "/data/state" },
        ],
        "ports": [
            { "name": "health", "containerPort": HEALTH_PORT },
            { "name": "metrics", "containerPort": METRICS_PORT },
        ],
        "livenessProbe": probe("/healthz", 6),
        "readinessProbe": probe("/readyz", 1),
        "resources": { "requests": { "cpu": "100m", "memory": "128Mi" }, "limits": { "memory": "4Gi" } },
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"] },
        },
        "volumeMounts": [
            { "name": "data", "mountPath": "/data" },
            { "name": "nix", "mountPath": "/nix" },
            { "name": "tmp", "mountPath": "/tmp" },
        ],
    });
    let labels = json!({ "app.kubernetes.io/name": OPERATOR_NAME });
    let pod = json!({
        "serviceAccountName": OPERATOR_NAME,
        // The operator finishes running steps before it exits, and an installation takes a while.
        "terminationGracePeriodSeconds": 900,
        // The pause container then reaps the connection processes that ssh leaves in the background.
        "shareProcessNamespace": true,
        // No fsGroup: directories would be setgid, which Nix does not allow in builds.
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": USER_ID,
            "runAsGroup": USER_ID,
            "seccompProfile": { "type": "RuntimeDefault" },
        },
        // A standby replica is of little use on the leader's node. A cluster with one node still runs all replicas.
        "topologySpreadConstraints": [{
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": labels },
        }],
        "containers": [container],
        // All persistent state is stored in the API server.
        "volumes": [
            { "name": "data", "emptyDir": {} },
            { "name": "nix", "emptyDir": {} },
            { "name": "tmp", "emptyDir": {} },
        ],
    });
    let spec = json!({
        "replicas": settings.replicas,
        "selector": { "matchLabels": labels },
        "template": { "metadata": { "labels": labels }, "spec": pod },
    });
    build_object("apps/v1", "Deployment", OPERATOR_NAME, Some(&settings.namespace), json!({ "spec": spec }))
}

fn build_service(settings: &Settings) -> Value {
    let spec = json!({
        "selector": { "app.kubernetes.io/name": OPERATOR_NAME },
        "ports": [{ "name": "metrics", "port": METRICS_PORT, "targetPort": "metrics" }],
    });
    build_object("v1", "Service", OPERATOR_NAME, Some(&settings.namespace), json!({ "spec": spec }))
}

/// Wraps objects in a Kubernetes `List`, which kubectl reads as one document.
pub fn wrap_in_list(objects: &[Value]) -> Value {
    json!({ "apiVersion": "v1", "kind": "List", "items": objects })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifests() -> Vec<Value> {
        build_objects(&Settings {
            namespace: "nix8s-system".to_owned(),
            image: "nix8s:test".to_owned(),
            watched: vec!["default".to_owned(), "edge".to_owned()],
            replicas: 2.into(),
            git_repo: None,
            unattended: false,
        })
    }

    #[test]
    fn every_object_is_in_a_namespace_that_is_there() {
        let all = manifests();
        let place = |kind: &str| all.iter().position(|object| object["kind"] == kind).unwrap();
        assert!(place("Namespace") < place("ServiceAccount"));
        for object in &all {
            let namespace = object["metadata"]["namespace"].as_str();
            let is_of_the_cluster =
                ["CustomResourceDefinition", "Namespace"].contains(&object["kind"].as_str().unwrap());
            assert_eq!(namespace.is_none(), is_of_the_cluster, "{object}");
        }
    }

    #[test]
    fn no_right_reaches_beyond_the_namespaces_that_are_named() {
        let all = manifests();
        assert!(all.iter().all(|object| !object["kind"].as_str().unwrap().starts_with("ClusterRole")));
        for role in all.iter().filter(|object| object["kind"] == "Role") {
            for rule in role["rules"].as_array().unwrap() {
                assert!(!rule.to_string().contains('*'), "{rule}");
                let is_secrets = rule["resources"] == json!(["secrets"]);
                assert!(!(is_secrets && rule["verbs"].to_string().contains("list")), "{rule}");
            }
        }
    }
}
