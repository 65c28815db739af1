//! Whether a machine has the disks that its installation needs.

use std::collections::BTreeSet;

use super::change::ChangeClass;
use super::facts::Facts;
use super::view::MachineView;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::List;
use crate::model::Transition;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::model::hardware::DiskRole;
use crate::model::hardware::RecordedDisk;
use crate::planner::plan::DiskSizes;
use crate::planner::plan::Reason;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::Unmounting;
use crate::state::observed::list_roles;
use crate::state::observed::may_move;

/// Reports that a machine does not have a disk which the installation needs, and which disks it has. Systems
/// other than NixOS may name disks differently than the installer will.
pub fn check_required_disks(cx: &Facts<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (machine, probe) = (view.machine?, view.probe?);
    let disks = &probe.hardware.disks;
    let lays_out =
        machine.provisioner.uses_nixos_anywhere() && cx.cluster.anywhere.has_phase(InstallPhase::Disko);
    if !lays_out || disks.is_empty() || matches!(probe.os, Os::Foreign(_)) {
        return None;
    }
    let is_missing = |path: &&str| {
        !path.contains("-part") && !disks.iter().any(|disk| disk.paths.iter().any(|known| known == path))
    };
    let missing = machine.disks.list_erased(EraseScope::All).find(is_missing)?;
    let sized = |disk: &Disk| Some((disk.stable_path()?.to_string(), disk.size));
    let has = DiskSizes(disks.iter().filter_map(sized).collect());
    Some(Reason::DiskIsMissing { name: view.name.clone(), path: missing.to_owned(), has })
}

/// Reports that the rule for the system disk matches no disk of a machine, or several disks.
pub fn find_unresolved_rule(view: &MachineView<'_>) -> Option<Reason> {
    let (rule, disks) = (view.machine?.disks.rule.as_ref()?, &view.probe?.hardware.disks);
    let (name, matching) =
        (view.name.clone(), Vec::from_iter(disks.iter().filter(|disk| rule.matches(disk))));
    match matching.len() {
        0 if disks.is_empty() => Some(Reason::HasNoDisk { name }),
        0 => Some(Reason::DiskRuleMatchesNone { name, has: List::new(disks) }),
        1 => {
            // The machine finds the selected disk again by its serial number and its size.
            let twins = Vec::from_iter(
                disks
                    .iter()
                    .filter(|disk| (&disk.serial, disk.size) == (&matching[0].serial, matching[0].size)),
            );
            (twins.len() > 1).then(|| Reason::DiskRuleMatchesSeveral { name, matches: List::new(twins) })
        }
        _ => Some(Reason::DiskRuleMatchesSeveral { name, matches: List::new(matching) }),
    }
}

/// Reports that an installation might erase the wrong disk, or bring the machine back without its data.
pub fn find_doubtful_disk(cx: &Facts<'_>, view: &MachineView<'_>) -> Option<Reason> {
    find_unreliable_name(cx, view).or_else(|| find_changed_data_disk(cx, view))
}

/// An installation starts a new record, and takes whichever data disks it finds.
fn find_changed_data_disk(cx: &Facts<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (disks, probe) = (&view.machine?.disks, view.probe?);
    if cx.approved_erase_scope(view.name) == Some(EraseScope::All) {
        return None;
    }
    let present = probe.list_labelled_disks();
    let (path, _) =
        list_roles(disks).filter(|(_, role)| matches!(role, DiskRole::Data(_))).find(|(_, role)| {
            let list_tables = |all: &[RecordedDisk]| {
                BTreeSet::from_iter(all.iter().filter(|it| it.role == *role).map(|it| it.table.clone()))
            };
            let recorded = list_tables(view.recorded_disks());
            !recorded.is_empty() && recorded != list_tables(&present)
        })?;
    Some(Reason::DataDiskHasChanged {
        name: view.name.clone(),
        path: path.to_owned(),
        has: list_candidates(probe),
    })
}

/// Reports that a configured name may lead to another disk than at the machine's installation, so that nothing is erased by that name.
fn find_unreliable_name(cx: &Facts<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (disks, probe) = (&view.machine?.disks, view.probe?);
    let has_foreign_data =
        |path| probe.find_disk(path).is_some_and(|disk| disk.content == DiskContent::Foreign);
    if let Some((path, _)) =
        list_roles(disks).find(|(path, _)| probe.is_path_of_twins(path) && has_foreign_data(path))
    {
        return Some(Reason::DiskHasTwin {
            name: view.name.clone(),
            path: path.to_owned(),
            has: list_candidates(probe),
        });
    }
    // A replacement may be the same computer with a new disk.
    let is_replacement = view.history.transitions.contains_key(&Transition::Delete);
    if !view.was_provisioned() && !view.has_our_mark(cx.cluster) && !is_replacement {
        return None;
    }
    let gives_all_up = cx.approved_erase_scope(view.name) == Some(EraseScope::All);
    let is_recorded = |disk: &Disk| {
        !disk.serial.is_empty()
            && !probe.has_twin(disk)
            && view.recorded_disks().iter().any(|it| it.serial == disk.serial)
    };
    let (path, _) = list_roles(disks).filter(|(path, _)| may_move(path)).find(|(path, role)| match probe
        .find_disk(path)
    {
        // It may be the disk of a storage system, which the configuration does not name.
        Some(disk) if disk.content == DiskContent::Foreign && disk.details.role.is_none() => {
            !is_recorded(disk)
                && !path.starts_with("/dev/disk/by-path/")
                && probe.list_real_disks().nth(1).is_some()
        }
        _ if gives_all_up => false,
        found => {
            found.and_then(|disk| disk.details.role).is_some_and(|other| other != *role)
                || probe.list_moved_names(disks).any(|(moved, _)| moved == *path)
        }
    })?;
    Some(Reason::DiskNameIsUnreliable {
        name: view.name.clone(),
        path: path.to_owned(),
        has: list_candidates(probe),
    })
}

/// Finds out whether the update of a node may unmount a data disk.
pub fn find_unmounting<'a>(view: &MachineView<'a>) -> Option<Unmounting<'a>> {
    let probe = view.probe.filter(|_| view.class != ChangeClass::Same && view.node.is_seen())?;
    probe.find_unmounting(view.wanted?, &view.machine?.disks)
}

/// Lists the volume claims whose disk the update of a node unmounts.
pub fn list_unmounted_claims(cx: &Facts<'_>, view: &MachineView<'_>) -> Vec<String> {
    let Some((api, unmounting)) = cx.api.zip(find_unmounting(view)) else { return Vec::new() };
    let cut_off =
        api.workloads.volumes.iter().filter(|it| it.machine == *view.name && unmounting.cuts_off(it));
    cut_off.map(|volume| volume.claim.clone()).collect()
}

/// Describes all disks of a machine with their content.
pub fn list_candidates(probe: &Probe) -> List {
    let describe = |disk: &Disk| {
        // Either twin may get the path that is made of their serial number.
        let is_hidden =
            |path: &str| probe.is_path_of_twins(path) && disk.paths.iter().any(|other| may_move(other));
        let paths = disk.paths.iter().filter(|path| !is_hidden(path)).cloned().collect();
        Disk { paths, ..disk.clone() }.describe_as_candidate()
    };
    probe.list_real_disks().map(describe).collect()
}
