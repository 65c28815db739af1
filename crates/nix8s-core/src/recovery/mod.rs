//! Plans the two procedures that restart a cluster on one control plane: a restore, and the recovery of a lost quorum.
//!
//! Both plans begin by writing a record on the control planes, which blocks all other plans. Each plan is made from what the
//! control planes report, so planning again continues an interrupted procedure.

mod recover;
mod restore;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use crate::approval::Risk;
use crate::effect::Effect;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::observed::Os;
use crate::observed::Probe;
use crate::plan::Plan;
use crate::plan::Purpose;
use crate::plan::Step;
use crate::plan::StepId;
use crate::procedure;
use crate::procedure::BackupSource;
use crate::procedure::ProcedureAction;
use crate::procedure::ProcedureRecord;
use crate::procedure::ProcedureStage;
use crate::tool::etcd_wal::LogEnd;
pub use recover::Recovery;
pub use recover::RecoveryRefusal;
pub use recover::plan_recovery;
pub use restore::Restore;
pub use restore::RestoreRequest;
pub use restore::plan_restore;

/// A control plane that answers.
#[derive(Debug, Clone)]
pub struct Present {
    /// The machine, as configured.
    pub machine: Arc<Machine>,
    /// What the machine reports about itself.
    pub probe: Probe,
    /// The end of its etcd log; `None` if the machine has no data that a cluster could continue with, or was not asked.
    pub log_end: Option<LogEnd>,
}

/// The control planes of a cluster. Each control plane either answers, or the user has declared it lost.
#[derive(Debug, Clone)]
pub struct Survey {
    /// When the control planes were asked.
    pub at: Timestamp,
    /// The control planes that answer, by name. There is at least one.
    pub present: Vec<Present>,
    /// The control planes that are switched off for good.
    pub lost: BTreeSet<MachineName>,
}

impl Survey {
    /// The control plane with this name, if it answers.
    pub fn find(&self, name: &MachineName) -> Option<&Present> {
        self.present.iter().find(|present| present.machine.name == *name)
    }

    /// The control planes that answer, except for this machine.
    pub fn others<'s>(&'s self, first: &'s MachineName) -> impl Iterator<Item = &'s Present> {
        self.present.iter().filter(move |present| present.machine.name != *first)
    }

    /// The procedure that was begun and not finished.
    pub fn find_unfinished(&self, cluster: &Cluster) -> Option<&ProcedureRecord> {
        procedure::find_unfinished(&cluster.name, self.records())
    }

    fn records(&self) -> impl Iterator<Item = &ProcedureRecord> {
        self.present.iter().filter_map(|present| present.probe.procedure.as_deref())
    }

    /// The record of the unfinished procedure if this is the same procedure, or else a record that supersedes all others.
    fn make_record(
        &self,
        cluster: &Cluster,
        on: &MachineName,
        backup: Option<BackupSource>,
    ) -> ProcedureRecord {
        let made_at = |backup: &Option<BackupSource>| backup.as_ref().map(|backup| backup.at);
        let has_data = self.find(on).is_some_and(|first| first.probe.datastore);
        let continued = self.find_unfinished(cluster).filter(|record| {
            let has_lost_progress = record.stage == ProcedureStage::Restarted && !has_data;
            record.on == *on && made_at(&record.backup) == made_at(&backup) && !has_lost_progress
        });
        // The time also outranks the records of lost machines, which cannot be read.
        let next = self
            .records()
            .map(|record| record.sequence.saturating_add(1))
            .fold(self.at.as_second(), i64::max);
        let (sequence, stage) =
            continued.map_or((next, ProcedureStage::Begun), |record| (record.sequence, record.stage));
        ProcedureRecord {
            cluster: cluster.name.clone(),
            sequence,
            stage,
            backup,
            on: on.clone(),
            lost: self.lost.clone(),
        }
    }
}

/// Whether two plans make the same changes, apart from the records. The user's approval holds only for such a plan.
pub fn have_same_changes(approved: &Plan, current: &Plan) -> bool {
    let is_change =
        |effect: &&Effect| !matches!(effect, Effect::Procedure { action: ProcedureAction::Record(_), .. });
    let [approved, current] =
        [approved, current].map(|plan| plan.steps.iter().map(|step| &step.effect).filter(is_change));
    approved.eq(current)
}

