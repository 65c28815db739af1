//! Plans the rotation of a cluster's certificate authorities (CAs), and the cancellation of any rotation.

use super::refusal::Refusal;
use super::sequence::ProcedurePlan;
use super::sequence::Sequence;
use super::survey::Survey;
use super::survey::SurveyedMachine;
use crate::model::Cluster;
use crate::model::Distribution;
use crate::planner::plan::rule::Rule;
use crate::secret::authority;
use crate::secret::authority::Goal;
use crate::secret::authority::Rotation;
use crate::secret::authority::TrustByMachine;
use crate::secret::procedure::Credentials;
use crate::secret::procedure::ProcedureAction as Action;
use crate::secret::procedure::ProcedureRecord;
use crate::secret::procedure::ProcedureStage;

const PLANNER_NAME: &str = "certs rotate";

/// Plans a CA rotation from a survey of the cluster's members. The plan is empty if every machine has reached the goal.
///
/// # Errors
/// If the control planes cannot be restarted safely, or a machine would be locked out.
pub fn plan_rotation(cluster: &Cluster, survey: &Survey, goal: Goal) -> Result<ProcedurePlan, Refusal> {
    if let Some(record) = survey
        .find_unfinished(cluster)
        .filter(|record| !matches!(record.rotates, Some(Credentials::Authorities(_))))
    {
        return Err(Refusal::Unfinished(Box::new(record.clone())));
    }
    if cluster.distribution == Distribution::K0s {
        return plan_k0s_rotation(cluster, survey, goal);
    }
    let Rotation { changes, follow } = find_remaining_work(survey, goal)?;
    let continued = survey.find_rotation(cluster, Credentials::Authorities(goal))?;
    survey.ensure_control_planes_answer(cluster)?;
    let members = list_members(survey)?;
    // An interrupted renewal may have stopped Kubernetes after the machine has taken the new CAs.
    let follows = |present: &&SurveyedMachine| {
        follow.contains(present.name()) || (continued.is_some() && !present.probe.kubelet)
    };
    let (behind, ahead): (Vec<&SurveyedMachine>, Vec<&SurveyedMachine>) =
        members.iter().copied().partition(follows);
    let workers: Vec<&SurveyedMachine> = survey.workers.iter().filter(follows).collect();
    let postponed = survey.unavailable.clone();
    let is_kubeadm = cluster.distribution == Distribution::Kubeadm;
    if continued.is_none() && behind.is_empty() && workers.is_empty() {
        let mut sequence = Sequence::new(cluster, survey, PLANNER_NAME, None);
        sequence.add_action(&Action::PublishAuthorities, is_kubeadm.then_some(members[0]));
        return Ok(ProcedurePlan { postponed, ..sequence.into_plan() });
    }

    // CAs that exist already are reused, because a machine may have taken them.
    let has_staged = |present: &&&SurveyedMachine| {
        present.staged.as_ref().is_some_and(|staged| staged.former == (goal == Goal::New))
    };
    let source = *ahead.first().or_else(|| members.iter().find(has_staged)).unwrap_or(&members[0]);
    let mut sequence = begin_rotation(cluster, survey, continued, source, goal);
    if !sequence.is_committed() {
        // kubeadm can replace expired CAs, with which etcd has no quorum. k3s needs its datastore for that.
        if !is_kubeadm || members.iter().any(|member| member.probe.sees_quorum()) {
            survey.ensure_etcd_is_healthy()?;
        }
        if !is_kubeadm && changes {
            sequence.add_action(&Action::StageAuthorities(goal), [source]);
        } else if is_kubeadm && !behind.is_empty() {
            sequence.add_action(&Action::StageAuthorities(goal), (!has_staged(&&source)).then_some(source));
            let others = behind.iter().copied().filter(|other| other.name() != source.name());
            sequence.add_action(&Action::CopyAuthorities(source.name().clone()), others);
        }
        sequence.add_checkpoint();
    }
    // The health checks need a kubeconfig, and the saved kubeconfig may depend on the CA that is removed next.
    sequence.add_action(
        &Action::FetchKubeconfig,
        [*members.iter().find(|member| member.is_serving()).unwrap_or(&source)],
    );
    if is_kubeadm && (continued.is_some() || !behind.is_empty()) {
        sequence.add_in_turn(&Action::RenewKubelet, ahead.iter().copied());
    }
    let leader = *ahead.first().or(behind.first()).unwrap_or(&source);
    let unchecked = if continued.is_some() { ahead.as_slice() } else { &[] };
    add_renewals(&mut sequence, leader, unchecked, [&behind, &workers]);
    if is_kubeadm {
        sequence.add_action(&Action::PublishAuthorities, [leader]);
        sequence.add_action(&Action::DeleteStagedAuthorities, ahead);
    }
    sequence.add_end();
    Ok(ProcedurePlan { postponed, ..sequence.into_plan() })
}

