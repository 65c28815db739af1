//! A cluster's API server.

use async_trait::async_trait;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedNode;
use nix8s_core::state::observed::ObservedWorkloads;
use nix8s_core::state::observed::ReadyPods;
use nix8s_core::state::vitals::ApiVitals;

use super::KubeError;
use super::Objects;

/// A cluster's API server. Every call is one request or a few; none retries by itself.
#[async_trait]
pub trait Kube: Send + Sync {
    /// Reads the cluster's Nodes and platforms.
    async fn inspect(&self) -> Result<ObservedApi, KubeError>;

    /// Reads the conditions of the Nodes and the DNS pods, from this server or else from the server in the kubeconfig. There is no
    /// fallback, because the caller wants to know which address works.
    async fn read_vitals(&self, _server: Option<&str>) -> Result<ApiVitals, KubeError> {
        Err(KubeError::Unreachable)
    }

    /// Reads one Node. Waiting steps poll only their own Node, so that the cost of a rollout does not grow with the cluster.
    async fn get_node(&self, node: &MachineName) -> Result<Option<ObservedNode>, KubeError> {
        Ok(self.inspect().await?.nodes.remove(node))
    }

    /// Marks a node unschedulable with [`nix8s_core::state::observed::CORDON_ANNOTATION`] set to `owner`. If another user
    /// cordoned it, the node and its annotation stay unchanged.
    async fn cordon(&self, node: &MachineName, owner: &str) -> Result<(), KubeError>;

    /// Makes a node schedulable and removes our annotation; does nothing if another user cordoned the node.
    async fn uncordon(&self, node: &MachineName) -> Result<(), KubeError>;

    /// Cordons a node for the user, even if it was cordoned before, and sets
    /// [`nix8s_core::state::observed::PAUSED_ANNOTATION`]; or removes such a cordon, and no other.
    async fn set_paused(&self, node: &MachineName, paused: bool) -> Result<(), KubeError>;

    /// Pods on a node that a drain has to evict: no mirror pods, no DaemonSet pods, none that have ended.
    async fn list_pods_to_evict(&self, node: &MachineName) -> Result<Vec<Pod>, KubeError>;

    /// How many attached volumes the kubelet of a node reports as mounted.
    async fn count_volumes_in_use(&self, _node: &MachineName) -> Result<usize, KubeError> {
        Ok(0)
    }

    /// Requests the eviction of this pod, which respects PodDisruptionBudgets, and never of another pod that has its
    /// name by now. Does nothing if the pod is ending already.
    async fn evict(&self, pod: &Pod) -> Result<EvictionOutcome, KubeError>;

    /// Deletes this pod gracefully, whatever its budget says, and never another pod that has its name by now.
    async fn delete_pod(&self, pod: &Pod) -> Result<(), KubeError>;

    /// Reads the workloads and the local volumes of one namespace, or of all namespaces.
    async fn read_workloads(&self, namespace: Option<&str>) -> Result<ObservedWorkloads, KubeError>;

    /// Writes or, with `None`, deletes a machine's entry in [`ObservedApi::watched`].
    async fn set_watched(&self, node: &MachineName, ready: Option<&ReadyPods>) -> Result<(), KubeError>;

    /// Writes every Secret again, so that the API server stores it with its current key, and notes in the cluster that this is done.
    async fn rewrite_secrets(&self) -> Result<(), KubeError>;

    /// Deletes a Node object if it still has this uid; a missing node is no error.
    async fn delete_node(&self, node: &MachineName, uid: &str) -> Result<(), KubeError>;

    /// Changes labels, annotations and taints of a node by server-side apply.
    async fn set_metadata(&self, node: &MachineName, patch: &MetadataPatch) -> Result<(), KubeError>;

    /// k3s: requests the removal of a server's etcd member with a node annotation (`etcd.k3s.cattle.io/remove=true`)
    /// and waits until it is removed.
    async fn remove_etcd_member(&self, node: &MachineName) -> Result<(), KubeError>;

    /// Reads the Lease that permits changing this cluster. A missing Lease has its default value.
    async fn read_lease(&self) -> Result<Lease, KubeError> {
        Ok(Lease::default())
    }

    /// Writes the Lease if it still has the version of `lease`, and returns whether it had.
    async fn write_lease(&self, _lease: &Lease) -> Result<bool, KubeError> {
        Ok(true)
    }

    /// The port for objects of any kind.
    fn objects(&self) -> &dyn Objects;
}

/// A pod that a drain has to evict.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pod {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub name: String,
    /// `metadata.uid`: a pod with another uid is another pod.
    pub uid: String,
    /// Whether the pod is already terminating.
    pub ending: bool,
    /// No controller would recreate the pod after an eviction, so the pod blocks the drain.
    pub bare: bool,
    /// Whether the pod has emptyDir volumes, whose data is lost with the pod.
    pub empty_dir: bool,
    /// The pod tolerates the cordon's taint, so it can start on a cordoned node.
    pub tolerates_cordon: bool,
    /// The name of the pod's workload, if the pod is ready.
    pub serves: Option<String>,
}

/// The result of an eviction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionOutcome {
    /// The pod is terminating now.
    Going,
    /// The pod was gone, or was already terminating.
    Gone,
    /// A PodDisruptionBudget blocks the eviction (429).
    Held {
        /// The budget's name.
        budget: String,
    },
}
