//! Plans the recovery of a lost etcd quorum from the data of one member.

use std::collections::BTreeSet;

use super::Present;
use super::Sequence;
use super::Survey;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::observed::voters;
use crate::plan::Plan;
use crate::procedure::ProcedureAction;
use crate::procedure::ProcedureRecord;
use crate::procedure::ProcedureStage;

/// A planned recovery.
#[derive(Debug, Clone)]
pub struct Recovery {
    /// The procedure, at the stage from which the plan starts.
    pub record: ProcedureRecord,
    /// Whether the plan only cancels an unfinished procedure, because the original cluster has a quorum.
    pub cancels: bool,
    /// The steps.
    pub plan: Plan,
}

/// Why a cluster is not recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveryRefusal {
    /// This control plane reports a quorum.
    HasQuorum(MachineName),
    /// The certificates of this control plane have expired, which may hide a quorum.
    CertificatesExpired(MachineName),
    /// This control plane was chosen, but has no data.
    NoData(MachineName),
    /// A restore has restarted the cluster, and still has to deliver keys and tokens.
    RestoreIsUnfinished(Box<ProcedureRecord>),
    /// An interrupted procedure has left two sets of data, and the user has to choose.
    Diverged {
        /// The control plane on which the procedure was begun.
        first: MachineName,
        /// A control plane with newer data, or with a quorum of its own.
        other: MachineName,
    },
}

/// Plans a recovery. `chosen` is the control plane whose data the user wants, and must be among those that answer.
///
/// # Errors
/// If a recovery is unnecessary or impossible, or would discard data that the user has not given up.
pub fn plan_recovery(
    cluster: &Cluster,
    survey: &Survey,
    chosen: Option<&MachineName>,
) -> Result<Recovery, RecoveryRefusal> {
    let unfinished = survey.find_unfinished(cluster);
    let begun_on = unfinished.and_then(|record| survey.find(&record.on));
    match unfinished {
        None => ensure_quorum_is_lost(cluster, survey)?,
        Some(record) if begun_on.is_some_and(has_quorum_with_others) => {
            let mut sequence = Sequence::new(survey, record);
            sequence.add_record(ProcedureStage::Finished);
            return Ok(Recovery { record: record.clone(), cancels: true, plan: sequence.into_plan() });
        }
        Some(record)
            if record.backup.is_some() && record.stage == ProcedureStage::Restarted && chosen.is_none() =>
        {
            return Err(RecoveryRefusal::RestoreIsUnfinished(Box::new(record.clone())));
        }
        Some(_) => {}
    }
    // Of several members with the same data, the first member is used.
    let newest = survey.present.iter().rev().max_by_key(|present| present.log_end);
    let continued = begun_on.filter(|present| present.log_end.is_some());
    let first = chosen.and_then(|name| survey.find(name)).or(continued).or(newest);
    let first = first.expect("a survey has a control plane that answers");
    let name = &first.machine.name;
    if first.log_end.is_none() {
        return Err(RecoveryRefusal::NoData(name.clone()));
    }
    let is_rival = |other: &&Present| other.probe.sees_quorum() || other.log_end > first.log_end;
    if let Some(other) = survey.others(name).find(is_rival).filter(|_| chosen.is_none()) {
        return Err(RecoveryRefusal::Diverged { first: name.clone(), other: other.machine.name.clone() });
    }

    let record = survey.make_record(cluster, name, None);
    let mut sequence = Sequence::new(survey, &record);
    sequence.add_record(record.stage);
    if record.stage == ProcedureStage::Begun || !first.probe.sees_quorum() {
        // The others keep their data until this member has started, because its data may be damaged.
        sequence.add_action(
            &ProcedureAction::StopEtcd,
            survey.others(name).filter(|other| other.log_end.is_some()),
        );
        sequence.add_action(&ProcedureAction::ResetEtcd, [first]);
    }
    if record.stage == ProcedureStage::Begun {
        sequence.add_record(ProcedureStage::Restarted);
    }
    sequence.add_set_aside(survey.others(name));
    sequence.add_node_deletion(cluster, first, BTreeSet::new());
    sequence.add_record(ProcedureStage::Finished);
    let plan = sequence.into_plan();
    Ok(Recovery { record, cancels: false, plan })
}

/// A restarted cluster has a single member until the procedure has finished, so this is the original cluster.
fn has_quorum_with_others(present: &Present) -> bool {
    present.probe.sees_quorum() && voters(present.probe.etcd.as_deref().unwrap_or_default()).count() > 1
}

fn ensure_quorum_is_lost(cluster: &Cluster, survey: &Survey) -> Result<(), RecoveryRefusal> {
    if let Some(present) = survey.present.iter().find(|present| present.probe.sees_quorum()) {
        return Err(RecoveryRefusal::HasQuorum(present.machine.name.clone()));
    }
    let holders = survey.present.iter().filter(|present| present.probe.datastore).count();
    let has_expired = |present: &&Present| present.probe.certificates_end.is_some_and(|end| end <= survey.at);
    match survey.present.iter().find(has_expired) {
        Some(present) if holders > cluster.control_planes().count() / 2 => {
            Err(RecoveryRefusal::CertificatesExpired(present.machine.name.clone()))
        }
        Some(_) | None => Ok(()),
    }
}
