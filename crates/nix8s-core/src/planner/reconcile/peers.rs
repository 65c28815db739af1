//! Chooses the peer from which each machine fetches the shared files of its new system, so that this computer sends those files
//! only once.
//!
//! The copies of a plan form a binary tree in which similar machines are neighbours. A poor choice costs only time, because
//! this computer sends every file that the peer does not have.

use std::collections::BTreeMap;

use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use crate::model::Architecture;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::planner::plan::Step;
use crate::state::effect::Effect;

/// How many machines one machine serves. If a peer lacks the shared files, this computer sends them this many times.
const RECEIVERS: usize = 2;

/// Machines whose systems probably share files.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group<'a> {
    /// These machines also have equal digests of their kernel settings and of their other settings.
    Settings(Architecture, Role, [&'a str; 2]),
    Role(Architecture, Role),
    Architecture(Architecture),
}

/// Sets the `peer` of the copies in a plan. A peer has its new system already, or gets that system in an earlier step.
pub(super) fn assign_peers(cx: &PlanContext<'_>, steps: &mut [Step]) {
    if cx.foresee || !steps.iter().any(|step| matches!(step.effect, Effect::Copy { .. })) {
        return;
    }
    let mut trees = find_roots(cx);
    for step in steps {
        let Effect::Copy { machine, peer, .. } = &mut step.effect else { continue };
        let Some(machine) = cx.cluster.machines.get(machine).filter(|it| it.ip.is_some()) else { continue };
        for group in list_groups(machine) {
            let tree = trees.entry(group).or_default();
            *peer = tree.len().checked_sub(1).map(|last| tree[last / RECEIVERS].clone());
            tree.push(&machine.name);
            if peer.is_some() {
                break;
            }
        }
    }
}

/// Begins the tree of each group with a machine that has its new system already.
fn find_roots<'a>(cx: &PlanContext<'a>) -> BTreeMap<Group<'a>, Vec<&'a MachineName>> {
    let mut holders = Vec::new();
    for view in
        cx.views.values().filter(|view| view.situation != Situation::Paused && cx.is_selected(view.name))
    {
        let (Some(machine), Some(probe), Some(wanted)) = (view.machine, view.probe, view.wanted) else {
            continue;
        };
        if machine.ip.is_some() && !machine.skip && probe.copied.contains(&wanted.path) {
            let is_current = view.running_system().is_some_and(|running| running.path == wanted.path);
            holders.push((cx.disruptions.granted.contains_key(view.name), is_current, machine));
        }
    }
    // A machine that this plan interrupts may reboot during a transfer, so it is the last choice.
    holders.sort_by_key(|(is_interrupted, is_current, _)| (*is_interrupted, *is_current));
    let mut trees = BTreeMap::new();
    for (_, is_current, machine) in holders {
        // An up-to-date machine may simply be unaffected by the change, so it only serves machines with the same settings.
        for group in list_groups(machine).into_iter().take(if is_current { 1 } else { usize::MAX }) {
            trees.entry(group).or_insert_with(|| vec![&machine.name]);
        }
    }
    trees
}

/// The groups of a machine, beginning with the narrowest.
fn list_groups(machine: &Machine) -> [Group<'_>; 3] {
    let Machine { architecture, role, parts, .. } = machine;
    [
        Group::Settings(*architecture, *role, [&parts.kernel, &parts.rest]),
        Group::Role(*architecture, *role),
        Group::Architecture(*architecture),
    ]
}
