//! Whether a system has the drivers for a machine's system disk and network cards.

use super::Comparison;
use crate::model::HardwareCheck;
use crate::model::List;
use crate::model::hardware::Modules;
use crate::model::hardware::normalize_module;
use crate::planner::plan::Correction;
use crate::planner::plan::Misfit;
use crate::planner::plan::Mismatch;

/// Common disk drivers that are missing from the initrd in the older nix8s versions whose systems do not report their modules.
const MISSING_FROM_OLD_INITRD: [&str; 11] = [
    "aacraid",
    "megaraid_sas",
    "mpi3mr",
    "mpt3sas",
    "mptsas",
    "sdhci_acpi",
    "smartpqi",
    "sym53c8xx",
    "vmd",
    "vmw_pvscsi",
    "xen_blkfront",
];

/// Checks that the initrd has the drivers for every disk that may hold the root file system. The installer has every driver, but
/// the installed system has only its initrd until the root is mounted. Disks for etcd and for data are mounted later, but any disk
/// of a custom layout may hold the root.
pub(super) fn check_disks(pair: &Comparison<'_>) -> Vec<Misfit> {
    let configured = &pair.machine.disks;
    let mut misfits: Vec<Misfit> = Vec::new();
    for path in configured.main.iter().chain(&configured.mirror).chain(&configured.custom) {
        let disk = pair.probe.hardware.disks.iter().find(|disk| disk.paths.contains(path));
        let Some(device) = disk.and_then(|disk| disk.paths.first()) else { continue };
        let Some(system) = &pair.needs.modules else {
            add_misfit(&mut misfits, HardwareCheck::DiskDriver, check_earlier_initrd(pair, path, device));
            continue;
        };
        let missing =
            select_drivers(pair, device, |module| !is_in_initrd(pair, system, module)).map(|modules| {
                let mismatch = Mismatch::DiskDriver { disk: path.clone(), modules: modules.clone() };
                (mismatch, Correction::AddToInitrd { modules })
            });
        let found = check_blacklist(pair, system, device).or(missing);
        add_misfit(&mut misfits, HardwareCheck::DiskDriver, found);
    }
    misfits
}

fn check_earlier_initrd(pair: &Comparison<'_>, disk: &str, device: &str) -> Option<(Mismatch, Correction)> {
    let added = &pair.machine.requirements.modules.initrd;
    let is_missing = |module: &str| MISSING_FROM_OLD_INITRD.contains(&module) && !is_listed(added, module);
    let modules = select_drivers(pair, device, is_missing)?;
    Some((Mismatch::EarlierInitrd { disk: disk.to_owned(), modules }, Correction::UpdateInput))
}

/// Checks that the system has the drivers for its network cards. A running system loads in-tree drivers automatically, so only
/// unusual systems and drivers fail this check.
pub(super) fn check_cards(pair: &Comparison<'_>) -> Vec<Misfit> {
    let Some(system) = &pair.needs.modules else { return Vec::new() };
    let is_absent = |module: &str| {
        let is_added = system.added.iter().any(|name| normalize_module(name).contains(module));
        pair.equipment.out_of_tree.contains(module) && !is_added
    };
    let cards = pair.needed_cards();
    let lacks_early = |module: &str| system.initrd_has_network && !is_in_initrd(pair, system, module);
    // The initrd needs only one card that works.
    let has_early_card = cards.iter().any(|(name, _)| select_drivers(pair, name, lacks_early).is_none());
    let mut misfits: Vec<Misfit> = Vec::new();
    for (name, _) in cards {
        let absent = select_drivers(pair, name, is_absent).map(|modules| {
            let mismatch = Mismatch::OutOfTree { interface: name.clone(), modules: modules.clone() };
            (mismatch, Correction::AddPackage { modules })
        });
        let late = select_drivers(pair, name, lacks_early).filter(|_| !has_early_card).map(|modules| {
            let mismatch =
                Mismatch::InitrdNetworkDriver { interface: name.clone(), modules: modules.clone() };
            (mismatch, Correction::AddToInitrd { modules })
        });
        let found = check_blacklist(pair, system, name).or(absent).or(late);
        add_misfit(&mut misfits, HardwareCheck::NetworkDriver, found);
    }
    misfits
}

/// Adds a misfit unless its correction is already listed. Devices with the same driver need the same correction.
fn add_misfit(misfits: &mut Vec<Misfit>, check: HardwareCheck, found: Option<(Mismatch, Correction)>) {
    if let Some((mismatch, correction)) = found
        && misfits.iter().all(|known| known.correction != correction)
    {
        misfits.push(Misfit { check, mismatch, correction });
    }
}

fn check_blacklist(pair: &Comparison<'_>, system: &Modules, device: &str) -> Option<(Mismatch, Correction)> {
    let modules = select_drivers(pair, device, |module| is_listed(&system.blacklisted, module))?;
    let mismatch = Mismatch::Blacklisted { device: device.to_owned(), modules: modules.clone() };
    Some((mismatch, Correction::Unblacklist { modules }))
}

/// The drivers of a device that meet a condition; `None` if there are none.
fn select_drivers(pair: &Comparison<'_>, device: &str, condition: impl Fn(&str) -> bool) -> Option<List> {
    let selected: List =
        pair.equipment.drivers.get(device)?.iter().filter(|module| condition(module)).collect();
    (!selected.is_empty()).then_some(selected)
}

/// Whether the initrd contains a module. NixOS adds the listed modules and all of their dependencies.
fn is_in_initrd(pair: &Comparison<'_>, system: &Modules, module: &str) -> bool {
    let mut dependents = pair.equipment.dependents.get(module).into_iter().flatten();
    is_listed(&system.initrd, module) || dependents.any(|dependent| is_listed(&system.initrd, dependent))
}

fn is_listed(list: &[String], module: &str) -> bool {
    list.iter().any(|listed| normalize_module(listed) == module)
}
