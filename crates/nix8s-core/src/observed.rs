//! The observed state of a cluster. Each fact that could not be determined is marked as unknown.
//!
//! `Unknown` is a value of its own and is never the same as absent (rule 1).

mod etcd;
mod layout;
mod managed;
mod volume;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::created::Created;
use crate::hardware::Equipment;
use crate::hardware::Hardware;
use crate::history::History;
use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::Version;
use crate::objects::SetSeen;
use crate::procedure::ProcedureRecord;
use crate::secret::Secret;
pub use crate::system::Foundation;
pub use crate::system::System;
pub use etcd::EtcdData;
pub use etcd::EtcdMember;
pub use etcd::Outage;
pub use etcd::compute_majority;
pub use etcd::is_healthy_voter;
pub use etcd::is_needed_for_quorum;
pub use etcd::list_voters;
pub use etcd::predict_outage;
pub use layout::OtherLayout;
pub use managed::CORDON_ANNOTATION;
pub use managed::MANAGED_ANNOTATION;
pub use managed::Managed;
pub use managed::PAUSED_ANNOTATION;
pub use volume::CopyState;
pub use volume::Volume;

/// A fact, or the information that it is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Known<T> {
    /// It could not be determined.
    Unknown,
    /// It was determined.
    Known(T),
}

