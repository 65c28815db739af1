//! Why a procedure is not begun, and what the user can do. Nothing has been changed when a procedure is refused.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::model::ClusterName;
use crate::model::MachineName;
use crate::planner::plan::Remedy;
use crate::secret::authority::OldCaStillNeeded;
use crate::secret::procedure::ProcedureRecord;
use crate::value::List;

/// Why a procedure is not begun. `causes` says for each machine why it is unavailable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message documents its variant")]
pub enum Refusal {
    #[error("no control plane answers")]
    NoControlPlane { causes: BTreeMap<MachineName, String> },
    #[error("{} did not answer and may still be running", List::new(.causes.keys()))]
    MayStillRun { causes: BTreeMap<MachineName, String>, command: String },
    #[error("the procedure cannot run without {}", List::new(.causes.keys()))]
    Unavailable { causes: BTreeMap<MachineName, String> },
    #[error("{machine} failed: {cause}")]
    QuestionFailed { machine: MachineName, cause: String },
    #[error("{0} was declared lost, but it answers and has etcd data")]
    LostButAnswers(MachineName),
    #[error("{} left the configuration and may still be running", List::new(.0))]
    LeftOut(Vec<MachineName>),
    #[error("a {} of {} is unfinished", .0.noun(), .0.cluster)]
    Unfinished(Box<ProcedureRecord>),
    #[error("the machines have changed since the plan was shown")]
    PlanChanged,
    #[error("the cluster cannot start on {on}: its API is at {ip}, the address of {first}")]
    EndpointIsElsewhere { on: MachineName, first: MachineName, ip: IpAddr },

    #[error("etcd has a quorum according to {0}: there is nothing to recover")]
    HasQuorum(MachineName),
    #[error("most etcd members have their data, but the certificates of {0} have expired")]
    CertificatesExpired(MachineName),
    #[error("{0} has no etcd data, or had not finished joining etcd")]
    NoData(MachineName),
    #[error("the cluster was being restarted on {first}, but {other} has newer data or a quorum of its own")]
    Diverged { first: MachineName, other: MachineName },

    #[error("{machine} is not installed")]
    NotInstalled { machine: MachineName, is_apply_blocked: bool },
    #[error("{backup} cannot be restored: {why}")]
    UnfitBackup { backup: String, why: String },
    #[error("{0} cannot be restored: it is a backup of another cluster with this name")]
    OtherCluster(String),
    #[error("this backup is already restored on {on}, and {missing} has not joined yet")]
    AlreadyRestored { on: MachineName, missing: MachineName },
    #[error("the control planes would have different encryption-at-rest keys")]
    KeysDiffer,
    #[error(
        "the cluster cannot return to the earlier release: {0} does not answer, and would stay newer than the other machines"
    )]
    WouldStayNewer(MachineName),
    #[error("{0} has an unconfirmed switch, and may roll back to the later release")]
    MayRollBack(MachineName),
    #[error("the cluster cannot return to the earlier release: there is no system for {name}: {why}")]
    NoEarlierSystem { name: MachineName, why: String },
    #[error("{name} cannot move to the new network: {why}")]
    CannotMove { name: MachineName, why: String, remedy: Option<Remedy> },

    #[error("no control plane has joined the cluster yet")]
    NoCluster,
    #[error("{0} reports an unhealthy etcd member")]
    Unhealthy(MachineName),
    #[error("{0} has not returned to etcd, so the restart of another member would cost the quorum")]
    NotReturned(MachineName),
    #[error("the former certificate authorities are still needed: {0}")]
    StillNeeded(OldCaStillNeeded),
    #[error(
        "the rotation cannot be cancelled, because k0s control planes with different certificate authorities cannot work together"
    )]
    HalfSwitched,
    #[error("a token delivery is unfinished, but this secrets file has no new token")]
    SecretsAreOutdated,
    #[error("a rotation would replace your own certificate authority with a generated CA")]
    HasOwnAuthority,
    #[error(
        "your flake starts Kubernetes, so nix8s cannot restart the cluster with other data, tokens or certificate authorities"
    )]
    HasOwnKubernetes,
}

impl Refusal {
    /// The next step for the user, and the remedies in that text.
    pub fn advise(&self, cluster: &ClusterName) -> (String, Vec<Remedy>) {
        let mut remedies = Vec::new();
        let text = self.format_advice(cluster.to_string(), |remedy| {
            remedies.push(remedy.clone());
            remedy
        });
        (text, remedies)
    }

