//! The one way in which a command reaches a cluster: with its lock, its shared record and its Lease, and closed in the end.

mod discarding_store;
mod former_cluster;
mod lease;
mod machines;
mod shared_record;

use std::io;
use std::sync::Arc;

use nix8s_core::health::Health;
use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Approval;
use nix8s_core::state::history::History;
use nix8s_engine::health::THOROUGH_PATIENCE;
use nix8s_engine::health::record_health;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::supplies::Supplies;
use nix8s_engine::world::World;
use nix8s_sim::Simulation;

use crate::context::Cx;
use crate::context::environment::build_runtime;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// A cluster with its state directory. Its machines can only be reached inside [`Self::read`] and [`Self::change`].
#[derive(Clone)]
pub struct OpenCluster<'a> {
    cx: &'a Cx<'a>,
    cluster: Arc<Cluster>,
    /// The state directory, which is either locked or read-only.
    pub state: Arc<StateDir>,
    /// Where the events of a change are recorded.
    store: Arc<dyn Store>,
    approval: Approval,
    supplies: Option<&'a Supplies>,
}

impl<'a> OpenCluster<'a> {
    /// Uses a state directory that is open already. Nothing is approved yet.
    pub fn new(cx: &'a Cx<'a>, cluster: &Arc<Cluster>, state: &Arc<StateDir>) -> Self {
        let (cluster, store) = (Arc::clone(cluster), Arc::clone(state) as Arc<dyn Store>);
        Self { cx, cluster, state: Arc::clone(state), store, approval: Approval::default(), supplies: None }
    }

    /// Opens a cluster without its lock.
    pub fn open(cx: &'a Cx<'a>, cluster: &Arc<Cluster>) -> Result<Self, CliError> {
        Ok(Self::new(cx, cluster, &state_dir::open_to_read(cx, &cluster.name)?))
    }

    /// Opens a cluster, and takes its lock in the name of `command`.
    pub fn lock(cx: &'a Cx<'a>, cluster: &Arc<Cluster>, command: &str) -> Result<Self, CliError> {
        Ok(Self::new(cx, cluster, &state_dir::open_locked(cx, &cluster.name, command)?))
    }

    /// Like [`Self::lock`], but returns `None` if another process has the lock.
    pub fn try_lock(cx: &'a Cx<'a>, cluster: &Arc<Cluster>, command: &str) -> Result<Option<Self>, CliError> {
        let state = state_dir::try_open_locked(cx, &cluster.name, command)?;
        Ok(state.map(|state| Self::new(cx, cluster, &state)))
    }

    /// Sets what the user has approved.
    pub fn with_approval(self, approval: Approval) -> Self {
        Self { approval, ..self }
    }

    /// Gives a procedure its backup and its secrets.
    pub fn with_supplies(self, supplies: &'a Supplies) -> Self {
        Self { supplies: Some(supplies), ..self }
    }

    /// Records the events of a change in `store`, which must write to the same state directory.
    pub fn with_store(self, store: Arc<dyn Store>) -> Self {
        Self { store, ..self }
    }

    /// Lets `work` ask the machines. Whatever `work` writes to the state or does to a simulation is discarded.
    pub fn read<T>(&self, work: impl AsyncFnOnce(&mut World) -> Result<T, CliError>) -> Result<T, CliError> {
        build_runtime(self.cx.global)?.block_on(async { work(&mut self.open_for_reading()?.world).await })
    }

    /// Lets `work` change the machines. Without the lock, no events are recorded, so that is only right for a change that may happen
    /// next to a run, such as a drain.
    pub fn change<T>(
        &self,
        work: impl AsyncFnOnce(&mut World) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        build_runtime(self.cx.global)?.block_on(self.change_in_runtime(work))
    }

    /// Like [`Self::change`], for a service that has a runtime already.
    pub async fn change_in_runtime<T>(
        &self,
        work: impl AsyncFnOnce(&mut World) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let mut opened =
            if self.state.is_locked() { self.open_for_changes() } else { self.open_for_reading() }?;
        let result = work(&mut opened.world).await;
        let Some(simulation) = opened.simulation else { return result };
        let saved = simulation.close();
        check_safety_rules(&simulation)?;
        let value = result?;
        saved.map(|()| value).map_err(|error| self.explain_io_error(error))
    }

    /// Changes simulated machines directly, as an accident or a person would. The command must have `--simulate`.
    pub fn alter_simulation<T>(
        &self,
        alter: impl FnOnce(&mut nix8s_sim::world::World) -> T,
    ) -> Result<T, CliError> {
        assert!(self.cx.global.simulate, "real machines only change through plans");
        build_runtime(self.cx.global)?.block_on(async {
            let simulation = self.open_for_changes()?.simulation.expect("--simulate opens a simulation");
            let value = simulation.with_world(alter);
            simulation.close().map(|()| value).map_err(|error| self.explain_io_error(error))
        })
    }

    /// The error for a state directory that cannot be read or written.
    pub fn explain_io_error(&self, error: io::Error) -> CliError {
        state_dir::explain_io_error(&self.state, error)
    }
}

/// Asks a cluster's machines again and again, for a live view.
pub struct ClusterReader<'a> {
    open: OpenCluster<'a>,
    /// Real machines are connected once, because that decrypts the deploy key. A simulation is a copy, and is read again each time.
    world: Option<World>,
    runtime: tokio::runtime::Runtime,
}

impl<'a> ClusterReader<'a> {
    /// Prepares to ask the machines of a cluster.
    pub fn new(open: OpenCluster<'a>) -> Result<Self, CliError> {
        Ok(Self { runtime: build_runtime(open.cx.global)?, open, world: None })
    }

    /// Like [`OpenCluster::read`], with the current history.
    pub fn read<T>(&mut self, work: impl AsyncFnOnce(&World, &History) -> T) -> Result<T, CliError> {
        let Self { open, world, runtime } = self;
        let history = state_dir::read_history(&open.state)?;
        runtime.block_on(async {
            let connected = match world.take().filter(|_| !open.cx.global.simulate) {
                Some(connected) => connected,
                None => open.open_for_reading()?.world,
            };
            Ok(work(world.insert(connected), &history).await)
        })
    }
}

/// Checks and records the health after a change. A failure only causes a warning, because the change itself is recorded.
pub async fn record_final_health(cx: &Cx<'_>, world: &World) -> Option<Health> {
    let recorded = record_health(world, THOROUGH_PATIENCE).await;
    recorded
        .map_err(|error| {
            cx.out.print_warning(&format!("the health of the cluster could not be recorded: {error}"));
        })
        .ok()
}

/// Opens the event log of a world.
pub fn open_journal(world: &World) -> io::Result<Journal> {
    Journal::open(Arc::clone(&world.ports.store), Arc::clone(&world.ports.clock), world.run.clone())
}

fn check_safety_rules(simulation: &Simulation) -> Result<(), CliError> {
    let Some(first) = simulation.violations().into_iter().next() else { return Ok(()) };
    let message = format!("a safety rule was broken in the simulation, which is a bug in nix8s: {first}");
    Err(CliError::new(ErrorKind::Rule, message))
}
