//! version: Kubernetes upgrades, one minor release at a time, control planes first.

use super::assessment::change::ChangeClass;
use super::assessment::context::PlanContext;
use super::assessment::disruption::Disruption;
use super::assessment::machines::Machines;
use super::builder::PlanBuilder;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::observed::NodeState;

/// Plans upgrades of the machines that may be interrupted now.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    if let Some(reason) = check_downgrade(cx) {
        out.add_wait(None, reason);
    }
    report_intermediate_versions(cx, out);
    for view in cx.views.values() {
        let (Some(Disruption::Version), Some(wanted)) = (cx.disruptions.granted.get(view.name), view.wanted)
        else {
            continue;
        };
        if Rule::CopyBeforeDrain.allows(super::system::plan_copy_if_missing(cx, view, wanted, out)) {
            if view.is_control_plane_node()
                && wanted.version.as_ref().is_some_and(|to| super::backup::plan_before_upgrade(cx, to, out))
            {
                continue;
            }
            super::rollout::plan_update(cx, view, wanted, ChangeClass::Drain, out);
        }
    }
}

/// Reports machines that have finished one of several upgrades and wait for the others.
fn report_intermediate_versions(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let (step, end) = (&cx.seen.wanted_version, &cx.cluster.version);
    if step == end || cx.seen.history.hold.is_some() {
        return;
    }
    for view in cx.views.values().filter(|v| v.class == ChangeClass::Same && v.machine.is_some()) {
        let NodeState::Present(node) = view.node else { continue };
        let (name, runs, step) = (view.name.clone(), node.version.clone(), step.clone());
        let reason = if !end.is_met_by(&runs) {
            Reason::OnTheWay { name, runs, end: end.clone(), step }
        } else if runs.minor > step.minor {
            Reason::IsAhead { name, runs, step }
        } else {
            continue;
        };
        out.add_wait(Some(view.name), reason);
    }
}

/// Refuses a downgrade to an earlier minor release, because etcd's data cannot be downgraded.
fn check_downgrade(cx: &Machines<'_>) -> Option<Reason> {
    let members =
        cx.cluster.machines.keys().filter_map(|name| cx.find_view(name)).filter(|view| view.node.is_seen());
    // kubeadm upgrades the components before the kubelet.
    let newest = members
        .flat_map(|view| [view.kubelet_version(), view.probe.and_then(|probe| probe.components.as_ref())])
        .flatten()
        .max()?;
    (cx.cluster.version.minor < newest.minor).then(|| Reason::ClusterGoesBack {
        runs: newest.clone(),
        wanted: cx.cluster.version.clone(),
        minor: newest.minor_only(),
    })
}
