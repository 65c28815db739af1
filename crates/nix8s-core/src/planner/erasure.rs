//! Decides whether `apply` may ask to erase a machine that the user has not named with `--erase`.

use crate::model::Cluster;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::Machine;
use crate::model::hardware::DiskContent;
use crate::state::observed::Os;
use crate::state::observed::Probe;

/// Whether `apply` may offer to erase a machine: the machine was never installed, has data on its disks, and shows no sign of
/// belonging to a cluster. The user must name any other machine with `--erase`, and data disks as well.
pub fn may_offer_erasure(cluster: &Cluster, machine: &Machine, probe: &Probe) -> bool {
    let contains = |path: &str, content: DiskContent| {
        probe.hardware.disks.iter().any(|disk| disk.has_path(path) && disk.content == content)
    };
    let is_installed_by_nix8s = machine.install
        && machine.provisioner.uses_nixos_anywhere()
        && cluster.anywhere.has_phase(InstallPhase::Disko);
    let is_in_cluster = probe.mark.is_some()
        || probe.kubelet
        || probe.distribution_state
        || probe.datastore
        || probe.running.as_ref().is_some_and(|system| system.layout.is_some())
        || probe.hardware.disks.iter().any(|disk| disk.content == DiskContent::Managed);
    let is_expected_machine = machine.mac.is_none_or(|mac| probe.hardware.macs.contains(&mac));
    let has_used_data_disk =
        machine.disks.list_preserved().any(|(path, _)| contains(path, DiskContent::Foreign));
    let has_data = probe.os != Os::Installer
        || machine.disks.list_erased(EraseScope::System).any(|path| contains(path, DiskContent::Foreign));
    is_installed_by_nix8s && is_expected_machine && has_data && !is_in_cluster && !has_used_data_disk
}
