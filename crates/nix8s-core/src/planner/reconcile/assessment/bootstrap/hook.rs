//! Hooks: run once before or after each transition of a machine, and once for each failure.

use jiff::Timestamp;

use super::super::machines::Machines;
use super::super::situation::Situation;
use super::super::view::MachineView;
use super::can_run;
use super::explain_failure;
use super::find_failure;
use super::find_skipped_host;
use super::has_script_run;
use super::plan_script;
use crate::model::Action;
use crate::model::MachineName;
use crate::model::OnFailure;
use crate::model::Scope;
use crate::model::Script;
use crate::model::ScriptTrigger;
use crate::model::Transition;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;

/// A hook that is due, and the event that it runs for.
pub struct DueHook<'a> {
    /// The hook.
    pub script: &'a Script,
    /// The machine that the hook runs for. `None` for a cluster-scoped hook.
    pub machine: Option<&'a MachineName>,
    /// Identifies the event, so that the hook runs only once for it.
    pub key: String,
}

/// The transition that an effect starts, if hooks can run before it.
fn find_started_transition(kind: EffectKind) -> Option<Transition> {
    kind.row().hooks.iter().find_map(|moment| match moment {
        ScriptTrigger::Before(transition) => Some(*transition),
        _ => None,
    })
}

/// Inserts a machine's hooks into a chain of steps on that machine.
pub fn add_hooks(cx: &Machines<'_>, links: Vec<PlannedEffect>) -> Vec<PlannedEffect> {
    if cx.cluster.bootstrap.scripts.is_empty() {
        return links;
    }
    let machine = links.iter().find_map(|(effect, _)| effect.machine());
    let Some(view) = machine.and_then(|name| cx.find_view(name)) else { return links };
    let mut all: Vec<PlannedEffect> = Vec::new();
    let goes_on = |(effect, _): &PlannedEffect| {
        !effect.kind().row().hooks.is_empty() || matches!(effect.kind(), EffectKind::CheckGates)
    };
    if links.iter().any(goes_on) {
        append_hooks(&mut all, list_overdue_hooks(cx, view));
    }
    let updates = links.iter().find(|(effect, _)| effect.kind() == EffectKind::Switch);
    if let Some((effect, _)) = updates {
        append_hooks(&mut all, list_hooks_before(cx, view, Transition::Update, effect));
    }
    let mut is_draining = false;
    for (effect, reason) in links {
        match find_started_transition(effect.kind()) {
            Some(Transition::Drain) if !is_draining => {
                is_draining = true;
                append_hooks(&mut all, list_hooks_before(cx, view, Transition::Drain, &effect));
            }
            Some(transition @ (Transition::Provision | Transition::Join)) => {
                append_hooks(&mut all, list_hooks_before(cx, view, transition, &effect));
            }
            Some(Transition::Drain | Transition::Update | Transition::Delete) | None => {}
        }
        if matches!(effect, Effect::Forget { .. }) && view.history.was_installed_or_joined() {
            append_hooks(&mut all, list_hooks_after(cx, view, Transition::Delete));
        }
        let kind = effect.kind();
        let comes_later = matches!(effect, Effect::Switch { action: Action::Boot, .. });
        all.push((effect, reason));
        let over = match kind {
            // An installation has no entry here: the machine has to boot first, so the later steps are planned when it answers.
            EffectKind::Init | EffectKind::Join => Some(Transition::Join),
            EffectKind::Drain => Some(Transition::Drain),
            EffectKind::Switch if !comes_later => Some(Transition::Update),
            _ => None,
        };
        if let Some(transition) = over {
            append_hooks(&mut all, list_hooks_after(cx, view, transition));
        }
    }
    all
}

fn append_hooks(links: &mut Vec<PlannedEffect>, due: Vec<DueHook<'_>>) {
    links.extend(due.into_iter().map(|due| plan_script(due.script, due.machine, &due.key)));
}

/// Counts how often a machine has completed a transition. Repeated drains count as one until a drain has led to a change.
fn count_transitions(view: &MachineView<'_>, transition: Transition) -> u32 {
    match transition {
        Transition::Drain => view.history.drains,
        Transition::Provision | Transition::Join | Transition::Update | Transition::Delete => {
            view.history.count_transitions(transition)
        }
    }
}

