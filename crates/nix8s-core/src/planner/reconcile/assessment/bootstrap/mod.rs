//! The user's scripts (`bootstrap`): which are due, which failed, and what they block.
//!
//! Hooks run before and after transitions of machines. The scripts of a phase run once all other steps of the phase are done, and
//! no later phase starts until these scripts have finished.

pub mod hook;

use super::machines::Machines;
use super::situation::Situation;
use super::view::MachineView;
use crate::model::MachineName;
use crate::model::OnFailure;
use crate::model::RunsOn;
use crate::model::Script;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::history::ScriptFailed;
use crate::state::history::ScriptHistory;

/// The step for a script, with its reason.
pub fn plan_script(script: &Script, machine: Option<&MachineName>, key: &str) -> PlannedEffect {
    let effect = Effect::RunScript {
        script: script.name.clone(),
        machine: machine.cloned(),
        when: script.when.to_string(),
        key: key.to_owned(),
        digest: script.digest.clone(),
        place: script.place,
        on_failure: script.on_failure,
    };
    let when = script.when.to_string();
    let reason = match script.place {
        RunsOn::Local => Purpose::ScriptHere { when },
        RunsOn::Node => Purpose::ScriptOnMachine { when },
    };
    (effect, reason)
}

/// Whether a script has run for this key, whatever the result.
pub fn has_script_run(history: Option<&ScriptHistory>, key: &str) -> bool {
    history.and_then(|history| history.done.as_ref()).is_some_and(|done| done.key == key)
}

/// Finds a script's blocking failure for this key. The user must resolve the failure, because scripts are never retried
/// automatically.
pub fn find_failure<'a>(
    history: Option<&'a ScriptHistory>,
    script: &Script,
    key: &str,
) -> Option<&'a ScriptFailed> {
    let failed = history?.failed.as_ref()?;
    (script.on_failure == OnFailure::Stop && failed.key == key && failed.digest == script.digest)
        .then_some(failed)
}

/// Whether a configured script failed for a machine and blocks the steps after it.
pub fn has_failed_script(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    view.history.scripts.iter().any(|(name, history)| {
        let script = cx.cluster.bootstrap.find_script(name, Some(view.name));
        let goes_on = |failed: &ScriptFailed| has_script_run(Some(history), &failed.key);
        let failed = history.failed.as_ref().filter(|failed| !goes_on(failed));
        failed.is_some_and(|failed| script.is_some_and(|script| script.digest == failed.digest))
    })
}

/// Builds the reason that reports a failed script.
pub fn explain_failure(
    cx: &Machines<'_>,
    script: &Script,
    machine: Option<&MachineName>,
    failed: &ScriptFailed,
) -> Reason {
    let (when, message) = (script.when.to_string(), failed.message.trim_end_matches('.').to_owned());
    let script = script.name.clone();
    match machine {
        Some(name) => Reason::ScriptFailed { script, when, name: name.clone(), message },
        None => {
            // The cluster's scripts are retried with any of its machines.
            let retry = cx.cluster.machines.keys().next().map(ToString::to_string).unwrap_or_default();
            Reason::ScriptOfClusterFailed { script, when, message, retry }
        }
    }
}

/// Whether a script can run for this machine: nix8s manages the machine, and the machine answers if the script has `where: node`.
pub fn can_run(cx: &Machines<'_>, script: &Script, view: &MachineView<'_>) -> bool {
    let left_alone = matches!(view.situation, Situation::Skip | Situation::Paused | Situation::Away)
        || view.machine.is_some_and(|m| m.skip);
    let reachable = script.place == RunsOn::Local || (view.probe.is_some() && !view.is_lost());
    !left_alone && reachable && cx.is_selected(view.name) && script.applies_to(view.name)
}

/// The skipped machine on which a script of the cluster would have to run.
pub fn find_skipped_host<'a>(cx: &Machines<'a>, script: &'a Script) -> Option<&'a MachineName> {
    let on = script.on.as_ref().filter(|_| script.place == RunsOn::Node)?;
    cx.cluster.machines.get(on).is_none_or(|m| m.skip).then_some(on)
}
