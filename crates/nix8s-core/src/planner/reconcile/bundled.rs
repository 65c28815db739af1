//! Keeps two pods of the bundled DNS server and ingress controller on different machines, as the production defaults promise.

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::state::effect::Effect;
use crate::state::observed::OUT_OF_SERVICE_TAINT;

/// The keys of the taints that both Deployments tolerate.
const TOLERATED: [&str; 2] = ["node-role.kubernetes.io/control-plane", "CriticalAddonsOnly"];

/// The taints that Cilium and Piraeus put on a node while it starts or recovers. The second pod is needed most at those times.
const TEMPORARY: [&str; 3] =
    ["node.cilium.io/agent-not-ready", "drbd.linbit.com/lost-quorum", "drbd.linbit.com/force-io-error"];

/// Plans the changes. More replicas than two are the user's choice, and stay.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    // A change restarts the pods, which must not coincide with a drain.
    let Some(api) = cx.api.filter(|api| !api.bundled.is_empty() && cx.disruptions.granted.is_empty()) else {
        return;
    };
    let admits = |taint: &String| {
        let key = taint.split(['=', ':']).next().unwrap_or_default();
        TOLERATED.contains(&key)
            || TEMPORARY.contains(&key)
            || taint.ends_with(":PreferNoSchedule")
            || taint == OUT_OF_SERVICE_TAINT
    };
    let has_two_nodes = api.nodes.values().filter(|node| node.taints.iter().all(admits)).nth(1).is_some();
    for (name, seen) in &api.bundled {
        let (replicas, purpose) = match seen.replicas {
            1 | 2 if !has_two_nodes => (1, Purpose::HasOneNode),
            count => (count.max(2), Purpose::SurvivesOneMachine),
        };
        if replicas != seen.replicas || (replicas > 1 && !seen.is_protected) {
            out.add_step(Risk::None, Effect::Replicate { deployment: name.clone(), replicas }, purpose);
        }
    }
}
