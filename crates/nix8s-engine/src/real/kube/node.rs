//! Node objects: their status, who cordoned them, and how to change that.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::core::v1::Taint;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::DeleteParams;
use kube::api::ListParams;
use kube::api::Patch;
use kube::api::PatchParams;
use kube::api::Preconditions;
use nix8s_core::model::MachineName;
use nix8s_core::model::Version;
use nix8s_core::state::observed::CORDON_ANNOTATION;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::PAUSED_ANNOTATION;
use serde_json::Value;
use serde_json::json;

use super::CONFLICTS_MAX;
use super::FIELD_MANAGER;
use super::PAGE_SIZE;
use super::failure;
use crate::port::KubeError;

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

/// The kubelet's message when its container runtime has no configuration of a pod network (`NetworkNotReady` of the
/// CRI).
const NO_NETWORK: &str = "NetworkPluginNotReady";

/// Taints that Kubernetes adds and removes by itself (`kubernetes.io/docs/reference/labels-annotations-taints`).
const TAINTS_OF_KUBERNETES: &[&str] = &[
    "node.cloudprovider.kubernetes.io/shutdown",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/pid-pressure",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
];

/// Every node whose name could be a machine's. The API server must not answer from its cache (`resourceVersion=0`),
/// because the next observation has to include the changes of a run.
pub async fn list_nodes(client: &Client) -> Result<BTreeMap<MachineName, ObservedNode>, KubeError> {
    convert_nodes(client, parse_node_status).await
}

/// Lists the nodes page by page, and keeps only what `convert` returns for each.
pub async fn convert_nodes<T>(
    client: &Client,
    convert: impl Fn(&Node) -> Result<T, KubeError>,
) -> Result<BTreeMap<MachineName, T>, KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    let mut seen = BTreeMap::new();
    let mut page = ListParams::default().limit(PAGE_SIZE);
    loop {
        let list = api.list(&page).await.map_err(|why| failure::classify_error("list of nodes", &why))?;
        for node in &list.items {
            if let Ok(name) = node.metadata.name.as_deref().unwrap_or_default().parse() {
                seen.insert(name, convert(node)?);
            }
        }
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(seen),
        }
    }
}

/// The node with this name, if it exists.
pub async fn find_node(client: &Client, name: &MachineName) -> Result<Option<ObservedNode>, KubeError> {
    get_node(client, name).await?.as_ref().map(parse_node_status).transpose()
}

/// How many attached volumes the kubelet of a node reports as mounted.
pub async fn count_volumes_in_use(client: &Client, name: &MachineName) -> Result<usize, KubeError> {
    let status = get_node(client, name).await?.and_then(|node| node.status);
    Ok(status.and_then(|status| status.volumes_in_use).map_or(0, |volumes| volumes.len()))
}

async fn get_node(client: &Client, name: &MachineName) -> Result<Option<Node>, KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    api.get_opt(name.as_str()).await.map_err(|why| failure::classify_error(&describe_node(name), &why))
}

/// Marks a node as unschedulable and as cordoned by `owner`, unless another user cordoned it.
pub async fn cordon(client: &Client, name: &MachineName, owner: &str) -> Result<(), KubeError> {
    update_node(client, name, |node| match read_cordon(node) {
        Cordon::Foreign => None,
        Cordon::None | Cordon::Managed => Some(json!({
            "metadata": { "annotations": { CORDON_ANNOTATION: owner } },
            "spec": { "unschedulable": true },
        })),
    })
    .await
}

/// Removes our cordon, or only our annotation if another user has removed the cordon.
pub async fn uncordon(client: &Client, name: &MachineName) -> Result<(), KubeError> {
    update_node(client, name, |node| {
        let noted = read_annotations(node).contains_key(CORDON_ANNOTATION);
        match read_cordon(node) {
            Cordon::Foreign => None,
            Cordon::None if !noted => None,
            Cordon::None | Cordon::Managed => Some(json!({
                "metadata": { "annotations": { CORDON_ANNOTATION: null } },
                "spec": { "unschedulable": null },
            })),
        }
    })
    .await
}

/// Cordons a node in the user's name, or removes such a cordon.
pub async fn set_paused(client: &Client, name: &MachineName, paused: bool) -> Result<(), KubeError> {
    update_node(client, name, |node| match (paused, read_annotations(node).contains_key(PAUSED_ANNOTATION)) {
        (true, _) => Some(json!({
            "metadata": { "annotations": { PAUSED_ANNOTATION: "true", CORDON_ANNOTATION: null } },
            "spec": { "unschedulable": true },
        })),
        (false, true) => Some(json!({
            "metadata": { "annotations": { PAUSED_ANNOTATION: null } },
            "spec": { "unschedulable": null },
        })),
        (false, false) => None,
    })
    .await
}

