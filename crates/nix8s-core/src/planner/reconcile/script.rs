//! script: plans the scripts of phases, and hooks that are due and do not belong to a planned step.
//!
//! The other hooks are added to the steps of all reconcilers in one place ([`super::builder`]).

use super::assessment::bootstrap;
use super::assessment::bootstrap::find_failure;
use super::assessment::bootstrap::hook;
use super::assessment::bootstrap::hook::DueHook;
use super::assessment::context::PlanContext;
use super::assessment::failure::find_blocker;
use super::assessment::machines::Machines;
use super::assessment::phase;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::MachineName;
use crate::model::Repeat;
use crate::model::Scope;
use crate::model::Script;
use crate::model::ScriptTrigger;
use crate::model::Transition;
use crate::model::phase_name;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Reason;
use crate::planner::plan::StepId;
use crate::state::effect::EffectKind;
use crate::state::effect::ResolvedBy;
use crate::state::history::ScriptFailed;
use crate::state::observed::NodeState;
use crate::state::observed::SshReachability;

/// Plans the scripts that do not belong to a planned step.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if cx.cluster.bootstrap.scripts.is_empty() {
        return;
    }
    plan_standalone_hooks(cx, out);
    plan_phase_scripts(cx, out);
}

/// Plans the hooks that do not belong to a planned step, and reports those that failed.
fn plan_standalone_hooks(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.views.values() {
        let mut due = hook::list_overdue_hooks(cx, view);
        due.extend(find_creation_hook(cx, view, out));
        due.retain(|due| is_in_selected_phase(cx, &due.script.when));
        due.extend(list_error_hooks(cx, view, out));
        out.add_scripts(
            due.into_iter()
                .map(|due| (bootstrap::plan_script(due.script, due.machine, &due.key), Vec::new()))
                .collect(),
        );
        if let Some((script, about)) = hook::find_failed_hook(cx, view, list_blocking_moments(cx, view))
            && let Some(failed) =
                cx.seen.history.script(&script.name, about).and_then(|history| history.failed.as_ref())
        {
            report_failure(cx, script, about, failed, out);
        }
    }
    let mut links = Vec::new();
    for script in cx.cluster.bootstrap.scripts.iter().filter(|script| script.scope == Scope::Cluster) {
        let happened = match script.when {
            ScriptTrigger::After(transition)
                if is_in_selected_phase(cx, &script.when) && !is_transition_pending(cx, transition, out) =>
            {
                hook::find_last_transition_time(cx, script, transition)
            }
            ScriptTrigger::OnError => cx.seen.history.errors.map(|errors| errors.last),
            ScriptTrigger::Before(_)
            | ScriptTrigger::After(_)
            | ScriptTrigger::Absent
            | ScriptTrigger::Phase { .. } => None,
        };
        let Some(at) = happened.filter(|at| hook::was_configured_at(cx, script, *at)) else { continue };
        let history = cx.seen.history.script(&script.name, None);
        let is_later = history.and_then(|history| history.done.as_ref()).is_none_or(|done| done.at < at);
        let key = at.to_string();
        if let Some(failed) = find_failure(history, script, &key) {
            report_failure(cx, script, None, failed, out);
        } else if is_later && bootstrap::find_skipped_host(cx, script).is_none() {
            links.push((bootstrap::plan_script(script, None, &key), Vec::new()));
        }
    }
    out.add_scripts(links);
}

/// Whether a hook after a transition belongs to the selected phase, if one is selected.
fn is_in_selected_phase(cx: &PlanContext<'_>, when: &ScriptTrigger) -> bool {
    let phase = match when {
        ScriptTrigger::Absent | ScriptTrigger::After(Transition::Provision) => phase_name::PROVISIONING,
        ScriptTrigger::Before(_)
        | ScriptTrigger::After(_)
        | ScriptTrigger::OnError
        | ScriptTrigger::Phase { .. } => phase_name::KUBERNETES,
    };
    cx.approval.phase.as_ref().is_none_or(|only| only == phase)
}

/// The moments whose failed hooks block a machine now. Hooks around an interruption count only while the machine is about to be
/// interrupted.
fn list_blocking_moments(cx: &PlanContext<'_>, view: &MachineView<'_>) -> &'static [ScriptTrigger] {
    use ScriptTrigger::After;
    use ScriptTrigger::Before;
    const ALL: &[ScriptTrigger] = &[
        After(Transition::Provision),
        After(Transition::Join),
        After(Transition::Update),
        Before(Transition::Update),
        Before(Transition::Drain),
        After(Transition::Drain),
    ];
    let disruptions = &cx.disruptions;
    let wanted = disruptions.granted.contains_key(view.name) || disruptions.refused.contains_key(view.name);
    if wanted { ALL } else { &ALL[..3] }
}

