//! `extensions.gpu.devicePlugin`: NVIDIA's device plugin, which offers the GPUs of machines to pods.

use std::sync::Arc;

use serde_json::json;

use super::super::get;
use super::super::get::is_feature_enabled;
use super::member::Member;
use crate::model::ObjectSet;
use crate::model::Role;

/// The image of the plugin.
const IMAGE: &str = "nvcr.io/nvidia/k8s-device-plugin:v0.20.0";

/// The label of nodes with a GPU, by which NVIDIA's own charts find them, too.
const LABEL: &str = "nvidia.com/gpu.present";

/// Where the kubelet and its device plugins have their sockets.
const SOCKETS: &str = "/var/lib/kubelet/device-plugins";

/// Whether the plugin is to run on a machine.
pub fn has_plugin(member: &Member<'_>) -> bool {
    let gpu = member.settings.tree.get_path(&["extensions", "gpu"]).filter(|gpu| is_feature_enabled(gpu));
    gpu.is_some_and(|gpu| get::flag(gpu, &["devicePlugin"]) == Some(true))
        && member.machine.role != Role::None
}

/// Labels the machines that get the plugin, and returns the plugin's objects if there are any such machines.
pub fn add_device_plugin(members: &mut [Member<'_>]) -> Option<ObjectSet> {
    let mut count = 0;
    for member in members.iter_mut().filter(|member| has_plugin(member)) {
        Arc::make_mut(&mut member.machine.node).labels.insert(LABEL.to_owned(), "true".to_owned());
        count += 1;
    }
    if count == 0 {
        return None;
    }
    let container = json!({
        "name": "plugin",
        "image": IMAGE,
        // NixOS describes GPUs to the runtime by their index, and not by their UUID.
        "env": [{ "name": "DEVICE_ID_STRATEGY", "value": "index" }],
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        "volumeMounts": [{ "name": "sockets", "mountPath": SOCKETS }],
    });
    let pod = json!({
        "runtimeClassName": "nvidia",
        "priorityClassName": "system-node-critical",
        "nodeSelector": { LABEL: "true" },
        "tolerations": [{ "operator": "Exists", "effect": "NoSchedule" }],
        "automountServiceAccountToken": false,
        "containers": [container],
        "volumes": [{ "name": "sockets", "hostPath": { "path": SOCKETS } }],
    });
    let labels = json!({ "app.kubernetes.io/name": "nvidia-device-plugin" });
    let plugin = json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": { "name": "nvidia-device-plugin", "namespace": "kube-system" },
        "spec": { "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } },
    });
    Some(ObjectSet::for_feature("gpu", vec![plugin]))
}
