//! Collects the fresh facts from which the guard decides: one Node, one probe, and at most the probes of the other control planes.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use nix8s_core::model::MachineName;
use nix8s_core::planner::guard::Conditions;
use nix8s_core::planner::guard::FreshFacts;
use nix8s_core::planner::guard::Vote;
use nix8s_core::planner::plan::Reason;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::NodeState;
use nix8s_core::state::observed::Probe;

use super::system::list_peers;
use crate::observe::survey::probe_machine;
use crate::sharing::fetch_open_requests;
use crate::state::snapshot;
use crate::world::World;

/// How long the guard asks for a fact that is unknown. The previous step may have moved the API address, or restarted the API server.
const UNKNOWN_WAIT: Duration = Duration::from_secs(30);

/// How long a rotation waits for etcd to become healthy, because no planner repeats the steps of a procedure.
const ROTATION_WAIT: Duration = Duration::from_secs(300);

/// The time limit for reading a Node or a shared record, which leaves time for another attempt.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the reason why a step may not start now. Never returns if another run has taken over.
pub async fn find_obstacle(world: &World, effect: &Effect, conditions: Conditions) -> Option<Reason> {
    if conditions.request
        && let Some(reason) = check_requests(world, effect.machine()?).await
    {
        return Some(reason);
    }
    let began = world.ports.clock.now();
    loop {
        if conditions.lease {
            world.confirm_tenure().await;
        }
        world.halt_if_overtaken().await;
        let reason = check_machine(world, effect.machine()?, conditions).await?;
        let patience = match reason.cause() {
            _ if conditions.vote == Some(Vote::Rotation) => ROTATION_WAIT,
            Cause::Unknown => UNKNOWN_WAIT,
            _ => return Some(reason),
        };
        if world.ports.clock.now() >= began + patience {
            return Some(reason);
        }
        world.sleep(super::POLL).await;
    }
}

/// Compares the requests from which the plan was made with those that all computers have now.
async fn check_requests(world: &World, name: &MachineName) -> Option<Reason> {
    let find_ended = async {
        let known =
            snapshot::read_history(&*world.ports.store)?.history.machines.remove(name).unwrap_or_default();
        let mut planned = known.requests;
        planned.retain(|request| request.counts_here() && request.work.kind().row().is_destructive);
        if !planned.is_empty() {
            let open = fetch_open_requests(world, READ_TIMEOUT).await?;
            planned.retain(|request| {
                !open.iter().any(|it| (&it.subject, &it.work) == (&request.subject, &request.work))
            });
        }
        Ok::<_, std::io::Error>(planned.pop())
    };
    match find_ended.await {
        Ok(ended) => Some(Reason::RequestHasEnded {
            name: name.clone(),
            noun: ended?.work.kind().row().noun.to_owned(),
        }),
        Err(error) => Some(Reason::StateIsUnknown { name: name.clone(), why: error.to_string() }),
    }
}

/// Asks for the state of etcd last, so that this fact is the freshest.
async fn check_machine(world: &World, name: &MachineName, conditions: Conditions) -> Option<Reason> {
    let node = match conditions.needs_node() {
        true => world.call_api(READ_TIMEOUT, world.ports.kube.get_node(name)).await.ok(),
        false => None,
    };
    let node = match &node {
        Some(Some(node)) => NodeState::Present(node),
        Some(None) => NodeState::Absent,
        None => NodeState::Unknown,
    };
    let probe = match world.machine(name).filter(|_| conditions.answers) {
        Some(machine) => match probe_machine(world, machine).await {
            Ok(probe) => Some(probe),
            Err(why) => return Some(Reason::StateIsUnknown { name: name.clone(), why }),
        },
        None => None,
    };
    // A member that is cut off takes all other members for unhealthy.
    let is_conclusive =
        |probe: &Probe| if conditions.needs_quorum() { probe.sees_quorum() } else { probe.etcd.is_some() };
    let probe = probe.as_ref();
    let peer = match conditions.needs_members(probe) && !probe.is_some_and(is_conclusive) {
        true => find_peer_probe(world, name, is_conclusive).await,
        false => None,
    };
    let members = peer.as_ref().or(probe).and_then(|probe| probe.etcd.as_deref());
    conditions.find_obstacle(name, FreshFacts { probe, node, members })
}

async fn find_peer_probe(
    world: &World,
    name: &MachineName,
    is_conclusive: impl Fn(&Probe) -> bool,
) -> Option<Probe> {
    let mut probes: FuturesUnordered<_> =
        list_peers(world, name).map(|peer| probe_machine(world, peer)).collect();
    while let Some(probe) = probes.next().await {
        if probe.as_ref().is_ok_and(&is_conclusive) {
            return probe.ok();
        }
    }
    None
}
