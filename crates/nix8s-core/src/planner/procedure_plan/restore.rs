//! Plans the restore of a backup on one control plane.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::refusal::Refusal;
use super::sequence::ProcedurePlan;
use super::sequence::Sequence;
use super::survey::Survey;
use super::survey::SurveyedMachine;
use super::way_back::DowngradeSteps;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Transition;
use crate::planner::plan::rule::Rule;
use crate::secret::backup;
use crate::secret::backup::Manifest;
use crate::secret::procedure::BackupSource;
use crate::secret::procedure::ProcedureAction;
use crate::secret::procedure::ProcedureRecord;
use crate::secret::procedure::ProcedureStage;
use crate::state::history::History;
use crate::state::observed::Os;

/// What the user wants to restore.
#[derive(Debug, Clone)]
pub struct RestoreRequest<'r> {
    /// The value for `--from` that finds the backup on any computer.
    pub name: &'r str,
    /// The manifest in the backup.
    pub manifest: &'r Manifest,
    /// Whether the backup belongs to another cluster with the same name, and the user has not accepted that.
    pub is_of_another_cluster: bool,
    /// Whether the backup has keys for encrypted objects.
    pub has_keys: bool,
    /// The k3s server token in the backup.
    pub token: BackupToken,
    /// The control plane that the user has chosen.
    pub chosen: Option<&'r MachineName>,
    /// Whether the machines move to their configured addresses.
    pub renumbers: bool,
    /// The steps that give the machines their configured systems, if they move or if [`returns_to_earlier_release`].
    pub way_back: DowngradeSteps,
}

/// How the k3s server token in a backup relates to the token in the project's secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupToken {
    /// The tokens are the same, or the distribution has no token.
    Current,
    /// The token was rotated after the backup.
    Former,
    /// The token was rotated after the backup, and an interrupted restore has already replaced it in the datastore.
    Replaced,
}

/// Whether a control plane runs a later minor release than the configured release.
pub fn returns_to_earlier_release(cluster: &Cluster, survey: &Survey) -> bool {
    let mut versions =
        survey.control_planes.iter().filter_map(|present| present.probe.running.as_ref()?.version.as_ref());
    versions.any(|version| version.minor > cluster.version.minor)
}

/// Plans a restore, up to a working cluster on one control plane; [`plan_restore_end`] plans the rest. If an interrupted restore
/// has restarted the cluster from the same backup, the writes since then are kept.
///
/// # Errors
/// If the backup does not fit the cluster, or a control plane is not ready for the restore.
pub fn plan_restore(
    cluster: &Cluster,
    survey: &Survey,
    history: &History,
    request: RestoreRequest<'_>,
) -> Result<ProcedurePlan, Refusal> {
    let backup = BackupSource { name: request.name.to_owned(), at: request.manifest.at };
    survey.ensure_unreachable_are_lost(cluster, Some(&backup))?;
    let begun_on = survey.find_unfinished_restart(cluster).map(|record| &record.on);
    let preferred = [request.chosen, begun_on, Some(&cluster.ha.first_server)].into_iter().flatten();
    let first =
        preferred.filter_map(|name| survey.find_control_plane(name)).chain(&survey.control_planes).next();
    let first = first.expect("a control plane answers");
    ensure_backup_fits(cluster, survey, first, &request)?;
    ensure_not_just_restored(cluster, survey, &request)?;

    // Some machines may have moved already, or it is too late to move them.
    if let Some(begun) = survey.find_unfinished_restart(cluster).filter(|it| {
        it.renumbers != request.renumbers && (it.renumbers || it.stage == ProcedureStage::Committed)
    }) {
        return Err(Refusal::Unfinished(Box::new(begun.clone())));
    }
    let switches = request.renumbers || returns_to_earlier_release(cluster, survey);
    let record = ProcedureRecord {
        renumbers: request.renumbers,
        ..survey.make_restart_record(cluster, first.name(), Some(backup))
    };
    let mut sequence = Sequence::new(cluster, survey, "restore", Some(record));
    let is_token_replaced = sequence.is_committed() && request.token == BackupToken::Replaced;
    if sequence.is_committed() {
        sequence.add_beginning();
        if is_token_replaced {
            // k3s cannot start while its token file and its datastore disagree.
            sequence.add_action(&ProcedureAction::WriteServerToken, &survey.control_planes);
        }
        if !first.probe.sees_quorum() {
            sequence.add_action(
                &ProcedureAction::StopEtcd,
                survey
                    .other_control_planes(first.name())
                    .filter(|other| other.probe.datastore || other.may_join(cluster)),
            );
            sequence.add_action(&ProcedureAction::ResetEtcd, [first]);
        }
        sequence.add_set_aside(survey.other_control_planes(first.name()));
    } else {
        // An interrupted downgrade may have left the last switch unconfirmed.
        if begun_on.is_some() && first.probe.pending && !returns_to_earlier_release(cluster, survey) {
            return Err(Refusal::MayRollBack(first.name().clone()));
        }
        sequence.add_group(request.way_back.prepare);
        if Rule::ReplacementWorks.forbids(survey.members().next().is_some()) {
            sequence.add_action(&ProcedureAction::TestBackup, [first]);
        }
        sequence.add_action(&ProcedureAction::SendBackup, [first]);
        sequence.add_beginning();
        sequence.add_set_aside(survey.other_control_planes(first.name()));
        if switches {
            sequence.add_set_aside([first]);
            sequence.add_group(request.way_back.switch);
        }
        sequence.add_action(&ProcedureAction::RestoreBackup, [first]);
        sequence.add_checkpoint();
    }
    sequence.add_action(&ProcedureAction::AwaitAddress, [first]);
    let workers = match request.renumbers {
        true => {
            cluster.machines.values().filter(|it| it.role == Role::Worker).map(|it| it.name.clone()).collect()
        }
        false => find_workers_joined_since(cluster, history, request.manifest.at),
    };
    sequence.add_node_deletion(first, workers);
    if request.has_keys {
        sequence.add_action(&ProcedureAction::WriteEncryptionKeys, &survey.control_planes);
    }
    if request.token != BackupToken::Current {
        if !is_token_replaced {
            sequence.add_action(&ProcedureAction::ReplaceServerToken, [first]);
            sequence.add_action(&ProcedureAction::WriteServerToken, &survey.control_planes);
        }
        sequence.add_action(&ProcedureAction::ReloadTokens, [first]);
    }
    sequence.add_action(&ProcedureAction::FetchKubeconfig, [first]);
    Ok(sequence.into_plan())
}

