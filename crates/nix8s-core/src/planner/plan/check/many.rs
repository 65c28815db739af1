//! Rules 5 and 17: how many machines go down at once, and in one run.

use std::collections::BTreeSet;

use super::Check;
use crate::model::MachineName;
use crate::model::Role;
use crate::planner::plan::rule::Rule;
use crate::state::observed::Cordon;
use crate::state::observed::ObservedNode;

impl Check<'_> {
    /// At most `maxUnavailable` workers are down at once (rule 5).
    pub(super) fn check_max_unavailable(&mut self) {
        let Some(api) = self.api() else { return };
        let skipped = |name: &MachineName| self.cluster.machines.get(name).is_some_and(|m| m.skip);
        let managed = |name: &MachineName| {
            self.cluster.machines.contains_key(name)
                || self
                    .seen
                    .history
                    .machines
                    .get(name)
                    .is_some_and(|p| p.joined.is_some() || p.provisioned.is_some())
        };
        let already = |node: &ObservedNode| !node.ready || node.cordon != Cordon::None;
        let workers =
            || api.nodes.iter().filter(|(name, n)| !n.control_plane && !skipped(name) && managed(name));
        let before = workers().filter(|(_, n)| already(n)).count();
        let added: Vec<&MachineName> = workers()
            .filter(|(name, n)| self.down.contains(name) && !already(n))
            .map(|(name, _)| name)
            .collect();
        let max = self.cluster.upgrade.max_unavailable_workers() as usize;
        if let Some(first) = added.first()
            && before + added.len() > max
        {
            let text = format!(
                "{before} workers are down, {} more would go down, and the limit is {max}",
                added.len()
            );
            self.report_violation(Rule::MaxUnavailable, first.as_str(), text);
        }
    }

    /// No more machines are affected than was approved (rule 17).
    pub(super) fn check_blast_radius(&mut self) {
        let counts =
            |name: &&MachineName| self.seen.history.counts_as_affected(self.cluster, self.approval, name);
        let affected: BTreeSet<&MachineName> =
            self.down.iter().copied().chain(&self.seen.history.affected).filter(counts).collect();
        let max = self.approval.affected_max(self.cluster);
        let new = self.down.iter().find(|name| {
            !self.seen.history.affected.contains(**name)
                && self.node(name).is_none_or(|n| n.cordon != Cordon::Managed)
        });
        if let Some(first) = new
            && affected.len() as u32 > max
        {
            let text = format!("{} machines are affected, and the limit is {max}", affected.len());
            self.report_violation(Rule::BlastRadius, first.as_str(), text);
        }
        let roles: Vec<&MachineName> =
            self.down.iter().copied().filter(|name| self.changes_role(name)).collect();
        for name in roles {
            if !self.approval.allows_role_change(name) {
                self.report_violation(
                    Rule::BlastRadius,
                    name.as_str(),
                    format!("{name} would change its role without approval"),
                );
            }
        }
    }

    fn changes_role(&self, name: &MachineName) -> bool {
        let leaves = self.seen.history.machines.get(name).is_some_and(|p| p.is_leaving());
        match (self.cluster.machines.get(name), self.node(name)) {
            (Some(machine), Some(node)) => {
                !leaves && (machine.role == Role::ControlPlane) != node.control_plane
            }
            _ => false,
        }
    }
}
