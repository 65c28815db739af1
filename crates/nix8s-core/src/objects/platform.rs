//! Cozystack: the releases of its operator, how to install one, and which one is running.
//!
//! The operator installs everything else, including Flux and a pod network.

pub mod parts;

use std::net::IpAddr;
use std::net::SocketAddr;

use serde_json::Value;
use serde_json::json;

use crate::model::Platform;
use crate::objects::ObjectId;
use crate::objects::ObjectKind;

/// The name of the platform in the configuration.
pub const NAME: &str = "cozystack";

/// The name of the Package that lists what to install. The operator expects this name.
pub const PACKAGE: &str = "cozystack.cozystack-platform";

/// The name of the operator's Deployment.
const OPERATOR_DEPLOYMENT: &str = "cozystack-operator";

/// The namespace of the operator.
const NAMESPACE: &str = "cozy-system";

/// The environment variable with the operator's release.
const VERSION_VARIABLE: &str = "COZYSTACK_VERSION";

/// A Cozystack release: the operator and the packages that the operator installs, pinned as in Cozystack's own installer.
#[derive(Debug)]
pub struct Release {
    /// The version of the release.
    pub version: &'static str,
    /// The tag and digest of the operator's image.
    operator: &'static str,
    /// The digest of the packages.
    packages: &'static str,
    /// The number of the release's last migration.
    migration: u32,
    /// The oldest supported minor version of Kubernetes: 33 means 1.33.
    pub kubernetes: u32,
}

/// Releases that this nix8s can install, newest first.
pub const RELEASES: &[Release] = &[Release {
    version: "1.6.2",
    operator: "v1.6.2@sha256:41ea5ca9c6a7d471105920b09fc8ed68279b8ca0dbffe7f839dccd530b42e4c7",
    packages: "digest=sha256:251626e80efad3e87561b138e03301d8b63c15a42895359716aa18802b04fed5",
    migration: 54,
    kubernetes: 33,
}];

/// The release with this version; `latest` is the newest.
pub fn find_release(version: &str) -> Option<&'static Release> {
    let version = version.strip_prefix('v').unwrap_or(version);
    RELEASES.iter().find(|release| version == "latest" || release.version == version)
}

/// The objects of a release's operator, as in its `cozystack-operator-generic.yaml`.
pub fn build_installer(release: &Release, api: Option<SocketAddr>) -> Platform {
    let account = json!({ "kind": "ServiceAccount", "name": "cozystack", "namespace": NAMESPACE });
    let role =
        json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" });
    let namespace = json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": NAMESPACE,
            "labels": {
                "cozystack.io/system": "true",
                "platform.cozystack.io/no-delete": "true",
                "pod-security.kubernetes.io/enforce": "privileged",
            },
            "annotations": { "helm.sh/resource-policy": "keep" },
        },
    });
    let objects = vec![
        namespace,
        json!({
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": { "name": "cozystack", "namespace": NAMESPACE },
        }),
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRoleBinding",
            "metadata": { "name": "cozystack" },
            "subjects": [account],
            "roleRef": role,
        }),
        build_operator_deployment(release, api),
    ];
    Platform {
        name: NAME.to_owned(),
        version: release.version.to_owned(),
        kubernetes: release.kubernetes,
        objects,
    }
}

