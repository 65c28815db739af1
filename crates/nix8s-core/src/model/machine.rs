//! A machine: a member and its hardware.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Bmc;
use super::DiskRule;
use super::Encryption;
use super::MacAddr;
use super::MachineName;
use super::MemberName;
use super::Power;
use super::Provisioner;
use super::Requirements;
use super::Unlock;
use super::Vm;

/// The port of every control plane's own API server.
pub const API_PORT: u16 = 6443;

/// A resolved member.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Machine {
    /// Its hostname, node name and flake attribute.
    pub name: MachineName,
    /// The key in `members`.
    pub member: MemberName,
    /// The member's template, followed by the templates that it extends.
    #[serde(skip)]
    pub templates: Vec<String>,
    /// Its role in the cluster.
    pub role: Role,
    /// Its address in the cluster's network; `None` is `ip: auto`.
    pub ip: Option<IpAddr>,
    /// The address that a NAT router forwards to `ip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_ip: Option<IpAddr>,
    /// The processor architecture that its system is built for: the key `system`.
    #[serde(default, skip_serializing_if = "Architecture::is_default")]
    pub architecture: Architecture,
    /// How its first system is installed.
    pub provisioner: Provisioner,
    /// Whether nix8s leaves it alone.
    pub skip: bool,
    /// The SSH settings.
    pub ssh: Ssh,
    /// The MAC address that identifies its hardware, if it is unique among members.
    pub mac: Option<MacAddr>,
    /// Labels, taints and annotations that nix8s maintains on its Node.
    pub node: Arc<NodeMeta>,
    /// The disks that an installation erases, by purpose.
    pub disks: Arc<Disks>,
    /// `install.enable`: false if the disks are partitioned already.
    pub install: bool,
    /// What a machine that is installed by hand must be like.
    #[serde(default, skip_serializing_if = "ByHand::is_default")]
    pub by_hand: ByHand,
    /// The file of the project that describes its hardware; `None` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hardware: Option<String>,
    /// What the configuration requires of its hardware.
    #[serde(default, skip_serializing_if = "Requirements::is_default")]
    pub requirements: Arc<Requirements>,
    /// The file on this computer with the key of its encrypted disks, if they are encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_key: Option<String>,
    /// How its disks are unlocked, if they are encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Arc<Encryption>>,
    /// Its BMC, or Wake-on-LAN. A machine that has left the configuration has no power control.
    #[serde(skip)]
    pub power: Option<Arc<Power>>,
    /// Digests of the parts of its system, to classify changes.
    pub parts: Arc<Parts>,
    /// How a new system is activated.
    #[serde(default, skip_serializing_if = "Action::is_switch")]
    pub action: Action,
    /// What describes it to the program that creates it (`terraform`, `lima`); `None` if its address has to be
    /// configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vm: Option<Arc<Vm>>,
}

impl Machine {
    /// The configured method of unlocking the machine's disks.
    pub fn unlock_method(&self) -> Option<&Unlock> {
        self.encryption.as_ref()?.unlock.as_ref()
    }

    /// The machine's BMC, if one is configured.
    pub fn bmc(&self) -> Option<&Bmc> {
        match self.power.as_deref()? {
            Power::Bmc(bmc) => Some(bmc),
            Power::WakeOnLan { .. } => None,
        }
    }

    /// The URL at which programs on this computer reach the machine's API server.
    pub fn external_api_url(&self) -> Option<String> {
        let port = self.vm.as_ref().and_then(|vm| vm.api);
        let public = || self.public_ip.map(|ip| format!("https://{ip}:{API_PORT}"));
        port.map(|port| format!("https://127.0.0.1:{port}")).or_else(public).or_else(|| self.api_url())
    }

    /// The URL of the machine's API server, at the machine's `ip` or else at its SSH host. Without a virtual IP, other machines
    /// join at this URL.
    pub fn api_url(&self) -> Option<String> {
        let host = self.ip.map(|ip| ip.to_string()).or_else(|| self.ssh.host.clone())?;
        // IPv6 addresses need brackets (RFC 3986).
        Some(if host.contains(':') {
            format!("https://[{host}]:{API_PORT}")
        } else {
            format!("https://{host}:{API_PORT}")
        })
    }
}