impl<T> Known<T> {
    /// The fact, if it is known.
    pub fn known(&self) -> Option<&T> {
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
    pub machines: BTreeMap<MachineName, MachineSeen>,
    /// What the API server reports; unknown if it does not answer.
    pub api: Known<ApiSeen>,
    /// Systems that machines should run, evaluated at `wanted_version`.
    pub wanted: Known<BTreeMap<MachineName, System>>,
    /// The version that `wanted` was evaluated at: the configured one, or one minor step towards it.
    pub wanted_version: Version,
    /// Why Nix refuses the configuration until it is fixed; `None` if it is accepted, or if that is unknown.
    pub no_systems: Option<String>,
    /// The platforms for which Nix on this computer can build.
    pub build_platforms: Known<BuildPlatforms>,
    /// Secrets that exist.
    pub secrets: Known<BTreeSet<Secret>>,
    /// The digests of the user's secret files.
    pub secret_files: crate::secret::user_files::FileDigests,
    /// Whether the stored kubeconfig works for this cluster.
    pub kubeconfig: Known<KubeconfigSeen>,
    /// Machines that Terraform or Lima created.
    pub created: Created,
    /// The age of the backups that nix8s knows.
    pub backup: crate::backup::Times,
    /// The history, read from events.
    pub history: History,
}

impl Observed {
    /// Replaces the configured systems by the held systems, if the cluster is held at an earlier run.
    pub fn apply_hold(&mut self) {
        let Some(hold) = &self.history.hold else { return };
        let mut wanted = self.wanted.known().cloned().unwrap_or_default();
        // A machine that is about to be installed again has lost its earlier systems.
        let is_installed = |name: &MachineName| {
            let probe = self.machines.get(name).and_then(|machine| machine.probe.as_ref());
            let is_reinstalled = self
                .history
                .machines
                .get(name)
                .is_some_and(|it| it.reinstall.is_some() && it.joined.is_none());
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
pub struct MachineSeen {
    /// How it answered.
    pub reach: Reach,
    /// What it reported; only if `reach` is [`Reach::Answered`].
    pub probe: Option<Probe>,
}

/// How a machine answered over SSH.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reach {
    /// It was not tried, or the address is unknown.
    Unknown,
    /// The connection was refused.
    Refused,
    /// Its initrd answers, and waits for the key of an encrypted disk.
    Locked,
    /// There was no answer.
    TimedOut,
    /// It has another host key, so it may not be the machine that nix8s manages.
    WrongKey {
        /// The fingerprint of that key.
        fingerprint: String,
    },
    /// It is not known which host key it should have.
    UnknownKey {
        /// The fingerprint of the key that it has.
        fingerprint: String,
    },
    /// It refuses the login.
    Denied {
        /// The error message of ssh.
        #[serde(rename = "said")]
        message: String,
    },
    /// It accepted the connection and ran the probe.
    Answered,
}

/// The platforms for which Nix on this computer can build, for example `x86_64-linux`: natively, by emulation, or
/// with its remote builders.
pub type BuildPlatforms = BTreeSet<String>;

/// What a machine reports about itself (`nix8s on-node probe`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// Its operating system.
    pub os: Os,
    /// The hardware that it runs on.
    pub hardware: Hardware,
    /// What a system must fit to be installed here; `None` in observations of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equipment: Option<Arc<Equipment>>,
    /// Its identity mark: read from the ESP or `/var/lib/nix8s/identity.json`.
    pub mark: Option<Mark>,
    /// The running system; only on NixOS.
    pub running: Option<System>,
    /// The system that the next reboot starts; `None` if it is unknown.
    #[serde(default)]
    pub boots: Option<StorePath>,
    /// The ID of the current boot, which the kernel chooses at random.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot_id: Option<String>,
    /// The types of the LUKS tokens that all of its encrypted disks have.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub disk_tokens: BTreeSet<String>,
    /// The number of its generation (`/nix/var/nix/profiles/system-N-link`).
    #[serde(default)]
    pub generation: Option<u32>,
    /// Whether the running system would boot with another kernel, other modules, parameters or another
    /// initial ramdisk than the machine has booted with.
    #[serde(default, rename = "needs_restart")]
    pub needs_reboot: bool,
    /// Systems whose complete closure is on the machine, including the running one.
    pub copied: BTreeSet<StorePath>,
    /// Whether a switch is unconfirmed: if no confirmation arrives, the machine rolls back automatically.
    #[serde(default)]
    #[serde(rename = "armed")]
    pub pending: bool,
    /// Whether the machine has booted the system of that switch, so that only the confirmation is missing.
    #[serde(default)]
    pub unconfirmed: bool,
    /// Whether a kubelet (k3s or kubelet unit) is active.
    pub kubelet: bool,
    /// Whether it has the data of a cluster: an etcd data directory, or the SQLite file of k3s.
    pub datastore: bool,
    /// Whether that is the SQLite file of a k3s server without etcd.
    #[serde(default)]
    pub sqlite: bool,
    /// Whether etcd has stopped because the other members know of more data than it has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_lost: bool,
    /// k3s: whether a server encrypts Secrets in the datastore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypts: bool,
    /// Whether it has any state of a Kubernetes distribution: certificates, node password, kubelet files.
    pub distribution_state: bool,
    /// Its record of the latest restore or recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub procedure: Option<Box<ProcedureRecord>>,
    /// The digest of its copy of the shared record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_record: Option<String>,
    /// The digest of the membership data in /var/lib/nix8s.
    pub membership: Option<String>,
    /// The digest of the user's secret files; empty if a file was changed or a delivery is unfinished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_files: Option<String>,
    /// The systemd units that still run with the previous content of a secret file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_units: Vec<String>,
    /// k3s: its role file, which says whether it initialises a cluster or which server it joins, if it has no data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The installed version of control plane components (kubeadm), or of k3s.
    pub components: Option<Version>,
    /// When the first certificate expires that nix8s renews here: those of kubeadm's control planes, and all of k3s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<Timestamp>,
    /// When the certificate expires with which a kubelet of kubeadm or k0s logs in. It renews that itself while it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet_end: Option<Timestamp>,
    /// When the certificate authority of the cluster expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority_end: Option<Timestamp>,
    /// Whether this control plane still trusts the CA from before a rotation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_former_authority: bool,
    /// The etcd members, as its local etcd reports them; only if that answers.
    pub etcd: Option<Vec<EtcdMember>>,
    /// The version of its etcd, if that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// How much disk space its etcd uses, if that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_data: Option<EtcdData>,
    /// Replicated volumes whose copy on this machine is up to date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// Its clock at the time of the probe, in seconds since 1970; `None` if it is unknown.
    #[serde(default)]
    pub clock: Option<i64>,
    /// The free space at some paths.
    #[serde(default)]
    pub space: Vec<Space>,
}

/// The free space in the file system of a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Space {
    /// The path that was checked.
    pub path: String,
    /// Free space, in bytes.
    pub free: u64,
    /// Its size, in bytes.
    pub size: u64,
}

impl Space {
    /// Whether Kubernetes or etcd has its data there.
    pub fn is_for_kubernetes(&self) -> bool {
        self.path.starts_with("/var/lib")
    }
}

impl Probe {
    /// When the first certificate expires that does not renew itself. That of a kubelet does, unless it has expired.
    pub fn first_expiry(&self, now: Timestamp) -> Option<Timestamp> {
        self.kubelet_end.filter(|end| *end <= now).into_iter().chain(self.certificates_end).min()
    }