/// The operator's Deployment. It runs before there is a pod network, so it tolerates nodes that are not Ready.
fn build_operator_deployment(release: &Release, api: Option<SocketAddr>) -> Value {
    let labels = json!({ "app": "cozystack-operator" });
    let tolerated = [
        "node.kubernetes.io/not-ready",
        "node.kubernetes.io/unreachable",
        "node.cilium.io/agent-not-ready",
        "node.cloudprovider.kubernetes.io/uninitialized",
    ];
    let mut env = vec![json!({ "name": VERSION_VARIABLE, "value": format!("v{}", release.version) })];
    // Without a pod network, the operator cannot use the API's Service.
    if let Some(api) = api {
        env.push(json!({ "name": "KUBERNETES_SERVICE_HOST", "value": api.ip().to_string() }));
        env.push(json!({ "name": "KUBERNETES_SERVICE_PORT", "value": api.port().to_string() }));
    }
    let container = json!({
        "name": "cozystack-operator",
        "image": format!("ghcr.io/cozystack/cozystack/cozystack-operator:{}", release.operator),
        "args": [
            "--leader-elect=true",
            "--install-flux=true",
            "--install-crds=true",
            "--metrics-bind-address=0",
            "--health-probe-bind-address=0",
            "--platform-source-name=cozystack-platform",
            "--platform-source-url=oci://ghcr.io/cozystack/cozystack/cozystack-packages",
            format!("--platform-source-ref={}", release.packages),
        ],
        "env": env,
    });
    let pod = json!({
        "serviceAccountName": "cozystack",
        "hostNetwork": true,
        "tolerations": tolerated.map(|key| json!({ "key": key, "operator": "Exists" })),
        "containers": [container],
    });
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": OPERATOR_DEPLOYMENT, "namespace": NAMESPACE },
        "spec": {
            "replicas": 1,
            "selector": { "matchLabels": labels },
            "strategy": { "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 0, "maxUnavailable": 1 } },
            "template": { "metadata": { "labels": labels }, "spec": pod },
        },
    })
}

/// A CiliumNode for a control plane that is about to join. Cozystack's host policy closes etcd's ports to every address that Cilium
/// does not know as a node, and a control plane joins etcd before its kubelet starts. The machine's Cilium agent later takes the object
/// over. If the machine never joins, Cilium's operator deletes the object.
pub fn build_cilium_node(name: &str, address: IpAddr) -> Value {
    let spec = json!({ "addresses": [{ "type": "InternalIP", "ip": address }] });
    json!({ "apiVersion": "cilium.io/v2", "kind": "CiliumNode", "metadata": { "name": name }, "spec": spec })
}

/// Identifies the operator's Deployment.
pub fn operator_id() -> ObjectId {
    let kind = ObjectKind::new("apps/v1", "Deployment");
    ObjectId { kind, namespace: Some(NAMESPACE.to_owned()), name: OPERATOR_DEPLOYMENT.to_owned() }
}

/// The release of an operator, including one that the user installed.
pub fn read_operator_version(operator: &Value) -> Option<String> {
    let container = &operator["spec"]["template"]["spec"]["containers"][0];
    let variable = container["env"].as_array()?.iter().find(|env| env["name"] == VERSION_VARIABLE)?;
    variable["value"].as_str().map(|version| version.trim_start_matches('v').to_owned())
}

/// Identifies the ConfigMap with the number of the last migration that has run.
pub fn migrations_id() -> ObjectId {
    let kind = ObjectKind::new("v1", "ConfigMap");
    ObjectId { kind, namespace: Some(NAMESPACE.to_owned()), name: "cozystack-version".to_owned() }
}

/// Describes the progress of the migrations to a release, if any are left. Until the migrations begin, all objects are still Ready
/// from the previous release.
pub fn describe_pending_migrations(version: &str, migrations: &Value) -> Option<String> {
    let (done, last) =
        (migrations["data"]["version"].as_str()?.parse::<u32>().ok()?, find_release(version)?.migration);
    (done < last).then(|| format!("{done} of {last} migrations have run"))
}

/// Whether one release is later than another.
pub fn is_later(one: &str, other: &str) -> bool {
    let numbers =
        |version: &str| version.split(['.', '-']).map_while(|part| part.parse().ok()).collect::<Vec<u32>>();
    numbers(one) > numbers(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_is_not_finished_before_its_last_migration() {
        let left = |done: &str| describe_pending_migrations("1.6.2", &json!({ "data": { "version": done } }));
        assert_eq!((left("45").as_deref(), left("54")), (Some("45 of 54 migrations have run"), None));
    }

    #[test]
    fn the_release_is_read_from_the_operator() {
        let api = "10.0.0.9:6443".parse().unwrap();
        let platform = build_installer(&RELEASES[0], Some(api));
        let operator = platform.objects.last().unwrap();
        assert_eq!(ObjectId::from_object(operator).unwrap(), operator_id());
        assert_eq!(read_operator_version(operator), Some(platform.version));
        assert!(operator.to_string().contains(r#"{"name":"KUBERNETES_SERVICE_HOST","value":"10.0.0.9"}"#));
    }
}
