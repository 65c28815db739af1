//! The observed state of a cluster. Each fact that could not be determined is marked as unknown.
//!
//! `Unknown` is a value of its own and is never the same as absent (rule 1).

mod api;
mod disks;
mod etcd;
mod layout;
mod managed;
mod node_state;
mod reach;
mod volume;
mod workloads;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::Version;
use crate::model::created::Created;
use crate::model::hardware::Equipment;
use crate::model::hardware::Hardware;
pub use crate::model::system::Foundation;
pub use crate::model::system::System;
use crate::secret::Secret;
use crate::secret::procedure::ProcedureRecord;
use crate::state::history::History;
pub use api::*;
pub use disks::*;
pub use etcd::Cleanup;
pub use etcd::EtcdData;
pub use etcd::EtcdMember;
pub use etcd::Outage;
pub use etcd::compute_quorum;
pub use etcd::is_healthy_voter;
pub use etcd::is_needed_for_quorum;
pub use etcd::list_voters;
pub use etcd::predict_outage;
pub use layout::LayoutChange;
pub use managed::CORDON_ANNOTATION;
pub use managed::MANAGED_ANNOTATION;
pub use managed::ManagedMetadata;
pub use managed::PAUSED_ANNOTATION;
pub use node_state::NodeState;
pub use reach::SshReachability;
pub use reach::SudoDenial;
pub use volume::CopyState;
pub use volume::Volume;
pub use workloads::*;

/// A fact, or the information that it is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Known<T> {
    /// The fact could not be determined.
    Unknown,
    /// The fact was determined.
    Known(T),
}

impl<T> Known<T> {
    /// The fact, if it is known.
    pub fn as_option(&self) -> Option<&T> {
        match self {
            Self::Unknown => None,
            Self::Known(fact) => Some(fact),
        }
    }
}

/// Everything that planning reads, except the fleet and the time.
#[derive(Debug, Clone)]
pub struct Observed {
    /// When the observation began.
    pub at: Timestamp,
    /// Every machine in the configuration, and every machine that nix8s has provisioned and not forgotten.
    pub machines: BTreeMap<MachineName, ObservedMachine>,
    /// What the API server reports; unknown if it does not answer.
    pub api: Known<ObservedApi>,
    /// Systems that machines should run, evaluated at `wanted_version`.
    pub wanted: Known<BTreeMap<MachineName, System>>,
    /// The Kubernetes version that `wanted` was evaluated for: the configured version, or the next minor version on the way there.
    pub wanted_version: Version,
    /// The error with which Nix rejects the configuration. `None` if Nix accepts the configuration, or if that is unknown.
    pub no_systems: Option<String>,
    /// The platforms for which Nix on this computer can build.
    pub build_platforms: Known<BuildPlatforms>,
    /// The cluster's secrets that exist.
    pub secrets: Known<BTreeSet<Secret>>,
    /// The digests of the user's secret files.
    pub secret_files: crate::secret::user_files::FileDigests,
    /// Whether the stored kubeconfig works for this cluster.
    pub kubeconfig: Known<KubeconfigSeen>,
    /// Machines that Terraform or Lima created.
    pub created: Created,
    /// The age of the backups that nix8s knows.
    pub backup: crate::secret::backup::BackupTimes,
    /// The history, read from events.
    pub history: History,
}

impl Observed {
    /// Replaces the configured systems by the held systems, if the cluster is held at an earlier run. A changed
    /// configuration is planned without the hold, which stays recorded until that plan is approved.
    pub fn apply_hold(&mut self) {
        self.history.hold.take_if(|hold| {
            self.wanted.as_option().is_some_and(|configured| hold.is_superseded_by(configured))
        });
        let Some(hold) = &self.history.hold else { return };
        let mut wanted = self.wanted.as_option().cloned().unwrap_or_default();
        // A machine that is about to be installed again has lost its earlier systems.
        let is_installed = |name: &MachineName| {
            let probe = self.machines.get(name).and_then(|machine| machine.probe.as_ref());
            let is_reinstalled = self
                .history
                .machines
                .get(name)
                .is_some_and(|it| it.find_requested_erasure().is_some() && it.joined.is_none());
            !is_reinstalled && probe.is_none_or(|probe| probe.running.is_some() && probe.os != Os::Installer)
        };
        let held: Vec<_> = hold.machines.iter().filter(|(name, _)| is_installed(name)).collect();
        wanted.extend(held.iter().copied().map(|(name, held)| (name.clone(), held.system.clone())));
        // A machine that is new since the rollback is built at the evaluated version.
        if wanted.len() == held.len()
            && let Some(version) = wanted.values().filter_map(|system| system.version.as_ref()).max()
        {
            self.wanted_version = version.clone();
        }
        self.wanted = Known::Known(wanted);
    }
}

