//! The ConfigMap `nix8s-rollout` in `kube-system`, which says how ready the workloads were before each machine was interrupted, and
//! whether all Secrets are encrypted.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::ResourceExt;
use kube::api::Patch;
use kube::api::PatchParams;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::ReadyPods;
use serde_json::Value;
use serde_json::json;

use super::failure;
use crate::port::KubeError;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "nix8s-rollout";
const ENCRYPTED_ANNOTATION: &str = "nix8s.io/secrets-encrypted";

pub(super) struct Record {
    pub watched: BTreeMap<MachineName, ReadyPods>,
    pub are_secrets_encrypted: bool,
}

fn classify_error(why: &Error) -> KubeError {
    failure::classify_error("the ConfigMap kube-system/nix8s-rollout", why)
}

/// Reads the record. An entry that was damaged by hand counts as empty, so that the rollout can end and delete it.
pub(super) async fn read_record(client: &Client) -> Result<Record, KubeError> {
    let found = Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE).get_opt(NAME).await;
    let map = found.map_err(|why| classify_error(&why))?.unwrap_or_default();
    let parse = |(name, text): (String, String)| {
        Some((name.parse().ok()?, serde_json::from_str(&text).unwrap_or_default()))
    };
    Ok(Record {
        are_secrets_encrypted: map.annotations().contains_key(ENCRYPTED_ANNOTATION),
        watched: map.data.into_iter().flatten().filter_map(parse).collect(),
    })
}

/// Writes or deletes one entry, and leaves the entries of concurrent drains alone.
pub(super) async fn set_entry(
    client: &Client,
    node: &MachineName,
    ready: Option<&ReadyPods>,
) -> Result<(), KubeError> {
    let change = json!({ "data": { node.as_str(): ready.map(|ready| json!(ready).to_string()) } });
    change_record(client, change).await
}

pub(super) async fn note_encryption(client: &Client) -> Result<(), KubeError> {
    change_record(client, json!({ "metadata": { "annotations": { ENCRYPTED_ANNOTATION: "true" } } })).await
}

async fn change_record(client: &Client, change: Value) -> Result<(), KubeError> {
    let api = Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE);
    let empty = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": NAME } });
    let created = api.patch(NAME, &PatchParams::apply(super::FIELD_MANAGER), &Patch::Apply(&empty)).await;
    created.map_err(|why| classify_error(&why))?;
    let changed = api.patch(NAME, &PatchParams::default(), &Patch::Merge(&change)).await;
    changed.map(drop).map_err(|why| classify_error(&why))
}