/// Builds a plan from groups of steps. A group starts when all steps of the previous group have succeeded.
struct Sequence<'s> {
    survey: &'s Survey,
    record: &'s ProcedureRecord,
    steps: Vec<Step>,
    previous_group: Vec<StepId>,
}

impl<'s> Sequence<'s> {
    fn new(survey: &'s Survey, record: &'s ProcedureRecord) -> Self {
        Self { survey, record, steps: Vec::new(), previous_group: Vec::new() }
    }

    fn add_group(&mut self, mut group: Vec<Step>) {
        if group.is_empty() {
            return;
        }
        for step in &mut group {
            step.after.extend(self.previous_group.iter().cloned());
        }
        self.previous_group = group.iter().map(|step| step.id.clone()).collect();
        self.steps.extend(group);
    }

    fn add_action<'m>(&mut self, action: &ProcedureAction, on: impl IntoIterator<Item = &'m Present>) {
        let by = if self.record.backup.is_some() { "restore" } else { "recover" };
        let (purpose, risk) = explain_action(action);
        let make_step = |present: &Present| {
            let effect = Effect::Procedure { machine: present.machine.name.clone(), action: action.clone() };
            Step { id: effect.id(), effect, purpose: purpose.clone(), by, risk, after: Vec::new() }
        };
        self.add_group(on.into_iter().map(make_step).collect());
    }

    /// Writes the record on every installed control plane.
    fn add_record(&mut self, stage: ProcedureStage) {
        let record = self.record.at_stage(stage);
        let needs_record = |present: &&Present| {
            matches!(present.probe.os, Os::NixOs { .. })
                && present.probe.procedure.as_deref() != Some(&record)
        };
        let machines: Vec<&Present> = self.survey.present.iter().filter(needs_record).collect();
        self.add_action(&ProcedureAction::Record(Box::new(record)), machines);
    }

    fn add_set_aside<'m>(&mut self, machines: impl IntoIterator<Item = &'m Present>) {
        let has_state = |present: &&Present| present.probe.datastore || present.probe.distribution_state;
        self.add_action(&ProcedureAction::SetAside, machines.into_iter().filter(has_state));
    }

    /// Deletes the Nodes of the other control planes, and of `more` machines. The restarted control plane has deleted the Nodes
    /// with the control plane label, but k0s sets that label up to a minute after a machine has joined.
    fn add_node_deletion(&mut self, cluster: &Cluster, first: &Present, more: BTreeSet<MachineName>) {
        let others =
            cluster.control_planes().map(|machine| &machine.name).filter(|name| **name != first.machine.name);
        let nodes: BTreeSet<MachineName> = others.cloned().chain(more).collect();
        if !nodes.is_empty() {
            self.add_action(&ProcedureAction::DeleteNodes(nodes), [first]);
        }
    }

    fn into_plan(self) -> Plan {
        Plan {
            cluster: self.record.cluster.clone(),
            at: self.survey.at,
            steps: self.steps,
            waits: Vec::new(),
        }
    }
}

fn explain_action(action: &ProcedureAction) -> (Purpose, Risk) {
    match action {
        ProcedureAction::Record(_) => (Purpose::ProgressIsShared, Risk::None),
        ProcedureAction::StopEtcd => (Purpose::OnlyOneClusterRuns, Risk::Interrupts),
        ProcedureAction::SetAside => (Purpose::JoinsRestartedCluster, Risk::Removes),
        ProcedureAction::RestoreBackup => (Purpose::ClusterRestartsHere, Risk::Removes),
        ProcedureAction::ResetEtcd => (Purpose::ClusterRestartsHere, Risk::Interrupts),
        ProcedureAction::AwaitAddress => (Purpose::BackupHasFormerAddress, Risk::None),
        ProcedureAction::DeleteNodes(_) => (Purpose::NodesRegisterAgain, Risk::Removes),
    }
}
