//! The restarts of a rotation. A restart ends when the machine works again.

use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::is_healthy_voter;
use nix8s_core::tool::k3s;

use crate::execute::StepResult;
use crate::execute::failure::permanent;
use crate::execute::failure::run_checked;
use crate::execute::system;
use crate::observe::survey::probe_machine;
use crate::observe::survey::read_trust;
use crate::world::World;

/// The time limit of each wait. `apply` waits just as long for a restart that repairs a machine.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// The first pause between two checks. Pauses double, because most restarts take seconds and a few take minutes.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(16);

pub async fn renew_certificates(world: &World, machine: &Machine, leader: &Machine) -> StepResult {
    let probe = probe_machine(world, machine)
        .await
        .map_err(|why| permanent(format!("checking its certificates: {why}")))?;
    let note = system::restart_kubernetes(world, machine, &probe, true).await?;
    // A member that had no quorum may need the next member's renewal. The plan checks its health afterwards.
    if !probe.datastore || probe.sqlite || probe.sees_quorum() {
        wait_until_working(world, machine).await?;
    }
    wait_until(world, "comparing the CAs", || async {
        let is_same = read_trust(world, machine).await? == read_trust(world, leader).await?;
        is_same
            .then_some(())
            .ok_or_else(|| format!("the machine does not trust the same CAs as {}", leader.name))
    })
    .await?;
    Ok(note)
}

pub async fn reload_tokens(world: &World, machine: &Machine) -> StepResult {
    let answer =
        run_checked(world, "checking which tokens k3s has read", &k3s::detect_stale_tokens(machine)).await?;
    if answer.stdout.trim() != "yes" {
        // An earlier run may have restarted k3s without success.
        if probe_machine(world, machine).await.map_err(permanent)?.datastore {
            wait_until_working(world, machine).await?;
        }
        return Ok(Some("no restart was needed".to_owned()));
    }
    run_checked(world, "restarting k3s", &k3s::restart(machine)).await?;
    wait_until_working(world, machine).await.map(|()| None)
}

async fn wait_until_working(world: &World, machine: &Machine) -> Result<(), Failure> {
    wait_until(world, "waiting for Kubernetes after the restart", || async {
        let probe = probe_machine(world, machine).await?;
        let has_vote = probe.etcd.as_ref().is_some_and(|members| is_healthy_voter(members, &machine.name));
        let works = probe.kubelet && (!probe.datastore || probe.sqlite || has_vote);
        works
            .then_some(())
            .ok_or_else(|| format!("Kubernetes is not ready; `nix8s logs {}` shows why", machine.name))
    })
    .await
}

async fn wait_until<T, F: Future<Output = Result<T, String>>>(
    world: &World,
    doing: &str,
    check: impl Fn() -> F,
) -> Result<T, Failure> {
    let (deadline, mut pause) = (world.ports.clock.now() + WAIT_MAX, PAUSE_MIN);
    loop {
        match check().await {
            Ok(value) => return Ok(value),
            Err(cause) if world.ports.clock.now() >= deadline => {
                return Err(permanent(format!("{doing}: {cause}")));
            }
            Err(_) => world.sleep(pause).await,
        }
        pause = (pause * 2).min(PAUSE_MAX);
    }
}
