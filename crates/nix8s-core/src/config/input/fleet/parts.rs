//! Digests of the settings of a machine's system, by the part of the system that they affect.
//!
//! The digests leave out settings that depend on other members, and settings that need no new system, such as labels and taints.
//!
//! A key joins a digest through `with_part` in its row of the schema. The lists of paths in this file do not grow, and cannot move to
//! the schema: installed systems have digests in this order, and another digest would restart their machines.

use std::sync::LazyLock;

use super::super::get;
use super::super::get::is_feature_enabled;
use super::super::schema::cluster::CLUSTER;
use super::super::schema::cluster::MEMBER;
use super::linstor;
use super::monitoring;
use super::settings::Settings;
use super::watched::describe_fetched_settings;
use crate::model::Distribution;
use crate::model::Parts;
use crate::model::Power;
use crate::model::Role;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::model::setting::Part;
use crate::value::digest;
use crate::value::syntax::json::write_canonical;
use crate::value::syntax::tree::Tree;

/// The path of a key whose row names a part.
type DeclaredKey = (Vec<&'static str>, Part);

static CLUSTER_KEYS: LazyLock<Vec<DeclaredKey>> = LazyLock::new(|| list_declared_keys(&CLUSTER));
static MACHINE_KEYS: LazyLock<Vec<DeclaredKey>> = LazyLock::new(|| list_declared_keys(&MEMBER));

/// The settings of a cluster that affect the systems of its machines.
#[derive(Debug)]
pub struct ClusterParts {
    control_plane: String,
    worker: String,
    network: String,
    everywhere: String,
    release: String,
    has_linstor: bool,
}

impl ClusterParts {
    /// Collects the settings of the cluster and the document. Deprecated keys in `cluster` must have been rewritten.
    pub fn collect(document: &Tree, cluster: &Tree, distribution: Distribution, version: &str) -> Self {
        let own = distribution.to_string();
        let mut common = format!("{own} {version} ");
        append_values(&mut common, cluster, &[&["clusterDomain"], &["domain"], &["network", "podCidr"]]);
        append_values(
            &mut common,
            cluster,
            &[&["network", "serviceCidr"], &["network", "clusterDns"], &["pki"]],
        );
        append_values(&mut common, cluster, &[&[&own, "disable"], &["registries"], &["proxy"]]);
        common.push_str(&describe_fetched_settings(cluster, distribution));
        if distribution == Distribution::Kubeadm {
            for key in ["JoinConfiguration", "KubeletConfiguration", "imageRepository"] {
                append_values(
                    &mut common,
                    cluster,
                    &[&[&own, "config", key], &[&own, "config", "ClusterConfiguration", key]],
                );
            }
        } else {
            append_values(&mut common, cluster, &[&[&own, "config"]]);
        }
        append_declared(&mut common, cluster, &CLUSTER_KEYS, Part::Kubernetes);
        let mut control_plane = common.clone();
        append_values(&mut control_plane, cluster, &[&[&own, "extraArgs", "control-plane"], &["etcd"]]);
        append_values(&mut control_plane, cluster, &[&[&own, "config"], &[&own, "apiServerAddresses"]]);
        append_values(&mut control_plane, cluster, &[&["oidc"], &["audit"], &["ha", "publicIp"]]);
        append_values(&mut control_plane, cluster, &[&["ha", "vip"], &["ha", "mode"], &["ha", "port"]]);
        append_declared(&mut control_plane, cluster, &CLUSTER_KEYS, Part::ControlPlane);
        let has_metallb = cluster.get("metallb").is_some_and(is_feature_enabled);
        if has_metallb && distribution == Distribution::K3s {
            control_plane.push_str("without servicelb;");
        }
        let mut worker = common;
        append_values(&mut worker, cluster, &[&[&own, "extraArgs", "worker"]]);
        let mut network = String::new();
        append_values(&mut network, cluster, &[&["domain"]]);
        append_declared(&mut network, cluster, &CLUSTER_KEYS, Part::Network);
        let mut everywhere = String::new();
        append_values(&mut everywhere, document, &[&["users"]]);
        append_values(&mut everywhere, cluster, &[&["secrets", "sshPubKey"], &["proxy"]]);
        append_declared(&mut everywhere, cluster, &CLUSTER_KEYS, Part::Other);
        // These features open firewall ports.
        everywhere.extend(has_metallb.then_some("metallb;"));
        everywhere.extend(monitoring::is_on(cluster).then_some("monitoring;"));
        append_extension_keys(&mut everywhere, cluster);
        let mut release = String::new();
        append_values(&mut release, document, &[&["nixpkgs"]]);
        Self { control_plane, worker, network, everywhere, release, has_linstor: linstor::is_on(cluster) }
    }
}

/// The digests of a machine with a role. `address` is given only if the address is configured in the NixOS system.
pub fn digest_settings(
    settings: &Settings,
    cluster: &ClusterParts,
    role: Role,
    address: Option<&str>,
) -> Parts {
    let tree = &*settings.tree;
    let section = |paths: &[&[&str]], more: &[&str]| {
        let mut text = String::new();
        append_values(&mut text, tree, paths);
        more.iter().for_each(|more| text.push_str(more));
        digest::short_sha256(text.as_bytes())
    };
    let declared = |part| {
        let mut text = String::new();
        append_declared(&mut text, tree, &MACHINE_KEYS, part);
        text
    };
    let kubernetes = match role {
        Role::ControlPlane => &cluster.control_plane,
        Role::Worker => &cluster.worker,
        Role::None => "",
    };
    let has_linstor = cluster.has_linstor && role != Role::None;
    let has_drbd = has_linstor || tree.get_path(&["extensions", "drbd"]).is_some_and(is_feature_enabled);
    let drbd = if has_drbd { "drbd;" } else { "" };
    let mut rest = String::new();
    append_values(
        &mut rest,
        tree,
        &[
            &["stateVersion"],
            &["profiles"],
            &["nixosModules"],
            &["ssh", "authorizedKeys"],
            &["ssh", "rootLogin"],
        ],
    );
    append_values(&mut rest, tree, &[&["extensions", "monitoring"], &["extensions", "storage"]]);
    rest.push_str(&declared(Part::Other));
    // The SSH user and port affect the system, but writing their default values must not change the digest.
    for (key, usual) in [("port", "22"), ("user", "root")] {
        if get::text(tree, &["ssh", key]).is_some_and(|written| written != usual) {
            append_values(&mut rest, tree, &[&["ssh", key], &["ssh", "sudo"]]);
        }
    }
    append_nixos_options(&mut rest, tree);
    rest.extend(matches!(settings.power.as_deref(), Some(Power::WakeOnLan { .. })).then_some("wake-on-lan;"));
    append_extension_keys(&mut rest, tree);
    rest.push_str(&cluster.everywhere);
    rest.push_str(&format!("{role:?}"));
    Parts {
        kernel: section(
            &[
                &["boot"],
                &["hardware"],
                &["system"],
                &["extensions", "gpu"],
                &["extensions", "zfs"],
                &["nixos", "boot"],
                &["nixos", "hardware"],
            ],
            &[&cluster.release, drbd],
        ),
        initrd: section(
            &[
                &["install", "profile"],
                &["install", "filesystem", "type"],
                &["install", "encryption"],
                &["disko"],
                &["nixos", "fileSystems"],
            ],
            &[],
        ),
        kubernetes: section(
            &[&["extensions", "gpu", "containerRuntime"], &["k3s"], &["kubeadm"], &["k0s"]],
            &[kubernetes, &declared(Part::Kubernetes)],
        ),
        // Disk paths are left out, because partitions are mounted by their own names.
        disks: section(
            &[
                &["install", "profile"],
                &["install", "filesystem"],
                &["install", "encryption"],
                &["install", "swapSize"],
                &["install", "rootSize"],
                &["disko"],
                &["nixos", "fileSystems"],
            ],
            &[&"data;".repeat(settings.disks.data.len())],
        ),
        network: section(
            &[&["network"], &["nixos", "networking"]],
            &[&cluster.network, address.unwrap_or(""), &declared(Part::Network)],
        ),
        rest: digest::short_sha256(rest.as_bytes()),
    }
}

/// Lists the keys in the order of their paths, so that the order of the rows does not affect a digest.
fn list_declared_keys(table: &Kind) -> Vec<DeclaredKey> {
    let list_from = |key: &'static Key| {
        let below = key.part.map_or_else(|| list_declared_keys(&key.kind), |part| vec![(Vec::new(), part)]);
        below.into_iter().map(|(path, part)| ([vec![key.name], path].concat(), part))
    };
    let supported = table.keys().into_iter().filter(|key| !matches!(key.note, KeyStatus::Older(_)));
    let mut keys: Vec<DeclaredKey> = supported.flat_map(list_from).collect();
    keys.sort_by(|a, b| a.0.cmp(&b.0));
    keys
}

