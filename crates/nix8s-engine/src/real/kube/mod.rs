//! The API server, accessed over HTTPS with the kubeconfig in the state directory.

mod check;
mod claim;
mod client;
mod etcd;
mod evict;
pub(crate) mod failure;
mod kubeadm;
mod metadata;
mod node;
mod objects;
mod owner;
mod pod;
mod proxy;
mod secrets;
#[cfg(test)]
mod tests;
mod vitals;
mod watched;
mod workloads;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use ::kube::Client;
use async_trait::async_trait;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use nix8s_core::model::MachineName;
use nix8s_core::model::Version;
use nix8s_core::objects::FIELD_MANAGER;
use nix8s_core::objects::ObjectKind;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::ReadyPods;
use nix8s_core::state::vitals::ApiVitals;
use tokio::sync::Semaphore;

use crate::port::EvictionOutcome;
use crate::port::Kube;
use crate::port::KubeError;
use crate::port::Objects;
use crate::port::Pod;
use crate::port::Store;
use crate::state::layout::KUBECONFIG;
pub use check::check_kubeconfig;

/// The number of objects in one page of a list, as in kubectl. A node with its images takes about ten kilobytes.
const PAGE_SIZE: u32 = 500;

/// How often a change is retried when another client has changed the object since it was read. Kubelets write every few
/// seconds, so two conflicts in a row are rare.
const CONFLICTS_MAX: usize = 5;

/// Evictions that run at the same time, over all drains. By default, an API server handles 200 changes at once and
/// refuses more from any client (`--max-mutating-requests-inflight`).
const EVICTIONS_AT_ONCE: usize = 32;

/// The API server of one cluster.
pub struct Api {
    evictions: Semaphore,
    store: Arc<dyn Store>,
    kept: Mutex<Option<KeptClient>>,
    /// The API resources of the kinds that were requested.
    kinds: Mutex<BTreeMap<ObjectKind, objects::ServedKind>>,
    /// The cluster's other API servers: each control plane has one.
    servers: BTreeSet<String>,
}

/// A client, and what the client was created from.
struct KeptClient {
    client: Client,
    kubeconfig: Vec<u8>,
    server: Option<String>,
}

impl Api {
    /// The API server that the kubeconfig in this state directory names, once that file exists.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self {
            store,
            kept: Mutex::new(None),
            evictions: Semaphore::new(EVICTIONS_AT_ONCE),
            kinds: Mutex::default(),
            servers: BTreeSet::new(),
        }
    }

    /// Sets fallback servers, which are tried when the server in the kubeconfig does not answer.
    pub fn with_fallback_servers(self, servers: BTreeSet<String>) -> Self {
        Self { servers, ..self }
    }

    /// The client for the current kubeconfig: a changed file, for example with a new certificate, gets a new client.
    async fn client(&self) -> Result<Client, KubeError> {
        let not_reached = |why: String| KubeError::NotReached { why };
        let text = match self.store.read(KUBECONFIG) {
            Ok(Some(text)) => text,
            Ok(None) => {
                return Err(not_reached(
                    "there is no kubeconfig of this cluster on this computer yet".to_owned(),
                ));
            }
            Err(why) => {
                return Err(not_reached(format!("reading {KUBECONFIG} in the state directory: {why}")));
            }
        };
        if let Some(KeptClient { client, kubeconfig: from, .. }) =
            &*self.kept.lock().unwrap_or_else(PoisonError::into_inner)
            && *from == text
        {
            return Ok(client.clone());
        }
        let made = client::from_kubeconfig(&text, None).await;
        let client =
            made.map_err(|why| not_reached(format!("{KUBECONFIG} in the state directory: {why}")))?;
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(KeptClient { client: client.clone(), kubeconfig: text, server: None });
        Ok(client)
    }

    fn lock_kinds(&self) -> MutexGuard<'_, BTreeMap<ObjectKind, objects::ServedKind>> {
        self.kinds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether there are fallback servers besides the kubeconfig's server, which may belong to a removed control plane.
    fn has_fallback_servers(&self) -> bool {
        let text = self.store.read(KUBECONFIG).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        self.servers.iter().any(|server| !text.contains(server.as_str()))
    }

    /// Lists the nodes through the first fallback server that answers. Later requests go to that server.
    async fn list_nodes_via_fallback(&self) -> Option<BTreeMap<MachineName, ObservedNode>> {
        let text = self.store.read(KUBECONFIG).ok()??;
        let ask = async |server: &String| {
            let client = client::from_kubeconfig(&text, Some(server)).await.ok()?;
            let nodes = node::list_nodes(&client).await.ok()?;
            Some((KeptClient { client, kubeconfig: text.clone(), server: Some(server.clone()) }, nodes))
        };
        let all: FuturesUnordered<_> = self.servers.iter().map(ask).collect();
        let (client, nodes) = pin!(all.filter_map(std::future::ready)).next().await?;
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner) = Some(client);
        Some(nodes)
    }
}

