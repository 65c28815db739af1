//! Lima creates machines on this computer, and starts them again.

use super::super::assessment::context::PlanContext;
use super::super::builder::PlanBuilder;
use super::is_member;
use crate::model::Machine;
use crate::model::Provisioner;
use crate::model::approval::Risk;
use crate::model::created::VmState;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::tool::lima;

/// Plans creating, starting and deleting Lima machines.
pub fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let managed = cx.cluster.machines.values().filter(|machine| machine.provisioner == Provisioner::Lima);
    for machine in managed.filter(|machine| !machine.skip && cx.is_selected(&machine.name)) {
        plan_start(cx, machine, out);
    }
    for (name, machine) in &cx.seen.created.machines {
        let is_away = cx.seen.history.is_removed(name) || !cx.cluster.machines.contains_key(name);
        // Only Lima machines have an API port on this computer, so this skips Terraform machines.
        if !is_away || machine.api.is_none() || is_member(cx, name) {
            continue;
        }
        let name = name.clone();
        if Rule::NeverErasedTwice.forbids(!cx.approval.erase.contains_key(&name)) {
            out.add_wait(Some(&name.clone()), Reason::VirtualMachineIsLeft { name });
            continue;
        }
        out.add_step(Risk::Erases, Effect::DeleteMachine { machine: name }, Purpose::IsNotNeeded);
    }
}

fn plan_start(cx: &PlanContext<'_>, machine: &Machine, out: &mut PlanBuilder<'_, '_>) {
    let name = &machine.name;
    if cx.seen.history.is_removed(name) {
        return;
    }
    let Some(all) = &cx.seen.created.lima else {
        return out.add_wait(Some(name), Reason::LimaDoesNotAnswer { name: name.clone() });
    };
    let settings = machine.vm.as_ref().map(|vm| vm.settings.clone()).unwrap_or_default();
    let is_managed = cx.seen.created.machines.contains_key(name);
    let is_named = cx.approval.erase.contains_key(name);
    let had = cx.find_view(name).is_some_and(|view| view.was_provisioned());
    let why = match all.get(name) {
        None if Rule::NeverErasedTwice.forbids(had && !is_named) => {
            return out.add_wait(Some(name), Reason::LimaLostMachine { name: name.clone() });
        }
        None => Purpose::DoesNotExistYet,
        Some(_) if !is_managed && !had => {
            return out.add_wait(Some(name), Reason::LimaHasAnother { name: name.clone() });
        }
        Some(VmState::Broken) => {
            return out.add_wait(Some(name), Reason::LimaCallsItBroken { name: name.clone() });
        }
        Some(_) if !is_managed => Purpose::IsNotOnRecord,
        Some(VmState::Stopped) => Purpose::IsSwitchedOff,
        Some(VmState::Runs) => {
            let created = &cx.seen.created.machines[name].settings;
            if lima::has_other_size(created, &settings) {
                out.add_wait(Some(name), Reason::LimaResizesLater { name: name.clone() });
            }
            return;
        }
    };
    out.add_step(Risk::None, Effect::StartMachine { machine: name.clone(), settings }, why);
}
