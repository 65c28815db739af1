//! Replicated volumes (DRBD), and where their copies are.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::Serialize;

/// A volume with an up-to-date copy on the machine that reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// The name of the DRBD resource. LINSTOR uses the name of the PersistentVolume.
    pub name: String,
    /// The nodes that have, or should have, the other copies.
    pub others: BTreeMap<String, CopyState>,
}

/// The state of a copy on another machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyState {
    /// The machine does not answer, or its disk has failed.
    Missing,
    /// The copy is catching up on the writes that it has missed.
    Syncing,
    /// The copy has all writes.
    UpToDate,
}