/// Finds the due hook that makes an external provisioner start a new machine. The hook never runs for an installed machine that is
/// silent.
fn find_creation_hook<'a>(
    cx: &PlanContext<'a>,
    view: &MachineView<'a>,
    out: &mut PlanBuilder<'_, '_>,
) -> Option<DueHook<'a>> {
    let may_be_member = view.node.is_seen() || view.history.installing.is_some();
    if view.situation != Situation::NotThereYet
        || may_be_member
        || !matches!(view.reach, SshReachability::Refused | SshReachability::TimedOut)
    {
        return None;
    }
    let script =
        hook::list_hooks(cx, ScriptTrigger::Absent).find(|script| bootstrap::can_run(cx, script, view))?;
    let history = cx.seen.history.script(&script.name, Some(view.name));
    let key = format!("{} {}", view.history.count_transitions(Transition::Delete), script.digest);
    if let Some(failed) = find_failure(history, script, &key) {
        report_failure(cx, script, Some(view.name), failed, out);
        return None;
    }
    if bootstrap::has_script_run(history, &key) {
        return None;
    }
    // To a computer without state, a running cluster behind a broken VPN looks like a new cluster.
    let knows_members = cx.api.is_some() || cx.seen.history.machines.values().any(|it| it.installs > 0);
    if !knows_members && !cx.approval.erase_all_new && cx.approved_erase_scope(view.name).is_none() {
        out.add_wait(Some(view.name), Reason::MayBeRunning { name: view.name.clone() });
        return None;
    }
    Some(DueHook { script, machine: Some(view.name), key })
}

/// Lists the error hooks that are due because a step failed on a machine, and reports the error hooks that have failed themselves.
fn list_error_hooks<'a>(
    cx: &PlanContext<'a>,
    view: &MachineView<'a>,
    out: &mut PlanBuilder<'_, '_>,
) -> Vec<DueHook<'a>> {
    let Some(errors) = view.history.errors else { return Vec::new() };
    let key = errors.count.to_string();
    let mine = hook::list_hooks(cx, ScriptTrigger::OnError).filter(|script| script.scope == Scope::Node);
    let due = mine.filter(|script| {
        let history = cx.seen.history.script(&script.name, Some(view.name));
        let failed = find_failure(history, script, &key);
        failed.into_iter().for_each(|failed| report_failure(cx, script, Some(view.name), failed, out));
        let open = !bootstrap::has_script_run(history, &key) && failed.is_none();
        open && hook::was_configured_at(cx, script, errors.last) && bootstrap::can_run(cx, script, view)
    });
    let due: Vec<&Script> = due.collect();
    due.into_iter().map(|script| DueHook { script, machine: Some(view.name), key: key.clone() }).collect()
}

/// Whether more transitions of this kind are planned or waiting. A cluster hook runs only after the last transition.
fn is_transition_pending(cx: &PlanContext<'_>, transition: Transition, out: &PlanBuilder<'_, '_>) -> bool {
    let planned = match transition {
        Transition::Provision => &[EffectKind::Install, EffectKind::Adopt][..],
        Transition::Join => &[EffectKind::Init, EffectKind::Join],
        Transition::Drain => &[EffectKind::Drain],
        Transition::Update => &[EffectKind::Switch],
        Transition::Delete => &[EffectKind::Forget],
    };
    let order = match transition {
        Transition::Provision => phase_name::PROVISIONING,
        Transition::Join | Transition::Drain | Transition::Update | Transition::Delete => {
            phase_name::KUBERNETES
        }
    };
    planned.iter().any(|kind| out.has_step(*kind)) || has_pending_work(cx, phase::look_up_order(cx, order))
}

