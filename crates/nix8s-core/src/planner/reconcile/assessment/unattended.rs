//! The limits of an unattended run: maintenance windows, and passphrases that must be typed at a machine's console.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::SignedDuration;

use super::change::needs_reboot;
use super::failure::Refusal;
use super::machines::Machines;
use super::view::MachineView;
use crate::planner::plan::Reason;
use crate::value::maintenance::Maintenance;

/// Refuses to interrupt a machine outside a maintenance window.
pub fn check_maintenance_window(cx: &Machines<'_>, view: &MachineView<'_>) -> Option<Refusal> {
    let (maintenance, needed) = find_windows(cx, view)?;
    // The estimate is shorter than the longest window, so there is always a next period.
    let start = maintenance.find_period(cx.now, needed)?.start;
    let reason = || Reason::AwaitsWindow { name: view.name.clone(), start: maintenance.format_time(start) };
    (start > cx.now).then(|| Refusal { reason: reason(), until: Some(start) })
}

/// The time limit of a drain. A blocked drain ends early enough for the node to be uncordoned inside the window.
pub fn compute_drain_timeout(cx: &Machines<'_>, view: &MachineView<'_>) -> Duration {
    let left = find_windows(cx, view).and_then(|(maintenance, needed)| {
        let period = maintenance.find_period(cx.now, needed).filter(|period| period.start == cx.now)?;
        u64::try_from((period.end.duration_since(cx.now) - needed / 2).as_secs()).ok()
    });
    left.map_or(Duration::MAX, Duration::from_secs).min(cx.cluster.upgrade.drain_timeout)
}

fn find_windows<'a>(cx: &Machines<'a>, view: &MachineView<'_>) -> Option<(&'a Maintenance, SignedDuration)> {
    let maintenance = cx.cluster.maintenance.as_ref().filter(|_| cx.approval.is_unattended)?;
    Some((maintenance, maintenance.estimate_time(view.history.last_outage)))
}

/// Returns why an update (`is_update`) or a plain reboot must wait for a person at the machine's console.
pub fn check_console_need(cx: &Machines<'_>, view: &MachineView<'_>, is_update: bool) -> Option<Reason> {
    let (encryption, probe) = (view.machine?.encryption.as_ref()?, view.probe?);
    let reboots = !is_update || probe.needs_reboot || needs_reboot(cx.cluster, view, view.wanted?);
    // A new disk does not get the tokens that the user has enrolled by hand.
    let tokens = if is_update && !view.survey_disks().blank.is_empty() {
        &BTreeSet::new()
    } else {
        &probe.disk_tokens
    };
    (cx.approval.is_unattended && reboots && encryption.needs_console(tokens, is_update))
        .then(|| Reason::NeedsConsole { name: view.name.clone() })
}
