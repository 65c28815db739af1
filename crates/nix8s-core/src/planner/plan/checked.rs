//! The only form of a plan that the executor accepts.

use std::ops::Deref;

use super::Plan;
use super::Violation;
use super::list_violations;
use crate::model::Cluster;
use crate::model::approval::Approval;
use crate::state::observed::Observed;

/// A plan that has passed the independent check of the safety rules.
#[derive(Debug, Clone, Copy)]
pub struct CheckedPlan<'p>(&'p Plan);

impl<'p> CheckedPlan<'p> {
    /// Checks a plan of the reconcilers. [`crate::planner::procedure_plan::accept_procedure`] checks the plan of a procedure.
    ///
    /// # Errors
    /// The rules that the plan would break.
    pub fn new(
        cluster: &Cluster,
        seen: &Observed,
        plan: &'p Plan,
        approval: &Approval,
    ) -> Result<Self, Vec<Violation>> {
        Self::unless_violated(plan, list_violations(cluster, seen, plan, approval))
    }

    pub(crate) fn unless_violated(
        plan: &'p Plan,
        violations: Vec<Violation>,
    ) -> Result<Self, Vec<Violation>> {
        if violations.is_empty() { Ok(Self(plan)) } else { Err(violations) }
    }
}

impl Deref for CheckedPlan<'_> {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        self.0
    }
}
