//! The facts from which a procedure is planned.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use super::refusal::Refusal;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::planner::plan::rule::Rule;
use crate::secret::authority::Trust;
use crate::secret::procedure;
use crate::secret::procedure::BackupSource;
use crate::secret::procedure::Credentials;
use crate::secret::procedure::ProcedureRecord;
use crate::secret::procedure::ProcedureStage;
use crate::state::history::History;
use crate::state::observed::Probe;
use crate::state::observed::is_healthy_voter;
use crate::state::observed::list_voters;
use crate::state::roster::Roster;
use crate::state::roster::Standing;
use crate::tool::etcd_wal::LogEnd;

/// A machine that answers. A fact that the procedure does not need is `None`.
#[derive(Debug, Clone)]
pub struct SurveyedMachine {
    /// The machine, as configured.
    pub machine: Arc<Machine>,
    /// What the machine reports about itself.
    pub probe: Probe,
    /// The end of the machine's etcd log. `None` if the machine has no data that a cluster could continue with.
    pub log_end: Option<LogEnd>,
    /// The CAs that the machine trusts.
    pub trust: Option<Trust>,
    /// The CAs that wait in the machine's staging file.
    pub staged: Option<Trust>,
    /// Whether k3s on this machine has put the undelivered server token into the datastore.
    pub has_replaced_token: bool,
}

impl SurveyedMachine {
    /// A machine of which only the probe is known.
    pub fn new(machine: Arc<Machine>, probe: Probe) -> Self {
        Self { machine, probe, log_end: None, trust: None, staged: None, has_replaced_token: false }
    }

    /// The machine's name.
    pub fn name(&self) -> &MachineName {
        &self.machine.name
    }

    /// Whether the machine may join a restarted etcd by itself, as k3s and k0s keep trying to. Setting it aside afterwards would cost
    /// that etcd its quorum.
    pub(super) fn may_join(&self, cluster: &Cluster) -> bool {
        self.probe.distribution_state && cluster.distribution.row().is_one_program
    }

    /// Whether the machine's own datastore works.
    pub(super) fn is_serving(&self) -> bool {
        let has_vote =
            self.probe.etcd.as_deref().is_some_and(|members| is_healthy_voter(members, self.name()));
        has_vote || (self.probe.sqlite && self.probe.kubelet)
    }
}

/// The state of a cluster's machines, collected before a procedure is planned.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// When the machines were asked.
    pub at: Timestamp,
    /// The control planes that answer, by name.
    pub control_planes: Vec<SurveyedMachine>,
    /// The other machines that were asked and answer, by name.
    pub workers: Vec<SurveyedMachine>,
    /// The machines that do not answer or must not be changed, each with the cause.
    pub unavailable: BTreeMap<MachineName, String>,
    /// The control planes that the user has named with `--lost`.
    pub lost: BTreeSet<MachineName>,
    /// The silent control planes that an earlier procedure has left behind. They may return, and then need a login.
    pub left_behind: BTreeSet<MachineName>,
    /// The configured machines that were removed from the cluster, and take no part.
    pub removed: BTreeSet<MachineName>,
}

impl Survey {
    /// Decides which control planes take part in a restore or a recovery. `lost` has the machines that `--lost` names.
    ///
    /// # Errors
    /// If a machine in `lost` answers with etcd data.
    pub fn select_participants(
        mut self,
        cluster: &Cluster,
        roster: &Roster<'_>,
        lost: &BTreeSet<MachineName>,
    ) -> Result<Self, Refusal> {
        if let Some(member) = self.members().find(|member| lost.contains(member.name())) {
            return Err(Refusal::LostButAnswers(member.name().clone()));
        }
        self.lost.clone_from(lost);
        for machine in cluster.control_planes() {
            let name = machine.name.clone();
            // A lost machine that answers with etcd data has to be stopped like any other member.
            let has_data = self.find_control_plane(&name).is_some_and(|present| present.probe.datastore);
            match roster.find_standing(&name) {
                Some(Standing::Removed) => drop(self.removed.insert(name)),
                Some(Standing::Lost | Standing::LeftBehind) => self.lost.extend((!has_data).then_some(name)),
                // A skipped member would go on with the former etcd.
                Some(Standing::Member | Standing::Leaving) => {
                    self.unavailable.extend(machine.skip.then(|| (name, "`skip` is set".to_owned())));
                }
                Some(Standing::Joining | Standing::Returning | Standing::MissingFromCheckout) | None => {}
            }
        }
        let takes_part = |name: &MachineName| !self.lost.contains(name) && !self.removed.contains(name);
        self.control_planes.retain(|present| takes_part(present.name()));
        self.unavailable.retain(|name, _| takes_part(name));
        Ok(self)
    }

