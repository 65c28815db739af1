//! The last report of each machine, in a journal that other processes read too.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::tool::on_node::report::Report;
use serde::Deserialize;
use serde::Serialize;

use crate::journal;
use crate::journal::Journal;

/// How many bytes of reports are kept before unknown machines are refused: enough for 10,000 with a dozen disks or cards.
const BYTES_MAX: usize = 24 << 20;

/// A report that was accepted, and its sender.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedReport {
    /// The card that the machine booted from, or the one in its configuration.
    pub mac: MacAddr,
    /// The machine and its cluster, if it is configured.
    pub machine: Option<(ClusterName, MachineName)>,
    /// The address of the sender.
    pub ip: IpAddr,
    /// The time of its arrival.
    pub at: Timestamp,
    /// The report.
    pub report: Report,
}

impl AcceptedReport {
    /// All network cards of the machine.
    pub fn cards(&self) -> impl Iterator<Item = MacAddr> {
        self.report.hardware.nics.iter().filter_map(|nic| nic.mac.parse().ok()).chain([self.mac])
    }
}

/// A line of the journal.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Change {
    /// A machine has reported.
    Reported(Arc<AcceptedReport>),
    /// The report of the machine with this card no longer counts.
    Forgotten(MacAddr),
}

/// The reports, by network card.
#[derive(Debug, Default)]
pub struct Reports {
    /// Each with its size as JSON.
    all: BTreeMap<MacAddr, (Arc<AcceptedReport>, usize)>,
    bytes: usize,
    /// The number of changes since they were read.
    pub changes: u64,
    /// Whether the journal had damaged lines.
    pub was_damaged: bool,
}

impl Reports {
    /// Reads a journal.
    ///
    /// # Errors
    /// When it exists and cannot be read.
    pub fn read(path: &Path) -> io::Result<Self> {
        let mut reports = Self::default();
        reports.was_damaged = journal::read(path, |change| reports.apply(&change))?;
        Ok(reports)
    }

    /// All reports, by network card.
    pub fn all(&self) -> Vec<Arc<AcceptedReport>> {
        self.all.values().map(|(report, _)| Arc::clone(report)).collect()
    }

    /// Whether there is room for a report. Configured machines always have it, and none is removed to make it.
    pub fn has_room(&self, accepted: &AcceptedReport) -> bool {
        let replaced = self.all.get(&accepted.mac).map_or(0, |(_, bytes)| *bytes);
        accepted.machine.is_some() || self.bytes - replaced < BYTES_MAX
    }

    /// Takes over a change that is in the journal.
    pub fn apply(&mut self, change: &Change) {
        let before = match change {
            Change::Reported(accepted) => {
                let bytes = serde_json::to_vec(accepted).map_or(0, |text| text.len());
                self.bytes += bytes;
                self.all.insert(accepted.mac, (Arc::clone(accepted), bytes))
            }
            Change::Forgotten(mac) => self.all.remove(mac),
        };
        self.bytes -= before.map_or(0, |(_, bytes)| bytes);
        self.changes += 1;
    }
}

/// Appends changes to a journal, so that they survive a loss of power.
///
/// # Errors
/// When the disk is full, for example.
pub fn record_changes(journal: &mut Journal<Change>, changes: &[Change]) -> io::Result<()> {
    journal.add(changes)?;
    journal.sync()
}
