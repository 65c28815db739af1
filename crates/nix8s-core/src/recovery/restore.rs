//! Plans the restore of a backup on one control plane.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Sequence;
use super::Survey;
use crate::history::History;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Transition;
use crate::plan::Plan;
use crate::plan::Step;
use crate::procedure::BackupSource;
use crate::procedure::ProcedureAction;
use crate::procedure::ProcedureRecord;
use crate::procedure::ProcedureStage;

/// What the user wants to restore.
#[derive(Debug, Clone)]
pub struct RestoreRequest<'r> {
    /// The backup.
    pub backup: BackupSource,
    /// The control plane that the user has chosen, among those that answer.
    pub chosen: Option<&'r MachineName>,
    /// The steps that return machines to the release of the backup ([`crate::restore::way_back`]).
    pub switches: Vec<Step>,
}

/// A planned restore.
#[derive(Debug, Clone)]
pub struct Restore {
    /// The procedure, at the stage from which the plan starts.
    pub record: ProcedureRecord,
    /// The steps that restart the cluster. If the stage is [`ProcedureStage::Begun`], the backup has to be on the machine first.
    pub plan: Plan,
    /// The steps that end the procedure, once the machines have the keys and tokens of the restored cluster.
    pub finish: Plan,
}

/// Plans a restore. If an interrupted restore has restarted the cluster from the same backup, the writes since then are kept.
pub fn plan_restore(
    cluster: &Cluster,
    survey: &Survey,
    history: &History,
    request: RestoreRequest<'_>,
) -> Restore {
    let RestoreRequest { backup, chosen, switches } = request;
    let begun_on = survey.find_unfinished(cluster).map(|record| &record.on);
    let preferred = [chosen, begun_on, Some(&cluster.ha.first_server)].into_iter().flatten();
    let first = preferred.filter_map(|name| survey.find(name)).chain(&survey.present).next();
    let first = first.expect("a survey has a control plane that answers");
    let later_workers = find_workers_joined_since(cluster, history, backup.at);
    let record = survey.make_record(cluster, &first.machine.name, Some(backup));

    let mut sequence = Sequence::new(survey, &record);
    sequence.add_record(record.stage);
    sequence.add_set_aside(survey.others(&first.machine.name));
    if record.stage == ProcedureStage::Begun {
        if !switches.is_empty() {
            sequence.add_set_aside([first]);
            sequence.add_group(switches);
        }
        sequence.add_action(&ProcedureAction::RestoreBackup, [first]);
        sequence.add_record(ProcedureStage::Restarted);
    } else if !first.probe.sees_quorum() {
        sequence.add_action(&ProcedureAction::ResetEtcd, [first]);
    }
    sequence.add_action(&ProcedureAction::AwaitAddress, [first]);
    sequence.add_node_deletion(cluster, first, later_workers);
    let plan = sequence.into_plan();

    let mut sequence = Sequence::new(survey, &record);
    sequence.add_record(ProcedureStage::Finished);
    let finish = sequence.into_plan();
    Restore { record, plan, finish }
}

/// The credentials of these workers are newer than the backup, so the workers have to join again.
fn find_workers_joined_since(cluster: &Cluster, history: &History, at: Timestamp) -> BTreeSet<MachineName> {
    let has_joined_since = |name: &&MachineName| {
        let joins =
            history.machines.get(*name).and_then(|history| history.transitions.get(&Transition::Join));
        joins.is_some_and(|joins| joins.last > at)
    };
    let workers = cluster.machines.values().filter(|machine| machine.role == Role::Worker);
    workers.map(|machine| &machine.name).filter(has_joined_since).cloned().collect()
}
