//! Collects the steps and waits of all reconcilers, and holds back steps that failed earlier or lack an approval.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;

use super::assessment::bootstrap::hook;
use super::assessment::context::PlanContext;
use super::assessment::failure::Refusal;
use super::assessment::failure::find_blocker;
use super::assessment::phase;
use super::assessment::phase::StepPhase;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::model::created::ResourceAction;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::Step;
use crate::planner::plan::StepId;
use crate::planner::plan::Wait;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::effect::ResolvedBy;
use crate::state::effect::StepKey;
use crate::state::observed::MANAGED_ANNOTATION;
use crate::state::observed::NodeState;

/// A plan being written.
pub struct PlanBuilder<'c, 'a> {
    cx: &'c PlanContext<'a>,
    by: &'static str,
    /// The phase of the current reconciler.
    phase: Option<&'static str>,
    steps: Vec<Step>,
    waits: Vec<Wait>,
    waiting: BTreeSet<(Option<MachineName>, Cause)>,
    keys: BTreeSet<StepKey>,
    /// The orders of the phases for which something is planned.
    phases: BTreeSet<u32>,
}

impl<'c, 'a> PlanBuilder<'c, 'a> {
    /// An empty plan.
    pub fn new(cx: &'c PlanContext<'a>) -> Self {
        let (steps, waits) = (Vec::new(), Vec::new());
        Self {
            cx,
            by: "",
            phase: Some("kubernetes"),
            steps,
            waits,
            waiting: BTreeSet::new(),
            keys: BTreeSet::new(),
            phases: BTreeSet::new(),
        }
    }

    /// Sets the reconciler that plans the following steps.
    pub fn set_reconciler(&mut self, reconciler: &'static str, phase: Option<&'static str>) {
        (self.by, self.phase) = (reconciler, phase);
    }

    /// The collected steps and waits.
    pub fn into_parts(self) -> (Vec<Step>, Vec<Wait>) {
        (self.steps, self.waits)
    }

    /// Whether a step of this kind is planned for any machine.
    pub fn has_step(&self, kind: EffectKind) -> bool {
        self.steps.iter().any(|s| s.effect.kind() == kind)
    }

    /// How many steps of this kind are planned.
    pub fn count_steps(&self, kind: EffectKind) -> usize {
        self.steps.iter().filter(|s| s.effect.kind() == kind).count()
    }

