//! Work that a machine needs even if it runs its wanted system: renewing certificates, restarting units, and finishing an
//! interrupted `kubeadm upgrade`.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::failure::find_blocker;
use super::machines::Machines;
use super::view::MachineView;
use crate::planner::plan::PlannedEffect;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::secret::authority::certificate::RENEWAL_MARGIN;
use crate::secret::user_files::digest_machine;
use crate::state::effect::Cause;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::request::RequestKind;

/// The minimum time before a renewal that did not help is repeated.
const RENEWAL_RETRY_DELAY: SignedDuration = SignedDuration::from_hours(24);

/// Why renewing certificates was given up, if it was.
pub fn find_give_up_reason(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let refusal = find_blocker(cx, Some(view.name), EffectKind::Restart)?;
    (refusal.cause() == Cause::GivenUp).then_some(refusal.reason)
}

/// The earliest expiry among the machine's certificates that nix8s has to renew. With kubeadm and k0s, the kubelet's certificate
/// counts only once it has expired, because a running kubelet renews it in time. The API server reports such a node as Ready for a
/// while if the API server was off too.
pub fn find_certificate_expiry(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Timestamp> {
    let probe = view.probe?;
    let needs_help = !cx.cluster.distribution.row().renews_expired_kubelet;
    let kubelet = probe.kubelet_end.filter(|end| needs_help && *end <= cx.now);
    probe.certificates_end.into_iter().chain(kubelet).min()
}

/// Whether certificates on a machine have expired or expire soon, or the user has requested a renewal. A renewal may gain little
/// time, because the certificates are short-lived or expire with their CA. The next renewal is then due after two thirds of that
/// time.
pub fn is_renewal_due(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    // A kubeadm worker reports no expiry date, because its kubelet renews the certificate.
    if view.history.has_request(RequestKind::Renew) {
        return view.probe.is_some();
    }
    let Some(end) = find_certificate_expiry(cx, view) else { return false };
    let left = end.duration_since(cx.now);
    let is_over = |at| cx.now >= at + RENEWAL_RETRY_DELAY && left <= end.duration_since(at) / 3;
    left < RENEWAL_MARGIN && view.history.renewed.is_none_or(is_over)
}

/// Plans a restart of the units whose secret files have changed, once all secret files of the machine are up to date.
pub fn plan_stale_unit_restart(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<PlannedEffect> {
    let probe = view.probe.filter(|probe| !probe.stale_units.is_empty())?;
    let is_current = digest_machine(cx.cluster, view.name, &cx.seen.secret_files).ok()? == probe.secret_files;
    is_current.then(|| {
        (
            Effect::RestartUnits { machine: view.name.clone(), units: probe.stale_units.clone() },
            Purpose::SecretFileChanged,
        )
    })
}

/// Whether the units of a machine have failed with a changed secret.
pub fn has_failed_units(view: &MachineView<'_>) -> bool {
    view.probe.is_some_and(|probe| !probe.stale_units.is_empty())
        && view.history.failures.contains_key(&EffectKind::Restart)
}

/// Plans the rest of an interrupted `kubeadm upgrade` on a machine that already runs its wanted system.
pub fn plan_unfinished_upgrade(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<PlannedEffect> {
    let wanted =
        view.wanted.filter(|wanted| view.running_system().is_some_and(|runs| runs.path == wanted.path))?;
    // A worker reports its version once its kubelet has started, which takes a moment.
    let may_be_starting =
        view.history.not_ready_since.is_none_or(|since| cx.now < since + super::restarts::NOT_READY_GRACE);
    if !view.is_control_plane_node() && may_be_starting {
        return None;
    }
    super::release::plan_component_upgrade(cx, view, wanted)
}
