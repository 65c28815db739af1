//! The actions of the four procedures (restore, recovery, CA rotation and secret delivery), and the record that control planes keep of
//! their progress.
//!
//! The record is on the machines, so that every computer sees an unfinished procedure, and can finish it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use crate::model::ClusterName;
use crate::model::MachineName;
use crate::model::StorePath;
use crate::secret::Secret;
use crate::secret::authority::Goal;

/// The file on control planes that holds a [`ProcedureRecord`]. `probe.sh` reads this file.
pub const RECORD_FILE: &str = "/var/lib/nix8s/procedure.json";

/// A control plane's record of the latest procedure of its cluster.
///
/// A finished record is kept. It outranks the unfinished record of a machine that was switched off meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcedureRecord {
    /// The cluster that the procedure changes.
    pub cluster: ClusterName,
    /// Orders the procedures of a cluster: a later procedure has a higher number.
    pub sequence: i64,
    /// How far the procedure has progressed.
    pub stage: ProcedureStage,
    /// The backup, if the procedure is a restore.
    pub backup: Option<BackupSource>,
    /// The credentials, if the procedure is a rotation. A record without a backup and without credentials belongs to a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotates: Option<Credentials>,
    /// The control plane on which the cluster restarts, or on which the credentials are replaced first.
    pub on: MachineName,
    /// The control planes that the user has declared lost.
    pub lost: BTreeSet<MachineName>,
    /// Whether the restore moves the cluster to the configured addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renumbers: bool,
}

/// The credentials that a rotation replaces in a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credentials {
    /// The certificate authorities (CAs).
    Authorities(Goal),
    /// The tokens of k3s.
    Tokens,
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
    /// The step that must not be repeated is done: the cluster has restarted and may have accepted writes, or the new credentials
    /// may be in use.
    #[serde(alias = "restarted")]
    Committed,
    /// Ordinary plans can do the rest.
    Finished,
}

/// One change that a procedure makes on a machine. An action names secrets, and never contains their values.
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
    /// Restores the backup into a temporary directory.
    TestBackup,
    /// Copies the backup to the machine.
    SendBackup,
    /// Writes the backup's keys for encrypted objects, if the machine lacks them.
    WriteEncryptionKeys,
    /// Saves the machine's admin kubeconfig in the state directory.
    FetchKubeconfig,
    /// Creates the next CAs. k3s stores them in its datastore; the other distributions stage them in a file.
    StageAuthorities(Goal),
    /// Copies the staged CAs from this control plane.
    CopyAuthorities(MachineName),
    /// Stops k0s, and puts the staged CAs in place.
    TakeAuthorities,
    /// Starts k0s, and waits until the API server accepts the kubelet.
    StartK0s,
    /// Restarts Kubernetes with new certificates, and waits until the machine trusts the same CAs as this control plane.
    RenewCertificates(MachineName),
    /// Gives the kubelet of a kubeadm control plane a new certificate, without restarting etcd.
    RenewKubelet,
    /// Runs the cluster's health checks for the machine, which runs this system.
    CheckHealth(StorePath),
    /// Makes the CAs known inside the cluster: kubeadm publishes them for joining machines, and k0s restarts its system pods.
    PublishAuthorities,
    /// Deletes the file with the staged CAs.
    DeleteStagedAuthorities,
    /// Encrypts the k3s datastore with the current server token.
    ReplaceServerToken,
    /// Writes the current server token into the file that k3s reads when it starts.
    WriteServerToken,
    /// Writes the machine's SSH keys and changed tokens, and verifies a new host key over a new connection.
    WriteSecrets,
    /// Restarts k3s if it has started with older tokens, and waits until it works again.
    ReloadTokens,
    /// Removes the previous deploy key from the authorized keys.
    RevokeDeployKey,
    /// Deletes the previous values of these secrets from the project's secrets file.
    ForgetSecrets(BTreeSet<Secret>),
}

