//! Facts about the whole cluster or the whole plan, computed once instead of for every step.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::created::ResourceAction;
use crate::planner::plan::Plan;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::EtcdMember;
use crate::state::observed::Observed;

/// Lists the machines that the plan cordons, drains, reboots, cleans or removes from etcd, or whose components it upgrades.
pub(super) fn list_disrupted_machines<'a>(
    by_machine: &BTreeMap<&'a MachineName, Vec<&'a Effect>>,
) -> BTreeSet<&'a MachineName> {
    let takes = |e: &&Effect| {
        matches!(
            e.kind(),
            EffectKind::Cordon
                | EffectKind::Drain
                | EffectKind::UpgradeComponents
                | EffectKind::LeaveEtcd
                | EffectKind::Reboot
        ) || matches!(e, Effect::Clean { orphan: false, .. })
    };
    by_machine.iter().filter(|(_, effects)| effects.iter().any(takes)).map(|(name, _)| *name).collect()
}

/// Lists the members that Terraform updates, which may restart them.
pub(super) fn list_changed_by_terraform<'a>(
    plan: &'a Plan,
    seen: &'a Observed,
) -> impl Iterator<Item = &'a MachineName> {
    let changes = plan.steps.iter().flat_map(|step| match &step.effect {
        Effect::ApplyMachines { changes, .. } => changes.as_slice(),
        _ => &[],
    });
    let updates = changes.filter(|change| change.does == ResourceAction::Update);
    let is_member =
        |name: &&MachineName| seen.api.as_option().is_some_and(|api| api.nodes.contains_key(*name));
    updates.filter_map(|change| change.machine.as_ref()).filter(is_member)
}

/// The etcd members, as a healthy control plane reports them.
pub(super) fn find_etcd_members(seen: &Observed) -> Option<&[EtcdMember]> {
    let answers = seen.list_current_probes().filter_map(|probe| probe.etcd.as_deref());
    answers.max_by_key(|members| (members.iter().filter(|m| m.healthy).count(), members.len()))
}

/// The number of machines on which the currently wanted systems failed.
pub(super) fn count_failed_machines(cluster: &Cluster, seen: &Observed) -> u32 {
    let Some(wanted) = seen.wanted.as_option() else { return 0 };
    let failed = seen.history.machines.iter().filter(|(name, history)| {
        cluster.machines.contains_key(*name)
            && !history.is_leaving()
            && !history.removed
            && wanted.get(*name).is_some_and(|w| history.bad.contains_key(&w.path))
    });
    failed.count() as u32
}
