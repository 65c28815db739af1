//! A hold: after `nix8s rollback`, machines keep the systems of an earlier run instead of the configured systems.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::system::System;

/// The systems that a cluster is held at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The number of the earlier run, as `nix8s rollback --list` shows it.
    pub run: u32,
    /// When that run ended.
    pub at: Timestamp,
    /// The held machines.
    pub machines: BTreeMap<MachineName, HeldMachine>,
}

/// The held system of one machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldMachine {
    /// The system that the machine should run.
    pub system: System,
    /// The systems that the configuration may have described at the time of the rollback. There can be several, because a rollback
    /// does not evaluate the configuration.
    pub instead_of: BTreeSet<StorePath>,
}

impl Hold {
    /// Whether the user has changed the configuration of a held machine since the rollback.
    pub fn is_superseded_by(&self, configured: &BTreeMap<MachineName, System>) -> bool {
        let is_new = |(name, held): (&MachineName, &HeldMachine)| {
            configured.get(name).is_some_and(|system| !held.instead_of.contains(&system.path))
        };
        self.machines.iter().any(is_new)
    }
}