/// Plans the scripts of the first unfinished phase, once everything else in it is done.
fn plan_phase_scripts(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for script in &cx.cluster.bootstrap.scripts {
        if let (ScriptTrigger::Phase { .. }, Scope::Cluster, Some(on)) =
            (&script.when, script.scope, bootstrap::find_skipped_host(cx, script))
        {
            out.add_cluster_wait(Reason::ScriptIsOnSkipped { script: script.name.clone(), name: on.clone() });
        }
    }
    let mut tasks = phase::list_tasks(cx);
    if let Some(only) = &cx.approval.phase {
        // Scripts that run with each `apply` are never finished.
        let is_left = |task: &&phase::Task<'_>| {
            task.phase != only && task.script.repeat == Repeat::Never && !phase::has_task_run(cx, task)
        };
        if let Some(other) = tasks.iter().find(is_left) {
            out.report_other_phase(other.phase, only);
        }
        tasks.retain(|task| task.phase == only);
    }
    let Some(first) = tasks.iter().find(|task| !phase::has_task_run(cx, task)) else { return };
    let (at, phase) = (first.order, first.phase);
    let busy = match &cx.approval.phase {
        Some(_) => out.has_phase(at..=at),
        None => out.has_phase(0..=at) || has_pending_work(cx, at),
    };
    let mut links: Vec<(PlannedEffect, Vec<StepId>)> = Vec::new();
    let mut planned: Vec<(&str, StepId)> = Vec::new();
    let mut stopped = std::collections::BTreeSet::new();
    for task in tasks.iter().filter(|task| task.order == at && !phase::has_task_run(cx, task)) {
        let history = cx.seen.history.script(&task.script.name, task.machine);
        if let Some(failed) = find_failure(history, task.script, &task.key) {
            report_failure(cx, task.script, task.machine, failed, out);
            stopped.insert((task.machine, &task.script.name));
            continue;
        }
        // A failure blocks the later scripts for the same machine, or for the cluster as a whole.
        let after_failed = |(view, name): &(Option<&MachineName>, &String)| {
            *view == task.machine || view.is_none() || task.script.deps.contains(*name)
        };
        let here = task.machine.is_none_or(|name| {
            cx.find_view(name).is_some_and(|view| phase::is_ready_for(cx, task.script, at, view))
        });
        if !busy && here && !stopped.iter().any(after_failed) {
            let link = bootstrap::plan_script(task.script, task.machine, &task.key);
            let before = planned.iter().filter(|(name, _)| task.script.deps.contains(*name));
            let after = before.map(|(_, id)| id.clone()).collect();
            planned.push((&task.script.name, link.0.id()));
            links.push((link, after));
        }
    }
    if busy && stopped.is_empty() {
        let (script, phase) = (first.script.name.clone(), phase.to_owned());
        out.add_cluster_wait(Reason::ScriptComesLast { script, phase });
    }
    out.add_scripts(links);
}

/// Whether nix8s itself still has work in the phases up to this order, now or later.
fn has_pending_work(cx: &PlanContext<'_>, at: u32) -> bool {
    if cx.views.values().any(|view| phase::will_become_ready(cx, at, view)) {
        return true;
    }
    let rolls = |view: &MachineView<'_>| match cx.disruptions.refused.get(view.name) {
        Some(refusal) => refusal.cause().resolved_by() == ResolvedBy::Time,
        None => cx.disruptions.granted.contains_key(view.name),
    };
    if at >= phase::look_up_order(cx, phase_name::KUBERNETES)
        && cx.views.values().any(|view| rolls(view) || is_settling(cx, view))
    {
        return true;
    }
    let platform =
        cx.cluster.platform.as_ref().filter(|_| at >= phase::look_up_order(cx, phase_name::COZYSTACK));
    platform.is_some_and(|wanted| {
        let differs = cx.api.is_some_and(|api| api.platforms.get(&wanted.name) != Some(&wanted.version));
        let blocked = find_blocker(cx, None, EffectKind::InstallPlatform);
        differs && blocked.is_none_or(|refusal| refusal.cause().resolved_by() == ResolvedBy::Time)
    })
}

/// Whether a member is about to become Ready, or to pass the health checks of its running system. A new member has done neither.
fn is_settling(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    let (NodeState::Present(node), Some(running)) = (view.node, view.running_system()) else { return false };
    if view.machine.is_none_or(|machine| machine.skip) || !cx.is_selected(view.name) {
        return false;
    }
    if !node.ready {
        return view.situation == Situation::NotReady
            && !super::assessment::restarts::has_reached_restart_limit(view);
    }
    let asks =
        !view.history.bad.contains_key(&running.path) && view.history.good.as_ref() != Some(&running.path);
    let gates = find_blocker(cx, Some(view.name), EffectKind::CheckGates);
    asks && gates.is_none_or(|refusal| refusal.cause().resolved_by() == ResolvedBy::Time)
}

/// Reports that a script failed and what to do about it.
fn report_failure(
    cx: &PlanContext<'_>,
    script: &Script,
    machine: Option<&MachineName>,
    failed: &ScriptFailed,
    out: &mut PlanBuilder<'_, '_>,
) {
    let reason = bootstrap::explain_failure(cx, script, machine, failed);
    match machine {
        Some(_) => out.add_wait(machine, reason),
        None => out.add_cluster_wait(reason),
    }
}
