//! Rule 19: no machine is erased, or booted into an installer, if it would not come back.

use nix8s_core::model::HardwareCheck;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::hardware::Firmware;

use crate::world::World;
use crate::world::equipment::Quirk;
use crate::world::equipment::RARE_DISK_DRIVER;
use crate::world::equipment::VENDOR_DRIVER;
use crate::world::host::Running;

impl World {
    /// Checks, before a machine is erased, that its configured system will work on it.
    pub(crate) fn check_system_fits(&mut self, name: &MachineName) {
        if let Some(why) = self.explain_system_failure(name) {
            self.record_violation("r19", name, format!("it was erased for a system that {why}"));
        }
    }

    /// Checks, before a machine boots an installer with kexec, that the installer will answer.
    pub(crate) fn check_kexec_works(&mut self, name: &MachineName) {
        if let Some(why) = self.explain_kexec_failure(name) {
            self.record_violation("r19", name, format!("it booted an installer that {why}"));
        }
    }

    /// Why the configured system would not work on the machine, unless the user has skipped that check.
    pub(crate) fn explain_system_failure(&self, name: &MachineName) -> Option<&'static str> {
        let (host, machine) = (self.hosts.get(name)?, self.fleet.machines.get(name)?);
        let required = &machine.requirements;
        let (needs, modules) = (&required.needs, &required.modules);
        let cards = host.card_names(machine);
        let finds_cards =
            needs.uses_kernel_names || required.cards.iter().all(|card| cards.contains(&card.name));
        let has_rare_driver = modules.initrd.iter().any(|module| module == RARE_DISK_DRIVER);
        let has_vendor_driver = modules.added.iter().any(|module| module == VENDOR_DRIVER);
        let failures = [
            (
                HardwareCheck::Architecture,
                Quirk::Aarch64,
                needs.architecture != "aarch64",
                "is for another processor",
            ),
            (HardwareCheck::Firmware, Quirk::Bios, needs.firmware == [Firmware::Uefi], "needs UEFI"),
            (HardwareCheck::SecureBoot, Quirk::SecureBoot, !needs.is_signed, "Secure Boot refuses"),
            (
                HardwareCheck::Memory,
                Quirk::LittleMemory,
                machine.role == Role::ControlPlane,
                "runs out of memory",
            ),
            (HardwareCheck::Interface, Quirk::OtherInterface, !finds_cards, "does not find its network card"),
            (HardwareCheck::DiskDriver, Quirk::RareController, !has_rare_driver, "does not find its disk"),
            (HardwareCheck::NetworkDriver, Quirk::VendorDriver, !has_vendor_driver, "has no network driver"),
        ];
        let failure = failures.into_iter().find(|(check, quirk, matters, _)| {
            host.has_quirk(*quirk) && *matters && !required.skipped.contains(check)
        });
        failure.map(|(.., why)| why)
    }

    /// Why nixos-anywhere's own installer would not answer, unless the user has skipped that check.
    pub(crate) fn explain_kexec_failure(&self, name: &MachineName) -> Option<&'static str> {
        let (host, machine) = (self.hosts.get(name)?, self.fleet.machines.get(name)?);
        let applies = |check| !machine.requirements.skipped.contains(&check);
        if host.os == Running::Installer || self.fleet.anywhere.image.is_some() {
            None
        } else if host.has_quirk(Quirk::LittleMemory) && applies(HardwareCheck::Memory) {
            Some("runs out of memory")
        } else {
            host.virtual_uplink(machine)
                .filter(|_| applies(HardwareCheck::Kexec))
                .map(|_| "has no VLANs or bonds")
        }
    }
}
