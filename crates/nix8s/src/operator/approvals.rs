//! Tracks approvals and requests in annotations, each of which can be used only once.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::operator::RETRY_ANNOTATION;
use nix8s_core::operator::annotation;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_engine::port::Store as _;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::marker;

use super::order::Order;
use crate::context::approval::ApprovalArgs;
use crate::context::approval::list_denied_risks;
use crate::context::state_dir;
use crate::error::CliError;
use nix8s_core::model::approval::Approval;

/// The file in the state directory with a baseline for each approval: what had already been done when the approval appeared.
const APPROVALS: &str = "approvals.json";

/// The file in the state directory with the last value of the retry annotation that was handled.
const RETRIED: &str = "retried";

fn read_baselines(state: &StateDir) -> annotation::ApprovalBaselines {
    let kept = state.read(APPROVALS).ok().flatten();
    kept.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// Returns an object's annotations without the approvals that have already been used.
pub fn list_unused_approvals(
    state: &StateDir,
    history: &History,
    annotations: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, CliError> {
    let kept = read_baselines(state);
    let mut now = kept.clone();
    let open = annotation::remove_used_words(annotations, &mut now, history);
    if now != kept {
        let bytes = serde_json::to_vec(&now).expect("words and numbers");
        state.write(APPROVALS, &bytes).map_err(|error| state_dir::explain_io_error(state, error))?;
    }
    Ok(open)
}

/// Whether one of the approvals that [`list_unused_approvals`] returned was used since.
pub fn has_used_approval(state: &StateDir, history: &History, open: &BTreeMap<String, String>) -> bool {
    annotation::remove_used_words(open, &mut read_baselines(state), history) != *open
}

/// Does what `nix8s node retry` does, for all machines, once for each value of the annotation.
pub fn request_retry(
    state: &StateDir,
    cluster: &Cluster,
    history: &History,
    annotations: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    let Some(value) = annotations.get(RETRY_ANNOTATION).map(String::as_bytes) else { return Ok(()) };
    let ask = || {
        if state.read(RETRIED)?.as_deref() == Some(value) {
            return Ok(());
        }
        // Machines that are leaving are no longer configured.
        let all = cluster.machines.keys().chain(history.machines.keys()).collect::<BTreeSet<_>>();
        let all: Vec<What> = all.into_iter().map(|name| What::Retry { machine: name.clone() }).collect();
        marker::record_request(state, RETRIED, "an annotation", &all)?;
        state.write(RETRIED, value)
    };
    ask().map_err(|error| state_dir::explain_io_error(state, error))
}

/// Combines the policy, the annotation and `--unattended`. Also returns the words of the annotation that approve nothing.
pub fn build_approval(
    order: &Order,
    cluster: &Cluster,
    history: &History,
    annotations: &BTreeMap<String, String>,
) -> Result<(Approval, Vec<String>), CliError> {
    let flags = ApprovalArgs::default();
    let mut approval =
        flags.build_approval(cluster, history, list_denied_risks(cluster.policy, &flags, history))?;
    let unknown = annotation::grant_approvals(&mut approval, annotations);
    if let Some(unused) = order.unattended.as_ref().filter(|_| !order.is_leaving()) {
        annotation::grant_unattended(&mut approval, cluster, history, unused);
    }
    Ok((approval, unknown))
}