/// Plans a CA rotation for k0s, which trusts only one CA at a time, so all control planes switch together. The new CAs stay staged
/// until every machine uses them.
fn plan_k0s_rotation(cluster: &Cluster, survey: &Survey, goal: Goal) -> Result<ProcedurePlan, Refusal> {
    let continued = survey.find_rotation(cluster, Credentials::Authorities(Goal::New))?;
    // After the checkpoint the cluster may be stopped, and a quorum of the control planes is enough to start it.
    let is_committed = continued.is_some_and(|record| record.stage == ProcedureStage::Committed);
    if !is_committed || survey.members().count() * 2 <= cluster.control_planes().count() {
        survey.ensure_control_planes_answer(cluster)?;
    }
    let members = list_members(survey)?;
    let source = *members.iter().find(|member| member.staged.is_some()).unwrap_or(&members[0]);
    if continued.is_none() && source.staged.is_none() && goal == Goal::NewAlone {
        return Ok(Sequence::new(cluster, survey, PLANNER_NAME, None).into_plan());
    }
    let mut sequence = begin_rotation(cluster, survey, continued, source, Goal::New);
    let target = source.staged.as_ref().or(source.trust.as_ref().filter(|_| sequence.is_committed()));
    let is_behind = |present: &&SurveyedMachine| target.is_none() || present.trust.as_ref() != target;
    if !sequence.is_committed() {
        if Rule::TrustIsKept.forbids(members.iter().all(is_behind) && !survey.unavailable.is_empty()) {
            return Err(Refusal::Unavailable { causes: survey.unavailable.clone() });
        }
        sequence.add_action(&Action::StageAuthorities(Goal::New), target.is_none().then_some(source));
        let others = members.iter().copied().filter(|other| other.name() != source.name());
        sequence.add_action(&Action::CopyAuthorities(source.name().clone()), others);
        sequence.add_checkpoint();
    }
    // etcd members with different CAs do not talk to each other, so no member starts before all members have the new CAs.
    sequence.add_action(&Action::TakeAuthorities, members.iter().copied().filter(is_behind));
    sequence.add_action(&Action::StartK0s, members.iter().copied());
    sequence.add_action(&Action::FetchKubeconfig, [source]);
    let workers: Vec<&SurveyedMachine> = survey.workers.iter().filter(is_behind).collect();
    for group in workers.chunks(sequence.workers_at_once()) {
        sequence.add_action(&Action::RenewCertificates(source.name().clone()), group.iter().copied());
    }
    sequence.add_action(&Action::PublishAuthorities, [source]);
    if Rule::TrustIsKept.allows(survey.unavailable.is_empty()) {
        sequence.add_action(&Action::DeleteStagedAuthorities, members);
    }
    sequence.add_end();
    Ok(ProcedurePlan { postponed: survey.unavailable.clone(), ..sequence.into_plan() })
}

