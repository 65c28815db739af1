//! The JSON output of the commands about backups.

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::secret::backup::BackupCheck;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::secret::backup::Manifest;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

/// The backup that was just made.
#[derive(Serialize, JsonSchema)]
pub struct BackupNowOutput<'a> {
    pub version: u32,
    #[serde(flatten)]
    pub backup: &'a LastBackup,
}

/// The backups of a cluster, newest first.
#[derive(Serialize, JsonSchema)]
pub struct BackupListOutput<'a> {
    pub version: u32,
    pub cluster: &'a ClusterName,
    pub backups: Vec<ListedBackup<'a>>,
    /// The last successful `backup check`.
    pub checked: Option<BackupCheck>,
}

/// A backup, and the destinations that have it.
#[derive(Serialize, JsonSchema)]
pub struct ListedBackup<'a> {
    pub name: &'a str,
    pub at: Timestamp,
    /// In bytes.
    pub size: u64,
    pub places: &'a [String],
}

/// The content of a backup.
#[derive(Serialize, JsonSchema)]
pub struct BackupShowOutput<'a> {
    pub version: u32,
    pub name: &'a str,
    pub manifest: &'a Manifest,
    /// In bytes.
    #[serde(rename = "etcdSize")]
    pub etcd_size: u64,
    pub configuration: &'a Value,
}

/// A backup that can be restored.
#[derive(Serialize, JsonSchema)]
pub struct BackupCheckOutput<'a> {
    pub version: u32,
    pub name: &'a str,
    /// The number of keys in etcd.
    pub keys: u64,
    pub at: Timestamp,
}