/// One observation of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedMachine {
    /// The result of the SSH connection.
    pub reach: SshReachability,
    /// The machine's probe. Present only if `reach` is [`SshReachability::Answered`].
    pub probe: Option<Probe>,
}

/// The platforms for which Nix on this computer can build, for example `x86_64-linux`: natively, by emulation, or
/// with its remote builders.
pub type BuildPlatforms = BTreeSet<String>;

/// What a machine reports about itself (`nix8s on-node probe`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The operating system.
    pub os: Os,
    /// The machine's hardware.
    pub hardware: Hardware,
    /// The hardware details that a system is checked against before an installation. `None` in observations of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equipment: Option<Arc<Equipment>>,
    /// The identity mark, read from the ESP or from `/var/lib/nix8s/identity.json`.
    pub mark: Option<IdentityMark>,
    /// The running system; only on NixOS.
    pub running: Option<System>,
    /// The system that the next reboot starts; `None` if it is unknown.
    #[serde(default)]
    pub boots: Option<StorePath>,
    /// The ID of the current boot, which the kernel chooses at random.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot_id: Option<String>,
    /// The types of the LUKS tokens that all encrypted disks of the machine have.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub disk_tokens: BTreeSet<String>,
    /// The mount points of data disks at which nothing is mounted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmounted: Vec<String>,
    /// The number of the system generation (`/nix/var/nix/profiles/system-N-link`).
    #[serde(default)]
    pub generation: Option<u32>,
    /// Whether the running system has a different kernel, kernel modules, kernel parameters or initrd than the booted system.
    #[serde(default, rename = "needs_restart")]
    pub needs_reboot: bool,
    /// Systems whose complete closure is on the machine, including the running one.
    pub copied: BTreeSet<StorePath>,
    /// Whether a switch is unconfirmed: if no confirmation arrives, the machine rolls back automatically.
    #[serde(default)]
    #[serde(rename = "armed")]
    pub pending: bool,
    /// Whether the machine has booted the system of the pending switch, so that only the confirmation is missing.
    #[serde(default)]
    pub unconfirmed: bool,
    /// Whether a kubelet (k3s or kubelet unit) is active.
    pub kubelet: bool,
    /// Whether the machine has a cluster datastore: an etcd data directory, or the SQLite file of k3s.
    pub datastore: bool,
    /// Whether the datastore is the SQLite file of a k3s server without etcd.
    #[serde(default)]
    pub sqlite: bool,
    /// Whether the API server on the machine reports itself as ready.
    #[serde(default)]
    pub serves_api: bool,
    /// Whether etcd has stopped because it has lost data that the other members expect it to have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_lost: bool,
    /// The key with which the machine's API server encrypts Secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_key: Option<SecretsKey>,
    /// Whether the machine has any state of a Kubernetes distribution: certificates, node password, kubelet files.
    pub distribution_state: bool,
    /// The machine's record of the latest restore or recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub procedure: Option<Box<ProcedureRecord>>,
    /// The digest of the machine's copy of the shared record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_record: Option<String>,
    /// The number of the newest run that the machine has admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    /// The digest of the membership data in /var/lib/nix8s.
    pub membership: Option<String>,
    /// The digest of the user's secret files; empty if a file was changed or a delivery is unfinished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_files: Option<String>,
    /// The systemd units that still run with the previous content of a secret file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_units: Vec<String>,
    /// k3s: the role file, which says whether a machine without data initialises a cluster, or which server it joins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The installed version of control plane components (kubeadm), or of k3s.
    pub components: Option<Version>,
    /// The earliest expiry among the certificates that nix8s renews: kubeadm's control plane certificates, and all k3s
    /// certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<Timestamp>,
    /// The expiry of the kubelet's client certificate, with kubeadm or k0s. A running kubelet renews this certificate itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet_end: Option<Timestamp>,
    /// When the certificate authority of the cluster expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority_end: Option<Timestamp>,
    /// Whether this control plane still trusts the CA from before a rotation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_former_authority: bool,
    /// The etcd members, as the machine's local etcd reports them. `None` if the local etcd does not answer.
    pub etcd: Option<Vec<EtcdMember>>,
    /// The id of the local etcd member, if etcd answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_id: Option<String>,
    /// The address that the local etcd member is set up with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_address: Option<IpAddr>,
    /// Whether the local etcd member is the leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_etcd_leader: bool,
    /// The version of the local etcd, if etcd answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// The disk space that the local etcd uses, if etcd answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_data: Option<EtcdData>,
    /// Replicated volumes whose copy on this machine is up to date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// The machine's clock at the time of the probe, in seconds since 1970. `None` if the time is unknown.
    #[serde(default)]
    pub clock: Option<i64>,
    /// The free space at some paths.
    #[serde(default)]
    pub space: Vec<DiskSpace>,
}

