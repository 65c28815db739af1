//! A plan together with the data that is needed to describe it.

use nix8s_core::model::Cluster;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;

use crate::output::Detail;

/// A cluster's plan, with the data to describe it.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub cluster: &'a Cluster,
    /// The changes in the configuration since the cluster last converged.
    pub changed: &'a [String],
    /// The steps that can be carried out now, and the waits.
    pub plan: &'a Plan,
    /// The steps that are expected to follow.
    pub forecast: &'a [Step],
    /// What changes in the systems of the machines.
    pub systems: &'a [SystemChange],
}

impl<'a> View<'a> {
    /// Selects the current steps that the text of the plan lists and counts. If all steps are internal, they are shown, because the
    /// plan would otherwise look empty.
    pub fn select_shown_steps(self, detail: Detail) -> Vec<&'a Step> {
        let shown = hide_internal_steps(&self.plan.steps, detail);
        if shown.is_empty() { self.plan.steps.iter().collect() } else { shown }
    }

    /// Selects the forecast steps that the text of the plan lists and counts.
    pub fn select_shown_forecast(self, detail: Detail) -> Vec<&'a Step> {
        hide_internal_steps(self.forecast, detail)
    }
}

fn hide_internal_steps(steps: &[Step], detail: Detail) -> Vec<&Step> {
    steps.iter().filter(|step| detail == Detail::Verbose || !step.is_internal()).collect()
}
