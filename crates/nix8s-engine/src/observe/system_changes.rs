//! Finds out what a plan changes in the systems of the machines: packages, units, and the source of the difference.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::MachineName;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::model::evaluation::difference::compare_packages;
use nix8s_core::model::evaluation::difference::list_restarted_units;
use nix8s_core::model::evaluation::difference::merge_equal_changes;
use nix8s_core::model::evaluation::origin::ChangeSource;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::Observed;
use nix8s_core::tool::on_node::contents;

use crate::state::evaluations::find_evaluation;
use crate::world::World;

/// Describes the new systems to which a plan and its forecast switch. A machine is left out if it does not answer, or if its flake
/// does not describe the contents of its systems.
pub async fn describe_system_changes(
    world: &World,
    seen: &Observed,
    plan: &Plan,
    forecast: &[Step],
) -> Vec<SystemChange> {
    let Some(state) = world.ports.store.root() else { return Vec::new() };
    let mut described = BTreeSet::new();
    let switches = plan.steps.iter().chain(forecast).filter_map(|step| match &step.effect {
        // An upgrade over several releases switches several times, and only its first systems have been evaluated.
        Effect::Switch { machine, restarts, .. } => described.insert(machine).then_some((machine, *restarts)),
        _ => None,
    });
    let changes: Vec<_> =
        switches.map(|(name, reboots)| describe_change(world, state, seen, name, reboots)).collect();
    let changes: Vec<_> =
        stream::iter(changes).buffer_unordered(world.cluster.concurrency().observe.max(1)).collect().await;
    merge_equal_changes(changes.into_iter().flatten())
}

async fn describe_change(
    world: &World,
    state: &Path,
    seen: &Observed,
    name: &MachineName,
    reboots: bool,
) -> Option<SystemChange> {
    let running = seen.machines.get(name)?.probe.as_ref()?.running.as_ref()?;
    let wanted = seen.wanted.as_option()?.get(name).filter(|wanted| wanted.path != running.path)?;
    let evaluation = find_evaluation(state, name, &wanted.path)?;
    let new = evaluation.contents.as_ref()?;
    let listed = world
        .exec(&contents::list_contents(world.machine(name)?))
        .await
        .ok()
        .filter(|output| output.status == 0)?;
    let old = contents::parse_contents(&listed.stdout);
    let mut sources = match find_evaluation(state, name, &running.path) {
        Some(earlier) => evaluation.origin.list_changes_since(&earlier.origin),
        None => vec![ChangeSource::Unrecorded],
    };
    if old.nixos != new.nixos && !sources.contains(&ChangeSource::Nixpkgs) {
        sources.push(ChangeSource::Nixpkgs);
        sources.sort();
    }
    Some(SystemChange {
        sources,
        packages: compare_packages(&old, new, running.version.as_ref().zip(wanted.version.as_ref())),
        reboots,
        units: if reboots { Vec::new() } else { list_restarted_units(&old, new) },
        machines: vec![name.clone()],
    })
}
