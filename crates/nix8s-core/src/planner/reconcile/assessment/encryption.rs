//! What has to wait while the encryption of Secrets is switched on.

use super::machines::Machines;
use super::view::MachineView;
use crate::model::Distribution;
use crate::planner::plan::Reason;
use crate::state::observed::SecretsKey;

/// Whether this run takes care of the encryption. Tasks and held clusters do not use the configured systems.
pub fn is_wanted(cx: &Machines<'_>) -> bool {
    cx.cluster.secrets.encryption_at_rest
        && !cx.cluster.has_own_kubernetes()
        && cx.approval.task.is_none()
        && cx.seen.history.hold.is_none()
}

/// The key of a control plane.
pub fn find_key<'a>(view: &MachineView<'a>) -> Option<&'a SecretsKey> {
    view.probe?.secrets_key.as_ref()
}

/// Whether a control plane reads with its key, and no failed health check can return it to a system that does not.
pub fn reads_with_key(view: &MachineView<'_>) -> bool {
    let is_settled = view.running_system().zip(view.wanted).is_some_and(|(runs, wanted)| {
        runs.path == wanted.path
            && view.history.good.as_ref() == Some(&runs.path)
            && view.probe.and_then(|probe| probe.boots.as_ref()).is_none_or(|boots| *boots == runs.path)
    });
    find_key(view).is_some_and(|key| key.is_active || (is_settled && !view.has_unconfirmed_switch()))
}

/// Why a control plane cannot get its new system yet. Without a key, k3s would generate its own, and kubeadm's API server would fail.
pub fn await_key(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    (is_wanted(cx) && view.is_control_plane_node() && find_key(view).is_none())
        .then(|| Reason::AwaitsSecretsKey { name: view.name.clone() })
}

/// Why a control plane cannot join yet. It gets the key of the machine that it joins, and k3s demands the same setting on both.
pub fn await_join_target(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let via = cx.find_join_target(view.name).filter(|_| is_wanted(cx))?;
    let is_ready = match cx.cluster.distribution {
        Distribution::K3s => reads_with_key(via),
        Distribution::Kubeadm | Distribution::K0s => find_key(via).is_some(),
    };
    if is_ready {
        return None;
    }
    let name = view.name.clone();
    Some(if must_postpone_encryption(cx, via) {
        Reason::EncryptionBlocksReturn { name, via: via.name.clone() }
    } else {
        Reason::JoinsAfterEncryption { name, via: via.name.clone() }
    })
}

/// Whether a join and the update of `via` wait for each other: etcd's quorum forbids the update until a returning control plane has
/// joined. The user can take the setting back as long as no key is active.
fn must_postpone_encryption(cx: &Machines<'_>, via: &MachineView<'_>) -> bool {
    cx.cluster.distribution == Distribution::K3s
        && via.running_system().zip(via.wanted).is_some_and(|(runs, wanted)| runs.path != wanted.path)
        && cx.find_returning_control_plane().is_some()
        && !cx.views.values().filter_map(find_key).any(|key| key.is_active)
}
