//! The answers from which health is derived, and the conclusions that several rules share.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;

use super::EtcdHealth;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Sudo;
use crate::state::history::History;
use crate::state::observed::SshReachability;
use crate::state::roster::Roster;
use crate::state::roster::Standing;
use crate::state::vitals::ApiVitals;
use crate::state::vitals::BackupAttempt;
use crate::state::vitals::NodeVitals;
use crate::state::vitals::Vitals;

/// How long a machine may be down for a rollout, a reboot or the start of the cluster. Servers need minutes for each boot.
const MAINTENANCE_GRACE: SignedDuration = SignedDuration::from_mins(15);

/// How long a new node may take to become Ready.
const JOIN_GRACE: SignedDuration = SignedDuration::from_mins(2);

/// The answers of the members of a cluster, and of its API server.
#[derive(Debug, Clone)]
pub struct Checkup {
    /// When the questions were asked.
    pub at: Timestamp,
    /// The answer of each member.
    pub machines: BTreeMap<MachineName, Answer>,
    /// The answer of any API server.
    pub api: Result<ApiVitals, ApiFailure>,
    /// The server in the kubeconfig, if that server has not answered.
    pub silent_server: Option<String>,
    /// When this computer last made a complete backup.
    pub newest_backup: Option<Timestamp>,
    /// This computer's latest attempt to make a backup.
    pub backup_attempt: Option<BackupAttempt>,
}

/// How a machine has answered the request for its vital signs.
#[derive(Debug, Clone)]
pub enum Answer {
    /// The machine has reported.
    Reported(Box<Vitals>),
    /// The connection has failed, or the answer is unusable.
    Failed {
        /// How far the connection got.
        reach: SshReachability,
        /// The error, if `reach` does not explain it.
        why: Option<String>,
    },
    /// There was no answer within this time, and no error either.
    Late(Duration),
    /// nix8s leaves the machine alone, or does not know its address.
    NotAsked,
}

/// Why no API server has answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiFailure {
    /// This computer has no kubeconfig, or the server refuses it.
    Kubeconfig(String),
    /// The request has failed for another reason.
    Request(String),
}

/// Lists the machines whose health counts: those that have joined, and have not left. `api` adds the machines
/// that another computer has joined.
pub fn list_members<'a>(
    cluster: &'a Cluster,
    history: &'a History,
    api: Option<&ApiVitals>,
) -> BTreeSet<&'a MachineName> {
    let is_member = |(name, standing): &(&MachineName, Standing)| match standing {
        Standing::Member => true,
        Standing::Leaving | Standing::MissingFromCheckout | Standing::Lost => {
            history.machines.get(*name).is_some_and(|it| it.joined.is_some())
        }
        Standing::Joining | Standing::Returning => api.is_some_and(|api| api.nodes.contains_key(*name)),
        Standing::LeftBehind | Standing::Removed => false,
    };
    Roster::from_history(cluster, history).list_standings().filter(is_member).map(|(name, _)| name).collect()
}

/// A checkup with its context.
pub(super) struct Examination<'a> {
    pub cluster: &'a Cluster,
    pub history: &'a History,
    pub checkup: &'a Checkup,
    pub roster: Roster<'a>,
    /// Whether any API server works, whether or not this computer reaches it.
    pub is_api_working: bool,
    pub etcd: Option<EtcdHealth>,
}

impl<'a> Examination<'a> {
    pub fn new(cluster: &'a Cluster, history: &'a History, checkup: &'a Checkup) -> Self {
        let mut exam = Self {
            cluster,
            history,
            checkup,
            roster: Roster::from_history(cluster, history),
            is_api_working: false,
            etcd: None,
        };
        exam.is_api_working =
            checkup.api.is_ok() || exam.list_vitals().any(|(_, vitals)| vitals.is_api_ready == Some(true));
        let members: Vec<_> = exam.list_vitals().filter_map(|(_, vitals)| vitals.etcd).collect();
        let healthy = members.iter().filter(|member| member.is_healthy).count();
        let voters = members.iter().filter_map(|member| member.voters).max();
        exam.etcd = (!members.is_empty()).then(|| EtcdHealth {
            voters: voters.unwrap_or_else(|| exam.list_control_planes().count()),
            healthy,
            unknown: exam
                .list_control_planes()
                .filter(|name| {
                    exam.find_vitals(name).is_none() && exam.find_node(name).is_some_and(NodeVitals::is_ready)
                })
                .count(),
            has_quorum: healthy > 0 || exam.is_api_working,
        });
        exam
    }