/// Deletes the node with this uid, and never another one with the same name.
pub async fn delete(client: &Client, name: &MachineName, uid: &str) -> Result<(), KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    let only = Preconditions { uid: Some(uid.to_owned()), resource_version: None };
    match api.delete(name.as_str(), &DeleteParams::default().preconditions(only)).await {
        Ok(_) => Ok(()),
        Err(why) => match failure::classify_error(&describe_node(name), &why) {
            KubeError::NotFound { .. } => Ok(()),
            other => Err(other),
        },
    }
}

/// Reads a node, and applies the patch that `decide` returns, if any. If the node has changed meanwhile, it is read again.
pub async fn update_node(
    client: &Client,
    name: &MachineName,
    decide: impl Fn(&Node) -> Option<Value>,
) -> Result<(), KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    let parameters = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let mut conflicts = 0;
    loop {
        let node = api
            .get(name.as_str())
            .await
            .map_err(|why| failure::classify_error(&describe_node(name), &why))?;
        let Some(mut patch) = decide(&node) else { return Ok(()) };
        patch["metadata"]["resourceVersion"] = json!(node.metadata.resource_version);
        match api.patch(name.as_str(), &parameters, &Patch::Merge(&patch)).await {
            Ok(_) => return Ok(()),
            Err(Error::Api(status)) if status.code == 409 && conflicts < CONFLICTS_MAX => conflicts += 1,
            Err(why) => return Err(failure::classify_error(&describe_node(name), &why)),
        }
    }
}

/// The node's description in error messages.
pub fn describe_node(name: &MachineName) -> String {
    format!("node {name}")
}

/// A node's annotations.
pub fn read_annotations(node: &Node) -> BTreeMap<String, String> {
    node.metadata.annotations.clone().unwrap_or_default()
}

/// The status of a Node object.
///
/// # Errors
/// When its kubelet has not reported its version yet: such a node must not count as missing.
pub fn parse_node_status(node: &Node) -> Result<ObservedNode, KubeError> {
    let labels = node.metadata.labels.clone().unwrap_or_default();
    let status = node.status.as_ref();
    let kubelet =
        status.and_then(|status| status.node_info.as_ref()).map(|info| info.kubelet_version.as_str());
    let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    Ok(ObservedNode {
        uid: node.metadata.uid.clone().unwrap_or_default(),
        ready: conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True"),
        ip: status.and_then(|status| {
            let mut addresses = status.addresses.iter().flatten();
            addresses.find(|address| address.type_ == "InternalIP")?.address.parse().ok()
        }),
        lacks_network: conditions.iter().any(|condition| {
            condition.type_ == "Ready"
                && condition.status == "False"
                && condition.message.as_deref().is_some_and(|message| message.contains(NO_NETWORK))
        }),
        cordon: read_cordon(node),
        version: kubelet.filter(|text| !text.is_empty()).map(parse_kubelet_version).ok_or_else(|| {
            let name = node.metadata.name.as_deref().unwrap_or_default();
            KubeError::Refused {
                message: format!("the kubelet of node {name} has not reported its version yet"),
            }
        })?,
        control_plane: labels.contains_key(CONTROL_PLANE),
        labels,
        annotations: read_annotations(node),
        taints: read_taints(node).iter().filter(|taint| !is_of_kubernetes(taint)).map(format_taint).collect(),
    })
}

fn read_cordon(node: &Node) -> Cordon {
    let unschedulable = node.spec.as_ref().and_then(|spec| spec.unschedulable).unwrap_or_default();
    match (unschedulable, read_annotations(node).contains_key(CORDON_ANNOTATION)) {
        (false, _) => Cordon::None,
        (true, true) => Cordon::Managed,
        (true, false) => Cordon::Foreign,
    }
}

/// Parses a kubelet's version, without the suffix that cloud providers add (`v1.31.4-eks-aeac579`). An unreadable version becomes
/// [`Version::NONE`], which never happens on machines that nix8s installs.
fn parse_kubelet_version(text: &str) -> Version {
    let numbers = text.strip_prefix('v').unwrap_or(text);
    let end = numbers.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(numbers.len());
    text.parse().or_else(|_| numbers[..end].parse()).unwrap_or(Version::NONE)
}

/// A node's taints.
pub fn read_taints(node: &Node) -> &[Taint] {
    node.spec.as_ref().and_then(|spec| spec.taints.as_deref()).unwrap_or_default()
}

fn is_of_kubernetes(taint: &Taint) -> bool {
    TAINTS_OF_KUBERNETES.contains(&taint.key.as_str())
}

/// A taint in kubectl's notation: `key=value:Effect`, `key:Effect`.
pub fn format_taint(taint: &Taint) -> String {
    match taint.value.as_deref() {
        Some(value) if !value.is_empty() => format!("{}={value}:{}", taint.key, taint.effect),
        _ => format!("{}:{}", taint.key, taint.effect),
    }
}
