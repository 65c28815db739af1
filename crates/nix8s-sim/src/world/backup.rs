//! Backups of the simulated cluster, and what a restore does to the world.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::backup;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::state::observed::PAUSED_ANNOTATION;
use nix8s_core::state::observed::SecretsKey;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::World;
use super::etcd::Etcd;
use super::host::JoinState;
use super::host::KubeState;
use super::kubernetes::CERTIFICATE_VALIDITY;

/// The number of etcd keys in every backup.
pub const KEYS: u64 = 1000;

/// A backup.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// The backup's file name.
    pub name: String,
    /// The backup's description.
    pub manifest: Manifest,
    /// The cluster's identity, CAs and token.
    pub etcd: Etcd,
    /// Whether the archive opens, but etcd cannot restore it.
    pub is_damaged: bool,
    nodes: BTreeSet<MachineName>,
    #[serde(default)]
    paused: BTreeSet<MachineName>,
    objects: BTreeMap<String, serde_json::Value>,
    platforms: BTreeMap<String, String>,
    /// The time from which the pod network of the backed-up cluster works.
    #[serde(default)]
    connected: Ms,
}

impl Backup {
    /// What the state directory records about this backup.
    pub fn to_record(&self) -> LastBackup {
        let (at, name, places) =
            (self.manifest.at, self.name.clone(), vec!["the simulated world".to_owned()]);
        LastBackup { at, name, size: 1 << 20, places, missed: Vec::new(), last_complete: None, checked: None }
    }
}

impl World {
    /// Backs up the cluster from a control plane, and prunes the oldest backups. Returns `None` if the machine has no cluster.
    pub fn make_backup(&mut self, via: &MachineName) -> Option<&mut Backup> {
        let at = Timestamp::from_millisecond(self.now).ok()?;
        let mut etcd = self.common.etcd.clone()?;
        if self.fleet.distribution != Distribution::K3s {
            etcd.authority = self.hosts.get(via)?.kube.authority;
        }
        let manifest = Manifest {
            version: backup::FORMAT,
            cluster: self.fleet.name.clone(),
            uid: None,
            distribution: self.fleet.distribution,
            kubernetes: self.version_on(via)?,
            etcd: None,
            at,
            machine: via.clone(),
            encrypts_secrets: etcd.encrypts,
        };
        let backup = Backup {
            name: backup::format_name(&self.fleet.name, at, None),
            manifest,
            etcd,
            is_damaged: false,
            nodes: self.nodes.keys().cloned().collect(),
            paused: self.list_paused_nodes(),
            objects: self.common.objects.clone(),
            platforms: self.common.platforms.clone(),
            connected: self.common.connected,
        };
        let keep = self.fleet.backup.keep.max(1) as usize;
        let backups = &mut self.common_mut().backups;
        backups.push(backup);
        backups.drain(..backups.len().saturating_sub(keep));
        backups.last_mut()
    }

    fn list_paused_nodes(&self) -> BTreeSet<MachineName> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.annotations.contains_key(PAUSED_ANNOTATION))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The backup with this name.
    pub fn find_backup(&self, name: &str) -> Option<&Backup> {
        self.common.backups.iter().rev().find(|backup| backup.name == name)
    }

    /// Starts the cluster of a backup, with this machine as the only etcd member. Nodes that were deleted since the backup do not return.
    pub fn restore_backup(&mut self, name: &MachineName, backup: Backup) {
        let Backup { etcd, nodes, paused, objects, platforms, connected, .. } = backup;
        let role_file = match self.fleet.distribution {
            Distribution::K3s => Some("write-kubeconfig-mode: \"0600\"\n"),
            Distribution::K0s => Some("stay"),
            Distribution::Kubeadm => None,
        };
        let version = self.version_on(name);
        let generated = (self.fleet.secrets.encryption_at_rest && self.loads_secrets_key(name))
            .then(|| SecretsKey { digest: String::new(), is_active: true });
        let secrets_key = self.hosts.get(name).and_then(|host| host.kube.secrets_key.clone()).or(generated);
        let kube = KubeState {
            role_file: role_file.map(str::to_owned),
            state: Some(JoinState::Joined(etcd.id)),
            datastore: Some(etcd.id),
            components: version.clone().filter(|_| role_file.is_none()),
            certificates_end: Some(self.now + CERTIFICATE_VALIDITY),
            authority: etcd.authority,
            secrets_key,
            ..KubeState::default()
        };
        if let Some(host) = self.host_mut(name) {
            host.kube = KubeState { start: host.kube.start, ..kube };
        }
        self.write_secret_files(name, &Secret::Token, BTreeSet::from([etcd.token]));
        let common = self.common_mut();
        (common.etcd, common.objects, common.platforms) =
            (Some(Etcd { version, ..etcd }), objects, platforms);
        common.connected = connected;
        for later in self.nodes.keys().filter(|node| !nodes.contains(*node)).cloned().collect::<Vec<_>>() {
            self.remove_node(&later);
            self.lose_pods(&later);
        }
        for later in self.list_paused_nodes().difference(&paused) {
            if let Some(node) = self.node_mut(later) {
                node.annotations.remove(PAUSED_ANNOTATION);
                node.unschedulable = None;
            }
        }
        self.make_only_member(name);
        self.start_kubernetes(name);
    }
}
