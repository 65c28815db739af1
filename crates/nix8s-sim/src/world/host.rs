//! The hardware of a machine: power, disks, the installed and the running system, and the state of its
//! Kubernetes distribution.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::model::hardware::DiskDetails;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::SecretsKey;
use nix8s_core::tool::on_node::admission::Fence;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::authority::Authority;
use super::equipment::Quirk;

/// The hardware of a machine, with its state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Host {
    /// The name of the configured machine that this hardware belongs to.
    pub name: MachineName,
    /// The host's network address.
    pub address: String,
    /// DMI product UUID.
    pub uuid: String,
    /// The MAC addresses of the network cards.
    pub macs: Vec<MacAddr>,
    /// The disks that are built in.
    pub disks: Vec<SimDisk>,
    /// How the hardware differs from what its configuration may expect.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub quirks: BTreeSet<Quirk>,
    /// Whether the host is powered on.
    pub power: bool,
    /// When the current boot finishes.
    pub up_at: Ms,
    /// Counts boots: a running command is lost when this changes.
    pub boots: u32,
    /// The running operating system.
    pub os: Running,
    /// Whether the host boots an installer if its disk is not bootable.
    pub installer: bool,
    /// Whether nix8s knows the current SSH host key.
    pub key_known: bool,
    /// The NixOS installation on the disk.
    pub installed: Option<Installed>,
    /// The closures in the host's Nix store, each with the time of its arrival.
    pub store: BTreeMap<StorePath, Ms>,
    /// Until when the computer that runs nix8s cannot reach the host.
    pub operator_cut: Ms,
    /// Until when the host cannot reach other machines.
    pub peers_cut: Ms,
    /// Until when the host's disk is full.
    pub full: Ms,
    /// Until when the host's clock is wrong.
    pub skewed: Ms,
    /// The state of its Kubernetes distribution.
    pub kube: KubeState,
    /// Digest of the membership data.
    pub membership: Option<String>,
    /// The current switch, or the last one with its result.
    pub switch: Option<Switch>,
    /// Whether the kubelet is healthy, and since when.
    pub health: Health,
    /// Whether a nix8s system has ever booted on the host. Such a host must never be erased without approval.
    pub lived: bool,
    /// The system that the user wants activated or undone by the next reboot.
    #[serde(default)]
    pub held: Option<StorePath>,
    /// The configured system, if the last switch went to another one, as with `nix8s rollback`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected: Option<StorePath>,
    /// The system that was lost with the last switch, for example in a power failure.
    #[serde(default)]
    pub lost: Option<StorePath>,
    /// The LUKS token that records the unlock method of its disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_marker: Option<String>,
    /// Why the current boot is stuck.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<Stall>,
    /// The systems that failed their health checks on this host, as seen from outside.
    pub failed: BTreeMap<StorePath, Ms>,
}

/// Why a boot has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stall {
    /// The initrd waits for the disk key on its SSH port.
    Locked,
    /// The kernel hangs.
    Hung,
}

/// The kind of operating system that a machine runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Running {
    /// None: there is no bootable disk and no installer.
    Nothing,
    /// An operating system other than NixOS.
    Foreign(String),
    /// An installer.
    Installer,
    /// NixOS, booted from its disk.
    NixOs,
}

/// A disk of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SimDisk {
    /// All device paths of the disk.
    pub paths: Vec<String>,
    /// The disk's serial number.
    pub serial: String,
    /// The disk's size, in bytes.
    pub size: u64,
    /// What the disk contains.
    pub content: Content,
    /// Whether this is a configured data disk, which must never be erased.
    pub data: bool,
    /// The disk's model and type, if a disk rule needs them.
    #[serde(default, skip_serializing_if = "DiskDetails::is_unknown")]
    pub details: DiskDetails,
}

/// The content of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// No partitions and no data.
    Empty,
    /// Another system, which is bootable, or other data.
    Foreign(String),
    /// The layout of nix8s, from the installation with this id.
    #[serde(rename = "Ours")]
    Managed(String),
}

/// A NixOS installation on a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// The active system.
    pub running: StorePath,
    /// The system whose kernel is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub booted: Option<StorePath>,
    /// The system that the boot loader starts by default.
    pub default: StorePath,
    /// The system that the boot loader starts for the next boot only.
    #[serde(default)]
    pub once: Option<StorePath>,
    /// The installation's identity mark.
    pub mark: Option<IdentityMark>,
    /// The newest run that the machine has admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<Fence>,
    /// The machine's record of the latest procedure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub procedure: Option<Box<ProcedureRecord>>,
    /// The machine's copy of the shared record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_record: Option<std::sync::Arc<str>>,
    /// The versions of the rotated secrets in its files, by name. A secret without an entry has its current version.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, BTreeSet<u32>>,
    /// The user's secret files.
    #[serde(default, skip_serializing_if = "SecretFiles::is_empty")]
    pub secret_files: SecretFiles,
    /// The name of the backup that was copied to the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<String>,
}

