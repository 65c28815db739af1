//! The hardware of a machine: power, disks, the installed and the running system, and the state of its
//! Kubernetes distribution.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::hardware::DiskDetails;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::observed::Mark;
use nix8s_core::procedure::ProcedureRecord;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::authority::Authority;
use super::equipment::Quirk;

/// The hardware of a machine, with its state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Host {
    /// The machine in the configuration that it belongs to.
    pub name: MachineName,
    /// The address at which it answers.
    pub address: String,
    /// DMI product UUID.
    pub uuid: String,
    /// Its network cards.
    pub macs: Vec<MacAddr>,
    /// The disks that are built in.
    pub disks: Vec<SimDisk>,
    /// How it differs from what its configuration may expect.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub quirks: BTreeSet<Quirk>,
    /// Whether it is powered on.
    pub power: bool,
    /// When its current boot is finished.
    pub up_at: Ms,
    /// Counts boots: a running command is lost when this changes.
    pub boots: u32,
    /// The running operating system.
    pub os: Running,
    /// Whether it boots an installer if its disk is not bootable.
    pub installer: bool,
    /// Whether its host key is the one that nix8s knows.
    pub key_known: bool,
    /// The NixOS on its disk.
    pub installed: Option<Installed>,
    /// Closures in its store, and when each arrived.
    pub store: BTreeMap<StorePath, Ms>,
    /// Until when the computer that runs nix8s cannot reach it.
    pub operator_cut: Ms,
    /// Until when it cannot reach other machines.
    pub peers_cut: Ms,
    /// Until when its disk is full.
    pub full: Ms,
    /// Until when its clock is wrong.
    pub skewed: Ms,
    /// The state of its Kubernetes distribution.
    pub kube: KubeState,
    /// Digest of the membership data.
    pub membership: Option<String>,
    /// The current switch, or the last one with its result.
    pub switch: Option<Switch>,
    /// Whether its kubelet is healthy, and since when.
    pub health: Health,
    /// Whether a system of nix8s has ever booted on it: then it must never be erased without approval.
    pub lived: bool,
    /// The system that the user wants activated or undone by the next reboot.
    #[serde(default)]
    pub held: Option<StorePath>,
    /// The system that was lost with the last switch, for example in a power failure.
    #[serde(default)]
    pub lost: Option<StorePath>,
    /// The LUKS token that records the unlock method of its disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_marker: Option<String>,
    /// Why its boot does not end by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<Stall>,
    /// Systems that failed their health checks on it, as seen from outside.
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

/// The operating systems of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Running {
    /// None: there is no bootable disk and no installer.
    Nothing,
    /// Another system than NixOS.
    Foreign(String),
    /// An installer.
    Installer,
    /// NixOS, booted from its disk.
    NixOs,
}

/// A disk of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SimDisk {
    /// All of its paths.
    pub paths: Vec<String>,
    /// Its serial number.
    pub serial: String,
    /// Its size, in bytes.
    pub size: u64,
    /// What the disk contains.
    pub content: Content,
    /// Whether it is a configured data disk, which must never be erased.
    pub data: bool,
    /// Its model and type, if a disk rule needs them.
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
    /// The default for boots.
    pub default: StorePath,
    /// The system that the boot loader starts for the next boot only.
    #[serde(default)]
    pub once: Option<StorePath>,
    /// Its identity mark.
    pub mark: Option<Mark>,
    /// Its record of the latest procedure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub procedure: Option<Box<ProcedureRecord>>,
    /// Its copy of the shared record.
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
    pub state: Option<Belongs>,
    /// The id of the cluster whose etcd data it has.
    pub datastore: Option<u64>,
    /// Whether the kubelet's unit is active.
    pub active: bool,
    /// The version of the running kubelet.
    pub version: Option<Version>,
    /// kubeadm: the version that it has set this machine up for, which on a control plane is that of the
    /// static pods.
    pub components: Option<Version>,
    /// When the certificates of its control plane expire; with k3s, those of any machine.
    #[serde(default)]
    pub certificates_end: Option<Ms>,
    /// Counts starts: timers of earlier starts are ignored.
    pub start: u32,
    /// The CAs that the machine uses.
    #[serde(default, skip_serializing_if = "Authority::is_original")]
    pub authority: Authority,
    /// The CAs in its staging file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged: Option<Authority>,
    /// Whether a token file has changed since k3s has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_older_tokens: bool,
}

/// The cluster that such state belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Belongs {
    /// None yet: joining was started.
    Begun,
    /// It joined this cluster.
    Joined(u64),
}

/// The current switch, or the last one with its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// The nonce that confirms it.
    pub nonce: String,
    /// The new system.
    pub to: StorePath,
    /// The system to roll back to.
    pub back: StorePath,
    /// Whether it is confirmed or rolled back.
    pub state: SwitchState,
    /// Whether it is a test, which does not change the default for the next boot.
    #[serde(default)]
    pub test: bool,
    /// Whether it needs a reboot.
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
    /// Unconfirmed: it will be rolled back unless a confirmation arrives.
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
    /// Whether its unit is active and it can reach the others.
    pub well: bool,
    /// The time of the last change.
    pub since: Ms,
}

impl Host {
    /// Whether it is powered on and has finished booting.
    pub fn is_up(&self, now: Ms) -> bool {
        self.power && now >= self.up_at && self.stall.is_none() && self.os != Running::Nothing
    }

    /// Whether the computer that runs nix8s can reach it.
    pub fn answers(&self, now: Ms) -> bool {
        self.is_up(now) && now >= self.operator_cut
    }

    /// Whether its kubelet, and on a control plane its etcd, is healthy.
    pub fn is_well(&self, now: Ms) -> bool {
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
