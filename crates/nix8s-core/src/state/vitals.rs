//! The vital signs of machines and of the API server. They are cheap to collect, and only the health record uses them: no plan
//! depends on them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::MachineName;
use crate::model::unit::Unit;
use crate::secret::procedure::ProcedureRecord;
use crate::state::observed::EtcdData;
use crate::state::observed::IdentityMark;

/// What a machine reports about its condition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// The identity mark of the running system. An installer has none.
    pub mark: Option<IdentityMark>,
    /// The units that run Kubernetes or provide the API address, and all units that fail.
    pub units: Vec<Unit>,
    /// The unit of NixOS's firewall, if the system has a firewall whose rules are missing from the kernel.
    pub unloaded_firewall: Option<String>,
    /// The file systems of the system, of Kubernetes and of the data disks.
    pub disks: Vec<DiskUse>,
    /// The mount points in /etc/fstab that are not mounted.
    pub unmounted: Vec<String>,
    /// The mount points that are read-only, although /etc/fstab wants them writable.
    pub read_only: Vec<String>,
    /// Memory, load and uptime.
    pub resources: Resources,
    /// Whether the machine holds the API address; `None` if it was not asked.
    pub holds_address: Option<bool>,
    /// The etcd member on the machine, if there is one.
    pub etcd: Option<LocalEtcd>,
    /// Whether the API server on the machine reports itself as ready; `None` if the machine has no API server.
    pub is_api_ready: Option<bool>,
    /// The earliest expiry among the certificates that nix8s renews.
    pub certificates_end: Option<Timestamp>,
    /// When the kubelet's client certificate expires. The kubelet renews it as long as it is valid.
    pub kubelet_end: Option<Timestamp>,
    /// When the certificate authority expires.
    pub authority_end: Option<Timestamp>,
    /// The machine's record of the latest restore, recovery or rotation.
    pub procedure: Option<ProcedureRecord>,
    /// The machine's record of the latest attempt to make a backup.
    pub backup: Option<BackupAttempt>,
}

impl Vitals {
    /// The earliest expiry among the certificates that are not renewed automatically.
    pub fn find_first_expiry(&self, now: Timestamp) -> Option<Timestamp> {
        self.kubelet_end.filter(|end| *end <= now).into_iter().chain(self.certificates_end).min()
    }
}

/// How full a file system is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DiskUse {
    /// The mount point.
    pub path: String,
    /// The used space, in bytes.
    pub used: u64,
    /// The space that ordinary programs can still use, in bytes.
    pub free: u64,
}

impl DiskUse {
    /// The used share in percent. As in df(1), reserved blocks do not count.
    pub fn percent(&self) -> u8 {
        compute_percent(self.used, self.used.saturating_add(self.free))
    }
}

/// The memory, the load and the uptime of a machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Resources {
    /// The size of the memory, in bytes.
    pub memory: u64,
    /// The memory that is available to new programs, in bytes.
    pub memory_available: u64,
    /// The number of processors.
    pub processors: u32,
    /// The load average of the last minute, in hundredths.
    pub load_hundredths: u32,
    /// The time since the boot, in seconds.
    pub uptime_s: u32,
}

impl Resources {
    /// The used share of the memory, in percent.
    pub fn memory_percent(&self) -> u8 {
        compute_percent(self.memory.saturating_sub(self.memory_available), self.memory)
    }

    /// The load as a share of the processors, in percent and at most 100.
    pub fn load_percent(&self) -> u8 {
        compute_percent(self.load_hundredths.into(), u64::from(self.processors) * 100)
    }
}

fn compute_percent(part: u64, whole: u64) -> u8 {
    let percent = (u128::from(part) * 100).div_ceil(u128::from(whole.max(1)));
    u8::try_from(percent.min(100)).expect("it is at most 100")
}

/// What an etcd member reports about itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalEtcd {
    /// Whether the member answers a read that needs a quorum.
    pub is_healthy: bool,
    /// The number of voting members that it knows; `None` if it does not answer.
    pub voters: Option<usize>,
    /// The size of its database.
    pub data: Option<EtcdData>,
}

/// The file on control planes with the latest [`BackupAttempt`]. Every computer can read it, whichever computer makes the backups.
pub const BACKUP_ATTEMPT_FILE: &str = "/var/lib/nix8s/backup-attempt.json";

/// The result of the latest attempt to make a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupAttempt {
    /// When the attempt ended.
    pub at: Timestamp,
    /// When an attempt last succeeded.
    pub succeeded: Option<Timestamp>,
    /// The number of attempts that have failed since then.
    pub failures: u32,
    /// The error, if the attempt failed.
    pub error: Option<String>,
}

impl BackupAttempt {
    /// The record after another attempt.
    pub fn follow(before: Option<&Self>, at: Timestamp, error: Option<String>) -> Self {
        match error {
            None => Self { at, succeeded: Some(at), failures: 0, error },
            Some(_) => Self {
                at,
                succeeded: before.and_then(|before| before.succeeded),
                failures: before.map_or(0, |before| before.failures).saturating_add(1),
                error,
            },
        }
    }
}

/// What an API server reports about the condition of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiVitals {
    /// The Nodes.
    pub nodes: BTreeMap<MachineName, NodeVitals>,
    /// The cluster's DNS service; `None` if there is no Service `kube-dns`.
    pub dns: Option<DnsVitals>,
    /// The pods that a node cannot work without, such as those of kube-proxy and the CNI plugin, if they are not ready.
    pub unready_agents: Vec<PodVitals>,
}

/// The condition of a Node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeVitals {
    /// `status.conditions`.
    pub conditions: Vec<NodeCondition>,
    /// Whether the Node is unschedulable.
    pub is_cordoned: bool,
    /// Whether the user has paused the node with `node drain`.
    pub is_paused: bool,
}

impl NodeVitals {
    /// The condition `Ready`.
    pub fn find_ready_condition(&self) -> Option<&NodeCondition> {
        self.conditions.iter().find(|condition| condition.kind == "Ready")
    }

    /// Whether the condition `Ready` is true.
    pub fn is_ready(&self) -> bool {
        self.find_ready_condition().is_some_and(|condition| condition.status == "True")
    }
}

/// A condition of a Node, as Kubernetes reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeCondition {
    /// The type, such as `Ready` or `DiskPressure`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason, as one word.
    pub reason: String,
    /// The message.
    pub message: String,
    /// When the status last changed.
    pub since: Option<Timestamp>,
}

impl NodeCondition {
    /// Whether the condition reports a shortage of disk space, memory or process ids, or a missing pod network.
    pub fn is_pressure(&self) -> bool {
        let kinds = ["DiskPressure", "MemoryPressure", "PIDPressure", "NetworkUnavailable"];
        self.status == "True" && kinds.contains(&self.kind.as_str())
    }
}

/// The Service `kube-dns` and its pods.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DnsVitals {
    /// When the Service was created.
    pub created: Option<Timestamp>,
    /// The pods that the Service selects, except for terminating pods.
    pub pods: Vec<PodVitals>,
}

/// A pod that the cluster itself needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodVitals {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub name: String,
    /// The node that the pod is assigned to.
    pub node: Option<MachineName>,
    /// When the pod was created.
    pub created: Option<Timestamp>,
    /// Whether the pod is ready.
    pub is_ready: bool,
    /// When the pod last became ready or unready.
    pub since: Option<Timestamp>,
    /// Why the pod is not ready, such as `CrashLoopBackOff` or `Unschedulable`.
    pub reason: Option<String>,
}