/// The state of a Kubernetes distribution on a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeState {
    /// The role file of k3s or k0s.
    pub role_file: Option<String>,
    /// k0s: the join token, until the machine has joined or is powered off.
    #[serde(default)]
    pub token: Option<String>,
    /// Certificates, node password and kubelet files, and the cluster that they belong to.
    pub state: Option<JoinState>,
    /// The id of the cluster whose etcd data the machine has.
    pub datastore: Option<u64>,
    /// Whether the kubelet's unit is active.
    pub active: bool,
    /// The version of the running kubelet.
    pub version: Option<Version>,
    /// kubeadm: the version that kubeadm has set this machine up for. On a control plane, this is the version of the static pods.
    pub components: Option<Version>,
    /// When the certificates expire. With k3s every machine has this date; otherwise only control planes do.
    #[serde(default)]
    pub certificates_end: Option<Ms>,
    /// Counts starts: timers of earlier starts are ignored.
    pub start: u32,
    /// The CAs that the machine uses.
    #[serde(default, skip_serializing_if = "Authority::is_original")]
    pub authority: Authority,
    /// The CAs in the machine's staging file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged: Option<Authority>,
    /// The key for Secrets, if nix8s has written the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_key: Option<SecretsKey>,
    /// Whether a token file has changed since k3s has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_older_tokens: bool,
    /// Whether etcd has crashed while the kubelet goes on. A restart repairs that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_etcd_crashed: bool,
    /// Whether the user has declared the machine lost, and its etcd data with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_given_up: bool,
}

/// The cluster that a machine's certificates and kubelet files belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinState {
    /// The machine has started to join, but belongs to no cluster yet.
    Begun,
    /// The machine has joined the cluster with this id.
    Joined(u64),
}

/// The current switch, or the last one with its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// The nonce that confirms the switch.
    pub nonce: String,
    /// The new system.
    pub to: StorePath,
    /// The system to roll back to.
    pub back: StorePath,
    /// Whether the switch is unconfirmed, confirmed or rolled back.
    pub state: SwitchState,
    /// Whether the switch is a test, which does not change the default for the next boot.
    #[serde(default)]
    pub test: bool,
    /// Whether the switch needs a reboot.
    #[serde(default)]
    pub boots: bool,
    /// Whether the new system has booted.
    #[serde(default)]
    #[serde(rename = "came_up")]
    pub has_booted: bool,
}

/// The state of a switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SwitchState {
    /// The switch will be rolled back unless a confirmation arrives.
    #[serde(rename = "Armed")]
    Unconfirmed,
    /// Confirmed: the new system stays.
    Confirmed,
    /// Rolled back.
    RolledBack,
}

/// Whether a kubelet is healthy, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// Whether the kubelet's unit is active and the machine can reach the other machines.
    pub well: bool,
    /// The time of the last change.
    pub since: Ms,
}

impl Host {
    /// Whether the host is powered on and has finished booting.
    pub fn is_up(&self, now: Ms) -> bool {
        self.power && now >= self.up_at && self.stall.is_none() && self.os != Running::Nothing
    }

    /// Whether the computer that runs nix8s can reach the host.
    pub fn is_reachable(&self, now: Ms) -> bool {
        self.is_up(now) && now >= self.operator_cut
    }

    /// Whether the kubelet is healthy. On a control plane, this includes etcd.
    pub fn is_healthy(&self, now: Ms) -> bool {
        let valid = self.kube.certificates_end.is_none_or(|end| now < end);
        self.is_up(now) && self.os == Running::NixOs && self.kube.active && now >= self.peers_cut && valid
    }

    /// The system that runs, if it is NixOS.
    pub fn running(&self) -> Option<&StorePath> {
        match self.os {
            Running::NixOs => self.installed.as_ref().map(|i| &i.running),
            Running::Nothing | Running::Foreign(_) | Running::Installer => None,
        }
    }

    /// The disk at a device path.
    pub fn disk_mut(&mut self, path: &str) -> Option<&mut SimDisk> {
        self.disks.iter_mut().find(|d| d.paths.iter().any(|p| p == path))
    }

    /// The system that the firmware finds to boot.
    pub fn boot_target(&self) -> Running {
        if self.installed.is_some() {
            return Running::NixOs;
        }
        let foreign = self.disks.iter().filter(|d| !d.data).find_map(|d| match &d.content {
            Content::Foreign(os) => Some(os.clone()),
            Content::Empty | Content::Managed(_) => None,
        });
        match (foreign, self.installer) {
            (Some(os), _) => Running::Foreign(os),
            (None, true) => Running::Installer,
            (None, false) => Running::Nothing,
        }
    }
}

/// The user's secret files on a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretFiles {
    /// The digest of all files.
    pub digest: Option<String>,
    /// The units that have not been restarted since the files changed.
    pub stale_units: BTreeSet<String>,
}

impl SecretFiles {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
