//! The settings of a machine, from a template or from a member with its template.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::LazyLock;

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::node::FILESYSTEM;
use super::super::schema::node::INSTALL;
use super::super::schema::node::SSH;
use super::super::table;
use super::requirements::read_requirements;
use super::upkeep::read_encryption;
use super::upkeep::read_power;
use crate::model::DiskRule;
use crate::model::Disks;
use crate::model::Encryption;
use crate::model::MacAddr;
use crate::model::NodeMeta;
use crate::model::Power;
use crate::model::Requirements;
use crate::model::Role;
use crate::model::Ssh;
use crate::model::Sudo;
use crate::model::hardware::DiskKind;
use crate::model::hardware::RULE_DISK;
use crate::value::syntax::json::write_canonical;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The settings of a machine, parsed once per template and once per member that overrides something.
#[derive(Debug, Clone)]
pub struct Settings {
    /// All settings, after templates are resolved.
    pub tree: Arc<Tree>,
    /// The machine's role.
    pub role: Option<Role>,
    /// The machine's MAC address.
    pub mac: Option<MacAddr>,
    /// The SSH settings that are written, without defaults.
    pub ssh: SshSettings,
    /// Labels, annotations and taints.
    pub node: Arc<NodeMeta>,
    /// The machine's disks.
    pub disks: Arc<Disks>,
    /// The hardware requirements that follow from the settings.
    pub requirements: Arc<Requirements>,
    /// Whether the installation partitions disks.
    pub install: bool,
    /// The file on this computer with the key of the machine's encrypted disks.
    pub disk_key: Option<String>,
    /// How the machine's disks are unlocked, if they are encrypted.
    pub encryption: Option<Arc<Encryption>>,
    /// The machine's power control: a BMC, or Wake-on-LAN.
    pub power: Option<Arc<Power>>,
    /// Whether the machine's address is configured statically in its NixOS system.
    pub has_static_address: bool,
}

impl Settings {
    /// Parses resolved settings.
    pub fn read(tree: &Arc<Tree>) -> Self {
        Self {
            role: read_role(tree),
            mac: get::parsed(tree, &["network", "mac"]),
            ssh: SshSettings::read(tree.get("ssh")),
            node: Arc::new(read_node_meta(tree)),
            disks: Arc::new(read_disks(tree)),
            requirements: Arc::new(read_requirements(tree)),
            install: Table::new(tree.get("install"), &INSTALL).flag("enable"),
            disk_key: get::text(tree, &["install", "encryption", "keyFile"])
                .filter(|_| tree.get_path(&["install", "encryption"]).is_some_and(is_feature_enabled)),
            encryption: read_encryption(tree).map(Arc::new),
            power: read_power(tree).map(Arc::new),
            has_static_address: match get::flag(tree, &["network", "dhcp"]) {
                Some(dhcp) => !dhcp,
                // With a prefix length and a gateway, the address is meant to be static.
                None => {
                    ["prefixLength", "gateway"].iter().all(|key| tree.get_path(&["network", key]).is_some())
                }
            },
            tree: Arc::clone(tree),
        }
    }

    /// Shares equal parts with the template, because most members override only one setting.
    pub fn share_with_template(mut self, template: Option<&Self>) -> Self {
        let Some(template) = template else { return self };
        if self.node == template.node {
            self.node = Arc::clone(&template.node);
        }
        if self.disks == template.disks {
            self.disks = Arc::clone(&template.disks);
        }
        if self.requirements == template.requirements {
            self.requirements = Arc::clone(&template.requirements);
        }
        self
    }
}

/// Reads `role`.
pub fn read_role(tree: &Tree) -> Option<Role> {
    get::word(
        tree,
        &["role"],
        &[("control-plane", Role::ControlPlane), ("worker", Role::Worker), ("none", Role::None)],
    )
}

fn read_node_meta(tree: &Tree) -> NodeMeta {
    let texts = |key: &str| -> BTreeMap<String, String> {
        let entries = tree.get_path(&["kubernetes", key]).map(Tree::entries).unwrap_or_default();
        entries.iter().filter_map(|e| Some((e.key.to_string(), e.tree.text()?.into_owned()))).collect()
    };
    NodeMeta {
        labels: texts("labels"),
        annotations: texts("annotations"),
        taints: get::texts(tree, &["kubernetes", "taints"]).into_iter().collect(),
    }
}

fn read_disks(tree: &Tree) -> Disks {
    let custom = tree.get_path(&["disko"]).map(list_disko_devices).unwrap_or_default();
    let mut data = get::texts(tree, &["install", "disks", "data"]);
    let mirrors = get::text(tree, &["install", "profile"]).as_deref() == Some("raid") && !data.is_empty();
    let rule = read_disk_rule(tree);
    Disks {
        mirror: mirrors.then(|| data.remove(0)),
        main: get::text(tree, &["install", "disks", "main"])
            .or_else(|| rule.as_ref().map(|_| RULE_DISK.to_owned())),
        rule,
        etcd: get::text(tree, &["install", "disks", "etcd"]),
        data,
        custom: custom.into_iter().map(|(device, _)| device).collect(),
        layout: Arc::new(read_layout(tree)),
    }
}

