//! Checks whether the machines that are to be installed fit their systems.

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Cluster;
use crate::model::HardwareCheck;
use crate::model::Machine;
use crate::planner::fit::find_misfits;
use crate::planner::plan::Misfit;
use crate::state::observed::Os;
use crate::state::observed::Probe;

/// The machines that answer and that nix8s would erase and install, now or after an approval.
pub fn list_machines_to_install<'a>(cluster: &'a Cluster, facts: &'a Facts) -> Vec<(&'a Machine, &'a Probe)> {
    let candidate = |machine: &'a Machine| {
        let probe = facts.machines.get(&machine.name)?.seen.probe.as_ref()?;
        let history = facts.history.machines.get(&machine.name);
        let was_installed = probe.mark.is_some() || history.is_some_and(|known| known.provisioned.is_some());
        let stays = was_installed && matches!(probe.os, Os::NixOs { .. });
        let is_due = !stays || history.is_some_and(|known| known.find_requested_erasure().is_some());
        let is_installable = machine.install && !machine.skip && machine.provisioner.uses_nixos_anywhere();
        (is_due && is_installable && probe.equipment.is_some()).then_some((machine, probe))
    };
    cluster.machines.values().filter_map(|machine| candidate(machine)).collect()
}

/// Compares the hardware of each machine that is to be installed with the needs of its system, as the planner does.
pub fn check_hardware(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Err(why) = &facts.needs {
        let text = format!("drivers were not checked, because the systems could not be evaluated: {why}");
        findings.push(Finding::warning(Check::Hardware, text, "Run `nix8s plan` to see the whole error."));
    }
    for (machine, probe) in list_machines_to_install(cluster, facts) {
        let name = &machine.name;
        let needs = facts.needs.as_ref().ok().and_then(|needs| needs.get(name));
        let mut misfits = find_misfits(cluster, machine, needs, probe);
        if facts.needs.is_err() {
            // If the evaluation failed, missing requirements do not indicate an older version of nix8s.
            for list in [&mut misfits.blocking, &mut misfits.suspected] {
                list.retain(|misfit| misfit.check != HardwareCheck::DiskDriver);
            }
        }
        if misfits.blocking.is_empty() && misfits.suspected.is_empty() {
            let text = match needs {
                Some(_) => format!("the hardware of {name} fits its system"),
                None => {
                    format!("the hardware of {name} fits its configuration; its drivers were not checked")
                }
            };
            findings.push(Finding::ok(Check::Hardware, text).with_machine(name));
        }
        for misfit in &misfits.blocking {
            let text = format!("{name} {}", misfit.mismatch);
            findings
                .push(Finding::problem(Check::Hardware, text, format_correction(misfit)).with_machine(name));
        }
        for misfit in &misfits.suspected {
            let text = format!("under its current Linux, {name} {}", misfit.mismatch);
            let advice = "NixOS may use other names and drivers. nix8s checks again in the installer, before it \
                          erases anything.";
            findings.push(Finding::warning(Check::Hardware, text, advice).with_machine(name));
        }
    }
    findings
}

/// Formats the correction for a hardware mismatch as a sentence.
fn format_correction(misfit: &Misfit) -> String {
    let mut sentence = format!("{}.", misfit.correction);
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}