impl ProcedureAction {
    /// The name of the action in step ids.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Record(record) => match record.stage {
                ProcedureStage::Begun => "begin",
                ProcedureStage::Committed => "checkpoint",
                ProcedureStage::Finished => "finish",
            },
            Self::StopEtcd => "stop-etcd",
            Self::SetAside => "set-aside",
            Self::RestoreBackup => "restore-backup",
            Self::ResetEtcd => "reset-etcd",
            Self::AwaitAddress => "await-address",
            Self::DeleteNodes(_) => "delete-nodes",
            Self::TestBackup => "test-backup",
            Self::SendBackup => "send-backup",
            Self::WriteEncryptionKeys => "write-encryption-keys",
            Self::FetchKubeconfig => "fetch-kubeconfig",
            Self::StageAuthorities(_) => "stage-authorities",
            Self::CopyAuthorities(_) => "copy-authorities",
            Self::TakeAuthorities => "take-authorities",
            Self::StartK0s => "start-k0s",
            Self::RenewCertificates(_) => "renew-certificates",
            Self::RenewKubelet => "renew-kubelet",
            Self::CheckHealth(_) => "check-health",
            Self::PublishAuthorities => "publish-authorities",
            Self::DeleteStagedAuthorities => "delete-staged-authorities",
            Self::ReplaceServerToken => "replace-server-token",
            Self::WriteServerToken => "write-server-token",
            Self::WriteSecrets => "write-secrets",
            Self::ReloadTokens => "reload-tokens",
            Self::RevokeDeployKey => "revoke-deploy-key",
            Self::ForgetSecrets(_) => "forget-secrets",
        }
    }

    /// Whether the action records the end of a procedure. Ordinary plans may repeat this action. All other actions are repeated
    /// only when the user runs the procedure again.
    pub fn records_end(&self) -> bool {
        matches!(self, Self::Record(record) if record.stage == ProcedureStage::Finished)
    }

    /// Whether the machine stops being a working member of its former cluster with this action.
    pub fn ends_membership(&self) -> bool {
        matches!(self, Self::StopEtcd | Self::SetAside | Self::RestoreBackup | Self::ResetEtcd)
    }
}

impl ProcedureRecord {
    /// The name of the procedure in messages.
    pub fn noun(&self) -> &'static str {
        match (self.rotates, &self.backup) {
            (Some(Credentials::Authorities(_)), _) => "CA rotation",
            (Some(Credentials::Tokens), _) => "token delivery",
            (None, Some(_)) => "restore",
            (None, None) => "recovery",
        }
    }

    /// The command line that finishes the procedure.
    pub fn finishing_command(&self) -> String {
        let cluster = &self.cluster;
        let command = match (self.rotates, &self.backup) {
            (Some(Credentials::Authorities(Goal::New)), _) => format!("certs rotate {cluster}"),
            (Some(Credentials::Authorities(Goal::NewAlone)), _) => format!("certs rotate {cluster} --finish"),
            (Some(Credentials::Tokens), _) => format!("secrets deliver {cluster}"),
            (None, Some(backup)) => format!("restore {cluster} --from {}", quote_for_shell(&backup.name)),
            (None, None) => format!("recover {cluster}"),
        };
        let lost: String = self.lost.iter().map(|name| format!(" --lost {name}")).collect();
        format!("nix8s {command}{}{lost}", if self.renumbers { " --renumber" } else { "" })
    }

    /// Returns a copy of the record with another stage.
    pub fn at_stage(&self, stage: ProcedureStage) -> Self {
        Self { stage, ..self.clone() }
    }
}

/// Finds the latest procedure of a cluster in the records of its machines. Returns `None` if any machine has recorded that this
/// procedure has finished.
pub fn find_unfinished<'r>(
    cluster: &ClusterName,
    records: impl IntoIterator<Item = &'r ProcedureRecord>,
) -> Option<&'r ProcedureRecord> {
    let own = records.into_iter().filter(|record| record.cluster == *cluster);
    let latest = own.max_by_key(|record| (record.sequence, record.stage));
    latest.filter(|record| record.stage != ProcedureStage::Finished)
}

/// Quotes a word of a command that the user will paste into a shell.
pub fn quote_for_shell(word: &str) -> String {
    let is_plain = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-:@".contains(&byte));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::ProcedureStage::*;
    use super::*;

    fn make_record(sequence: i64, stage: ProcedureStage) -> ProcedureRecord {
        let (cluster, on) = ("prod".parse().unwrap(), "prod-cp1".parse().unwrap());
        ProcedureRecord {
            cluster,
            sequence,
            stage,
            backup: None,
            rotates: None,
            renumbers: false,
            on,
            lost: BTreeSet::new(),
        }
    }

    #[test]
    fn the_latest_stage_of_the_latest_procedure_counts() {
        let find = |cluster: &str, records: &[(i64, ProcedureStage)]| {
            let records: Vec<_> =
                records.iter().map(|(sequence, stage)| make_record(*sequence, *stage)).collect();
            find_unfinished(&cluster.parse().unwrap(), &records).map(|found| (found.sequence, found.stage))
        };
        assert_eq!(find("prod", &[(1, Committed), (1, Begun)]), Some((1, Committed)));
        assert_eq!(find("prod", &[(1, Finished), (1, Begun)]), None);
        assert_eq!(find("prod", &[(1, Finished), (2, Begun)]), Some((2, Begun)));
        assert_eq!(find("prod", &[(2, Finished), (1, Committed)]), None);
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
