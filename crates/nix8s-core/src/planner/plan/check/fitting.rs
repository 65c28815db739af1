//! Rule 19: a machine is erased only for a system that fits its hardware.

use super::Check;
use crate::model::HardwareCheck;
use crate::model::Machine;
use crate::model::hardware::Equipment;
use crate::model::hardware::Hardware;
use crate::model::hardware::InterfaceKind;
use crate::model::hardware::Needs;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::observed::Os;

/// The memory, in bytes, below which no installer boots with kexec.
const KEXEC_MEMORY_MIN: u64 = 1 << 30;

impl Check<'_> {
    /// Reports an installation whose system clearly does not fit the hardware. The planner also detects subtler cases.
    pub(super) fn check_hardware_fit(&mut self, step: &Step) {
        let Effect::Install { machine: name, hardware, kexec, .. } = &step.effect else { return };
        let (Some(machine), Some(probe)) = (self.cluster.machines.get(name), self.probe(name)) else {
            return;
        };
        let Some(has) = probe.equipment.as_deref() else { return };
        let evaluated = self.seen.wanted.as_option().and_then(|wanted| wanted.get(name)?.needs.as_deref());
        let needs = evaluated.unwrap_or(&machine.requirements.needs);
        let is_nixos = !matches!(probe.os, Os::Foreign(_));
        let default_kexec = *kexec && self.cluster.anywhere.image.is_none();
        let is_unsupported = |firmware| !needs.firmware.is_empty() && !needs.firmware.contains(&firmware);
        let failed = [
            (
                HardwareCheck::Architecture,
                has.architecture.as_ref().is_some_and(|is| *is != needs.architecture),
            ),
            // With another architecture, the planner does not look at the firmware.
            (
                HardwareCheck::Firmware,
                has.architecture.as_ref() == Some(&needs.architecture)
                    && has.firmware.is_some_and(is_unsupported),
            ),
            (HardwareCheck::SecureBoot, has.secure_boot && !needs.is_signed),
            (
                HardwareCheck::Memory,
                default_kexec && has.memory.is_some_and(|bytes| bytes < KEXEC_MEMORY_MIN),
            ),
            (HardwareCheck::Interface, is_nixos && lacks_card(machine, needs, has)),
            (HardwareCheck::DiskDriver, is_nixos && lacks_disk_driver(machine, needs, has, hardware)),
            (HardwareCheck::NetworkDriver, is_nixos && blacklists_card(machine, needs, has)),
            (HardwareCheck::Kexec, default_kexec && answers_on_virtual_link(machine, has)),
        ];
        for (check, has_failed) in failed {
            if has_failed && !machine.requirements.skipped.contains(&check) {
                self.report_violation(
                    Rule::SystemFits,
                    &step.id,
                    format!("{name} fails the hardware check {check:?}"),
                );
            }
        }
    }
}

fn lacks_card(machine: &Machine, needs: &Needs, has: &Equipment) -> bool {
    let exists = |name: &String| {
        has.interfaces.contains_key(name)
            || has.interfaces.values().any(|found| found.altnames.contains(name))
    };
    let is_sought = |name: &&String| needs.interfaces.as_ref().is_none_or(|sought| sought.contains(*name));
    let mut names = machine.requirements.cards.iter().map(|card| &card.name).filter(is_sought);
    !has.interfaces.is_empty() && !needs.uses_kernel_names && !names.all(exists)
}

fn lacks_disk_driver(machine: &Machine, needs: &Needs, has: &Equipment, hardware: &Hardware) -> bool {
    let (Some(modules), Some(main)) = (&needs.modules, &machine.disks.main) else { return false };
    let is_listed = |module: &String| modules.initrd.iter().any(|listed| listed.replace('-', "_") == *module);
    let disk = hardware.disks.iter().find(|disk| disk.paths.contains(main));
    let mut drivers = disk.and_then(|disk| has.drivers.get(disk.paths.first()?)).into_iter().flatten();
    drivers
        .any(|module| !is_listed(module) && !has.dependents.get(module).into_iter().flatten().any(is_listed))
}

fn blacklists_card(machine: &Machine, needs: &Needs, has: &Equipment) -> bool {
    let (Some(modules), Some(sought)) = (&needs.modules, &needs.interfaces) else { return false };
    let is_card =
        |name: &&String| has.interfaces.get(*name).is_some_and(|found| found.kind == InterfaceKind::Card);
    let names = machine.requirements.cards.iter().map(|card| &card.name);
    let cards = names.filter(|name| sought.contains(*name)).filter(is_card);
    cards
        .filter_map(|name| has.drivers.get(name))
        .flatten()
        .any(|module| modules.blacklisted.contains(module))
}

fn answers_on_virtual_link(machine: &Machine, has: &Equipment) -> bool {
    let Some(host) = machine.ssh.host.as_ref().and_then(|host| host.parse().ok()) else { return false };
    let link = has.interfaces.values().find(|found| found.addresses.contains(&host));
    link.is_some_and(|link| matches!(link.kind, InterfaceKind::Vlan | InterfaceKind::Bond))
}