    pub fn find_standing(&self, name: &MachineName) -> Option<Standing> {
        self.roster.find_standing(name)
    }

    pub fn api(&self) -> Option<&'a ApiVitals> {
        self.checkup.api.as_ref().ok()
    }

    pub fn find_node(&self, name: &MachineName) -> Option<&'a NodeVitals> {
        self.api()?.nodes.get(name)
    }

    /// The vital signs of a machine that runs its installed system.
    pub fn find_vitals(&self, name: &MachineName) -> Option<&'a Vitals> {
        let Answer::Reported(vitals) = self.checkup.machines.get(name)? else { return None };
        let mark = vitals.mark.as_ref()?;
        (mark.machine == name.as_str() && mark.cluster == self.cluster.name.as_str()).then_some(vitals)
    }

    pub fn list_vitals(&self) -> impl Iterator<Item = (&'a MachineName, &'a Vitals)> {
        self.checkup.machines.keys().filter_map(|name| Some((name, self.find_vitals(name)?)))
    }

    /// The role in which a machine is a member now, which the configuration may be about to change.
    pub fn find_role(&self, name: &MachineName) -> Role {
        let joined = self.history.machines.get(name).and_then(|known| known.joined.as_ref());
        joined
            .map(|joined| joined.role)
            .or_else(|| Some(self.cluster.machines.get(name)?.role))
            .unwrap_or(Role::Worker)
    }

    pub fn list_control_planes(&self) -> impl Iterator<Item = &'a MachineName> {
        self.checkup.machines.keys().filter(|name| self.find_role(name) == Role::ControlPlane)
    }

    /// Whether an etcd with several members has lost its quorum. A single member is a problem of its machine.
    pub fn has_lost_quorum(&self) -> bool {
        self.etcd.is_some_and(|etcd| !etcd.has_quorum && etcd.voters > 1)
    }

    pub fn is_younger_than(&self, time: Option<Timestamp>, age: SignedDuration) -> bool {
        time.is_some_and(|time| self.checkup.at.duration_since(time).abs() < age)
    }

    pub fn has_just_started(&self) -> bool {
        self.is_younger_than(self.history.started_at, MAINTENANCE_GRACE)
    }

    /// Why a machine is expected to be down, if it is.
    pub fn find_maintenance(&self, name: &MachineName) -> Option<String> {
        if self.cluster.machines.get(name).is_some_and(|machine| machine.skip) {
            return Some("The machine has `skip: true`, so nix8s leaves it alone.".to_owned());
        }
        if self.find_node(name).is_some_and(|node| node.is_paused) {
            return Some(format!(
                "The machine is paused for maintenance, until `nix8s node drain {name} --cancel`."
            ));
        }
        // The cluster misses a lost machine as long as it lists the machine.
        let known =
            self.history.machines.get(name).filter(|_| self.find_standing(name) != Some(Standing::Lost))?;
        let changed = known.cordoned_at.max(known.trial_boot.as_ref().map(|(_, at)| *at));
        let is_starting = self.is_younger_than(known.joined.as_ref().map(|joined| joined.at), JOIN_GRACE)
            && known.not_ready_since.is_some()
            && known.silent_since.is_none()
            && self.find_vitals(name).is_some();
        let text = if known.is_leaving() {
            "The machine is being removed."
        } else if self.is_younger_than(changed, MAINTENANCE_GRACE) {
            "nix8s has begun to change the machine, so this is expected. If nix8s has stopped, `nix8s apply` continues."
        } else if is_starting || known.is_powered_off && self.has_just_started() {
            "The machine is starting, so this is expected."
        } else {
            return None;
        };
        Some(text.to_owned())
    }

    /// The suggestion to run a command as root on a machine.
    pub fn suggest_command(&self, name: &MachineName, command: &str) -> String {
        let is_root = self.cluster.machines.get(name).is_none_or(|machine| machine.ssh.sudo == Sudo::None);
        format!("`nix8s ssh {name} -- {}{command}`", if is_root { "" } else { "sudo " })
    }
}
