//! The history of users' scripts, and of their triggers: machine transitions and errors.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::History;
use super::MachineHistory;
use crate::model::MachineName;
use crate::model::OnFailure;
use crate::model::RunsOn;
use crate::model::Transition;
use crate::state::effect::Effect;
use crate::state::event::Failure;

/// How often something happened, and when last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrences {
    /// How often it happened.
    pub count: u32,
    /// When it last happened.
    pub last: Timestamp,
}

/// The history of a script, for the cluster or for one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptHistory {
    /// The last run that succeeded.
    pub done: Option<ScriptDone>,
    /// The last failure, if the script has failed since its last success.
    pub failed: Option<ScriptFailed>,
    /// Whether the script ran on the machine itself, so that its effects are lost when the disk is erased.
    pub on_machine: bool,
}

/// A successful run of a script.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptDone {
    /// Identifies the occasion that the script ran for.
    pub key: String,
    /// When it ended.
    pub at: Timestamp,
    /// Details, for display.
    pub note: Option<String>,
}

/// The prefix of the note for a script that was skipped because its condition was false.
pub const NOT_NEEDED_PREFIX: &str = "not needed: ";

impl ScriptDone {
    /// Whether the script was skipped because its condition was false.
    pub fn was_not_needed(&self) -> bool {
        self.note.as_ref().is_some_and(|note| note.starts_with(NOT_NEEDED_PREFIX))
    }
}

/// A failed run of a script.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptFailed {
    /// Identifies the occasion that the script ran for.
    pub key: String,
    /// Digest of the content that failed.
    pub digest: String,
    /// When it failed.
    pub at: Timestamp,
    /// The error message.
    pub message: String,
}

/// Counts one more occurrence.
fn count_occurrence(before: Option<Occurrences>, at: Timestamp) -> Occurrences {
    Occurrences { count: before.map_or(0, |before| before.count) + 1, last: at }
}

impl MachineHistory {
    /// How often this transition happened to the machine.
    pub fn count_transitions(&self, transition: Transition) -> u32 {
        self.transitions.get(&transition).map_or(0, |happened| happened.count)
    }

    /// Whether the machine was ever installed or a member. Only such a machine can leave the cluster.
    pub fn was_installed_or_joined(&self) -> bool {
        let outcome =
            self.count_transitions(Transition::Provision) + self.count_transitions(Transition::Join);
        self.provisioned.is_some() || self.joined.is_some() || outcome > 0
    }
}

impl History {
    /// The history of a script.
    pub fn script(&self, name: &str, machine: Option<&MachineName>) -> Option<&ScriptHistory> {
        match machine {
            Some(machine) => self.machines.get(machine)?.scripts.get(name),
            None => self.scripts.get(name),
        }
    }

    pub(super) fn script_mut(&mut self, name: &str, machine: Option<&MachineName>) -> &mut ScriptHistory {
        let scripts = match machine {
            Some(machine) => &mut self.machine_mut(machine).scripts,
            None => &mut self.scripts,
        };
        scripts.entry(name.to_owned()).or_default()
    }

    pub(super) fn record_script_success(&mut self, effect: &Effect, note: Option<&str>, at: Timestamp) {
        let Effect::RunScript { script, machine, key, place, .. } = effect else { return };
        let history = self.script_mut(script, machine.as_ref());
        history.done = Some(ScriptDone { key: key.clone(), at, note: note.map(str::to_owned) });
        history.failed = None;
        history.on_machine = *place == RunsOn::Node;
    }

    pub(super) fn record_script_failure(&mut self, effect: &Effect, failure: &Failure, at: Timestamp) {
        let Effect::RunScript { script, machine, when, key, digest, place, on_failure } = effect else {
            return;
        };
        let (key, digest, message) = (key.clone(), digest.clone(), failure.message.clone());
        let history = self.script_mut(script, machine.as_ref());
        history.on_machine = *place == RunsOn::Node;
        if *on_failure == OnFailure::Continue {
            history.done = Some(ScriptDone { key: key.clone(), at, note: None });
        }
        history.failed = Some(ScriptFailed { key, digest, at, message });
        // The failure of an on-error script does not trigger on-error scripts.
        if when != "on-error" {
            self.record_error(machine.as_ref(), at);
        }
    }

    /// Records that something failed which had not failed before.
    pub(super) fn record_error(&mut self, machine: Option<&MachineName>, at: Timestamp) {
        if let Some(machine) = machine {
            let history = self.machine_mut(machine);
            history.errors = Some(count_occurrence(history.errors, at));
        }
        self.errors = Some(count_occurrence(self.errors, at));
    }

    /// Records a transition of a machine, for hooks.
    pub(super) fn record_transition(&mut self, machine: &MachineName, transition: Transition, at: Timestamp) {
        let history = self.machine_mut(machine);
        let happened = count_occurrence(history.transitions.get(&transition).copied(), at);
        history.transitions.insert(transition, happened);
        self.transitions.insert(transition, at);
    }

    /// Records the configured hooks, each with the time at which it was first seen. A hook reacts only to later transitions.
    pub(super) fn record_hooks(&mut self, names: &BTreeSet<String>, at: Timestamp) {
        let before = std::mem::take(&mut self.hooks);
        let since = |name: &String| before.get(name).copied().unwrap_or(at);
        self.hooks = names.iter().map(|name| (name.clone(), since(name))).collect();
    }

    /// Forgets the failures of the machine's and the cluster's scripts after `node retry`, so that the scripts run again.
    pub(super) fn retry_scripts(&mut self, machine: &MachineName) {
        let retry = |scripts: &mut BTreeMap<String, ScriptHistory>| {
            scripts.values_mut().for_each(|script| script.failed = None);
        };
        retry(&mut self.machine_mut(machine).scripts);
        retry(&mut self.scripts);
    }

    /// Forgets the scripts that ran on a machine, because erasing the machine has undone their effects.
    pub(super) fn forget_on_machine_scripts(&mut self, machine: &MachineName) {
        self.machine_mut(machine).scripts.retain(|_, script| !script.on_machine);
    }
}