    /// The probe of a machine about which nothing else is known: no mark, no system, no Kubernetes.
    pub fn bare(os: Os, hardware: Hardware) -> Self {
        Self {
            os,
            hardware,
            equipment: None,
            mark: None,
            running: None,
            boots: None,
            boot_id: None,
            disk_tokens: BTreeSet::new(),
            generation: None,
            needs_reboot: false,
            copied: BTreeSet::new(),
            pending: false,
            unconfirmed: false,
            kubelet: false,
            datastore: false,
            sqlite: false,
            data_lost: false,
            encrypts: false,
            distribution_state: false,
            procedure: None,
            shared_record: None,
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
    /// Something else, for example `Debian GNU/Linux 12`.
    Foreign(String),
    /// A NixOS installer (VARIANT_ID=installer, or that of nix8s): nothing on it is worth keeping.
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
pub struct Mark {
    /// The cluster it was installed for.
    pub cluster: String,
    /// The machine it was installed as.
    pub machine: String,
    /// The id of the installation.
    pub installation: String,
    /// Whether the installed system has booted from its disk. The first boot records it; marks without this
    /// field are from systems that have booted.
    #[serde(default = "has_booted")]
    pub booted: bool,
}

fn has_booted() -> bool {
    true
}

/// What the API server reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiSeen {
    /// Node objects by name. Names that are not DNS labels cannot belong to nix8s and are left out.
    pub nodes: BTreeMap<MachineName, NodeSeen>,
    /// Installed releases of platforms, by name.
    pub platforms: BTreeMap<String, String>,
    /// What is not ready of the platform; before an upgrade, also of its tenants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unready_packages: Option<String>,
    /// The state of object sets, by name: those that are configured, and those that were applied before.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub objects: BTreeMap<String, SetSeen>,
    /// kubeadm: the version in its configuration of the cluster. `kubeadm upgrade apply` writes it when the
    /// components of the first control plane are upgraded, and every other machine is upgraded to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeadm: Option<Version>,
    /// kubeadm: the address at which all machines reach the API, according to its configuration of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
}

/// A Node object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSeen {
    /// `metadata.uid`: another uid means another node.
    pub uid: String,
    /// `status.addresses`: the address for other nodes (InternalIP).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<IpAddr>,
    /// Whether the Ready condition is True.
    pub ready: bool,
    /// Whether it is not Ready because no pod network is installed.
    #[serde(default)]
    pub lacks_network: bool,
    /// Whether it is cordoned, and by what.
    pub cordon: Cordon,
    /// The kubelet's version.
    pub version: Version,
    /// Whether it has the control-plane role label.
    pub control_plane: bool,
    /// The node's labels.
    pub labels: BTreeMap<String, String>,
    /// The node's annotations.
    pub annotations: BTreeMap<String, String>,
    /// `spec.taints` as `key=value:Effect` or `key:Effect`, without those that Kubernetes itself manages.
    pub taints: BTreeSet<String>,
}

impl NodeSeen {
    /// Whether the user paused it with `node drain`: that is recorded in the API server, so every nix8s sees
    /// it.
    pub fn is_paused(&self) -> bool {
        self.cordon == Cordon::Foreign && self.annotations.contains_key(PAUSED_ANNOTATION)
    }
}

/// What cordoned a node: the annotation [`CORDON_ANNOTATION`] says whether it was nix8s.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cordon {
    /// It is schedulable.
    None,
    /// nix8s cordoned it.
    #[serde(rename = "ours")]
    Managed,
    /// The user or another program cordoned it: nix8s never uncordons it.
    Foreign,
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
