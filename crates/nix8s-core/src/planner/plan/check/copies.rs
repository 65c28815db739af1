//! Rule 18: replicated volumes keep an up-to-date copy, and volume claims keep their data.

use std::collections::BTreeSet;

use super::Check;
use crate::model::MachineName;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::CopyState;
use crate::state::observed::Cordon;

impl Check<'_> {
    pub(super) fn check_deleted_claims(&mut self, step: &Step) {
        let (set, objects, runs_helm): (_, Vec<_>, _) = match &step.effect {
            Effect::ApplyObjects { set, changes, method, .. } => (
                set,
                changes.iter().map(|change| &change.object).collect(),
                method.name_helm_operation().is_some(),
            ),
            Effect::DeleteObjects { set, objects, .. } => (set, objects.iter().collect(), false),
            _ => return,
        };
        for it in self.api().and_then(|api| api.objects.get(set)).into_iter().flat_map(|seen| &seen.claims) {
            if (runs_helm || objects.contains(&&it.through))
                && !it.is_kept
                && !self.approval.lose_claims.contains(&it.format_name())
            {
                self.report_violation(
                    Rule::VolumeCopies,
                    &step.id,
                    format!("{} would be deleted without approval", it.claim),
                );
            }
        }
    }

    pub(super) fn check_unmounted_claims(&mut self, step: &Step) {
        let Effect::Switch { machine, system, .. } = &step.effect else { return };
        let find_volume = || {
            self.node(machine).filter(|_| !self.approval.lose_volumes.contains(machine))?;
            let wanted = self.seen.wanted.as_option()?.get(machine).filter(|it| it.path == *system)?;
            let unmounting =
                self.probe(machine)?.find_unmounting(wanted, &self.cluster.machines.get(machine)?.disks)?;
            self.api()?.workloads.volumes.iter().find(|it| it.machine == *machine && unmounting.cuts_off(it))
        };
        if let Some(volume) = find_volume() {
            let text = format!("the disk of {} would be unmounted without approval", volume.claim);
            self.report_violation(Rule::VolumeCopies, &step.id, text);
        }
    }

    pub(super) fn check_volume_copies(&mut self) {
        let is_drained =
            |name: &MachineName| self.node(name).is_some_and(|node| node.cordon == Cordon::Managed);
        let stops = |name: &&MachineName| {
            let kinds = [EffectKind::Cordon, EffectKind::Drain, EffectKind::Clean, EffectKind::Reboot];
            kinds.iter().any(|kind| self.has_effect(name, *kind))
                || (self.has_effect(name, EffectKind::Switch) && is_drained(name))
        };
        let stopped: BTreeSet<&MachineName> = self.by_machine.keys().copied().filter(stops).collect();
        let mut lost = Vec::new();
        for name in &stopped {
            for volume in self.probe(name).into_iter().flat_map(|probe| &probe.volumes) {
                let is_stopped = |node: &String| stopped.iter().any(|name| name.as_str() == node);
                let stays =
                    |(node, state): (&String, &CopyState)| *state == CopyState::UpToDate && !is_stopped(node);
                let is_single = volume.others.is_empty() && !self.has_effect(name, EffectKind::Clean);
                if !is_single && !volume.others.iter().any(stays) {
                    lost.push((*name, &volume.name));
                }
            }
        }
        for (name, volume) in lost {
            let text = format!("{name} has the last up-to-date copy of the volume {volume}");
            self.report_violation(Rule::VolumeCopies, name.as_str(), text);
        }
    }
}
