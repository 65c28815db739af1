//! Who approves the plans of a run.

use async_trait::async_trait;
use nix8s_core::approval::Risk;
use nix8s_core::evaluation::difference::SystemChange;
use nix8s_core::plan::Plan;
use nix8s_core::plan::Step;

/// Asks the user, or policy, whether a plan may be carried out.
#[async_trait]
pub trait PlanApprover: Send {
    /// Asks whether to carry out this plan and the steps that are expected to follow. `risk` is the highest risk of all these
    /// steps.
    async fn ask(&mut self, plan: &Plan, forecast: &[Step], systems: &[SystemChange], risk: Risk) -> Answer;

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
