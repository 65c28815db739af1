//! A simulated world behind the same ports as the real world: machines, disks, boot, networks, services, etcd, an API server,
//! pods, time, and faults. All random values derive from one seed.
//!
//! [`open_simulation`] opens the world in a state directory (`--simulate`), and [`Simulation::new`] creates a world in memory.
//! `nix8s_engine` works through [`Simulation::ports`]. Time comes from tokio. Without a pace, the runtime must be current-thread
//! with a paused clock, and time jumps whenever nothing runs. With a pace, one real second of waiting is [`clock::PACE`] virtual
//! seconds times the pace.
//!
//! [`alter`] changes the world by hand. [`check`] watches every change from outside. [`explore`] runs a whole life of
//! a generated cluster from a seed.
//!
//! With `NIX8S_SIM_KILL_AT=N`, the process kills itself (SIGKILL) at the N-th kill point. Every call of a port has two kill
//! points, before and after its effect.

pub mod alter;
pub mod check;
pub mod clock;
pub mod exec;
pub mod explore;
pub mod fault;
pub mod fleet;
pub mod journal;
pub mod kube;
pub mod make;
pub mod object;
pub mod random;
pub mod rehearse;
pub mod shared;
pub mod store;
pub mod supplies;
pub mod watch;
pub mod world;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use check::Violation;
use clock::SimClock;
use fault::Faults;
use journal::Journal;
use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Approval;
use nix8s_engine::port::Ports;
use nix8s_engine::port::Rng;
use nix8s_engine::port::Store;
use random::Random;
use shared::Death;
use shared::Shared;
use world::Ms;
use world::World;

/// Options of a simulation.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The seed of all random values. An existing world keeps its own seed.
    pub seed: u64,
    /// The level of faults.
    pub faults: fault::Level,
    /// The acceleration of real time: see [`clock::PACE`]. `None`: time jumps.
    pub pace: Option<f64>,
    /// The earliest time that the clock may show, for example the time of the last event.
    pub not_before: Option<jiff::Timestamp>,
}

/// The variable with the number of the kill point at which the process kills itself.
pub const KILL_VARIABLE: &str = "NIX8S_SIM_KILL_AT";

/// The start time of every new world: 2026-01-05 08:00 UTC, a Monday.
pub const BEGINNING: Ms = 1_767_600_000_000;

/// A simulated world and the ports to it.
#[derive(Clone)]
pub struct Simulation {
    shared: Arc<Shared>,
}

/// Opens the world in a state directory, or creates a world in which every machine runs an installer and has blank disks. Machines
/// that were added to the configuration since the last command are created. Must be called inside the tokio runtime.
///
/// # Errors
/// If the directory cannot be read or written, or its world is damaged.
pub fn open_simulation(dir: &Path, fleet: &Arc<Cluster>, options: Options) -> io::Result<Simulation> {
    let mut world = match Journal::read(dir, fleet)? {
        Some(world) => world,
        None => make::create_world(fleet, options.seed, BEGINNING),
    };
    if let Some(at) = options.not_before {
        world.advance(at.as_millisecond());
    }
    make::add_missing_hosts(&mut world);
    world.begin_faults(options.faults, fault::HORIZON);
    // Each command gets other faults; otherwise a failed call would fail forever.
    let faults = Faults::new(options.faults, random::mix_bits(world.seed ^ world.next_id()));
    let journal = Journal::create(dir, &world)?;
    world.take_changed();
    let death =
        std::env::var(KILL_VARIABLE).ok().and_then(|n| n.parse().ok()).map_or(Death::Never, Death::Kill);
    world.step_fault = std::env::var(fault::step::VARIABLE)
        .ok()
        .map(|text| text.parse())
        .transpose()
        .map_err(io::Error::other)?;
    let clock = SimClock::new(world.now, options.pace);
    Ok(Simulation { shared: Arc::new(Shared::new(clock, world, faults, Some(journal), death)) })
}

impl Simulation {
    /// A world in memory. Must be called inside the tokio runtime.
    pub fn new(mut world: World, options: Options) -> Self {
        let clock = SimClock::new(world.now, options.pace);
        world.begin_faults(options.faults, fault::HORIZON);
        let faults = Faults::new(options.faults, options.seed);
        Self { shared: Arc::new(Shared::new(clock, world, faults, None, Death::Never)) }
    }

    /// The ports to this world, with a store that is also subject to faults.
    pub fn ports(&self, store: Arc<dyn Store>) -> Ports {
        self.shared.set_store(Arc::clone(&store));
        let shared = || Arc::clone(&self.shared);
        Ports {
            exec: Arc::new(exec::SimExec { shared: shared() }),
            kube: Arc::new(kube::SimKube { shared: shared() }),
            clock: Arc::clone(&self.shared.clock) as Arc<dyn nix8s_engine::port::Clock>,
            store: Arc::new(store::SimStore { inner: store, shared: shared() }),
            // Each run gets different nonces and ids, like a real run.
            rng: Arc::new(SimRng(Mutex::new(self.shared.with_world(|w| w.random("rng"))))),
        }
    }

    /// Accesses the world, to read it or for [`alter`].
    pub fn with_world<R>(&self, f: impl FnOnce(&mut World) -> R) -> R {
        self.shared.with_world(f)
    }

    /// Tells the check what the user has approved for the next run; without this, rules about approval are
    /// not checked.
    pub fn start_run(&self, approval: &Approval) {
        self.shared.with_world(|w| w.check.start_run(approval, w.now));
    }

    /// The violations of rules so far.
    pub fn violations(&self) -> Vec<Violation> {
        self.shared.with_world(|w| w.check.violations.clone())
    }

    /// Ends the work of a command: stores the current state of the world without its history.
    ///
    /// # Errors
    /// If the world could not be written. The stored world is still complete.
    pub fn close(&self) -> io::Result<()> {
        self.shared.compact()
    }

    /// The shared state of the ports, to kill and revive the process.
    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }
}

struct SimRng(Mutex<Random>);

impl Rng for SimRng {
    fn next_u64(&self) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).next_bits()
    }
}
