//! Fills a new state directory from a running cluster, without changing any machine.

use std::io;

use futures_util::future::join_all;
use nix8s_core::planner::reconcile;
use nix8s_core::state::effect::Cause;

use super::records::RecordWriter;
use crate::execute::read_admin_kubeconfig;
use crate::observe::machine;
use crate::observe::observe;
use crate::progress::Observer;
use crate::sharing;
use crate::sharing::Direction;
use crate::sharing::Sharing;
use crate::state::journal::Journal;
use crate::world::World;

/// Fetches the admin kubeconfig from a control plane that nix8s has installed, preferably from a control plane with quorum.
pub async fn find_kubeconfig(world: &World) -> Option<String> {
    let names: Vec<_> = world.cluster.managed_control_planes().map(|machine| &machine.name).collect();
    let answers = join_all(names.iter().map(|name| machine::inspect_machine(world, name))).await;
    let installed =
        names.into_iter().zip(answers).filter(|(name, seen)| sharing::is_installed(world, name, seen));
    let members =
        installed.filter_map(|(name, seen)| Some((name, seen.probe.filter(|probe| probe.datastore)?)));
    let (name, _) = members.min_by_key(|(_, probe)| !probe.sees_quorum())?;
    read_admin_kubeconfig(world, name).await.ok()
}

/// Observes the cluster once without evaluating systems, and writes the files that `status` and the `node` commands read.
///
/// # Errors
/// When the state directory cannot be read or written.
pub async fn record_overview(
    world: &mut World,
    journal: &mut Journal,
    hear: &mut dyn Observer,
) -> io::Result<()> {
    let mut sharing = Sharing::open(world, journal, Direction::Import)?;
    world.skips_systems = true;
    let seen = observe(world, journal, &mut sharing, hear).await?;
    let mut plan = reconcile::plan(&world.cluster, &seen, world.ports.clock.now(), &world.approval);
    // Facts that were left out on purpose block nothing.
    plan.waits.retain(|wait| wait.cause != Cause::Unknown);
    RecordWriter::default().write(world, &seen, &plan, hear);
    Ok(())
}
