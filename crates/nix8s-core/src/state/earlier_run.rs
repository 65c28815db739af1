//! Finds the earlier runs in the event log that `nix8s rollback` can return to.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::model::MachineName;
use crate::model::StorePath;
use crate::secret::procedure::ProcedureAction;
use crate::state::effect::Effect;
use crate::state::event::Event;
use crate::state::event::What;
use crate::state::history::History;

/// A run that changed at least one system, and after which the machines passed their health checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierRun {
    /// The position of the run among these runs, starting at 1.
    pub number: u32,
    /// When the run ended.
    pub at: Timestamp,
    /// The system of each machine.
    pub systems: BTreeMap<MachineName, StorePath>,
}

/// The successful runs of `apply` and `run` that changed a system, oldest first.
pub fn list_earlier_runs(events: &[Event]) -> Vec<EarlierRun> {
    let (mut history, mut runs, mut is_task) = (History::default(), Vec::<EarlierRun>::new(), false);
    for event in events {
        history.apply(event);
        match &event.what {
            What::RunStarted { command } => is_task = !["apply", "run"].contains(&command.as_str()),
            What::RunEnded { outcome }
                if !is_task
                    && history.hold.is_none()
                    && ["converged", "in-part"].contains(&outcome.as_str()) =>
            {
                let systems = list_proven_systems(&history);
                if !systems.is_empty() && runs.last().is_none_or(|last| last.systems != systems) {
                    runs.push(EarlierRun { number: runs.len() as u32 + 1, at: event.at, systems });
                }
            }
            _ => {}
        }
    }
    runs
}

/// The newest run in which some machine had a different system from its current system.
pub fn find_previous_run<'r>(runs: &'r [EarlierRun], history: &History) -> Option<&'r EarlierRun> {
    let differs = |(name, system): (&MachineName, &StorePath)| {
        let machine = history.machines.get(name).filter(|machine| machine.provisioned.is_some());
        machine.is_some_and(|machine| {
            machine.good.as_ref() != Some(system) || machine.untried || machine.updating.is_some()
        })
    };
    runs.iter().rev().find(|run| run.systems.iter().any(differs))
}

/// Whether another computer has changed a system of the run since then. The runs of that computer are not in the event log.
pub fn is_changed_by_other_computer(events: &[Event], run: &EarlierRun) -> bool {
    let mut history = History::default();
    events.iter().any(|event| {
        let is_later_import = event.at >= run.at && matches!(event.what, What::Imported { .. });
        let before = is_later_import.then(|| list_proven_systems(&history));
        history.apply(event);
        before.is_some_and(|before| {
            list_proven_systems(&history).iter().any(|(name, system)| {
                before.get(name) != Some(system)
                    && run.systems.get(name).is_some_and(|earlier| earlier != system)
            })
        })
    })
}

/// Describes a later change of the whole cluster, after which the systems of the run cannot work.
pub fn find_lasting_change(events: &[Event], run: &EarlierRun) -> Option<&'static str> {
    let mut has_new_key = false;
    events.iter().filter(|event| event.at >= run.at).find_map(|event| match &event.what {
        What::Started { effect: Effect::Procedure { action: ProcedureAction::Record(record), .. } }
            if record.renumbers =>
        {
            Some("the cluster has moved to another network")
        }
        What::Started { effect: Effect::EncryptSecrets { .. } } if has_new_key => {
            Some("the Secrets have been encrypted")
        }
        what => {
            has_new_key |= matches!(what, What::Started { effect: Effect::ShareSecretsKey { .. } });
            None
        }
    })
}

/// Finds a machine whose disks were enrolled with another unlock method after the run. The initrd of that run could no longer open
/// the disks.
pub fn find_reenrolled_machine<'e>(events: &'e [Event], run: &EarlierRun) -> Option<&'e MachineName> {
    events.iter().filter(|event| event.at > run.at).find_map(|event| match &event.what {
        What::Started { effect: Effect::EnrolDisks { machine, system, finish: true } } => {
            run.systems.get(machine).is_some_and(|earlier| earlier != system).then_some(machine)
        }
        _ => None,
    })
}

/// The system that was last prepared for each machine, which a halted rollout has not activated.
pub fn list_prepared_systems(events: &[Event]) -> BTreeMap<&MachineName, &StorePath> {
    let started = events.iter().filter_map(|event| match &event.what {
        What::Started { effect: Effect::Build { machine, system, .. } } => Some((machine, system)),
        _ => None,
    });
    started.collect()
}

fn list_proven_systems(history: &History) -> BTreeMap<MachineName, StorePath> {
    let members = history.machines.iter().filter(|(_, machine)| !machine.removed);
    members.filter_map(|(name, machine)| Some((name.clone(), machine.good.clone()?))).collect()
}
