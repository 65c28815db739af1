//! creation: creates virtual machines as configured. A VM is destroyed only if the user has named it.

mod lima;
mod terraform;

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::MachineName;
use crate::state::observed::NodeState;
use crate::state::roster::Standing;

/// Plans the steps for Terraform and Lima machines.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    terraform::plan(cx, out);
    lima::plan(cx, out);
}

/// Whether a machine is in the cluster, or may be. Destroying a virtual machine bypasses the machine's own guard.
fn is_member(cx: &PlanContext<'_>, name: &MachineName) -> bool {
    let view = cx.find_view(name);
    let runs_kubernetes = view.is_some_and(|view| {
        view.standing != Standing::Removed && view.is_provisioned(cx.cluster) && view.holds_kubernetes()
    });
    let has_joined = view.is_some_and(|view| view.history.joined.is_some());
    let is_lost = view.is_some_and(|view| view.is_lost());
    let may_be_listed = match NodeState::look_up(&cx.seen.api, name) {
        NodeState::Present(_) => true,
        NodeState::Absent => has_joined && !is_lost,
        NodeState::Unknown => has_joined && !(is_lost && cx.is_data_gone()),
    };
    may_be_listed || runs_kubernetes || cx.find_etcd_member(name).is_some()
}
