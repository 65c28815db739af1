//! Checks users' scripts from outside: a hook succeeds once for each transition, and phases are barriers.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::Scope;
use nix8s_core::model::Script;
use nix8s_core::model::ScriptTrigger;
use nix8s_core::model::Transition;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::script::SCRIPT;

use crate::world::World;

/// The state of the checks for scripts.
#[derive(Debug, Clone, Default)]
pub struct Scripts {
    /// How often each machine was installed, and how often it became a Node.
    happened: BTreeMap<(MachineName, Transition), u32>,
    /// Hooks whose success was reported to nix8s, and how often their transition had happened by then.
    ended: BTreeMap<(String, MachineName), u32>,
    /// Hooks that succeeded in this run. If nix8s is killed, it may not have recorded them.
    of_run: BTreeSet<(String, MachineName)>,
    /// Scripts whose last run failed, or whose result was lost.
    pub(crate) failed: BTreeSet<(String, String)>,
    /// How often any script ran.
    pub(crate) count: u64,
}

impl Scripts {
    /// Starts a run. By now, nix8s has recorded the results of earlier runs.
    pub(crate) fn start_run(&mut self) {
        self.of_run.clear();
    }
}

/// The script that a command runs, and its machine.
fn parse_script_command(command: &Command) -> Option<(String, String)> {
    let value = |name: &str| {
        let given = command.argv.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        given.map(str::to_owned)
    };
    Some((value(SCRIPT)?, value("NODE").unwrap_or_default()))
}

impl World {
    /// Counts a transition of a machine that hooks may be attached to.
    pub(crate) fn record_transition(&mut self, name: &MachineName, transition: Transition) {
        *self.check.scripts.happened.entry((name.clone(), transition)).or_default() += 1;
    }

    /// Forgets the hook results of this run, because nix8s was killed and may not have recorded them.
    pub(crate) fn forget_unrecorded_results(&mut self) {
        for ended in std::mem::take(&mut self.check.scripts.of_run) {
            self.check.scripts.ended.remove(&ended);
        }
    }

    fn find_script(&self, name: &str, node: &str) -> Option<Script> {
        let scripts = &self.fleet.bootstrap.scripts;
        let node: Option<MachineName> = node.parse().ok();
        let is_it = |script: &&Script| {
            script.name == name && node.as_ref().is_none_or(|node| script.applies_to(node))
        };
        scripts.iter().find(is_it).cloned()
    }

    /// Records that a script has run in the world.
    pub(crate) fn record_script_run(&mut self, command: &Command) {
        let Some((name, node)) = parse_script_command(command) else { return };
        self.check.scripts.count += 1;
        if let Some(script) = self.find_script(&name, &node) {
            self.common_mut().ran.insert(script.digest);
        }
    }

    /// Records that nix8s has received the result of a script, and checks that no hook succeeds twice for one transition.
    pub(crate) fn record_script_result(&mut self, command: &Command, well: bool) {
        let Some((name, node)) = parse_script_command(command) else { return };
        if !well {
            self.check.scripts.failed.insert((name, node));
            return;
        }
        self.check.scripts.failed.remove(&(name.clone(), node.clone()));
        let Some(script) = self.find_script(&name, &node).filter(|script| script.scope == Scope::Node) else {
            return;
        };
        let Ok(machine) = node.parse::<MachineName>() else { return };
        // Another target means another update and another drain, which cannot be counted from outside.
        let (ScriptTrigger::Before(about) | ScriptTrigger::After(about)) = script.when else { return };
        if !matches!(about, Transition::Provision | Transition::Join) {
            return;
        }
        let scripts = &mut self.check.scripts;
        let count = scripts.happened.get(&(machine.clone(), about)).copied().unwrap_or(0);
        let key = (name.clone(), machine.clone());
        scripts.of_run.insert(key.clone());
        if scripts.ended.insert(key, count) == Some(count) {
            self.record_violation(
                "s1",
                &machine,
                format!("the hook {name} ({}) succeeded twice for one transition", script.when),
            );
        }
    }

    /// Checks, when a step of a phase starts, that every cluster-wide script of earlier phases has run.
    pub(crate) fn check_phase_start(&mut self, phase: &str, name: &MachineName) {
        // With a selected phase, earlier phases are not checked.
        if self.check.approval.as_ref().is_none_or(|approval| approval.phase.is_some()) {
            return;
        }
        let phases = &self.fleet.bootstrap.phases;
        let Some(begins) = phases.iter().find(|other| other.name == phase).map(|phase| phase.order) else {
            return;
        };
        let earlier = |script: &&Script| {
            let before = matches!(script.when, ScriptTrigger::Phase { order, .. } if order < begins);
            before && script.scope == Scope::Cluster && !self.common.ran.contains(&script.digest)
        };
        let undone = self.fleet.bootstrap.scripts.iter().find(earlier).map(|script| script.name.clone());
        if let Some(undone) = undone {
            self.record_violation(
                "s2",
                name,
                format!("{phase} begins before the script {undone} of an earlier phase has run"),
            );
        }
    }
}

/// The phase that a command starts, and the machine.
pub(crate) fn find_started_phase(command: &Command) -> Option<(&'static str, MachineName)> {
    let words: Vec<&str> = command.argv.iter().map(String::as_str).collect();
    match (words.as_slice(), &command.on) {
        (["nix8s", "on-node", "kubeadm", "init", ..], Host::Machine { name, .. }) => {
            Some(("kubernetes", name.clone()))
        }
        _ => None,
    }
}
