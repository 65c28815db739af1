//! `linstor`: the storage pools of the machines, and the StorageClasses for them. Piraeus runs LINSTOR in the cluster.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use serde_json::json;

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::platform::LINSTOR;
use super::super::schema::platform::STORAGE_POOL;
use super::chart::ChartRow;
use super::chart::FeatureChart;
use super::member::Member;
use crate::model::MachineName;
use crate::model::ObjectSet;
use crate::model::ObjectSource;
use crate::model::Role;
use crate::objects::platform::parts;
use crate::value::syntax::tree::Tree;

/// The partition that `partitionFromRoot` leaves for LINSTOR.
const PARTITION: &str = "/dev/disk/by-partlabel/nix8s-linstor";

/// The chart of Piraeus.
pub const CHART: ChartRow = ChartRow {
    name: "piraeus",
    chart: "oci://ghcr.io/piraeusdatastore/piraeus-operator/piraeus",
    repository: None,
    version: "2.10.2",
    namespace: "piraeus-datastore",
};

/// The Piraeus chart; `None` if Piraeus is installed in another way, such as by a chart or manifest in `own`, the user's object
/// sets.
pub fn build_chart(cluster: &Tree, own: &[ObjectSet]) -> Option<FeatureChart> {
    let is_installed = is_on(cluster)
        && Table::new(cluster.get("linstor"), &LINSTOR).flag("install")
        && !cluster.get("cozystack").is_some_and(is_feature_enabled)
        && !own.iter().any(installs_piraeus);
    choose_values(cluster, CHART.name)
        .filter(|_| is_installed)
        .map(|values| FeatureChart { row: &CHART, values })
}

/// The default values of the Piraeus chart, which also apply if the chart comes from a mirror.
pub fn choose_values(cluster: &Tree, release: &str) -> Option<Json> {
    let installs = release == CHART.name
        && is_on(cluster)
        && Table::new(cluster.get("linstor"), &LINSTOR).flag("install");
    installs.then(|| json!({ "installCRDs": true }))
}

/// Whether a cluster has LINSTOR.
pub fn is_on(cluster: &Tree) -> bool {
    cluster.get("linstor").is_some_and(is_feature_enabled)
}

/// How many copies a replicated volume has.
pub fn read_copy_count(cluster: &Tree) -> usize {
    let written = get::number(cluster, &["linstor", "storage", "copies"]);
    written.unwrap_or_else(|| STORAGE_POOL.default_of("copies").parse().expect("the default is a number"))
}

/// The objects that configure LINSTOR. `others` are the charts and manifests of the cluster, one of which may install
/// Piraeus.
pub fn build_objects(cluster: &Tree, members: &[Member<'_>], others: &[ObjectSet]) -> Option<ObjectSet> {
    let has_cozystack = cluster.get("cozystack").is_some_and(is_feature_enabled);
    let has_drbd_devices = |member: &Member<'_>| {
        !get::texts(&member.settings.tree, &["extensions", "drbd", "devices"]).is_empty()
    };
    // Cozystack runs LINSTOR in any case. The user may have made StorageClasses for it, so only the pools are implied.
    let implies_pools =
        has_cozystack && cluster.get("linstor").is_none() && members.iter().any(has_drbd_devices);
    if !is_on(cluster) && !implies_pools {
        return None;
    }
    let brought = others.iter().find(|set| installs_piraeus(set));
    let mut objects = Vec::new();
    // Cozystack has its own LinstorCluster, even if the user installs Cozystack.
    if !has_cozystack {
        objects.push(build_piraeus_object("LinstorCluster", "linstorcluster", &json!({})));
    }
    let text = |key: &str| {
        let written = get::text(cluster, &["linstor", "storage", key]);
        written.unwrap_or_else(|| STORAGE_POOL.default_of(key).to_owned())
    };
    let (pool, kind) = (text("poolName"), text("type"));
    // Sort by name, because the order of members in the document is not significant.
    let sources: BTreeMap<&MachineName, StorageSource> = members
        .iter()
        .filter(|member| !implies_pools || has_drbd_devices(member))
        .filter_map(|member| Some((&member.machine.name, StorageSource::from_member(member)?)))
        .collect();
    for (name, source) in sources {
        let name = name.as_str();
        let spec = json!({
            "nodeSelector": { "kubernetes.io/hostname": name },
            "storagePools": [source.into_pool(&pool, &kind)],
        });
        objects.push(build_piraeus_object("LinstorSatelliteConfiguration", name, &spec));
    }
    if !implies_pools {
        objects.extend(build_storage_classes(&pool, read_copy_count(cluster)));
    }
    Some(ObjectSet {
        // A StorageClass cannot be changed in place. Existing volumes keep the parameters that they were created with.
        replace: true,
        after: brought.map(|set| set.name.clone()),
        ..ObjectSet::for_feature(parts::LINSTOR, objects)
    })
}