    /// The control plane with this name, if it answers.
    pub fn find_control_plane(&self, name: &MachineName) -> Option<&SurveyedMachine> {
        self.control_planes.iter().find(|present| present.name() == name)
    }

    /// The control planes that answer, except for this machine.
    pub fn other_control_planes<'s>(
        &'s self,
        first: &'s MachineName,
    ) -> impl Iterator<Item = &'s SurveyedMachine> {
        self.control_planes.iter().filter(move |present| present.name() != first)
    }

    /// The control planes that have a datastore.
    pub fn members(&self) -> impl Iterator<Item = &SurveyedMachine> {
        self.control_planes.iter().filter(|present| present.probe.datastore)
    }

    /// The procedure that was begun and not finished.
    pub fn find_unfinished(&self, cluster: &Cluster) -> Option<&ProcedureRecord> {
        procedure::find_unfinished(&cluster.name, self.records())
    }

    /// The latest procedure, if that procedure is a finished restore of the backup with this time.
    pub fn find_finished_restore(&self, cluster: &Cluster, at: Timestamp) -> Option<&ProcedureRecord> {
        let own = self.records().filter(|record| record.cluster == cluster.name);
        own.max_by_key(|record| (record.sequence, record.stage)).filter(|record| {
            record.stage == ProcedureStage::Finished
                && record.backup.as_ref().is_some_and(|backup| backup.at == at)
        })
    }

    /// The unfinished restore or recovery. These two procedures supersede a rotation, which cannot finish in a broken cluster.
    pub(super) fn find_unfinished_restart(&self, cluster: &Cluster) -> Option<&ProcedureRecord> {
        self.find_unfinished(cluster).filter(|record| record.rotates.is_none())
    }

    fn records(&self) -> impl Iterator<Item = &ProcedureRecord> {
        self.control_planes.iter().filter_map(|present| present.probe.procedure.as_deref())
    }

    fn list_unavailable_control_planes(&self, cluster: &Cluster) -> BTreeMap<MachineName, String> {
        let entries =
            cluster.control_planes().filter_map(|machine| self.unavailable.get_key_value(&machine.name));
        entries.map(|(name, cause)| (name.clone(), cause.clone())).collect()
    }

    /// Fails unless every unreachable control plane is declared lost. Such a control plane may still run, and would continue the
    /// old cluster next to the restarted cluster.
    pub(super) fn ensure_unreachable_are_lost(
        &self,
        cluster: &Cluster,
        backup: Option<&BackupSource>,
    ) -> Result<(), Refusal> {
        let causes = self.list_unavailable_control_planes(cluster);
        let Some(first) = self.control_planes.first() else { return Err(Refusal::NoControlPlane { causes }) };
        if Rule::OneCluster.allows(causes.is_empty()) {
            return Ok(());
        }
        let mut record = self.make_restart_record(cluster, first.name(), backup.cloned());
        record.lost.extend(causes.keys().cloned());
        Err(Refusal::MayStillRun { causes, command: record.finishing_command() })
    }

    /// Fails unless every control plane answers, because a rotation restarts all control planes.
    pub(super) fn ensure_control_planes_answer(&self, cluster: &Cluster) -> Result<(), Refusal> {
        let causes = self.list_unavailable_control_planes(cluster);
        if causes.is_empty() { Ok(()) } else { Err(Refusal::Unavailable { causes }) }
    }

    pub(super) fn ensure_etcd_is_healthy(&self) -> Result<(), Refusal> {
        let sees_all_healthy =
            |probe: &Probe| probe.etcd.as_ref().is_some_and(|all| all.iter().all(|member| member.healthy));
        let unhealthy =
            self.members().find(|present| !present.probe.sqlite && !sees_all_healthy(&present.probe));
        unhealthy.map_or(Ok(()), |present| Err(Refusal::Unhealthy(present.name().clone())))
    }

    /// Fails if etcd has only two voters, while a third control plane answers and is expected back.
    ///
    /// # Errors
    /// If there is such a control plane.
    pub fn ensure_no_member_is_returning(&self, roster: &Roster<'_>) -> Result<(), Refusal> {
        let etcd = self.members().find(|it| it.probe.sees_quorum()).and_then(|it| it.probe.etcd.as_deref());
        let Some(members) = etcd.filter(|members| list_voters(members).count() == 2) else { return Ok(()) };
        let is_returning = |name: &&MachineName| match roster.find_standing(name) {
            Some(Standing::Member | Standing::Returning) => !is_healthy_voter(members, name),
            Some(
                Standing::Joining
                | Standing::Leaving
                | Standing::Lost
                | Standing::LeftBehind
                | Standing::Removed
                | Standing::MissingFromCheckout,
            )
            | None => false,
        };
        let returning = self.control_planes.iter().map(SurveyedMachine::name).find(is_returning);
        returning.map_or(Ok(()), |name| Err(Refusal::NotReturned(name.clone())))
    }

    /// The record of an interrupted rotation of these credentials. Fails if another procedure is unfinished.
    pub(super) fn find_rotation(
        &self,
        cluster: &Cluster,
        credentials: Credentials,
    ) -> Result<Option<&ProcedureRecord>, Refusal> {
        match self.find_unfinished(cluster) {
            Some(record) if record.rotates != Some(credentials) => {
                Err(Refusal::Unfinished(Box::new(record.clone())))
            }
            record => Ok(record),
        }
    }

    /// A record that supersedes all other records.
    pub(super) fn make_record(
        &self,
        cluster: &Cluster,
        on: &MachineName,
        rotates: Option<Credentials>,
    ) -> ProcedureRecord {
        // With the current time as a lower bound, the number also outranks the records on lost machines, which cannot be read.
        let sequence = self
            .records()
            .map(|record| record.sequence.saturating_add(1))
            .fold(self.at.as_second(), i64::max);
        ProcedureRecord {
            renumbers: false,
            cluster: cluster.name.clone(),
            sequence,
            stage: ProcedureStage::Begun,
            backup: None,
            rotates,
            on: on.clone(),
            lost: self.lost.clone(),
        }
    }

    /// The record of a restore or a recovery. The record keeps the progress of an interrupted run of the same procedure.
    pub(super) fn make_restart_record(
        &self,
        cluster: &Cluster,
        on: &MachineName,
        backup: Option<BackupSource>,
    ) -> ProcedureRecord {
        let made_at = |backup: &Option<BackupSource>| backup.as_ref().map(|backup| backup.at);
        let has_data = self.find_control_plane(on).is_some_and(|first| first.probe.datastore);
        let continued = self.find_unfinished_restart(cluster).filter(|record| {
            let has_lost_progress = record.stage == ProcedureStage::Committed && !has_data;
            record.on == *on && made_at(&record.backup) == made_at(&backup) && !has_lost_progress
        });
        let new = ProcedureRecord { backup, ..self.make_record(cluster, on, None) };
        match continued {
            Some(record) => ProcedureRecord { sequence: record.sequence, stage: record.stage, ..new },
            None => new,
        }
    }
}

/// Checks that every member with one of these roles is configured, because a procedure reaches only configured machines.
///
/// # Errors
/// If this checkout lacks a member.
pub fn ensure_no_member_is_left_out(
    cluster: &Cluster,
    history: &History,
    roster: &Roster<'_>,
    roles: &[Role],
) -> Result<(), Refusal> {
    let is_left_out = |(name, standing): &(&MachineName, Standing)| match standing {
        Standing::MissingFromCheckout | Standing::Leaving => {
            let joined = history.machines.get(*name).and_then(|known| known.joined.as_ref());
            !cluster.machines.contains_key(*name)
                && roles.contains(&joined.map_or(Role::None, |joined| joined.role))
        }
        Standing::Member
        | Standing::Joining
        | Standing::Returning
        | Standing::Lost
        | Standing::LeftBehind
        | Standing::Removed => false,
    };
    let left_out: Vec<MachineName> =
        roster.list_standings().filter(is_left_out).map(|(name, _)| name.clone()).collect();
    if left_out.is_empty() { Ok(()) } else { Err(Refusal::LeftOut(left_out)) }
}
