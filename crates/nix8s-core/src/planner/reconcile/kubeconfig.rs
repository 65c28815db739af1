//! kubeconfig: an admin kubeconfig that works from this computer.

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::observed::Known;
use crate::state::observed::KubeconfigSeen;

/// Plans fetching the kubeconfig if it is missing, is stale, or points to a control plane that does not answer.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let reason = match &cx.seen.kubeconfig {
        Known::Known(KubeconfigSeen::Missing) => Purpose::KubeconfigMissing,
        Known::Known(KubeconfigSeen::Stale) => Purpose::KubeconfigStale,
        Known::Known(KubeconfigSeen::Away(_)) => Purpose::KubeconfigNamesSilent,
        Known::Known(KubeconfigSeen::Works) => return,
        Known::Unknown => {
            if cx.find_healthy_control_plane(None).is_some() {
                out.add_wait(None, Reason::KubeconfigIsUnchecked);
            }
            return;
        }
    };
    let via = match &cx.seen.kubeconfig {
        // A new kubeconfig from the same control plane would point to that control plane again.
        Known::Known(KubeconfigSeen::Away(names)) => cx.find_healthy_control_plane(Some(names)),
        // Without a working kubeconfig, nix8s cannot ask the API server which nodes are Ready. Any machine with the cluster's data
        // can supply a kubeconfig.
        _ => cx.find_healthy_control_plane(None).or_else(|| cx.find_data_holder()),
    };
    if let Some(via) = via {
        out.add_step(Risk::None, Effect::FetchKubeconfig { via: via.name.clone() }, reason);
    }
}
