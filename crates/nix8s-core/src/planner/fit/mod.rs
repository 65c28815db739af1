//! Compares the system that nix8s is about to install with the hardware of the machine (rule 19).
//!
//! A first installation cannot be rolled back, so a system that does not boot, or boots without a network, leaves a
//! machine that only a console can repair. The planner, the installation and `doctor` all use this comparison. A fact
//! that the machine does not report is not compared.

mod boot;
mod drivers;
mod interfaces;
mod network;

use crate::model::Cluster;
use crate::model::HardwareCheck;
use crate::model::InstallPhase;
use crate::model::Machine;
use crate::model::hardware::Equipment;
use crate::model::hardware::Needs;
use crate::planner::plan::Misfit;
use crate::planner::plan::rule::Rule;
use crate::state::observed::Os;
use crate::state::observed::Probe;

/// The result of a comparison.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Misfits {
    /// The misfits that block an installation.
    pub blocking: Vec<Misfit>,
    /// The misfits that may disappear after kexec, because another Linux may name interfaces differently than NixOS and use other
    /// drivers. They are checked again in the installer.
    pub suspected: Vec<Misfit>,
}

/// Compares a machine with its system. If `evaluated` is `None`, the needs are derived from the configuration.
pub fn find_misfits(
    cluster: &Cluster,
    machine: &Machine,
    evaluated: Option<&Needs>,
    probe: &Probe,
) -> Misfits {
    let Some(equipment) = probe.equipment.as_deref() else { return Misfits::default() };
    let kexec = probe.os != Os::Installer && cluster.anywhere.has_phase(InstallPhase::Kexec);
    let pair = Comparison {
        cluster,
        machine,
        needs: evaluated.unwrap_or(&machine.requirements.needs),
        probe,
        equipment,
        boots_default_installer: kexec && cluster.anywhere.image.is_none(),
    };
    let mut misfits = Vec::new();
    misfits.extend(boot::check_architecture(&pair).or_else(|| boot::check_firmware(&pair)));
    misfits.extend(boot::check_secure_boot(&pair));
    misfits.extend(boot::check_memory(&pair));
    misfits.extend(network::check_interfaces(&pair));
    misfits.extend(network::check_uplink(&pair));
    misfits.extend(network::check_address_survives(&pair));
    misfits.extend(drivers::check_disks(&pair));
    misfits.extend(drivers::check_cards(&pair));
    misfits.extend(network::check_kexec(&pair));
    misfits.retain(|misfit| Rule::SystemFits.forbids(!machine.requirements.skipped.contains(&misfit.check)));
    let runs_other_linux = matches!(probe.os, Os::Foreign(_));
    let (suspected, blocking) =
        misfits.into_iter().partition(|misfit| runs_other_linux && depends_on_kernel(misfit.check));
    Misfits { blocking, suspected }
}

fn depends_on_kernel(check: HardwareCheck) -> bool {
    match check {
        HardwareCheck::Interface | HardwareCheck::DiskDriver | HardwareCheck::NetworkDriver => true,
        HardwareCheck::Architecture
        | HardwareCheck::Firmware
        | HardwareCheck::SecureBoot
        | HardwareCheck::Memory
        | HardwareCheck::Address
        | HardwareCheck::Kexec => false,
    }
}

/// A system and the machine that it is compared with.
struct Comparison<'a> {
    cluster: &'a Cluster,
    machine: &'a Machine,
    needs: &'a Needs,
    probe: &'a Probe,
    equipment: &'a Equipment,
    /// Whether the installation begins with a kexec into nixos-anywhere's own image.
    boots_default_installer: bool,
}