/// Completes a list of the Nodes with what kubeadm and nix8s have recorded in the cluster.
async fn add_cluster_records(
    client: &Client,
    nodes: BTreeMap<MachineName, ObservedNode>,
) -> Result<ObservedApi, KubeError> {
    // The versions of k3s and k0s have a build suffix, and kubeadm's versions have none.
    let is_kubeadm = nodes.values().any(|node| node.version.build.is_none() && node.version != Version::NONE);
    let (kubeadm, endpoint) =
        if is_kubeadm { kubeadm::read_version_and_endpoint(client).await? } else { (None, None) };
    let watched::Record { watched, are_secrets_encrypted } = watched::read_record(client).await?;
    Ok(ObservedApi { nodes, kubeadm, endpoint, watched, are_secrets_encrypted, ..ObservedApi::default() })
}

#[async_trait]
impl Kube for Api {
    async fn inspect(&self) -> Result<ObservedApi, KubeError> {
        let client = self.client().await?;
        let first = async { add_cluster_records(&client, node::list_nodes(&client).await?).await };
        match first.await {
            // An error can also come from an API server that has lost its etcd, so the others are tried as well.
            Err(why) if self.has_fallback_servers() => {
                let nodes = self.list_nodes_via_fallback().await.ok_or(why)?;
                add_cluster_records(&self.client().await?, nodes).await
            }
            answer => answer,
        }
    }

    async fn read_vitals(&self, server: Option<&str>) -> Result<ApiVitals, KubeError> {
        // A new client makes a new connection, which a firewall may refuse although it keeps an open one.
        let text = self.store.read(KUBECONFIG).ok().flatten().unwrap_or_default();
        let client = client::from_kubeconfig(&text, server).await;
        vitals::read_vitals(&client.map_err(|why| KubeError::NotAccepted { message: why.to_string() })?).await
    }

    async fn get_node(&self, node: &MachineName) -> Result<Option<ObservedNode>, KubeError> {
        node::find_node(&self.client().await?, node).await
    }

    async fn count_volumes_in_use(&self, node: &MachineName) -> Result<usize, KubeError> {
        node::count_volumes_in_use(&self.client().await?, node).await
    }

    async fn cordon(&self, node: &MachineName, owner: &str) -> Result<(), KubeError> {
        node::cordon(&self.client().await?, node, owner).await
    }

    async fn uncordon(&self, node: &MachineName) -> Result<(), KubeError> {
        node::uncordon(&self.client().await?, node).await
    }

    async fn set_paused(&self, node: &MachineName, paused: bool) -> Result<(), KubeError> {
        node::set_paused(&self.client().await?, node, paused).await
    }

    async fn list_pods_to_evict(&self, node: &MachineName) -> Result<Vec<Pod>, KubeError> {
        pod::list_pods_to_evict(&self.client().await?, node).await
    }

    async fn evict(&self, pod: &Pod) -> Result<EvictionOutcome, KubeError> {
        let _turn = self.evictions.acquire().await.expect("it is never closed");
        evict::evict_pod(&self.client().await?, pod).await
    }

    async fn delete_pod(&self, pod: &Pod) -> Result<(), KubeError> {
        pod::delete_pod(&self.client().await?, pod).await
    }

    async fn read_workloads(&self, namespace: Option<&str>) -> Result<ObservedWorkloads, KubeError> {
        workloads::read_workloads(&self.client().await?, namespace).await
    }

    async fn rewrite_secrets(&self) -> Result<(), KubeError> {
        secrets::rewrite_all(&self.client().await?).await
    }

    async fn set_watched(&self, node: &MachineName, ready: Option<&ReadyPods>) -> Result<(), KubeError> {
        watched::set_entry(&self.client().await?, node, ready).await
    }

    async fn delete_node(&self, node: &MachineName, uid: &str) -> Result<(), KubeError> {
        node::delete(&self.client().await?, node, uid).await
    }

    async fn set_metadata(&self, node: &MachineName, patch: &MetadataPatch) -> Result<(), KubeError> {
        metadata::patch_node_metadata(&self.client().await?, node, patch).await
    }

    async fn remove_etcd_member(&self, node: &MachineName) -> Result<(), KubeError> {
        etcd::remove_member(&self.client().await?, node).await
    }

    async fn read_lease(&self) -> Result<Lease, KubeError> {
        match claim::read_lease(&self.client().await?).await {
            // Without a fallback, other runs would take the Lease over while one control plane restarts.
            Err(why) if self.has_fallback_servers() => {
                self.list_nodes_via_fallback().await.ok_or(why)?;
                claim::read_lease(&self.client().await?).await
            }
            answer => answer,
        }
    }

    async fn write_lease(&self, lease: &Lease) -> Result<bool, KubeError> {
        claim::write_lease(&self.client().await?, lease).await
    }

    fn objects(&self) -> &dyn Objects {
        self
    }
}