/// Plans to end the record of an unfinished rotation, so that `apply` can repair the cluster. The plan undoes nothing, and the
/// rotation continues when the user requests it again.
///
/// # Errors
/// If another procedure is unfinished, or the cluster cannot work in its present state.
pub fn plan_cancellation(
    cluster: &Cluster,
    survey: &Survey,
    credentials: Credentials,
) -> Result<ProcedurePlan, Refusal> {
    if survey.control_planes.is_empty() {
        return Err(Refusal::NoControlPlane { causes: survey.unavailable.clone() });
    }
    let record = survey.find_rotation(cluster, credentials)?.cloned();
    let is_committed = record.as_ref().is_some_and(|record| record.stage == ProcedureStage::Committed);
    if is_committed
        && cluster.distribution == Distribution::K0s
        && !survey.members().any(|member| member.probe.sees_quorum())
    {
        return Err(Refusal::HalfSwitched);
    }
    let mut sequence = Sequence::new(cluster, survey, "cancel", record);
    sequence.add_end();
    Ok(sequence.into_plan())
}

fn find_remaining_work(survey: &Survey, goal: Goal) -> Result<Rotation, Refusal> {
    let entry = |present: &SurveyedMachine| (present.name().clone(), present.trust.clone());
    let unknown = survey
        .unavailable
        .keys()
        .filter(|_| Rule::TrustIsKept.forbids(true))
        .map(|name| (name.clone(), None));
    let others: TrustByMachine = survey.workers.iter().map(entry).chain(unknown).collect();
    authority::plan_authority_rotation(goal, &survey.members().map(entry).collect(), &others)
        .map_err(Refusal::StillNeeded)
}

/// The control planes with a datastore, of which there is at least one. Members that are down come first, because no healthy member
/// restarts while another member is down.
fn list_members(survey: &Survey) -> Result<Vec<&SurveyedMachine>, Refusal> {
    let mut members: Vec<&SurveyedMachine> = survey.members().collect();
    members.sort_by_key(|member| member.is_serving());
    if members.is_empty() { Err(Refusal::NoCluster) } else { Ok(members) }
}

fn begin_rotation<'s>(
    cluster: &'s Cluster,
    survey: &'s Survey,
    continued: Option<&ProcedureRecord>,
    source: &SurveyedMachine,
    goal: Goal,
) -> Sequence<'s> {
    let new = || survey.make_record(cluster, source.name(), Some(Credentials::Authorities(goal)));
    let mut sequence =
        Sequence::new(cluster, survey, PLANNER_NAME, Some(continued.cloned().unwrap_or_else(new)));
    sequence.add_beginning();
    sequence
}

/// Renews the control planes and then the workers, which get the CAs from a control plane. `unchecked` has the control planes that an
/// interrupted run has renewed, and whose health check may be what stopped that run.
fn add_renewals(
    sequence: &mut Sequence<'_>,
    leader: &SurveyedMachine,
    unchecked: &[&SurveyedMachine],
    [behind, workers]: [&[&SurveyedMachine]; 2],
) {
    let renew = Action::RenewCertificates(leader.name().clone());
    // Members that are down may have no quorum until several of them are renewed.
    let (serving, down): (Vec<&SurveyedMachine>, Vec<&SurveyedMachine>) =
        behind.iter().copied().partition(|member| member.is_serving());
    sequence.add_in_turn(&renew, down.iter().copied());
    add_health_checks(sequence, &[unchecked, &down].concat());
    for group in serving.chunks(1).chain(workers.chunks(sequence.workers_at_once())) {
        sequence.add_action(&renew, group.iter().copied());
        add_health_checks(sequence, group);
    }
}

fn add_health_checks(sequence: &mut Sequence<'_>, group: &[&SurveyedMachine]) {
    let checks = group.iter().filter_map(|present| {
        Some(sequence.make_step(&Action::CheckHealth(present.probe.running.as_ref()?.path.clone()), present))
    });
    sequence.add_group(checks.collect());
}
