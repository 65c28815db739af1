//! Rules 4 and 9: etcd keeps its quorum, and a control plane leaves etcd before it is deleted.

use std::collections::BTreeSet;

use super::Check;
use crate::model::MachineName;
use crate::model::Transition;
use crate::model::approval::Risk;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::EtcdMember;

impl Check<'_> {
    /// A control plane is removed from etcd before it is deleted (rule 9).
    pub(super) fn check_etcd_removal(&mut self, step: &Step) {
        let (Effect::DeleteNode { machine, .. } | Effect::Clean { machine, .. }) = &step.effect else {
            return;
        };
        let control_plane = self.node(machine).is_some_and(|n| n.control_plane);
        match self.etcd {
            Some(members) => {
                let member = members.iter().any(|m| m.name == machine.as_str());
                if member && !self.has_effect(machine, EffectKind::LeaveEtcd) {
                    self.report_violation(
                        Rule::LeaveBeforeDelete,
                        &step.id,
                        format!("{machine} is still an etcd member"),
                    );
                }
            }
            None if control_plane => {
                self.report_violation(
                    Rule::LeaveBeforeDelete,
                    &step.id,
                    format!("the etcd membership of {machine} is unknown"),
                );
            }
            None => {}
        }
    }

    /// etcd keeps its quorum (rule 4). Restarting or defragmenting a member briefly removes a vote, but only if the member is a
    /// healthy voter. A learner has no vote.
    pub(super) fn check_quorum(&mut self) {
        let Some(members) = self.etcd else { return };
        let members: Vec<&EtcdMember> = members.iter().filter(|m| !m.learner).collect();
        let is_member = |n: &MachineName| members.iter().any(|m| m.name == n.as_str());
        let votes = |n: &MachineName| members.iter().any(|m| m.name == n.as_str() && m.healthy);
        let down = self.down.iter().copied().filter(|n| is_member(n));
        let serves = members.len() >= 3 || self.api().is_some();
        let restarted = self.by_machine.keys().copied().filter(|n| {
            let defragmented = members.len() >= 3 && self.has_effect(n, EffectKind::Defragment);
            ((serves && self.has_effect(n, EffectKind::Restart)) || defragmented) && votes(n)
        });
        let voters: BTreeSet<&MachineName> = down.chain(restarted).collect();
        let voters: Vec<&MachineName> = voters.into_iter().collect();
        let Some(first) = voters.first().copied() else { return };
        if voters.len() > 1 {
            self.report_violation(
                Rule::EtcdQuorum,
                first.as_str(),
                format!("{} control planes would change at once", voters.len()),
            );
        }
        let leaving = self.has_effect(first, EffectKind::LeaveEtcd);
        let healthy = members.iter().filter(|m| m.healthy && m.name != first.as_str()).count();
        let needed = members.len() / 2 + 1;
        if members.len() >= 3 && healthy < needed {
            let text = format!("without {first}, {healthy} of {} etcd members are healthy", members.len());
            self.report_violation(Rule::EtcdQuorum, first.as_str(), text);
        }
        let has_left = |name: &MachineName| {
            self.seen.history.machines.get(name).is_some_and(|known| {
                let was_member = [Transition::Join, Transition::Delete]
                    .iter()
                    .any(|it| known.transitions.contains_key(it));
                was_member && !known.is_leaving() && !known.removed && !known.left_behind
            })
        };
        let mut configured = self.cluster.managed_control_planes().map(|machine| &machine.name);
        if self.down.contains(first)
            && votes(first)
            && self.api().is_some()
            && let Some(other) =
                configured.find(|name| *name != first && has_left(name) && self.node(name).is_none())
        {
            self.report_violation(Rule::EtcdQuorum, first.as_str(), format!("{other} has not returned yet"));
        }
        if members.len() < 3 && !leaving && !self.approval.allows_on(first, Risk::Interrupts) {
            self.report_violation(
                Rule::EtcdQuorum,
                first.as_str(),
                "an outage of the API is not approved".to_owned(),
            );
        }
    }
}