fn append_declared(out: &mut String, tree: &Tree, keys: &[DeclaredKey], part: Part) {
    for (path, _) in keys.iter().filter(|(_, declared)| *declared == part) {
        append_values(out, tree, &[path]);
    }
}

/// Adds the values at these paths, each with its path, so that different settings never give equal strings.
fn append_values(out: &mut String, tree: &Tree, paths: &[&[&str]]) {
    for path in paths {
        if let Some(found) = tree.get_path(path) {
            out.push_str(&path.join("."));
            out.push('=');
            write_canonical(found, out);
            out.push(';');
        }
    }
}

/// Appends the NixOS options that belong to no other part.
fn append_nixos_options(out: &mut String, tree: &Tree) {
    let elsewhere = ["boot", "hardware", "networking", "fileSystems"];
    let options = tree.get("nixos").map(Tree::entries).unwrap_or_default();
    let mut kept: Vec<&str> =
        options.iter().map(|entry| &*entry.key).filter(|key| !elsewhere.contains(key)).collect();
    kept.sort_unstable();
    kept.iter().for_each(|key| append_values(out, tree, &[&["nixos", key]]));
}

/// Appends the keys of third-party modules, all of which may affect the system.
fn append_extension_keys(out: &mut String, tree: &Tree) {
    let keys = tree.entries().iter().map(|entry| &*entry.key);
    let mut own: Vec<&str> = keys.filter(|key| super::super::schema::matching::is_extension(key)).collect();
    own.sort_unstable();
    own.iter().for_each(|key| append_values(out, tree, &[&[key]]));
}
