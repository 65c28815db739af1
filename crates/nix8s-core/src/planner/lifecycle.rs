//! The lifecycle stages of a machine, derived from observations and from the plan.

use std::collections::BTreeMap;

use jiff::SignedDuration;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::approval::Approval;
use crate::planner::plan::Plan;
use crate::planner::reconcile::assessment::context::PlanContext;
use crate::planner::reconcile::assessment::failure::is_given_up;
use crate::planner::reconcile::assessment::situation::Situation;
use crate::planner::reconcile::assessment::view::MachineView;
use crate::state::effect::EffectKind;
use crate::state::effect::Stage;
use crate::state::observed::NodeState;
use crate::state::observed::Observed;
use crate::state::observed::System;

use Stage::*;

/// How long an installed machine may be unreachable before it counts as stale: longer than any reboot.
const STALE_AFTER: SignedDuration = SignedDuration::from_mins(10);

/// The stage of a machine, and the system that it should run.
#[derive(Debug, Clone, Copy)]
pub struct MachineStage<'a> {
    /// The machine's name.
    pub machine: &'a MachineName,
    /// The stage that the machine has reached.
    pub stage: Stage,
    /// The machine's desired system, if that system is known and was made for this cluster.
    pub wanted: Option<&'a System>,
}

/// Lists the stage of every machine in the configuration or in the history.
pub fn list_machine_stages<'a>(
    cluster: &'a Cluster,
    seen: &'a Observed,
    plan: &Plan,
    approval: &'a Approval,
) -> Vec<MachineStage<'a>> {
    let cx = crate::planner::reconcile::build_context(cluster, seen, plan.at, approval);
    let mut kinds: BTreeMap<&MachineName, Vec<EffectKind>> = BTreeMap::new();
    for step in &plan.steps {
        if let Some(name) = step.effect.machine() {
            kinds.entry(name).or_default().push(step.effect.kind());
        }
    }
    let none = Vec::new();
    let life = |view: &MachineView<'a>| {
        let planned = kinds.get(view.name).unwrap_or(&none);
        MachineStage { machine: view.name, stage: derive_stage(&cx, view, planned), wanted: view.wanted }
    };
    cx.views.values().map(life).collect()
}

fn has_failed_permanently(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    view.history.failures.values().any(is_given_up)
        || crate::planner::reconcile::assessment::bootstrap::has_failed_script(cx, view)
}

fn derive_stage(cx: &PlanContext<'_>, view: &MachineView<'_>, planned: &[EffectKind]) -> Stage {
    if has_failed_permanently(cx, view) {
        return Error;
    }
    match view.situation {
        // The machine is left alone until its turn has come and the step is approved.
        Situation::Leave | Situation::LeaveToErase
            if planned.is_empty() && !view.is_our_cordon() && view.node.is_seen_as(|n| n.ready) =>
        {
            Ready
        }
        Situation::Leave if view.node.is_seen() => Draining,
        Situation::Leave => Deleting,
        Situation::Away => Gone,
        Situation::LeaveToErase => Draining,
        Situation::Skip | Situation::Paused => match view.node {
            NodeState::Present(node) if node.ready => Ready,
            NodeState::Present(_) => Joined,
            NodeState::Unknown | NodeState::Absent => Pending,
        },
        Situation::WrongKey | Situation::Silent => derive_unreachable_stage(cx, view),
        Situation::NotThereYet => Pending,
        Situation::Provision(_) if planned.contains(&EffectKind::Install) => Provisioning,
        Situation::Provision(_)
        | Situation::NeedsErase
        | Situation::WrongSystem
        | Situation::Unmanaged
        | Situation::Adopt => Discovered,
        Situation::Unknown | Situation::Orphan | Situation::Join => {
            let joining = planned.contains(&EffectKind::Join) || planned.contains(&EffectKind::Init);
            if joining { Joining } else { derive_stage_without_node(view) }
        }
        Situation::NotReady if view.is_our_cordon() => Updating,
        Situation::Emptied | Situation::WithoutData | Situation::NotReady => Joined,
        Situation::Update if cx.disruptions.granted.contains_key(view.name) || view.is_our_cordon() => {
            Updating
        }
        Situation::Update | Situation::Same => Ready,
    }
}

/// The stage of an installed machine whose Node was not seen. A member stays a member while the API server does not answer.
fn derive_stage_without_node(view: &MachineView<'_>) -> Stage {
    if matches!(view.node, NodeState::Unknown) && view.history.joined.is_some() {
        Joined
    } else {
        Provisioned
    }
}

fn derive_unreachable_stage(cx: &PlanContext<'_>, view: &MachineView<'_>) -> Stage {
    let stale = view.history.silent_since.is_some_and(|since| cx.now >= since + STALE_AFTER);
    match (stale, view.node) {
        (true, _) if view.was_provisioned() => Stale,
        (_, NodeState::Present(node)) if node.ready => Ready,
        (_, NodeState::Present(_)) => Joined,
        (_, NodeState::Unknown | NodeState::Absent) if view.was_provisioned() => {
            derive_stage_without_node(view)
        }
        (_, NodeState::Unknown | NodeState::Absent) => Pending,
    }
}