/// The processor architecture of a machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Architecture {
    /// 64-bit Intel and AMD.
    #[default]
    X86_64,
    /// 64-bit ARM.
    Aarch64,
}

impl Architecture {
    /// The name of the architecture in Nix and in the key `system`.
    pub fn nix_system(self) -> &'static str {
        match self {
            Self::X86_64 => "x86_64-linux",
            Self::Aarch64 => "aarch64-linux",
        }
    }

    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// `provisioning.manual`: what a machine that is installed by hand must be like.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ByHand {
    /// The NixOS release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Plans do not wait until it answers (`waitForSsh: false`).
    #[serde(default)]
    pub may_be_silent: bool,
    /// It may run another system than NixOS, and is then left alone (`validateNixos: false`).
    #[serde(default)]
    pub may_be_foreign: bool,
}

impl ByHand {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// How a new system is activated: the actions of `nixos-rebuild`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Activates it now, and makes it the default for reboots.
    #[default]
    Switch,
    /// Activates it at the next reboot.
    Boot,
    /// Activates it now, until the next reboot.
    Test,
}

impl Action {
    /// The name of the action in the configuration and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Switch => "switch",
            Self::Boot => "boot",
            Self::Test => "test",
        }
    }

    /// Whether this is `switch`, the default action.
    pub fn is_switch(&self) -> bool {
        *self == Self::Switch
    }
}

/// `role`; the configuration also accepts `server` and `agent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Runs the API server and etcd.
    ControlPlane,
    /// Runs workloads, but no part of the control plane.
    Worker,
    /// A NixOS machine outside Kubernetes.
    None,
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::ControlPlane => "control plane",
            Self::Worker => "worker",
            Self::None => "machine",
        })
    }
}

/// `ssh`: how to connect to a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Ssh {
    /// The address or host name; by default the member's `ip`. `None` if it is not known yet (`ip: auto`).
    pub host: Option<String>,
    /// The port (default: 22).
    pub port: u16,
    /// The user to log in as (default: root).
    pub user: String,
    /// How the user becomes root.
    #[serde(default)]
    pub sudo: Sudo,
    /// The private key to log in with; by default OpenSSH chooses one.
    #[serde(default)]
    pub key_file: Option<String>,
    /// The file with the password to log in with if the machine accepts no key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<String>,
    /// The jump host, as `user@host:port`.
    #[serde(default)]
    pub jump: Option<String>,
    /// The machine's public host key, if it is in the configuration.
    #[serde(default)]
    pub host_key: Option<String>,
}

impl Ssh {
    /// Creates settings that log in as root on port 22, with the key that OpenSSH chooses.
    pub fn for_root(host: Option<String>) -> Self {
        let (port, user) = (22, "root".to_owned());
        let (key_file, password_file, jump, host_key) = (None, None, None, None);
        Self { host, port, user, sudo: Sudo::None, key_file, password_file, jump, host_key }
    }
}

/// How the SSH user becomes root: `ssh.sudo`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Sudo {
    /// The user is root.
    #[default]
    None,
    /// sudo asks for no password.
    Passwordless,
    /// sudo asks for a password.
    Password,
}

/// `kubernetes`: metadata that nix8s maintains on the Node object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeMeta {
    /// Labels of the Node.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Node.
    pub annotations: BTreeMap<String, String>,
    /// Taints, as `key=value:Effect` or `key:Effect`.
    pub taints: BTreeSet<String>,
}

impl NodeMeta {
    /// The labels with which a kubelet registers its Node, as `key=value`. A kubelet refuses to start with most labels in
    /// Kubernetes' own namespaces (cmd/kubelet/app/options/options.go), so nix8s sets those labels on the Node afterwards.
    pub fn list_registration_labels(&self) -> Vec<String> {
        const ALLOWED: [&str; 5] = [
            "kubernetes.io/arch",
            "kubernetes.io/hostname",
            "kubernetes.io/os",
            "topology.kubernetes.io/region",
            "topology.kubernetes.io/zone",
        ];
        let is_allowed = |key: &str| {
            let namespace = format!(".{}", key.split_once('/').map_or("", |(namespace, _)| namespace));
            let is_within = |domains: [&str; 2]| domains.iter().any(|domain| namespace.ends_with(domain));
            ALLOWED.contains(&key)
                || is_within([".kubelet.kubernetes.io", ".node.kubernetes.io"])
                || !is_within([".kubernetes.io", ".k8s.io"])
        };
        self.labels
            .iter()
            .filter(|(key, _)| is_allowed(key))
            .map(|(key, value)| format!("{key}={value}"))
            .collect()
    }
}

