//! Bootstrap phases: which steps and scripts belong to each phase, and when a phase blocks the later phases.

use super::bootstrap::can_run;
use super::bootstrap::find_skipped_host;
use super::bootstrap::has_script_run;
use super::failure::find_blocker;
use super::machines::Machines;
use super::situation::Situation;
use super::view::MachineView;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Phase;
use crate::model::Repeat;
use crate::model::Role;
use crate::model::Scope;
use crate::model::Script;
use crate::model::ScriptTrigger;
use crate::model::phase_name;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Reason;
use crate::state::effect::EffectKind;
use crate::state::effect::ResolvedBy;

/// A phase that is blocked by its scripts: no step of a later phase is started.
#[derive(Debug)]
pub struct Barrier<'a> {
    /// The phase's order.
    pub order: u32,
    phase: &'a str,
    script: &'a str,
}

impl Barrier<'_> {
    /// Why a machine, or the whole cluster, cannot start a later phase yet.
    pub fn reason(&self, machine: Option<&MachineName>, phase: &str) -> Reason {
        let (phase, before, script) = (phase.to_owned(), self.phase.to_owned(), self.script.to_owned());
        match machine.cloned() {
            Some(name) => Reason::PhaseIsNotOver { name, phase, before, script },
            None => Reason::PhaseOfAllIsNotOver { phase, before, script },
        }
    }
}

/// The phase that steps belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepPhase {
    /// A built-in phase, by name.
    To(&'static str),
    /// No phase: finishing, repairing and removing are allowed at any time.
    ToNone,
}

/// The phase that a chain of steps belongs to.
pub fn classify_steps(links: &[PlannedEffect]) -> StepPhase {
    let kinds = || links.iter().map(|(effect, _)| effect.kind());
    let leaves = |kind| {
        matches!(
            kind,
            EffectKind::LeaveEtcd | EffectKind::Clean | EffectKind::DeleteNode | EffectKind::Forget
        )
    };
    if kinds().any(leaves) {
        return StepPhase::ToNone;
    }
    kinds().find_map(|kind| kind.row().phase).map_or(StepPhase::ToNone, StepPhase::To)
}

/// The order of a built-in phase.
pub fn look_up_order(cx: &Machines<'_>, name: &str) -> u32 {
    find_phase_order(cx.cluster, name)
}

fn find_phase_order(cluster: &Cluster, name: &str) -> u32 {
    let phase = |phase: &&Phase| phase.name == name;
    cluster.bootstrap.phases.iter().find(phase).expect("every cluster has the built-in phases").order
}

/// One run of a phase script, for a machine or for the cluster.
pub struct Task<'a> {
    /// The script.
    pub script: &'a Script,
    /// The script's phase.
    pub phase: &'a str,
    /// The phase's order.
    pub order: u32,
    /// The machine that the script runs for; `None` for the cluster.
    pub machine: Option<&'a MachineName>,
    /// Identifies this run of the script. The script runs once for each key.
    pub key: String,
}

/// The first phase that is blocked by a script, if there is one.
pub fn find_barrier<'a>(cx: &Machines<'a>) -> Option<Barrier<'a>> {
    // A task runs no scripts of phases, and would wait for them forever.
    if cx.cluster.bootstrap.scripts.is_empty() || cx.approval.phase.is_some() || cx.approval.task.is_some() {
        return None;
    }
    // Scripts are sorted by the order of their phases.
    let task = list_tasks(cx).into_iter().find(|task| !has_task_run(cx, task))?;
    Some(Barrier { order: task.order, phase: task.phase, script: &task.script.name })
}

/// Lists the phase scripts in order, with one task for each machine that is ready for the script or soon will be.
pub fn list_tasks<'a>(cx: &Machines<'a>) -> Vec<Task<'a>> {
    let mut tasks = Vec::new();
    for script in &cx.cluster.bootstrap.scripts {
        let ScriptTrigger::Phase { name: phase, order } = &script.when else { continue };
        let key = match script.repeat {
            Repeat::Never => script.digest.clone(),
            Repeat::EachApply => format!("{} in run {}", script.digest, cx.seen.history.runs),
        };
        let task = |machine| Task { script, phase, order: *order, machine, key: key.clone() };
        match script.scope {
            Scope::Cluster if find_skipped_host(cx, script).is_none() => tasks.push(task(None)),
            Scope::Cluster => {}
            Scope::Node => {
                let wanted = |view: &&MachineView<'_>| {
                    let mine = view.machine.is_some_and(|m| !m.skip) && script.applies_to(view.name);
                    mine && (is_ready_for(cx, script, *order, view) || will_become_ready(cx, *order, view))
                };
                tasks.extend(cx.views.values().filter(wanted).map(|view| task(Some(view.name))));
            }
        }
    }
    tasks
}

/// Whether the script has already run with the task's key.
pub fn has_task_run(cx: &Machines<'_>, task: &Task<'_>) -> bool {
    has_script_run(cx.seen.history.script(&task.script.name, task.machine), &task.key)
}

/// Whether a machine is ready for scripts of this order.
pub fn is_ready_for(cx: &Machines<'_>, script: &Script, at: u32, view: &MachineView<'_>) -> bool {
    if !can_run(cx, script, view) || matches!(view.situation, Situation::Leave | Situation::LeaveToErase) {
        return false;
    }
    if at < look_up_order(cx, phase_name::PROVISIONING) {
        return true;
    }
    let provisioned = view.is_provisioned(cx.cluster);
    let outside = view.machine.is_some_and(|m| m.role == Role::None);
    let member = at < look_up_order(cx, phase_name::KUBERNETES) || outside || view.node.is_seen();
    provisioned && member
}

/// Whether a machine will become ready for scripts of this order. It will not if a step was given up or waits for the user.
pub fn will_become_ready(cx: &Machines<'_>, at: u32, view: &MachineView<'_>) -> bool {
    let goes = |kind| {
        find_blocker(cx, Some(view.name), kind)
            .is_none_or(|refusal| refusal.cause().resolved_by() == ResolvedBy::Time)
    };
    let Some(machine) = view.machine.filter(|m| !m.skip && cx.is_selected(&m.name)) else { return false };
    let installs = match view.situation {
        Situation::Provision(_) => machine.install && goes(EffectKind::Install),
        Situation::Adopt => goes(EffectKind::Adopt),
        Situation::Silent => super::waiting::is_in_first_boot(view, cx),
        _ => false,
    };
    let joins = matches!(
        view.situation,
        Situation::Join
            | Situation::Emptied
            | Situation::WithoutData
            | Situation::Orphan
            | Situation::Unknown
    ) && machine.role != Role::None
        && view.is_provisioned(cx.cluster)
        && cx.views.values().any(|v| v.machine.is_some_and(|m| m.role == Role::ControlPlane && !m.skip))
        && goes(EffectKind::Join)
        && goes(EffectKind::Init);
    let provisioning = at >= look_up_order(cx, phase_name::PROVISIONING) && installs;
    let kubernetes = at >= look_up_order(cx, phase_name::KUBERNETES) && joins;
    provisioning || kubernetes
}
