//! Evaluates what the systems of uninstalled machines need from the hardware, without changing the project or its state.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::doctor::Facts;
use nix8s_core::doctor::list_machines_to_install;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::hardware::Needs;
use nix8s_engine::doctor::evaluate_needs;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::systems;

/// Evaluates the hardware needs of the machines that are to be installed; the error says why the needs are unknown. Nix is not run
/// if there is no such machine.
pub fn evaluate_hardware_needs(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    open: &OpenCluster<'_>,
    facts: &Facts,
) -> Result<BTreeMap<MachineName, Needs>, String> {
    let machines = list_machines_to_install(cluster, facts);
    let names: Vec<MachineName> = machines.iter().map(|(machine, _)| machine.name.clone()).collect();
    let is_real = !names.is_empty() && !cx.global.simulate;
    let scratch = is_real.then(|| systems::open_flake(cx, cluster, systems::Purpose::Check)).transpose();
    let scratch = scratch.map_err(|error| error.to_string())?;
    let evaluated = open.read(async |world| {
        let flake = scratch.as_ref().map_or(&world.flake, |scratch| &scratch.reference);
        Ok(evaluate_needs(world, flake, &names).await)
    });
    evaluated.map_err(|error| error.to_string())?
}
