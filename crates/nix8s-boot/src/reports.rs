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

/// How many bytes of reports are kept before unknown machines are refused: enough for 10,000 machines with a dozen disks or
/// network cards.
const BYTES_MAX: usize = 24 << 20;

/// A report that was accepted, and its sender.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedReport {
    /// The MAC address that the machine booted from, or its configured MAC address.
    pub mac: MacAddr,
    /// The machine and its cluster, if it is configured.
    pub machine: Option<(ClusterName, MachineName)>,
    /// The address of the sender.
    pub ip: IpAddr,
    /// When the report arrived.
    pub at: Timestamp,
    /// The report.
    pub report: Report,
}

impl AcceptedReport {
    /// The MAC addresses of all network cards of the machine.
    pub fn macs(&self) -> impl Iterator<Item = MacAddr> {
        self.report.hardware.nics.iter().filter_map(|nic| nic.mac.parse().ok()).chain([self.mac])
    }
}

/// A line of the journal.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Change {
    /// A machine has reported.
    Reported(Arc<AcceptedReport>),
    /// The report of the machine with this MAC address is discarded.
    Forgotten(MacAddr),
}

/// The reports, by MAC address.
#[derive(Debug, Default)]
pub struct Reports {
    /// Each report with the size of its JSON, in bytes.
    all: BTreeMap<MacAddr, (Arc<AcceptedReport>, usize)>,
    bytes: usize,
    /// The number of changes that have been applied, including the changes read from the journal.
    pub changes: u64,
    /// Whether the journal had damaged lines.
    pub was_damaged: bool,
}

impl Reports {
    /// Reads a journal.
    ///
    /// # Errors
    /// When the journal exists and cannot be read.
    pub fn read(path: &Path) -> io::Result<Self> {
        let mut reports = Self::default();
        reports.was_damaged = journal::read_entries(path, |change| reports.apply(&change))?;
        Ok(reports)
    }

    /// All reports, sorted by MAC address.
    pub fn all(&self) -> Vec<Arc<AcceptedReport>> {
        self.all.values().map(|(report, _)| Arc::clone(report)).collect()
    }

    /// Whether there is room for a report. The report of a configured machine always fits, and no report is evicted to make room.
    pub fn has_room(&self, accepted: &AcceptedReport) -> bool {
        let replaced = self.all.get(&accepted.mac).map_or(0, |(_, bytes)| *bytes);
        accepted.machine.is_some() || self.bytes - replaced < BYTES_MAX
    }

    /// Applies a change that is already in the journal.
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
    journal.append(changes)?;
    journal.sync()
}
