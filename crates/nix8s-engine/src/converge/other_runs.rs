//! How a run gives way to the runs of other computers, so that machines never alternate between two configurations.

use std::io;

use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::lease::digest_configuration;
use nix8s_core::state::observed::Observed;

use super::Run;
use crate::ending::Ending;
use crate::state::journal::Journal;
use crate::stop::Level;
use crate::stop::Stop;

/// Whether steps were taken out of a plan, because another computer has applied another configuration.
pub(super) fn is_superseded(plan: &Plan) -> bool {
    plan.waits.iter().any(|wait| matches!(wait.reason, Some(Reason::OtherConfigurationWasApplied { .. })))
}

impl Run<'_> {
    /// Ends a run that was overtaken, before it observes or shares anything more.
    pub(super) async fn end_if_overtaken(
        &mut self,
        journal: &mut Journal,
        stop: &mut Stop,
    ) -> io::Result<Option<Ending>> {
        tokio::select! {
            biased;
            () = stop.wait_for_level(Level::AfterRunning) => {}
            // A dropped renewal only lets the Lease expire earlier.
            _ = self.world.confirm_lease() => {}
        }
        let Some(host) = self.world.find_successor() else { return Ok(None) };
        let waits = vec![Wait::new(None, Reason::WasOvertaken { host }, None)];
        journal.record(self.waiting.update(&waits, self.world.ports.clock.now()))?;
        self.plan = None;
        Ok(Some(Ending::WaitsOutside { waits }))
    }

    /// Takes the steps out of a plan that would undo a configuration from after this run's start, and returns the wait that says so.
    /// A service goes on with its backups and repairs.
    pub(super) async fn yield_to_later_target(&mut self, seen: &Observed, plan: &mut Plan) -> Option<Wait> {
        let digest = self.digest_target(seen)?;
        let Some(host) = self.claim.find_later_target(&digest) else {
            if self.claim.has_set_target() && seen.api.as_option().is_some() {
                self.claim.set_target(&self.world, digest).await;
            }
            return None;
        };
        if plan.steps.is_empty() && plan.waits.iter().all(|wait| wait.cause.resolved_by() == ResolvedBy::Info)
        {
            self.claim.accept_unknown_target();
        }
        if plan.steps.iter().all(Step::suits_any_configuration) {
            return None;
        }
        plan.steps.retain(|step| self.wake.is_some() && step.suits_any_configuration());
        let wait = Wait::new(None, Reason::OtherConfigurationWasApplied { host }, None);
        plan.waits.insert(0, wait.clone());
        Some(wait)
    }

    /// Tells other runs that this plan moves the cluster to this run's configuration, if it does.
    pub(super) async fn record_target(&mut self, seen: &Observed, plan: &Plan) {
        if !self.claim.has_set_target()
            && !plan.steps.iter().all(Step::suits_any_configuration)
            && let Some(digest) = self.digest_target(seen)
        {
            self.claim.set_target(&self.world, digest).await;
        }
    }

    /// Reduces the first plan of a computer without a working kubeconfig to fetching one. The other steps would bypass the Lease.
    pub(super) fn select_kubeconfig_step(&self, seen: &Observed, plan: &Plan) -> Option<Plan> {
        let is_needed = seen.api.as_option().is_none() && self.report.done + self.report.failed == 0;
        let fetches =
            |step: &&Step| step.effect.kind() == EffectKind::FetchKubeconfig && step.after.is_empty();
        let step = plan.steps.iter().find(fetches).filter(|_| is_needed)?;
        Some(Plan { steps: vec![step.clone()], ..plan.clone() })
    }

    /// A task, such as a reboot, and a destruction apply no configuration.
    fn digest_target(&self, seen: &Observed) -> Option<String> {
        let approval = &self.world.approval;
        (approval.task.is_none() && !approval.destroy)
            .then(|| digest_configuration(&self.world.cluster, seen))
    }
}