/// A control plane's key for Secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretsKey {
    /// The digest of the key.
    pub digest: String,
    /// Whether Secrets are written with the key. Otherwise the key is staged, and only serves to read.
    pub is_active: bool,
}

/// The free space in the file system of a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The path that was checked.
    pub path: String,
    /// Free space, in bytes.
    pub free: u64,
    /// The size of the file system, in bytes.
    pub size: u64,
}

impl DiskSpace {
    /// Whether Kubernetes or etcd stores data at this path.
    pub fn is_for_kubernetes(&self) -> bool {
        self.path.starts_with("/var/lib")
    }
}

impl Probe {
    /// The earliest expiry among the certificates that are not renewed automatically. The kubelet renews its own certificate, so
    /// that certificate counts only once it has expired.
    pub fn first_expiry(&self, now: Timestamp) -> Option<Timestamp> {
        self.kubelet_end.filter(|end| *end <= now).into_iter().chain(self.certificates_end).min()
    }

    /// Whether an installer or a rescue system runs in place of this machine's installed system, which may have data and secrets.
    pub fn hides_system_of(&self, name: &MachineName) -> bool {
        !matches!(self.os, Os::NixOs { .. })
            && self.mark.as_ref().is_some_and(|mark| mark.booted && mark.machine == name.as_str())
    }

    /// The probe of a machine about which nothing else is known: no mark, no system, no Kubernetes.
    pub fn new(os: Os, hardware: Hardware) -> Self {
        Self {
            os,
            hardware,
            equipment: None,
            mark: None,
            running: None,
            boots: None,
            boot_id: None,
            disk_tokens: BTreeSet::new(),
            unmounted: Vec::new(),
            generation: None,
            needs_reboot: false,
            copied: BTreeSet::new(),
            pending: false,
            unconfirmed: false,
            kubelet: false,
            datastore: false,
            sqlite: false,
            serves_api: false,
            data_lost: false,
            secrets_key: None,
            distribution_state: false,
            procedure: None,
            shared_record: None,
            fence: None,
            membership: None,
            secret_files: None,
            stale_units: Vec::new(),
            role: None,
            components: None,
            certificates_end: None,
            kubelet_end: None,
            authority_end: None,
            trusts_former_authority: false,
            etcd: None,
            etcd_address: None,
            etcd_id: None,
            is_etcd_leader: false,
            etcd_version: None,
            etcd_data: None,
            volumes: Vec::new(),
            clock: None,
            space: Vec::new(),
        }
    }
}

/// The operating system of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Os {
    /// An operating system other than NixOS, for example `Debian GNU/Linux 12`.
    Foreign(String),
    /// A NixOS installer (VARIANT_ID=installer, or the installer of nix8s), which has no data worth keeping.
    Installer,
    /// An installed NixOS.
    NixOs {
        /// `VERSION_ID`, for example `26.05`.
        release: String,
    },
}

impl Os {
    /// The release of an installed NixOS.
    pub fn nixos_release(&self) -> Option<&str> {
        match self {
            Self::NixOs { release } => Some(release),
            Self::Foreign(_) | Self::Installer => None,
        }
    }
}

/// The identity mark that an installation writes to the machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IdentityMark {
    /// The cluster that the machine was installed for.
    pub cluster: String,
    /// The name under which the machine was installed.
    pub machine: String,
    /// The id of the installation.
    pub installation: String,
    /// Whether the installed system has booted from its disk. The first boot sets this field. Marks without the field are from
    /// systems that have booted.
    #[serde(default = "has_booted")]
    pub booted: bool,
}

impl IdentityMark {
    /// Whether the mark names this machine of this cluster.
    pub fn is_of(&self, cluster: &str, machine: &str) -> bool {
        self.cluster == cluster && self.machine == machine
    }
}

fn has_booted() -> bool {
    true
}

/// The state of the stored kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KubeconfigSeen {
    /// There is none.
    Missing,
    /// It has another address or another certificate authority.
    Stale,
    /// It names the API server of this control plane, which does not answer, and there are others.
    Away(MachineName),
    /// It works for this cluster.
    Works,
}
