//! Two computers take turns in one life, and lose their state directories. The life must keep the same rules and reach the same end.

use std::pin::pin;
use std::sync::Arc;
use std::task::Context;
use std::task::Poll;
use std::task::Waker;

use nix8s_engine::sharing;
use nix8s_engine::sharing::Direction;
use nix8s_engine::sharing::Sharing;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::world::World;

use super::life::Life;
use crate::random::Random;

/// The computer that is not in use.
pub(super) struct Team {
    other: Arc<Memory>,
    random: Random,
    /// Whether nix8s has warned the user that a request is only on this computer.
    has_local_request: bool,
}

impl Team {
    pub fn new(seed: u64) -> Self {
        Self { other: Arc::new(Memory::new()), random: Random::new(seed, "team"), has_local_request: false }
    }
}

/// Lets the user switch to the other computer, or delete the state directory, at random before a run.
pub(super) fn change_computer(life: &mut Life) {
    if life.team.as_ref().is_some_and(|team| team.has_local_request) {
        exchange_record(life);
    }
    let happens = life.team.is_some() && life.happens(|| format!("computer {}", life.report.runs));
    let Some(team) = life.team.as_mut().filter(|team| !team.has_local_request) else { return };
    let change = match team.random.between(0, 3) {
        0 if happens => {
            std::mem::swap(&mut life.store, &mut team.other);
            "goes to the other computer"
        }
        1 if happens => {
            life.store = Arc::new(Memory::new());
            "deletes the state directory"
        }
        _ => return,
    };
    life.print_trace(|| format!("a person {change}"));
}

/// Exchanges the shared record with the machines, as `node delete` and the other requests do before and after they record their
/// event.
pub(super) fn exchange_record(life: &mut Life) {
    let Some(team) = &mut life.team else { return };
    let exchange = async {
        let mut ports = life.sim.ports(Arc::clone(&life.store) as _);
        ports.store = Arc::clone(&life.store) as _;
        let mut journal =
            Journal::open(Arc::clone(&ports.store), Arc::clone(&ports.clock), "person".to_owned())?;
        let mut world = World::new(Arc::clone(&life.fleet), ports, String::new(), life.approval.clone())?;
        let mut sharing = Sharing::open(&world, &journal, Direction::Both)?;
        let copies = sharing::fetch_existing_copies(&world, journal.history()).await;
        sharing.exchange(&mut world, &mut journal, copies).await.map(|_| sharing.is_published())
    };
    let Poll::Ready(published) = pin!(exchange).poll(&mut Context::from_waker(Waker::noop())) else {
        unreachable!("the exchange takes no simulated time")
    };
    team.has_local_request = !published.unwrap_or(false);
}
