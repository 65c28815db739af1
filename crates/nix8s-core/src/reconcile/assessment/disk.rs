//! Whether a machine has the disks that its installation needs.

use super::facts::Facts;
use super::view::MachineView;
use crate::hardware::Disk;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::observed::Os;
use crate::plan::DiskSizes;
use crate::plan::Reason;

/// Reports that a machine does not have a disk which the installation needs, and which disks it has. Systems
/// other than NixOS may name disks differently than the installer will.
pub fn missing_disk(cx: &Facts<'_>, view: &MachineView<'_>) -> Option<Reason> {
    let (machine, probe) = (view.machine?, view.probe?);
    let disks = &probe.hardware.disks;
    let lays_out = machine.provisioner.is_by_anywhere() && cx.cluster.anywhere.has(InstallPhase::Disko);
    if !lays_out || disks.is_empty() || matches!(probe.os, Os::Foreign(_)) {
        return None;
    }
    let is_missing = |path: &&str| {
        !path.contains("-part") && !disks.iter().any(|disk| disk.paths.iter().any(|known| known == path))
    };
    let missing = machine.disks.erased(EraseScope::All).find(is_missing)?;
    let sized = |disk: &Disk| Some((disk.lasting_path()?.to_string(), disk.size));
    let has = DiskSizes(disks.iter().filter_map(sized).collect());
    Some(Reason::DiskIsMissing { name: view.name.clone(), path: missing.to_owned(), has })
}
