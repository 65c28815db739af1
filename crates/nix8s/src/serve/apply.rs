//! `apply --serve`: applies clusters while machines boot over the network.

use std::net::SocketAddr;

use nix8s_core::model::Fleet;

use super::boot_server::Audience;
use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply_clusters::Request;
use crate::operations::apply_clusters::apply_clusters;
use crate::serve::boot_server;

/// Applies the clusters while a boot server runs, and applies them again if the configuration has changed meanwhile.
pub fn apply_while_serving(
    cx: &Cx<'_>,
    args: &Request,
    fleet: &Fleet,
    (audience, listen): (Audience, Option<SocketAddr>),
) -> Result<Exit, CliError> {
    if cx.global.simulate {
        let message = "--serve works only with real machines: simulated machines need no boot server";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let clusters = fleet
        .clusters
        .values()
        .filter(|it| args.clusters.is_empty() || args.clusters.contains(&it.name.to_string()));
    let mut machines = clusters.flat_map(|cluster| cluster.machines.values());
    if let Some(machine) =
        machines.find(|machine| audience.serves_without_pxe(machine) && machine.mac.is_none())
    {
        let message = format!(
            "{} cannot boot over the network, because it has no MAC address of its own",
            machine.name
        );
        return Err(CliError::new(ErrorKind::Configuration, message).hint(
            "Set `network.mac` on each member. A MAC address in a shared template does not identify a machine.",
        ));
    }
    let approved = args.approval.list_machines_to_erase(fleet);
    boot_server::run_with_boot_server(cx, fleet, (approved, audience), listen, || {
        let (mut fleet, mut reloaded) = (fleet.clone(), None);
        loop {
            let exit = apply_clusters(reloaded.as_ref().unwrap_or(cx), args, &fleet)?;
            let now = project::load_fleet(reloaded.insert(cx.reload()))?;
            let is_same =
                serde_json::to_value(&now.clusters).ok() == serde_json::to_value(&fleet.clusters).ok();
            if exit != Exit::Done || is_same || !args.saved_plans.is_empty() {
                return Ok(exit);
            }
            // For example, a user has approved new machines during the run.
            cx.out.print_message("The configuration has changed: applying it again.");
            fleet = now;
        }
    })
}
