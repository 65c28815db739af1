//! Plans the recovery of a lost etcd quorum from the data of one member.

use std::collections::BTreeSet;

use super::refusal::Refusal;
use super::sequence::ProcedurePlan;
use super::sequence::Sequence;
use super::survey::Survey;
use super::survey::SurveyedMachine;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::secret::procedure::ProcedureAction;
use crate::secret::procedure::ProcedureStage;
use crate::state::observed::list_voters;

/// Plans a recovery. `chosen` is the control plane whose data the user wants, and must be among those that answer.
///
/// # Errors
/// If a recovery is unnecessary or impossible, or would discard data that the user has not given up.
pub fn plan_recovery(
    cluster: &Cluster,
    survey: &Survey,
    chosen: Option<&MachineName>,
) -> Result<ProcedurePlan, Refusal> {
    survey.ensure_unreachable_are_lost(cluster, None)?;
    let unfinished = survey.find_unfinished_restart(cluster);
    let begun_on = unfinished.and_then(|record| survey.find_control_plane(&record.on));
    match unfinished {
        None => ensure_quorum_is_lost(cluster, survey)?,
        Some(record) if begun_on.is_some_and(has_quorum_with_others) => {
            let mut sequence = Sequence::new(cluster, survey, "recover", Some(record.clone()));
            sequence.add_end();
            return Ok(sequence.into_plan());
        }
        Some(record)
            if record.backup.is_some() && record.stage == ProcedureStage::Committed && chosen.is_none() =>
        {
            return Err(Refusal::Unfinished(Box::new(record.clone())));
        }
        Some(_) => {}
    }
    // Of several members with the same data, the first member is used.
    let newest = survey.control_planes.iter().rev().max_by_key(|present| present.log_end);
    let continued = begun_on.filter(|present| present.log_end.is_some());
    let first = chosen.and_then(|name| survey.find_control_plane(name)).or(continued).or(newest);
    let first = first.expect("a survey has a control plane that answers");
    let name = &first.machine.name;
    if first.log_end.is_none() {
        return Err(Refusal::NoData(name.clone()));
    }
    let is_rival = |other: &&SurveyedMachine| other.probe.sees_quorum() || other.log_end > first.log_end;
    if let Some(other) = survey.other_control_planes(name).find(is_rival).filter(|_| chosen.is_none()) {
        return Err(Refusal::Diverged { first: name.clone(), other: other.machine.name.clone() });
    }

    let record = survey.make_restart_record(cluster, name, None);
    let mut sequence = Sequence::new(cluster, survey, "recover", Some(record));
    sequence.add_beginning();
    if !sequence.is_committed() || !first.probe.sees_quorum() {
        // The other members keep their data until the chosen member has started, because the chosen member's data may be damaged.
        sequence.add_action(
            &ProcedureAction::StopEtcd,
            survey
                .other_control_planes(name)
                .filter(|other| other.log_end.is_some() || other.may_join(cluster)),
        );
        sequence.add_action(&ProcedureAction::ResetEtcd, [first]);
    }
    sequence.add_checkpoint();
    sequence.add_set_aside(survey.other_control_planes(name));
    sequence.add_node_deletion(first, BTreeSet::new());
    sequence.add_end();
    Ok(sequence.into_plan())
}

/// Whether the machine has quorum in an etcd with several voters. That must be the original cluster, because a restarted cluster
/// has a single member until the procedure has finished.
fn has_quorum_with_others(present: &SurveyedMachine) -> bool {
    present.probe.sees_quorum() && list_voters(present.probe.etcd.as_deref().unwrap_or_default()).count() > 1
}

fn ensure_quorum_is_lost(cluster: &Cluster, survey: &Survey) -> Result<(), Refusal> {
    if let Some(present) = survey.control_planes.iter().find(|present| present.probe.sees_quorum()) {
        return Err(Refusal::HasQuorum(present.machine.name.clone()));
    }
    let holders = survey.control_planes.iter().filter(|present| present.probe.datastore).count();
    let has_expired =
        |present: &&SurveyedMachine| present.probe.certificates_end.is_some_and(|end| end <= survey.at);
    match survey.control_planes.iter().find(has_expired) {
        Some(present) if holders > cluster.control_planes().count() / 2 => {
            Err(Refusal::CertificatesExpired(present.machine.name.clone()))
        }
        Some(_) | None => Ok(()),
    }
}
