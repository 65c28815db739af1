//! Checks the steps that switch machines off.

use super::Check;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::approval::Task;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;

impl Check<'_> {
    /// Only `nix8s shutdown` switches machines off (rule 4): machines with the cluster's mark (rule 1), and workers first (rule 8).
    pub(super) fn check_power_steps(&mut self, steps: &[Step]) {
        for step in steps {
            if let Effect::PowerCycle { machine, system, .. } = &step.effect {
                let is_alive =
                    self.probe(machine).is_some() || self.node(machine).is_some_and(|node| node.ready);
                if is_alive || (system.is_none() && !self.cluster.policy.power_cycle) {
                    self.report_violation(
                        Rule::UnknownIsNotAbsent,
                        &step.id,
                        format!("{machine} is not known to hang"),
                    );
                }
            }
            if let Effect::PowerOn { machine, .. }
            | Effect::PowerCycle { machine, .. }
            | Effect::Unlock { machine } = &step.effect
                && self
                    .seen
                    .history
                    .machines
                    .get(machine)
                    .is_some_and(|known| known.is_declared_lost() || known.must_stay_off())
            {
                self.report_violation(Rule::OneCluster, &step.id, format!("{machine} was declared lost"));
            }
            let Effect::PowerOff { machine } = &step.effect else { continue };
            if self.approval.task != Some(Task::Shutdown) {
                self.report_violation(
                    Rule::EtcdQuorum,
                    &step.id,
                    "the user has not asked for a shutdown".to_owned(),
                );
            }
            if !self.has_mark(machine) {
                let text = format!("{machine} does not have the identity mark of {}", self.cluster.name);
                self.report_violation(Rule::UnknownIsNotAbsent, &step.id, text);
            }
            let has_datastore = |name| self.probe(name).is_some_and(|probe| probe.datastore);
            let is_worker = |name| {
                let joined = self.seen.history.machines.get(name).and_then(|history| history.joined.as_ref());
                joined.is_some_and(|joined| joined.role == Role::Worker) && !has_datastore(name)
            };
            if has_datastore(machine)
                && let Some(worker) = self.by_machine.keys().copied().find(|name| is_worker(name))
            {
                self.report_violation(Rule::Order, &step.id, format!("{machine} does not wait for {worker}"));
            }
        }
    }

    pub(super) fn has_mark(&self, name: &MachineName) -> bool {
        let mark = self.probe(name).and_then(|probe| probe.mark.as_ref());
        mark.is_some_and(|mark| mark.cluster == self.cluster.name.as_str() && mark.machine == name.as_str())
    }
}
