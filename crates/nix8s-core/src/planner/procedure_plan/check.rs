//! Checks the finished plan of a procedure against the safety rules. This file shares no decision with the planners next to it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::survey::Survey;
use super::survey::SurveyedMachine;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::planner::plan::CheckedPlan;
use crate::planner::plan::Plan;
use crate::planner::plan::Step;
use crate::planner::plan::Violation;
use crate::planner::plan::rule::Rule;
use crate::secret::authority::Goal;
use crate::secret::delivery;
use crate::secret::procedure::ProcedureAction as Action;
use crate::secret::procedure::ProcedureStage;
use crate::state::effect::Effect;

/// Whether every action of `current` that interrupts or removes something is also in the plan that the user has approved.
pub fn is_covered_by(current: &Plan, approved: &Plan) -> bool {
    let approved: BTreeMap<&str, &Effect> =
        approved.steps.iter().map(|step| (step.id.as_str(), &step.effect)).collect();
    let mut risky = current.steps.iter().filter(|step| step.risk > Risk::None && read_action(step).is_some());
    risky.all(|step| {
        approved
            .get(step.id.as_str())
            .is_some_and(|effect| step.risk < Risk::Removes || **effect == step.effect)
    })
}

/// Checks the plan of a procedure for the executor.
///
/// # Errors
/// The first rule that the plan would break.
pub fn accept_procedure<'p>(
    cluster: &Cluster,
    survey: &Survey,
    plan: &'p Plan,
) -> Result<CheckedPlan<'p>, Violation> {
    CheckedPlan::unless_violated(plan, check_procedure(cluster, survey, plan))
        .map_err(|mut all| all.swap_remove(0))
}

/// The safety rules that the plan would break.
pub fn check_procedure(cluster: &Cluster, survey: &Survey, plan: &Plan) -> Vec<Violation> {
    let check =
        Check { cluster, survey, steps: plan.steps.iter().map(|step| (step.id.as_str(), step)).collect() };
    let mut violations = Vec::new();
    for step in &plan.steps {
        let Some((machine, action)) = read_action(step) else { continue };
        let findings = [
            (Rule::EtcdQuorum, check.find_simultaneous_restart(step)),
            (Rule::OneCluster, check.find_running_member(step, machine, action)),
            (Rule::ReplacementWorks, check.find_early_discard(step, machine, action)),
            (Rule::TrustIsKept, check.find_lockout(step, machine, action)),
        ];
        violations.extend(findings.into_iter().filter_map(|(rule, text)| {
            Some(Violation { rule, text: rule.refuses(text)?, step: step.id.clone() })
        }));
    }
    violations
}

fn read_action(step: &Step) -> Option<(&MachineName, &Action)> {
    let Effect::Procedure { machine, action } = &step.effect else { return None };
    Some((machine, action))
}

struct Check<'c> {
    cluster: &'c Cluster,
    survey: &'c Survey,
    steps: BTreeMap<&'c str, &'c Step>,
}

impl Check<'_> {
    /// The machines on which a matching action has to succeed before this step starts.
    fn find_preceding_machines(
        &self,
        step: &Step,
        matches: impl Fn(&Action) -> bool,
    ) -> BTreeSet<&MachineName> {
        let (mut pending, mut earlier) = (vec![step], BTreeMap::new());
        while let Some(step) = pending.pop() {
            for before in step.after.iter().filter_map(|id| self.steps.get(id.as_str()).copied()) {
                if earlier.insert(&before.id, before).is_none() {
                    pending.push(before);
                }
            }
        }
        earlier
            .into_values()
            .filter_map(read_action)
            .filter(|(_, action)| matches(action))
            .map(|(machine, _)| machine)
            .collect()
    }

    fn find_simultaneous_restart(&self, step: &Step) -> Option<String> {
        let restarts =
            |action: &Action| matches!(action, Action::RenewCertificates(_) | Action::ReloadTokens);
        let find_restarted = |step: &Step| {
            let (machine, _) = read_action(step).filter(|(_, action)| restarts(action))?;
            self.survey.find_control_plane(machine).map(SurveyedMachine::name)
        };
        let (machine, earlier) = (find_restarted(step)?, self.find_preceding_machines(step, restarts));
        self.steps.values().find_map(|other_step| {
            let other =
                find_restarted(other_step).filter(|other| *other != machine && !earlier.contains(other))?;
            (!self.find_preceding_machines(other_step, restarts).contains(machine))
                .then(|| format!("{other} may restart at the same time"))
        })
    }

    fn find_running_member(&self, step: &Step, machine: &MachineName, action: &Action) -> Option<String> {
        if !matches!(action, Action::RestoreBackup | Action::ResetEtcd) {
            return None;
        }
        let stopped = self
            .find_preceding_machines(step, |action| matches!(action, Action::StopEtcd | Action::SetAside));
        let may_run = |name: &&MachineName| match self.survey.find_control_plane(name) {
            // A learner has data but no log that counts, and cannot continue a cluster.
            Some(other) if *action == Action::ResetEtcd => other.log_end.is_some() && !stopped.contains(name),
            Some(other) => other.probe.datastore && !stopped.contains(name),
            None => !self.survey.lost.contains(*name) && !self.survey.removed.contains(*name),
        };
        let mut others =
            self.cluster.managed_control_planes().map(|other| &other.name).filter(|name| *name != machine);
        others.find(may_run).map(|other| format!("{other} is neither stopped nor lost"))
    }

    fn find_early_discard(&self, step: &Step, machine: &MachineName, action: &Action) -> Option<String> {
        if !matches!(action, Action::SetAside | Action::RestoreBackup)
            || !self.survey.find_control_plane(machine)?.probe.datastore
        {
            return None;
        }
        let is_proven = !self
            .find_preceding_machines(step, |action| matches!(action, Action::TestBackup | Action::ResetEtcd))
            .is_empty();
        let committed = self
            .survey
            .find_unfinished(self.cluster)
            .filter(|record| record.stage == ProcedureStage::Committed);
        let restarted = committed.and_then(|record| self.survey.find_control_plane(&record.on));
        let runs_already =
            restarted.is_some_and(|first| first.name() != machine && first.probe.sees_quorum());
        (!is_proven && !runs_already).then(|| "the replacement data has not been verified".to_owned())
    }

    fn find_lockout(&self, step: &Step, machine: &MachineName, action: &Action) -> Option<String> {
        let answering = || self.survey.control_planes.iter().chain(&self.survey.workers);
        let mut unavailable = self.survey.unavailable.keys();
        let locked_out = match action {
            Action::StageAuthorities(Goal::NewAlone) => {
                let signer = &self.survey.find_control_plane(machine)?.trust.as_ref()?.signs;
                let behind = answering()
                    .find(|other| other.trust.as_ref().is_some_and(|trust| trust.signs != *signer));
                behind.map(SurveyedMachine::name).or_else(|| unavailable.next())
            }
            Action::ForgetSecrets(secrets) => {
                let written = self.find_preceding_machines(step, |action| *action == Action::WriteSecrets);
                let needs_one = |name: &MachineName| {
                    secrets.iter().any(|secret| {
                        delivery::has_secret(self.cluster, &self.cluster.machines[name], secret)
                    })
                };
                answering()
                    .map(SurveyedMachine::name)
                    .chain(unavailable)
                    .find(|name| !written.contains(name) && needs_one(name))
            }
            _ => None,
        };
        locked_out.map(|name| format!("{name} may not have the new credentials yet"))
    }
}
