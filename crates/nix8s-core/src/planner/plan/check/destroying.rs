//! Checks for `nix8s destroy`. Quorum and the availability of workers no longer matter, but the machines must belong to the
//! cluster.

use super::Check;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::observed::Os;

impl Check<'_> {
    /// Checks that only machines with the cluster's identity mark are cleaned (rule 1), and that workers come first (rule 8).
    pub(super) fn check_cluster_destruction(&mut self, steps: &[Step]) {
        for step in steps {
            let Effect::Clean { machine, orphan: false } = &step.effect else {
                let text = "destroying a cluster may only clean its machines".to_owned();
                self.report_violation(Rule::UnknownIsNotAbsent, &step.id, text);
                continue;
            };
            let probe = self.probe(machine);
            let is_its = probe.is_some_and(|probe| {
                let mark = probe.mark.as_ref();
                matches!(probe.os, Os::NixOs { .. })
                    && mark.is_some_and(|m| {
                        m.cluster == self.cluster.name.as_str() && m.machine == machine.as_str()
                    })
            });
            if !is_its {
                let text = format!("{machine} does not have the identity mark of {}", self.cluster.name);
                self.report_violation(Rule::UnknownIsNotAbsent, &step.id, text);
            }
            let follows = |other: &&Step| {
                let of_worker = other.effect.machine().and_then(|name| self.probe(name));
                of_worker.is_some_and(|probe| !probe.datastore) && !step.after.contains(&other.id)
            };
            if probe.is_some_and(|probe| probe.datastore)
                && let Some(worker) = steps.iter().find(|other| other.id != step.id && follows(other))
            {
                let text = format!("{machine} holds the cluster's data and does not wait for {}", worker.id);
                self.report_violation(Rule::Order, &step.id, text);
            }
        }
    }
}