/// Disks of a machine by purpose, as device paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disks {
    /// The system disk.
    pub main: Option<String>,
    /// The rule that selects the system disk. `main` is then [`crate::model::hardware::RULE_DISK`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<DiskRule>,
    /// With the profile `raid`, the mirror of the system disk: the first of `install.disks.data`.
    #[serde(default)]
    pub mirror: Option<String>,
    /// The disk for etcd.
    pub etcd: Option<String>,
    /// Data disks: never erased without `--erase NODE:all`.
    pub data: Vec<String>,
    /// The devices of a custom disko layout.
    pub custom: Vec<String>,
    /// The configured layout, by key. Empty if nix8s does not partition the disks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub layout: Arc<BTreeMap<String, String>>,
}

impl Disks {
    /// The disks that an installation with this scope erases.
    pub fn list_erased(&self, scope: EraseScope) -> impl Iterator<Item = &str> {
        let system = self.main.iter().chain(&self.mirror).chain(&self.etcd).chain(&self.custom);
        let data = self.data.iter().filter(move |_| scope == EraseScope::All);
        system.chain(data).map(String::as_str)
    }

    /// Whether a directory is on one of the data disks, judging by where the profile mounts them (`nix/disko`).
    pub fn is_on_data_disk(&self, directory: &str) -> bool {
        Self::is_mounted_by(
            self.layout.get("install.profile").map(String::as_str),
            self.data.len(),
            directory,
        )
    }

    /// Whether a profile with this number of data disks has a directory on one of them.
    pub(crate) fn is_mounted_by(profile: Option<&str>, count: usize, directory: &str) -> bool {
        let Ok(rest) = std::path::Path::new(directory).strip_prefix("/var/lib/nix8s-data") else {
            return false;
        };
        let index = rest.iter().next().and_then(|index| index.to_str()?.parse::<usize>().ok());
        match profile {
            None => false,
            Some("lvm" | "zfs") => count > 0,
            Some(_) => index.is_some_and(|index| index < count),
        }
    }

    /// The disks that an installation preserves if they contain data, each with the scope that is needed to erase the disk.
    pub fn list_preserved(&self) -> impl Iterator<Item = (&str, EraseScope)> {
        let mirror = self.mirror.iter().map(|path| (path.as_str(), EraseScope::Foreign));
        mirror.chain(self.data.iter().map(|path| (path.as_str(), EraseScope::All)))
    }
}

/// Digests (16 hex digits) of the parts of a wanted system, so that changes can be classified by the parts
/// that they touch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Parts {
    /// Kernel, its parameters and modules.
    pub kernel: String,
    /// The initrd: drivers, and the disks to unlock.
    pub initrd: String,
    /// k3s or kubelet and containerd: their version and arguments.
    pub kubernetes: String,
    /// Partitions and file systems.
    pub disks: String,
    /// Interfaces and addresses.
    pub network: String,
    /// All other parts of the system.
    pub rest: String,
}

/// How much of a machine may be erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EraseScope {
    /// System and etcd disks, if they hold nothing, an installation of nix8s, or the system that runs there.
    System,
    /// System and etcd disks, whatever they contain (`NODE:foreign`).
    Foreign,
    /// Data disks, too (`NODE:all`).
    All,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_registers_only_with_labels_that_a_kubelet_may_set() {
        let keys = [
            "rack",
            "notk8s.io/a",
            "k8s.io/a",
            "node-role.kubernetes.io/worker",
            "node.kubernetes.io/a",
            "topology.kubernetes.io/zone",
        ];
        let labels = keys.map(|key| (key.to_owned(), "1".to_owned())).into();
        let node = NodeMeta { labels, annotations: BTreeMap::new(), taints: BTreeSet::new() };
        assert_eq!(
            node.list_registration_labels(),
            ["node.kubernetes.io/a=1", "notk8s.io/a=1", "rack=1", "topology.kubernetes.io/zone=1"]
        );
    }
}