/// Identifies the next transition of a machine.
fn format_next_transition_key(
    view: &MachineView<'_>,
    transition: Transition,
    effect: Option<&Effect>,
) -> String {
    let count = count_transitions(view, transition);
    let target = match effect {
        Some(Effect::Switch { system, .. }) => Some(system),
        Some(_) | None if transition == Transition::Update => view.wanted.map(|wanted| &wanted.path),
        Some(_) | None => None,
    };
    match target {
        Some(target) => format!("{count} to {}", target.short()),
        None => count.to_string(),
    }
}

/// Lists the scripts with this trigger.
pub fn list_hooks<'a>(cx: &Machines<'a>, moment: ScriptTrigger) -> impl Iterator<Item = &'a Script> {
    cx.cluster.bootstrap.scripts.iter().filter(move |script| script.when == moment)
}

/// Lists the hooks that are due before a transition of a machine, with the cluster-scoped hooks first.
fn list_hooks_before<'a>(
    cx: &Machines<'a>,
    view: &MachineView<'a>,
    transition: Transition,
    effect: &Effect,
) -> Vec<DueHook<'a>> {
    let moment = ScriptTrigger::Before(transition);
    let mut due = Vec::new();
    for scope in [Scope::Cluster, Scope::Node] {
        for script in list_hooks(cx, moment.clone()).filter(|script| script.scope == scope) {
            let (machine, key) = match scope {
                Scope::Cluster => (None, format_round_key(cx)),
                Scope::Node => (Some(view.name), format_next_transition_key(view, transition, Some(effect))),
            };
            let history = cx.seen.history.script(&script.name, machine);
            let concerned = match scope {
                Scope::Cluster => script.applies_to(view.name) && find_skipped_host(cx, script).is_none(),
                Scope::Node => can_run(cx, script, view),
            };
            if concerned && !has_script_run(history, &key) {
                due.push(DueHook { script, machine, key });
            }
        }
    }
    due
}

/// Hooks of a machine after a transition that this chain completes.
fn list_hooks_after<'a>(
    cx: &Machines<'a>,
    view: &MachineView<'a>,
    transition: Transition,
) -> Vec<DueHook<'a>> {
    let key = match transition {
        Transition::Drain | Transition::Delete => count_transitions(view, transition),
        Transition::Provision | Transition::Join | Transition::Update => {
            count_transitions(view, transition) + 1
        }
    }
    .to_string();
    let mine = list_hooks(cx, ScriptTrigger::After(transition)).filter(|script| script.scope == Scope::Node);
    let due = mine.filter(|script| {
        can_run(cx, script, view)
            && !has_script_run(cx.seen.history.script(&script.name, Some(view.name)), &key)
    });
    due.map(|script| DueHook { script, machine: Some(view.name), key: key.clone() }).collect()
}

/// The transitions whose `post-` hooks are obsolete once the machine is being removed.
const OBSOLETE_AFTER_REMOVAL: [Transition; 3] = [Transition::Provision, Transition::Join, Transition::Update];

/// Whether a hook is obsolete because the machine is being removed.
fn is_hook_obsolete(view: &MachineView<'_>, moment: &ScriptTrigger) -> bool {
    let leaves = matches!(view.situation, Situation::Leave | Situation::LeaveToErase);
    leaves
        && matches!(moment, ScriptTrigger::After(transition) if OBSOLETE_AFTER_REMOVAL.contains(transition))
}

/// Lists a machine's `post-` hooks for completed transitions that an earlier run has not started.
pub fn list_overdue_hooks<'a>(cx: &Machines<'a>, view: &MachineView<'a>) -> Vec<DueHook<'a>> {
    let mut due = Vec::new();
    for transition in OBSOLETE_AFTER_REMOVAL {
        if is_hook_obsolete(view, &ScriptTrigger::After(transition)) {
            continue;
        }
        let Some(happened) = view.history.transitions.get(&transition) else { continue };
        if transition == Transition::Provision && !view.is_provisioned(cx.cluster) {
            continue;
        }
        for script in
            list_hooks(cx, ScriptTrigger::After(transition)).filter(|script| script.scope == Scope::Node)
        {
            let history = cx.seen.history.script(&script.name, Some(view.name));
            let key = happened.count.to_string();
            let stopped = find_failure(history, script, &key).is_some();
            let known = was_configured_at(cx, script, happened.last);
            if known && !stopped && !has_script_run(history, &key) && can_run(cx, script, view) {
                due.push(DueHook { script, machine: Some(view.name), key });
            }
        }
    }
    due
}