    fn format_advice(&self, cluster: String, mut offer: impl FnMut(Remedy) -> Remedy) -> String {
        let on = |machine: &MachineName| Remedy::RestartOn { machine: machine.to_string() };
        let lost = |machine: &MachineName| Remedy::DeclareLost { machine: machine.to_string() };
        match self {
            Self::NoControlPlane { .. } | Self::QuestionFailed { .. } => "Nothing was changed. Fix the cause, and run the same command again.".to_owned(),
            Self::MayStillRun { command, .. } => format!(
                "Start these machines again; or, if they are switched off for good, {}.", offer(Remedy::LeaveAllBehind { command: command.clone() })
            ),
            Self::Unavailable { .. } | Self::Unhealthy(_) => format!(
                "Nothing was changed. Repair or remove the machine first: see `nix8s doctor`. If an unfinished rotation blocks the repair, \
                 run the same command with {}.", offer(Remedy::Cancel)
            ),
            Self::LostButAnswers(machine) => format!(
                "To let the machine join again, {}. Otherwise, switch the machine off.", offer(Remedy::TakePart { machine: machine.to_string() })
            ),
            Self::LeftOut(machines) => format!(
                "If this checkout is outdated, update it. Otherwise, remove these machines with {}, or {}. \
                 If they are switched off for good: {}.", offer(Remedy::Apply), offer(Remedy::KeepConfigured), List::new(machines.iter().map(|name| offer(lost(name))))
            ),
            Self::Unfinished(record) => format!("Finish it first, with {}.", offer(Remedy::FinishProcedure { command: record.finishing_command() })),
            Self::HasOwnAuthority => "Rotate the CA by hand: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/".to_owned(),
            Self::HasOwnKubernetes => "Follow the procedure of your distribution. `age -d -i KEY FILE | tar xz` unpacks the etcd snapshot of a backup.".to_owned(),
            Self::PlanChanged => "Nothing was changed. Run the same command again to see the new plan.".to_owned(),
            Self::EndpointIsElsewhere { on: other, first, .. } => format!(
                "Add {}. If that machine is gone for good, give {other} this address too (`ip address add`) until you have replaced it.", offer(on(first))
            ),
            Self::HasQuorum(_) | Self::CertificatesExpired(_) => {
                format!("{} repairs everything else; {} restores a backup.", offer(Remedy::Apply), offer(Remedy::Restore { cluster }))
            }
            Self::NoData(_) => format!("{} restores a backup.", offer(Remedy::Restore { cluster })),
            Self::Diverged { first, other } => format!("Choose the data to keep: add {} or {}.", offer(on(first)), offer(on(other))),
            Self::NotInstalled { machine, is_apply_blocked: true } => format!(
                "Add {}, and install the machine with `nix8s apply` afterwards.", offer(Remedy::LeaveBehind { machine: machine.to_string() })
            ),
            Self::NotInstalled { machine, is_apply_blocked: false } => format!(
                "Install the machine with {}. If its disk is new, run {} first. If the installation creates an empty cluster, this command \
                 replaces that cluster. To restore without the machine, add {}.",
                offer(Remedy::Apply), offer(Remedy::Replace { machine: machine.to_string() }), offer(Remedy::LeaveBehind { machine: machine.to_string() })
            ),
            Self::UnfitBackup { .. } => "`nix8s backup list` shows the other backups.".to_owned(),
            Self::OtherCluster(_) => format!(
                "`nix8s backup list` shows the other backups. If you recreated {cluster} to replace that cluster, add {}.", offer(Remedy::AcceptOtherCluster)
            ),
            Self::AlreadyRestored { on: first, .. } => format!(
                "Run {} to join the control planes. To restore the backup again, and lose all changes since the restore, add {}.",
                offer(Remedy::Apply), offer(on(first))
            ),
            Self::KeysDiffer => "Copy the newest `encryption-provider-config` file to all control planes.".to_owned(),
            Self::WouldStayNewer(name) => format!("Start the machine again; or, if it is gone for good, run {}.", offer(lost(name))),
            Self::MayRollBack(_) => "Wait a few minutes until the machine has rolled back, or reboot it. Then run the same command again.".to_owned(),
            Self::CannotMove { remedy: Some(remedy @ Remedy::SetVersion { .. }), .. } => {
                format!("Until the cluster has moved, {}. Then run the same command again.", offer(remedy.clone()))
            }
            Self::CannotMove { remedy: skip @ (None | Some(Remedy::Skip { .. })), .. } => format!(
                "Every member must have its new address (`ip address add`), and only the network may have changed in the configuration.{}",
                skip.clone().map(|skip| format!(" To move without this worker, {}.", offer(skip))).unwrap_or_default()
            ),
            Self::CannotMove { remedy: Some(remedy), .. } => format!("Run {}, and then the same command again.", offer(remedy.clone())),
            Self::NoEarlierSystem { .. } => "`nix8s plan` shows what is wrong with the configuration.".to_owned(),
            Self::NotReturned(_) => format!("Nothing was changed. Run {} first.", offer(Remedy::Apply)),
            Self::NoCluster => format!("{} installs the cluster.", offer(Remedy::Apply)),
            Self::StillNeeded(_) => format!(
                "{} updates the machines that answer. `nix8s node delete --lost NODE` removes a machine that is gone for good. If an \
                 unfinished rotation blocks the repair, run the same command with {}.", offer(Remedy::Rotate { cluster }), offer(Remedy::Cancel)
            ),
            Self::HalfSwitched => format!("Finish the rotation with {}, or restore a backup.", offer(Remedy::Rotate { cluster })),
            Self::SecretsAreOutdated => "Get the secrets file from the computer that began the delivery, for example with `git pull`.".to_owned(),
        }
    }

    /// One line for each unavailable machine, with the cause.
    pub fn list_causes(&self) -> Vec<String> {
        let (Self::NoControlPlane { causes }
        | Self::MayStillRun { causes, .. }
        | Self::Unavailable { causes }) = self
        else {
            return Vec::new();
        };
        causes.iter().map(|(machine, cause)| format!("{machine}: {cause}")).collect()
    }

    /// Whether a machine has failed, as opposed to a request that would be unsafe.
    pub fn is_machine_failure(&self) -> bool {
        matches!(
            self,
            Self::NoControlPlane { .. }
                | Self::MayStillRun { .. }
                | Self::Unavailable { .. }
                | Self::QuestionFailed { .. }
                | Self::NotInstalled { .. }
                | Self::Unhealthy(_)
                | Self::NoCluster
        )
    }
}
