//! The resolved and validated configuration, which everything else reads.

mod access;
pub mod activation;
pub mod anywhere;
pub mod approval;
pub mod backup;
pub mod cluster;
pub mod created;
mod disk_rule;
pub mod distribution;
mod encryption;
pub mod end_of_support;
pub mod evaluation;
pub mod hardware;
pub mod machine;
pub mod objects;
mod power;
pub mod provision;
pub mod pxe;
pub mod requirements;
mod script;
pub mod secret;
pub mod selector;
pub mod setting;
pub mod settings;
pub mod switch;
pub(crate) mod system;
pub mod terraform;
pub mod unit;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

pub use access::*;
pub use anywhere::*;
pub use backup::*;
pub use cluster::*;
pub use disk_rule::DiskRule;
pub use encryption::*;
pub use machine::*;
pub use objects::*;
pub use power::*;
pub use pxe::*;
pub use requirements::*;
pub use script::*;
pub use secret::*;
pub use settings::*;
pub use terraform::*;

pub use crate::model::distribution::Distribution;
pub use crate::model::provision::Provisioner;
pub use crate::value::*;

/// Everything that one configuration describes.
#[derive(Debug, Clone, Serialize)]
pub struct Fleet {
    /// The clusters, by name. Each cluster has its own plan, lock and state directory.
    pub clusters: BTreeMap<ClusterName, Arc<Cluster>>,
    /// How the reconcile loop runs.
    pub reconciler: ReconcilerSettings,
    /// What nix8s may do without asking.
    pub policy: Policy,
    /// The nixpkgs release that a YAML project builds with, for example `nixos-26.05`.
    pub nixpkgs: Option<String>,
    /// How machines boot over the network.
    pub pxe: Pxe,
}