/// Whether a hook was configured when the transition happened.
pub fn was_configured_at(cx: &Machines<'_>, script: &Script, happened: Timestamp) -> bool {
    cx.seen.history.hooks.get(&script.name).is_some_and(|since| *since <= happened)
}

/// The key for cluster-scoped `pre-` hooks, which run once for each round of changes.
fn format_round_key(cx: &Machines<'_>) -> String {
    cx.seen.history.undertakings.to_string()
}

/// Returns the reason to wait if a failed hook with `onFailure: stop` blocks this effect on the machine.
pub fn check_blocking_hooks(cx: &Machines<'_>, machine: &MachineName, kind: EffectKind) -> Option<Reason> {
    let view = cx.find_view(machine)?;
    let (script, about) = find_failed_hook(cx, view, kind.row().hooks)?;
    let history = cx.seen.history.script(&script.name, about);
    let failed = history.and_then(|history| history.failed.as_ref())?;
    Some(explain_failure(cx, script, about, failed))
}

/// Finds a failed `post-update` hook. A hook that fails on one machine is likely to fail on the next machine.
pub fn find_failed_update_hook<'a>(cx: &Machines<'a>, view: &MachineView<'a>) -> Option<&'a Script> {
    find_failed_hook(cx, view, &[ScriptTrigger::After(Transition::Update)]).map(|(script, _)| script)
}

/// A failed hook that blocks a switch.
pub fn find_failed_switch_hook<'a>(cx: &Machines<'a>, view: &MachineView<'a>) -> Option<&'a Script> {
    find_failed_hook(cx, view, EffectKind::Switch.row().hooks).map(|(script, _)| script)
}

/// Finds a hook with one of these triggers that has failed for this machine or for the cluster.
pub fn find_failed_hook<'a>(
    cx: &Machines<'a>,
    view: &MachineView<'a>,
    moments: &[ScriptTrigger],
) -> Option<(&'a Script, Option<&'a MachineName>)> {
    let scripts = cx.cluster.bootstrap.scripts.iter();
    let stopping = scripts
        .filter(|script| script.on_failure == OnFailure::Stop && !is_hook_obsolete(view, &script.when));
    stopping.filter(|script| moments.contains(&script.when) && script.applies_to(view.name)).find_map(
        |script| {
            let (about, key) = match (script.scope, &script.when) {
                (Scope::Cluster, ScriptTrigger::Before(_)) => (None, format_round_key(cx)),
                (Scope::Cluster, _) => return None,
                (Scope::Node, ScriptTrigger::Before(transition)) => {
                    (Some(view.name), format_next_transition_key(view, *transition, None))
                }
                (Scope::Node, ScriptTrigger::After(transition)) => {
                    (Some(view.name), count_transitions(view, *transition).to_string())
                }
                (
                    Scope::Node,
                    ScriptTrigger::Absent | ScriptTrigger::OnError | ScriptTrigger::Phase { .. },
                ) => return None,
            };
            let history = cx.seen.history.script(&script.name, about);
            find_failure(history, script, &key).map(|_| (script, about))
        },
    )
}

/// When this transition last happened to a machine that the script is for.
pub fn find_last_transition_time(
    cx: &Machines<'_>,
    script: &Script,
    transition: Transition,
) -> Option<Timestamp> {
    if script.nodes.is_none() || transition == Transition::Delete {
        return cx.seen.history.transitions.get(&transition).copied();
    }
    let machines = cx.seen.history.machines.iter().filter(|(name, _)| script.applies_to(name));
    machines
        .filter_map(|(_, history)| history.transitions.get(&transition))
        .map(|happened| happened.last)
        .max()
}
