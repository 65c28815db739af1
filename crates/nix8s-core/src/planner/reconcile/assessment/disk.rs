//! Whether a machine has the disks that its installation needs.

use super::facts::Facts;
use super::view::MachineView;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::List;
use crate::model::hardware::Disk;
use crate::planner::plan::DiskSizes;
use crate::planner::plan::Reason;
use crate::state::observed::Os;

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
