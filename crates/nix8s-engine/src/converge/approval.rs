//! Who approves the plans of a run.

use async_trait::async_trait;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::reconcile::forecast_steps;
use nix8s_core::state::observed::Observed;

use super::Run;
use crate::ending::Ending;
use crate::observe::system_changes::describe_system_changes;

/// Asks the user, or policy, whether a plan may be carried out.
#[async_trait]
pub trait PlanApprover: Send {
    /// Asks whether to carry out this plan and the steps that are expected to follow. `risk` is the highest risk of all these
    /// steps.
    async fn ask(&mut self, plan: &Plan, forecast: &[Step], systems: &[SystemChange], risk: Risk) -> Answer;

    /// Whether [`Self::ask`] waits for a person, so that the cluster may have changed by the time of the answer.
    fn waits_for_person(&self) -> bool {
        false
    }

    /// Whether this plan needs a new answer, although an earlier answer covers its risk.
    fn must_ask_again(&self, _plan: &Plan) -> bool {
        false
    }
}

/// The answer to a request for approval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The plan is approved, and so are later plans up to this risk.
    UpTo(Risk),
    /// The plan is not approved.
    No,
    /// The user ended the run instead of answering.
    Interrupted,
}

/// Approval that was given in advance.
#[derive(Debug, Clone, Copy)]
pub struct PreApproved(pub Risk);

#[async_trait]
impl PlanApprover for PreApproved {
    async fn ask(
        &mut self,
        _plan: &Plan,
        _forecast: &[Step],
        _systems: &[SystemChange],
        risk: Risk,
    ) -> Answer {
        if risk <= self.0 { Answer::UpTo(self.0) } else { Answer::No }
    }
}

impl Run<'_> {
    /// Returns the risk that is approved for this plan; `None` if the plan is approved, but has to be made again first.
    pub(super) async fn obtain_approval(
        &mut self,
        plan: &Plan,
        seen: &Observed,
        approver: &mut dyn PlanApprover,
    ) -> Result<Option<Risk>, Ending> {
        let approved = std::mem::take(&mut self.approved);
        let risk_now = plan.steps.iter().map(|step| step.risk).max().unwrap_or(Risk::None);
        let needs_own_answer =
            |step: &Step| step.effect.needs_separate_approval() && !approved.contains(&step.effect);
        let is_shown_first = plan.steps.iter().any(needs_own_answer) || approver.must_ask_again(plan);
        if let Some(covered) = self.covered.filter(|covered| risk_now <= *covered && !is_shown_first) {
            return Ok(Some(covered));
        }
        let forecast = forecast_steps(&self.world.cluster, seen.clone(), plan, &self.world.approval);
        let risk = forecast.iter().map(|step| step.risk).max().unwrap_or(Risk::None).max(risk_now);
        let systems = describe_system_changes(&self.world, seen, plan, &forecast).await;
        if approver.waits_for_person() {
            self.claim.release(&self.world).await;
        }
        let asked_at = self.world.ports.clock.now();
        let covered = match approver.ask(plan, &forecast, &systems, risk).await {
            Answer::UpTo(covered) if covered >= risk_now => covered,
            Answer::UpTo(_) | Answer::No => return Err(Ending::Refused { risk }),
            Answer::Interrupted => return Err(Ending::Interrupted),
        };
        self.covered = Some(covered);
        if !approver.waits_for_person() {
            return Ok(Some(covered));
        }
        // A question can stay open for hours, in which a member may fail or a request may be withdrawn.
        self.deadline += self.world.ports.clock.now().duration_since(asked_at);
        self.approved = plan.steps.iter().map(|step| step.effect.clone()).collect();
        self.plan = None;
        Ok(None)
    }
}