/// Plans the end of a restore from a new survey, because only the restored control plane can say which CAs the backup has.
///
/// The first plan gives these CAs to the workers that trust other CAs. The second plan ends the procedure, and runs even if the first
/// plan fails: a broken worker must not keep the other control planes from joining.
pub fn plan_restore_end(cluster: &Cluster, survey: &Survey, record: &ProcedureRecord) -> [ProcedurePlan; 2] {
    let restored = survey.find_control_plane(&record.on).and_then(|first| first.trust.as_ref());
    let trusts_others =
        |worker: &&SurveyedMachine| worker.probe.distribution_state && worker.trust.as_ref() != restored;
    let workers: Vec<&SurveyedMachine> = survey.workers.iter().filter(trusts_others).collect();
    let mut renewal = Sequence::new(cluster, survey, "restore", None);
    for group in workers.chunks(renewal.workers_at_once()) {
        renewal.add_action(&ProcedureAction::RenewCertificates(record.on.clone()), group.iter().copied());
    }
    let mut end = Sequence::new(cluster, survey, "restore", Some(record.clone()));
    end.add_end();
    [ProcedurePlan { postponed: survey.unavailable.clone(), ..renewal.into_plan() }, end.into_plan()]
}

fn ensure_backup_fits(
    cluster: &Cluster,
    survey: &Survey,
    first: &SurveyedMachine,
    request: &RestoreRequest<'_>,
) -> Result<(), Refusal> {
    let unfinished = survey.find_unfinished(cluster);
    if let Some(blank) =
        survey.control_planes.iter().find(|present| !matches!(present.probe.os, Os::NixOs { .. }))
    {
        return Err(Refusal::NotInstalled {
            machine: blank.name().clone(),
            is_apply_blocked: unfinished.is_some(),
        });
    }
    let running = first.probe.running.as_ref().and_then(|system| system.version.as_ref());
    let installed =
        running.filter(|_| !returns_to_earlier_release(cluster, survey)).unwrap_or(&cluster.version);
    if let Some(why) = backup::find_restore_obstacle(request.manifest, cluster, installed) {
        return Err(Refusal::UnfitBackup { backup: request.name.to_owned(), why });
    }
    // The user has accepted the backup of a restore that is being continued.
    let accepted = unfinished.and_then(|record| Some(record.backup.as_ref()?.at));
    if request.is_of_another_cluster && accepted != Some(request.manifest.at) {
        return Err(Refusal::OtherCluster(request.name.to_owned()));
    }
    Ok(())
}

/// Refuses to repeat a restore whose control planes are still joining, which happens after the record has ended. A user who reruns
/// a command that was killed at that stage must not lose the writes that the restored cluster has accepted.
fn ensure_not_just_restored(
    cluster: &Cluster,
    survey: &Survey,
    request: &RestoreRequest<'_>,
) -> Result<(), Refusal> {
    let record =
        survey.find_finished_restore(cluster, request.manifest.at).filter(|_| request.chosen.is_none());
    let Some(first) =
        record.and_then(|record| survey.find_control_plane(&record.on)).filter(|first| first.is_serving())
    else {
        return Ok(());
    };
    match survey.other_control_planes(first.name()).find(|other| !other.is_serving()) {
        Some(other) => {
            Err(Refusal::AlreadyRestored { on: first.name().clone(), missing: other.name().clone() })
        }
        None => Ok(()),
    }
}

/// Finds the workers that have joined after the backup. Their credentials are newer than the backup, so they have to join again.
fn find_workers_joined_since(cluster: &Cluster, history: &History, at: Timestamp) -> BTreeSet<MachineName> {
    let has_joined_since = |name: &&MachineName| {
        let joins =
            history.machines.get(*name).and_then(|history| history.transitions.get(&Transition::Join));
        joins.is_some_and(|joins| joins.last > at)
    };
    let workers = cluster.machines.values().filter(|machine| machine.role == Role::Worker);
    workers.map(|machine| &machine.name).filter(has_joined_since).cloned().collect()
}