/// Whether a chart or manifest installs Piraeus.
fn installs_piraeus(set: &ObjectSet) -> bool {
    match &set.source {
        ObjectSource::Chart(chart) => {
            chart.release == CHART.name
                || matches!(chart.chart.rsplit('/').next(), Some("piraeus" | "piraeus-operator"))
        }
        ObjectSource::Url { url, .. } if url.contains("/piraeus-operator/") => true,
        _ => set.name == "manifests.piraeus",
    }
}

/// The storage that a machine provides to LINSTOR.
pub enum StorageSource {
    /// Whole disks, and a partition.
    Devices(Vec<String>),
    /// The thin pool of the disk profile `thin`.
    ThinProfile,
}

impl StorageSource {
    /// Reads the storage from a machine's settings; `None` if the machine has no storage for LINSTOR, or is not a Kubernetes node.
    pub fn from_member(member: &Member<'_>) -> Option<Self> {
        if member.machine.role == Role::None {
            return None;
        }
        let tree = &member.settings.tree;
        let linstor = tree.get_path(&["extensions", "linstor"]);
        let mut devices: Vec<String> =
            linstor.and_then(|tree| get::text(tree, &["disk"])).into_iter().collect();
        devices.extend(linstor.map(|tree| get::texts(tree, &["disks"])).unwrap_or_default());
        let share = linstor.and_then(|tree| tree.get("partitionFromRoot"));
        if share.is_some_and(|share| is_feature_enabled(share) && share.as_bool() != Some(false)) {
            devices.push(PARTITION.to_owned());
        }
        let is_thin = || get::text(tree, &["install", "profile"]).as_deref() == Some("thin");
        match devices.is_empty() {
            false => Some(Self::Devices(devices)),
            true if is_thin() => Some(Self::ThinProfile),
            true => Some(get::texts(tree, &["extensions", "drbd", "devices"]))
                .filter(|disks| !disks.is_empty())
                .map(Self::Devices),
        }
    }

    /// The storage pool for a LinstorSatelliteConfiguration. Piraeus creates the pool on empty devices if it does not exist yet.
    fn into_pool(self, name: &str, kind: &str) -> Json {
        match self {
            Self::ThinProfile => {
                json!({ "name": name, "lvmThinPool": { "volumeGroup": "vg0", "thinPool": "thinpool" } })
            }
            Self::Devices(devices) => {
                let key = match kind {
                    "lvmthin" => "lvmThinPool",
                    "zfs" => "zfsPool",
                    "zfsthin" => "zfsThinPool",
                    _ => "lvmPool",
                };
                json!({ "name": name, key: {}, "source": { "hostDevices": devices } })
            }
        }
    }
}

fn build_piraeus_object(kind: &str, name: &str, spec: &Json) -> Json {
    json!({ "apiVersion": "piraeus.io/v1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// One StorageClass for volumes on a single machine, and one for replicated volumes. If a replicated volume loses quorum, its I/O
/// is suspended instead of failing, and the workload can be started on another machine.
fn build_storage_classes(pool: &str, copies: usize) -> [Json; 2] {
    let class = |name: &str, is_default: bool, binding: &str, parameters: &[(&str, &str)]| {
        let parameters: serde_json::Map<String, Json> = parameters
            .iter()
            .map(|(key, value)| {
                let prefix = if key.contains('/') { "property." } else { "" };
                (format!("{prefix}linstor.csi.linbit.com/{key}"), Json::from(*value))
            })
            .collect();
        json!({
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {
                "name": name,
                "annotations": { "storageclass.kubernetes.io/is-default-class": is_default.to_string() },
            },
            "provisioner": "linstor.csi.linbit.com",
            "parameters": parameters,
            "volumeBindingMode": binding,
            "allowVolumeExpansion": true,
        })
    };
    let copies = copies.to_string();
    [
        class(
            "local",
            true,
            "WaitForFirstConsumer",
            &[("storagePool", pool), ("layerList", "storage"), ("allowRemoteVolumeAccess", "false")],
        ),
        class(
            "replicated",
            false,
            "Immediate",
            &[
                ("storagePool", pool),
                ("autoPlace", &copies),
                ("layerList", "drbd storage"),
                ("allowRemoteVolumeAccess", "true"),
                ("DrbdOptions/auto-quorum", "suspend-io"),
                ("DrbdOptions/Resource/on-no-data-accessible", "suspend-io"),
                ("DrbdOptions/Resource/on-suspended-primary-outdated", "force-secondary"),
                ("DrbdOptions/Net/rr-conflict", "retry-connect"),
            ],
        ),
    ]
}
