//! A restore or a recovery: its actions, and the record that control planes keep of its progress.
//!
//! The record is on the machines, so that every computer sees an unfinished procedure, and can finish it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use crate::model::ClusterName;
use crate::model::MachineName;

/// The file on control planes that holds a [`ProcedureRecord`]. `probe.sh` reads this file.
pub const RECORD_FILE: &str = "/var/lib/nix8s/procedure.json";

/// What a control plane knows about the latest procedure of its cluster.
///
/// A finished record is kept. It outranks the unfinished record of a machine that was switched off meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcedureRecord {
    /// The cluster that the procedure restarts.
    pub cluster: ClusterName,
    /// Orders the procedures of a cluster: a later procedure has a higher number.
    pub sequence: i64,
    /// How far the procedure has progressed.
    pub stage: ProcedureStage,
    /// The backup that is restored; `None` for a recovery.
    pub backup: Option<BackupSource>,
    /// The control plane on which the cluster restarts.
    pub on: MachineName,
    /// The control planes that the user has declared lost.
    pub lost: BTreeSet<MachineName>,
}

/// The backup of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSource {
    /// The value for `--from` that finds the backup.
    pub name: String,
    /// When the backup was made. This time identifies the backup under any file name.
    pub at: Timestamp,
}

/// The stages of a procedure, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcedureStage {
    /// Control planes may have been stopped or emptied.
    Begun,
    /// The cluster has restarted on one control plane, and may have accepted writes since.
    Restarted,
    /// Ordinary plans can do the rest.
    Finished,
}

/// One change that a procedure makes on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcedureAction {
    /// Writes [`RECORD_FILE`].
    Record(Box<ProcedureRecord>),
    /// Stops etcd, and leaves its data in place.
    StopEtcd,
    /// Removes Kubernetes, and moves the etcd data to a directory that nix8s never deletes.
    SetAside,
    /// Restores the backup that was copied to the machine, with the machine as the only etcd member.
    RestoreBackup,
    /// Restarts etcd from its own data, with the machine as the only member.
    ResetEtcd,
    /// Waits until the Node has the machine's address. In a backup, the Node has the address of the former machine.
    AwaitAddress,
    /// Deletes the Node objects of the machines that have to join again.
    DeleteNodes(BTreeSet<MachineName>),
}

impl ProcedureAction {
    /// The name of the action in step ids.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Record(record) => match record.stage {
                ProcedureStage::Begun => "begin",
                ProcedureStage::Restarted => "checkpoint",
                ProcedureStage::Finished => "finish",
            },
            Self::StopEtcd => "stop-etcd",
            Self::SetAside => "set-aside",
            Self::RestoreBackup => "restore-backup",
            Self::ResetEtcd => "reset-etcd",
            Self::AwaitAddress => "await-address",
            Self::DeleteNodes(_) => "delete-nodes",
        }
    }
}

impl ProcedureRecord {
    /// `restore` or `recovery`, for messages.
    pub fn noun(&self) -> &'static str {
        if self.backup.is_some() { "restore" } else { "recovery" }
    }

    /// The command line that finishes the procedure.
    pub fn finishing_command(&self) -> String {
        let command = match &self.backup {
            Some(backup) => format!("restore {} --from {}", self.cluster, quote_for_shell(&backup.name)),
            None => format!("recover {}", self.cluster),
        };
        let lost: String = self.lost.iter().map(|name| format!(" --lost {name}")).collect();
        format!("nix8s {command}{lost}")
    }

    /// Returns a copy of the record with another stage.
    pub fn at_stage(&self, stage: ProcedureStage) -> Self {
        Self { stage, ..self.clone() }
    }
}

/// The latest procedure of a cluster among the records of its machines, unless any machine knows that it has finished.
pub fn find_unfinished<'r>(
    cluster: &ClusterName,
    records: impl IntoIterator<Item = &'r ProcedureRecord>,
) -> Option<&'r ProcedureRecord> {
    let own = records.into_iter().filter(|record| record.cluster == *cluster);
    let latest = own.max_by_key(|record| (record.sequence, record.stage));
    latest.filter(|record| record.stage != ProcedureStage::Finished)
}

fn quote_for_shell(word: &str) -> String {
    let is_plain = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-:@".contains(&byte));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::ProcedureStage::*;
    use super::*;

    fn make_record(sequence: i64, stage: ProcedureStage) -> ProcedureRecord {
        let (cluster, on) = ("prod".parse().unwrap(), "prod-cp1".parse().unwrap());
        ProcedureRecord { cluster, sequence, stage, backup: None, on, lost: BTreeSet::new() }
    }

    #[test]
    fn the_latest_stage_of_the_latest_procedure_counts() {
        let find = |cluster: &str, records: &[(i64, ProcedureStage)]| {
            let records: Vec<_> =
                records.iter().map(|(sequence, stage)| make_record(*sequence, *stage)).collect();
            find_unfinished(&cluster.parse().unwrap(), &records).map(|found| (found.sequence, found.stage))
        };
        assert_eq!(find("prod", &[(1, Restarted), (1, Begun)]), Some((1, Restarted)));
        assert_eq!(find("prod", &[(1, Finished), (1, Begun)]), None);
        assert_eq!(find("prod", &[(1, Finished), (2, Begun)]), Some((2, Begun)));
        assert_eq!(find("prod", &[(2, Finished), (1, Restarted)]), None);
        assert_eq!(find("other", &[(1, Begun)]), None);
    }

    #[test]
    fn the_stored_format_is_read_and_names_a_command_that_can_be_pasted() {
        let stored = r#"{"cluster":"prod","sequence":7,"stage":"restarted","on":"prod-cp1","lost":["prod-cp3"],
            "backup":{"name":"/mnt/it's here.age","at":"2026-12-20T23:34:00Z"}}"#;
        let record: ProcedureRecord = serde_json::from_str(stored).unwrap();
        let command = r"nix8s restore prod --from '/mnt/it'\''s here.age' --lost prod-cp3";
        assert_eq!(record.finishing_command(), command);
    }
}