    /// Whether the plan so far has any step.
    pub fn has_steps(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Whether the plan so far has a step, or a wait that keeps the run from succeeding.
    pub fn has_work(&self) -> bool {
        self.has_steps() || self.waits.iter().any(|wait| wait.cause.resolved_by() != ResolvedBy::Info)
    }

    /// Whether a step of this kind is planned for this machine.
    pub fn has_step_for(&self, kind: EffectKind, machine: &MachineName) -> bool {
        self.steps.iter().any(|s| s.effect.kind() == kind && s.effect.machine() == Some(machine))
    }

    /// Whether this plan switches the machine on or unlocks it, so that the user need not do anything about its silence.
    pub fn brings_up(&self, machine: &MachineName) -> bool {
        [EffectKind::PowerOn, EffectKind::Unlock, EffectKind::PowerCycle]
            .into_iter()
            .any(|kind| self.has_step_for(kind, machine))
    }

    /// Whether Terraform changes this machine in this plan, and may restart it for that.
    pub fn is_changed_by_terraform(&self, machine: &MachineName) -> bool {
        let changes = self.steps.iter().flat_map(|step| match &step.effect {
            Effect::ApplyMachines { changes, .. } => changes.as_slice(),
            _ => &[],
        });
        let mut updates = changes.filter(|change| change.does == ResourceAction::Update);
        updates.any(|change| change.machine.as_ref() == Some(machine))
    }

    /// Plans one step, unless it failed recently and has to wait. Returns whether it was planned.
    pub fn add_step(&mut self, risk: Risk, effect: Effect, reason: Purpose) -> bool {
        self.add_chain(risk, vec![(effect, reason)])
    }

    /// Plans steps that each need the previous one. If any of them has to wait, none is started.
    pub fn add_chain(&mut self, risk: Risk, links: Vec<PlannedEffect>) -> bool {
        if self.cx.approval.task.is_some()
            && links.iter().any(|(effect, _)| is_left_to_apply(self.cx, effect))
        {
            return false;
        }
        for (effect, _) in &links {
            if let Some(refusal) = find_blocker(self.cx, effect.machine(), effect.kind()) {
                self.add_refusal(effect.machine(), refusal);
                return false;
            }
        }
        let risks = links.iter().map(|(effect, _)| (effect.machine(), assess_step_risk(effect, risk, false)));
        let denies = |(machine, risk): &(Option<&MachineName>, Risk)| match machine {
            Some(machine) => !self.cx.approval.allows_on(machine, *risk),
            None => !self.cx.approval.allows(*risk),
        };
        if let Some((Some(machine), risk)) = risks.clone().find(denies) {
            self.add_wait(Some(machine), Reason::for_missing_approval(machine, risk));
            return false;
        }
        // If two reconcilers ask for the same step, it runs once.
        if links.iter().any(|(effect, _)| self.keys.contains(&effect.key())) {
            return false;
        }
        if !self.admit_to_phase(&links) {
            return false;
        }
        self.push_steps(risk, hook::add_hooks(self.cx, links), Vec::new());
        true
    }

    /// Plans scripts in sequence, separately for each machine, and skips scripts that are already planned. Each script also runs
    /// after the steps that are paired with it.
    pub fn add_scripts(&mut self, scripts: Vec<(PlannedEffect, Vec<StepId>)>) {
        let mut last: BTreeMap<Option<MachineName>, StepId> = BTreeMap::new();
        for (link, mut after) in scripts {
            let (machine, id) = (link.0.machine().cloned(), link.0.id());
            after.extend(
                last.get(&machine).filter(|id| !after.contains(id)).cloned().into_iter().collect::<Vec<_>>(),
            );
            self.push_steps(Risk::None, vec![link], after);
            last.insert(machine, id);
        }
    }

    /// Adds steps, each after the previous one.
    fn push_steps(&mut self, risk: Risk, links: Vec<PlannedEffect>, mut before: Vec<StepId>) {
        let is_out = links.iter().any(|(effect, _)| effect.kind() == EffectKind::Cordon);
        let mut links = links.into_iter().peekable();
        while let Some((effect, purpose)) = links.next() {
            let key = effect.key();
            let id = key.id();
            // The script is planned already, for the cluster or in another chain of this machine.
            if !self.keys.insert(key) {
                before.push(id);
                continue;
            }
            let mut after = std::mem::take(&mut before);
            after.extend(self.find_prerequisite(&effect));
            after.extend(self.find_secret_files(&effect));
            before.extend(links.peek().map(|_| id.clone()));
            let is_script = effect.kind() == EffectKind::RunScript;
            let by = if is_script { "script" } else { self.by };
            let risk = assess_step_risk(&effect, risk, is_out);
            self.steps.push(Step { id, effect, purpose, by, risk, after });
        }
    }

    /// Whether a chain may be started in the current phase. Work that was started on a machine continues in
    /// any phase.
    fn admit_to_phase(&mut self, links: &[PlannedEffect]) -> bool {
        let StepPhase::To(phase) = phase::classify_steps(links) else { return true };
        let cx = self.cx;
        let machine = links.iter().find_map(|(effect, _)| effect.machine());
        let begun = machine
            .and_then(|name| cx.find_view(name))
            .is_some_and(|v| v.is_our_cordon() || v.has_unconfirmed_switch());
        // Secrets are generated in the first phase that needs them.
        let needed = links.iter().any(|(effect, _)| effect.kind() == EffectKind::GenerateSecrets);
        let others = |only: &&String| *only != phase && !begun && !(needed && *only == "provisioning");
        if let Some(only) = cx.approval.phase.as_ref().filter(others) {
            self.report_other_phase(phase, only);
            return false;
        }
        let order = phase::look_up_order(cx, phase);
        if let Some(barrier) = cx.barrier.as_ref().filter(|barrier| order > barrier.order && !begun) {
            self.add_wait(machine, barrier.reason(machine, phase));
            return false;
        }
        self.phases.insert(order);
        true
    }

    /// Reports, once per plan, that some work belongs to a phase other than the selected phase.
    pub fn report_other_phase(&mut self, phase: &str, only: &str) {
        if self.waiting.insert((None, Cause::NotNamed)) {
            let reason = Reason::OtherPhase { phase: phase.to_owned(), only: only.to_owned() };
            self.waits.push(Wait::new(None, reason, None));
        }
    }

    /// Whether a wait with this cause belongs in the plan. Work outside the selected phase blocks nothing, and a forecast uses
    /// only the steps.
    fn admit_wait(&mut self, cause: Cause) -> bool {
        let cx = self.cx;
        if cx.foresee {
            return false;
        }
        let (Some(only), Some(phase)) = (&cx.approval.phase, self.phase) else {
            return true;
        };
        if only == phase || cause.resolved_by() == ResolvedBy::Info {
            return true;
        }
        self.report_other_phase(phase, only);
        false
    }

    /// Whether anything is planned for a phase with one of these orders.
    pub fn has_phase(&self, orders: std::ops::RangeInclusive<u32>) -> bool {
        self.phases.range(orders).next().is_some()
    }

    /// Finds the planned step that this effect must follow. Secrets must be generated before a machine gets them, and membership
    /// data must be written before the machine joins.
    fn find_prerequisite(&self, effect: &Effect) -> Option<StepId> {
        let (kind, machine) = match effect {
            Effect::PlanMachines { .. }
            | Effect::StartMachine { .. }
            | Effect::Install { .. }
            | Effect::EnrolDisks { .. }
            | Effect::Adopt { .. } => (EffectKind::GenerateSecrets, None),
            Effect::Join { machine, .. } | Effect::Init { machine } => {
                (EffectKind::WriteMembership, Some(machine.clone()))
            }
            _ => return None,
        };
        self.keys.get(&StepKey { kind, machine, of: None }).map(StepKey::id)
    }

    /// The step that writes a machine's secret files, if this effect starts services there.
    fn find_secret_files(&self, effect: &Effect) -> Option<StepId> {
        let (Effect::Join { machine, .. } | Effect::Init { machine } | Effect::Switch { machine, .. }) =
            effect
        else {
            return None;
        };
        self.keys
            .get(&StepKey { kind: EffectKind::WriteSecretFiles, machine: Some(machine.clone()), of: None })
            .map(StepKey::id)
    }

    /// Reports why something is not done, if time alone does not resolve it.
    pub fn add_wait(&mut self, machine: Option<&MachineName>, reason: Reason) {
        self.add_refusal(machine, reason.into());
    }

    /// Reports why something is not done, and when planning again can help.
    pub fn add_wait_until(&mut self, machine: Option<&MachineName>, reason: Reason, until: Timestamp) {
        self.add_refusal(machine, Refusal { reason, until: Some(until) });
    }

    /// Reports a wait of the whole cluster, even if another wait has the same cause.
    pub fn add_cluster_wait(&mut self, reason: Reason) {
        if self.admit_wait(reason.cause()) {
            self.waits.push(Wait::new(None, reason, None));
        }
    }

    /// Reports why something is refused. Each machine has at most one wait for each cause.
    pub fn add_refusal(&mut self, machine: Option<&MachineName>, refusal: Refusal) {
        self.push_wait(machine, refusal.cause(), refusal);
    }

    /// Reports the refusal to interrupt a machine, if there is one.
    pub fn report_refused_disruption(&mut self, machine: &MachineName) {
        if let Some(refusal) = self.cx.disruptions.refused.get(machine) {
            self.add_refusal(Some(machine), refusal.clone());
        }
    }

    /// Reports a fact about a machine that `--node` leaves out. The run does not wait for that machine.
    pub fn add_note(&mut self, machine: &MachineName, reason: Reason) {
        self.push_wait(Some(machine), Cause::NotNamed, reason.into());
    }

    /// Adds a wait even if the machine has a wait with the same cause already.
    pub fn add_further_wait(&mut self, machine: &MachineName, reason: Reason) {
        self.waiting.remove(&(Some(machine.clone()), reason.cause()));
        self.add_wait(Some(machine), reason);
    }

    fn push_wait(&mut self, machine: Option<&MachineName>, cause: Cause, refusal: Refusal) {
        if self.admit_wait(cause) && self.waiting.insert((machine.cloned(), cause)) {
            let Refusal { reason, until } = refusal;
            self.waits.push(Wait { cause, ..Wait::new(machine.cloned(), reason, until) });
        }
    }
}

/// The risk of one step in a chain: steps that only accompany an interruption have no risk. Activating a system on a
/// drained node (`is_out`) restarts the pods that are left there.
fn assess_step_risk(effect: &Effect, chain: Risk, is_out: bool) -> Risk {
    let interrupts =
        effect.interrupts() || matches!(effect, Effect::Switch { restarts, .. } if is_out || *restarts);
    if interrupts || chain == Risk::Erases { chain } else { Risk::None }
}

/// Whether a task must leave this change of the configuration to `apply`. Only a machine that joins needs its files and labels now.
fn is_left_to_apply(cx: &PlanContext<'_>, effect: &Effect) -> bool {
    let (Effect::WriteSecretFiles { machine, .. } | Effect::SetMetadata { machine, .. }) = effect else {
        return false;
    };
    match NodeState::look_up(&cx.seen.api, machine) {
        NodeState::Unknown => true,
        NodeState::Absent => false,
        NodeState::Present(node) => node.annotations.contains_key(MANAGED_ANNOTATION),
    }
}
