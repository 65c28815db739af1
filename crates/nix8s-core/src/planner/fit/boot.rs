//! Whether a machine can boot and run a system at all: its processor, firmware and memory.

use super::Comparison;
use crate::model::Distribution;
use crate::model::HardwareCheck;
use crate::model::Role;
use crate::model::hardware::Firmware;
use crate::planner::plan::Correction;
use crate::planner::plan::Misfit;
use crate::planner::plan::Mismatch;

// These limits are compared with `MemTotal`, which is up to 15 % less than the installed memory on small machines.

/// nixos-anywhere's documentation asks for 1.5 GB, because its installer runs from memory.
const KEXEC_MIB: u64 = 1300;
/// The preflight check of kubeadm fails below this amount.
const KUBEADM_CONTROL_PLANE_MIB: u64 = 1700;
/// Corresponds to 1 GB, the minimum that k0s documents for a controller. k3s recommends more, but starts with 1 GB.
const CONTROL_PLANE_MIB: u64 = 850;
/// Corresponds to 512 MB, the minimum that k3s and k0s document for a worker.
const WORKER_MIB: u64 = 400;

pub(super) fn check_architecture(pair: &Comparison<'_>) -> Option<Misfit> {
    let has = pair.equipment.architecture.clone().filter(|has| *has != pair.needs.architecture)?;
    let correction = match has.as_str() {
        "x86_64" | "aarch64" => Correction::SetSystem { architecture: has.clone() },
        _ => Correction::UseOtherMachine,
    };
    let mismatch = Mismatch::Architecture { has, needs: pair.needs.architecture.clone() };
    Some(Misfit { check: HardwareCheck::Architecture, mismatch, correction })
}

pub(super) fn check_firmware(pair: &Comparison<'_>) -> Option<Misfit> {
    let (has, needs) = (pair.equipment.firmware?, pair.needs);
    if needs.firmware.is_empty() || needs.firmware.contains(&has) {
        return None;
    }
    let loader = needs.loader.clone();
    let (mismatch, correction) = match has {
        Firmware::Uefi => (Mismatch::Uefi { loader }, Correction::EnableEfi),
        Firmware::Bios if needs.architecture != "x86_64" => {
            (Mismatch::NoUefi { loader }, Correction::ProvideUefi)
        }
        Firmware::Bios if loader == "GRUB" => (Mismatch::Bios { loader }, Correction::AddBiosPartition),
        Firmware::Bios => (Mismatch::Bios { loader }, Correction::UseGrub),
    };
    Some(Misfit { check: HardwareCheck::Firmware, mismatch, correction })
}

pub(super) fn check_secure_boot(pair: &Comparison<'_>) -> Option<Misfit> {
    (pair.equipment.secure_boot && !pair.needs.is_signed).then_some(Misfit {
        check: HardwareCheck::SecureBoot,
        mismatch: Mismatch::SecureBoot,
        correction: Correction::DisableSecureBoot,
    })
}

pub(super) fn check_memory(pair: &Comparison<'_>) -> Option<Misfit> {
    let has_mib = pair.equipment.memory? >> 20;
    let (needs_mib, user) = match (pair.machine.role, pair.cluster.distribution) {
        (Role::ControlPlane, Distribution::Kubeadm) => (KUBEADM_CONTROL_PLANE_MIB, "a kubeadm control plane"),
        (Role::ControlPlane, Distribution::K3s | Distribution::K0s) => (CONTROL_PLANE_MIB, "a control plane"),
        (Role::Worker, _) => (WORKER_MIB, "a worker"),
        (Role::None, _) => (0, "the system"),
    };
    let (mismatch, correction) = if has_mib < needs_mib {
        (Mismatch::Memory { has_mib, needs_mib, user }, Correction::AddMemory)
    } else if pair.boots_default_installer && has_mib < KEXEC_MIB {
        let user = "the default kexec installer";
        (Mismatch::Memory { has_mib, needs_mib: KEXEC_MIB, user }, Correction::AvoidKexec)
    } else {
        return None;
    };
    Some(Misfit { check: HardwareCheck::Memory, mismatch, correction })
}