fn read_disk_rule(tree: &Tree) -> Option<DiskRule> {
    let rule =
        tree.get_path(&["install", "disks", "main"]).filter(|main| matches!(main.value, Value::Map(_)))?;
    let kinds =
        [("nvme", DiskKind::Nvme), ("ssd", DiskKind::Ssd), ("hdd", DiskKind::Hdd), ("usb", DiskKind::Usb)];
    Some(DiskRule {
        kind: get::word(rule, &["type"], &kinds),
        model: get::text(rule, &["model"]),
        min_gb: get::number(rule, &["minGb"]),
        max_gb: get::number(rule, &["maxGb"]),
        reserved: list_named_disks(tree)
            .into_iter()
            .filter_map(|disk| Some(disk.text()?.into_owned()))
            .collect(),
    })
}

/// The document nodes of all disks that the settings name.
pub fn list_named_disks(tree: &Tree) -> Vec<&Tree> {
    let one = [
        ["install", "disks", "main"].as_slice(),
        &["install", "disks", "etcd"],
        &["extensions", "linstor", "disk"],
    ];
    let lists = [
        ["install", "disks", "data"].as_slice(),
        &["extensions", "drbd", "devices"],
        &["extensions", "linstor", "disks"],
    ];
    let mut all: Vec<&Tree> = one.iter().filter_map(|path| tree.get_path(path)).collect();
    all.extend(lists.iter().filter_map(|path| tree.get_path(path)).flat_map(Tree::items));
    all
}

/// The settings that only an installation can change. Installed systems report the same settings (`nix/nixos/system.nix`).
fn read_layout(tree: &Tree) -> BTreeMap<String, String> {
    if let Some(disko) = tree.get("disko") {
        let mut text = String::new();
        write_canonical(disko, &mut text);
        return BTreeMap::from([("disko".to_owned(), crate::value::digest::short_sha256(text.as_bytes()))]);
    }
    if get::flag(tree, &["install", "enable"]) == Some(false) {
        return BTreeMap::new();
    }
    let text = |keys: &[&str]| get::text(tree, &[&["install"], keys].concat());
    let encrypted = tree.get_path(&["install", "encryption"]).is_some_and(is_feature_enabled);
    let data = get::texts(tree, &["install", "disks", "data"]).len();
    let configured = [
        (
            "install.profile",
            Some(text(&["profile"]).unwrap_or_else(|| INSTALL.default_of("profile").to_owned())),
        ),
        (
            "install.filesystem.type",
            Some(text(&["filesystem", "type"]).unwrap_or_else(|| FILESYSTEM.default_of("type").to_owned())),
        ),
        ("install.encryption.enable", Some(encrypted.to_string())),
        ("install.swapSize", text(&["swapSize"])),
        ("install.rootSize", text(&["rootSize"])),
        ("install.disks.etcd", text(&["disks", "etcd"]).map(|_| "a disk of its own".to_owned())),
        ("install.disks.data", (data > 0).then(|| data.to_string())),
    ];
    configured.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// The devices of a disko configuration, which may be written with or without the `devices` level.
pub fn list_disko_devices(disko: &Tree) -> Vec<(String, crate::value::syntax::tree::Span)> {
    let disk = disko.get_path(&["devices", "disk"]).or_else(|| disko.get("disk"));
    let entries = disk.map(Tree::entries).unwrap_or_default();
    let device = |tree: &Tree| Some((tree.get("device")?.text()?.into_owned(), tree.get("device")?.span));
    entries.iter().filter_map(|entry| device(&entry.tree)).collect()
}

/// The defaults of the SSH settings.
static SSH_DEFAULTS: LazyLock<Ssh> = LazyLock::new(|| table::read_with_defaults(None, &SSH));

/// The keys of `ssh`, all optional.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SshSettings {
    host: Option<String>,
    port: Option<u16>,
    user: Option<String>,
    sudo: Option<Sudo>,
    key_file: Option<String>,
    password_file: Option<String>,
    jump: Option<String>,
    host_key: Option<String>,
}

impl SshSettings {
    /// Parses the `ssh` map.
    pub fn read(ssh: Option<&Tree>) -> Self {
        let Some(ssh) = ssh else { return Self::default() };
        let sudo = [("none", Sudo::None), ("passwordless", Sudo::Passwordless), ("password", Sudo::Password)];
        Self {
            host: get::text(ssh, &["host"]),
            port: get::number(ssh, &["port"]),
            user: get::text(ssh, &["user"]),
            sudo: get::word(ssh, &["sudo"], &sudo),
            key_file: get::text(ssh, &["keyFile"]),
            password_file: get::text(ssh, &["passwordFile"]),
            jump: get::text(ssh, &["jump"]),
            host_key: get::text(ssh, &["hostKey"]),
        }
    }

    /// The effective SSH settings of a machine: the machine's own values, or else its provisioner's `defaults`, or else the
    /// defaults of nix8s.
    pub fn resolve_with_defaults(&self, defaults: &Self, ip: Option<std::net::IpAddr>) -> Ssh {
        let text = |own: &Option<String>, other: &Option<String>| own.clone().or_else(|| other.clone());
        Ssh {
            host: self.host.clone().or_else(|| ip.map(|ip| ip.to_string())),
            port: self.port.or(defaults.port).unwrap_or(SSH_DEFAULTS.port),
            user: text(&self.user, &defaults.user).unwrap_or_else(|| SSH_DEFAULTS.user.clone()),
            sudo: self.sudo.or(defaults.sudo).unwrap_or(SSH_DEFAULTS.sudo),
            key_file: text(&self.key_file, &defaults.key_file),
            password_file: text(&self.password_file, &defaults.password_file),
            jump: text(&self.jump, &defaults.jump),
            host_key: self.host_key.clone(),
        }
    }

    /// The host, if one is named.
    pub fn named_host(&self) -> Option<String> {
        self.host.clone()
    }
}
