//! The cluster's configuration that kubeadm stores in the cluster.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::Client;
use nix8s_core::model::Version;
use serde_json::Value;

use super::failure;
use crate::port::KubeError;

/// Reads the Kubernetes version and the API endpoint from kubeadm's ClusterConfiguration, if the cluster has one.
pub async fn read_version_and_endpoint(
    client: &Client,
) -> Result<(Option<Version>, Option<String>), KubeError> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    let found = api.get_opt("kubeadm-config").await;
    let found = found.map_err(|why| failure::classify_error("ConfigMap kube-system/kubeadm-config", &why))?;
    let text = found.and_then(|map| map.data?.remove("ClusterConfiguration"));
    let configuration = text.and_then(|text| serde_saphyr::from_str::<Value>(&text).ok());
    let value = |key: &str| configuration.as_ref()?[key].as_str();
    Ok((
        value("kubernetesVersion").and_then(|version| version.parse().ok()),
        value("controlPlaneEndpoint").map(str::to_owned),
    ))
}
