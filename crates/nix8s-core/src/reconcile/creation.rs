//! creation: creates virtual machines as configured. A VM is destroyed only if the user has named it.

mod lima;
mod terraform;

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::MachineName;

/// Plans the steps for Terraform and Lima machines.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    terraform::plan(cx, out);
    lima::plan(cx, out);
}

/// Whether a machine is in the cluster, or may be.
fn is_member(cx: &PlanContext<'_>, name: &MachineName) -> bool {
    let joined =
        cx.seen.history.machines.get(name).is_some_and(|history| history.joined.is_some() && !history.lost);
    joined || cx.api.is_some_and(|api| api.nodes.contains_key(name))
}
