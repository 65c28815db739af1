//! Whether replicated volumes keep an up-to-date copy without a machine (rule 18).

use std::collections::BTreeMap;

use super::Candidate;
use super::Disruption;
use super::Disruptions;
use super::MachineView;
use super::Machines;
use super::Situation;
use crate::model::MachineName;
use crate::planner::guard::Absence;
use crate::planner::guard::check_last_copy;
use crate::planner::plan::Reason;
use crate::state::observed::CopyState;
use crate::state::observed::Volume;

/// Returns the reason to wait if replicated volumes need the copies on this machine.
pub(super) fn check_volume_copies(
    cx: &Machines<'_>,
    c: &Candidate<'_, '_>,
    Disruptions { granted, behind, .. }: &Disruptions<'_>,
) -> Option<Reason> {
    if cx.foresee || c.kind.keeps_pods_running() {
        return None;
    }
    let goes = |node: &String| {
        let is_it = |name: &MachineName| name.as_str() == node;
        granted.iter().any(|(name, kind)| is_it(name) && !kind.keeps_pods_running())
            || cx.views.values().any(|view| is_it(view.name) && view.has_unconfirmed_switch())
    };
    let volumes = c.view.probe.map(|probe| probe.volumes.as_slice()).unwrap_or_default();
    volumes.iter().find_map(|volume| check_volume(c, volume, &goes)).or_else(|| {
        let (other, volume) = behind.iter().find(|(other, _)| !c.begun && **other != c.view.name)?;
        let (name, volume, other) = (c.view.name.clone(), (*volume).to_owned(), other.to_string());
        Some(Reason::CopyIsSyncing { name, volume, other })
    })
}

/// Lists the machines that this run has interrupted and whose volume copies have not caught up yet, each with one such volume.
/// Their updates are not finished. Only the machines with the other copies report this state.
pub(super) fn list_lagging_machines<'a>(cx: &Machines<'a>) -> BTreeMap<&'a MachineName, &'a str> {
    let affected = &cx.seen.history.affected;
    let mut all = BTreeMap::new();
    let volumes = cx.views.values().filter_map(|view| view.probe).flat_map(|probe| &probe.volumes);
    for volume in volumes.filter(|_| !affected.is_empty()) {
        let old = volume.others.iter().filter(|(_, state)| **state != CopyState::UpToDate);
        let views =
            old.filter_map(|(node, _)| cx.find_view(affected.get(&node.parse::<MachineName>().ok()?)?));
        let is_back = |view: &&MachineView<'a>| view.situation == Situation::Same && !view.is_our_cordon();
        all.extend(views.filter(is_back).map(|view| (view.name, volume.name.as_str())));
    }
    all
}

fn check_volume(c: &Candidate<'_, '_>, volume: &Volume, goes: &dyn Fn(&String) -> bool) -> Option<Reason> {
    let (name, of) = (c.view.name.clone(), volume.name.clone());
    let absence = if c.kind == Disruption::Leave { Absence::Permanent } else { Absence::Temporary };
    if let Some(reason) = check_last_copy(&name, volume, absence, goes) {
        return Some(reason);
    }
    // This wait is not needed for safety, but a syncing copy should catch up before this machine's copy is interrupted.
    let syncs = volume.others.iter().find(|(_, state)| !c.begun && **state == CopyState::Syncing);
    syncs.map(|(other, _)| Reason::CopyIsSyncing { name, volume: of, other: other.clone() })
}
