//! Connects a cluster to its real or simulated machines. Every function here must be called inside a runtime.

use std::sync::Arc;

use nix8s_core::tool::Output;
use nix8s_engine::port::Store;
use nix8s_engine::real;
use nix8s_engine::real::leftover;
use nix8s_engine::state::marker;
use nix8s_engine::state::snapshot;
use nix8s_engine::world::World;
use nix8s_sim::Options;
use nix8s_sim::Simulation;
use nix8s_sim::journal::Journal;
use nix8s_sim::make;

use super::OpenCluster;
use super::discarding_store::DiscardingStore;
use super::former_cluster;
use crate::computer::askpass;
use crate::context::environment;
use crate::context::known_hosts;
use crate::context::owner;
use crate::context::sources;
use crate::context::systems;
use crate::error::CliError;
use crate::global::Faults;
use crate::report::names;

/// A cluster with its ports, and the simulation behind them if there is one.
pub(super) struct Connected {
    pub world: World,
    pub simulation: Option<Simulation>,
}

impl OpenCluster<'_> {
    /// Connects so that events and the simulation are stored.
    pub(super) fn open_for_changes(&self) -> Result<Connected, CliError> {
        let Self { cx, cluster, state, store, .. } = self;
        self.check_identity()?;
        if cx.global.simulate {
            let simulation =
                nix8s_sim::open_simulation(state.root(), cluster, self.choose_simulation_options())
                    .map_err(|error| environment::explain_simulation_error(state, error))?;
            return self.connect_simulation(simulation, Arc::clone(store));
        }
        askpass::ask_sudo_password(cx.global)?;
        let waits = || {
            cx.out.print_message(
                "Terraform is still running from an earlier nix8s command. Waiting until Terraform has saved \
                 its state.",
            );
        };
        let left =
            leftover::end_leftover_programs(&**state, waits).map_err(|error| self.explain_io_error(error))?;
        if left > 0 {
            let what = names::pluralise(left, "program");
            cx.out.print_message(&format!("Stopped {what}, left running by an earlier nix8s command."));
        }
        self.connect_real_machines(Arc::clone(store))
    }

    /// Connects so that nothing is stored. A simulation that does not exist yet is shown in its initial state.
    pub(super) fn open_for_reading(&self) -> Result<Connected, CliError> {
        let Self { cx, cluster, state, .. } = self;
        self.check_identity()?;
        let store = Arc::new(DiscardingStore(Arc::clone(state) as Arc<dyn Store>));
        if !cx.global.simulate {
            askpass::ask_sudo_password(cx.global)?;
            return self.connect_real_machines(store);
        }
        let options = self.choose_simulation_options();
        let kept = Journal::read(state.root(), cluster)
            .map_err(|error| environment::explain_simulation_error(state, error))?;
        let mut world =
            kept.unwrap_or_else(|| make::create_world(cluster, options.seed, nix8s_sim::BEGINNING));
        make::add_missing_hosts(&mut world);
        self.connect_simulation(Simulation::new(world, options), store)
    }

    /// Refuses a state directory of another project, and machines of another cluster.
    fn check_identity(&self) -> Result<(), CliError> {
        owner::check_ownership(self.cx, &self.cluster, &self.state)?;
        former_cluster::refuse_claimed_machines(self.cx, &self.cluster, &self.state)
    }

    fn connect_real_machines(&self, store: Arc<dyn Store>) -> Result<Connected, CliError> {
        let Self { cx, cluster, state, .. } = self;
        let directory = sources::find_project_directory(cx)?;
        let env = environment::build_child_env(cx, state.root().parent())?;
        match state.is_locked() {
            true => known_hosts::update_addresses(state.root(), cluster)?,
            false => known_hosts::update_addresses_unless_in_use(state.root(), cluster)?,
        }
        let credentials = environment::gather_credentials(cx, cluster);
        let servers = nix8s_engine::kubeconfig::list_api_urls(cluster);
        let ports = real::create_ports(directory, state.root().to_owned(), store, env, credentials, servers);
        let mut world = World::new(Arc::clone(cluster), ports, String::new(), self.approval.clone())
            .map_err(|error| self.explain_io_error(error))?;
        (world.flake, world.flake_failure) = match systems::find_prepared_flake(cx, cluster) {
            Some(flake) => (flake.reference.clone(), flake.failure.clone()),
            None => {
                let stderr = "there is no flake".to_owned();
                (String::new(), Some(Output { status: 1, stdout: String::new(), stderr }))
            }
        };
        if let Some(supplies) = self.supplies {
            world.supplies = supplies.clone();
        }
        Ok(Connected { world, simulation: None })
    }

    fn connect_simulation(
        &self,
        simulation: Simulation,
        store: Arc<dyn Store>,
    ) -> Result<Connected, CliError> {
        let explain = |error| self.explain_io_error(error);
        simulation.start_run(&self.approval);
        let history = snapshot::read_history(&*store).map(|read| read.history).unwrap_or_default();
        let history = marker::add_pending_requests(&*store, &self.cluster, &history).map_err(explain)?;
        simulation.with_world(|world| world.learn_requests(&history));
        let ports = simulation.ports(store);
        let mut world = World::new(Arc::clone(&self.cluster), ports, ".".to_owned(), self.approval.clone())
            .map_err(explain)?;
        if let Some(supplies) = self.supplies {
            world.supplies = supplies.clone();
            // A simulation has secrets of its own.
            world.supplies.secrets = simulation.open_supplies(None).secrets;
        }
        Ok(Connected { world, simulation: Some(simulation) })
    }

    fn choose_simulation_options(&self) -> Options {
        let global = self.cx.global;
        let faults = environment::to_fault_level(global.faults.unwrap_or(Faults::None));
        Options {
            seed: global.seed.unwrap_or(environment::SEED),
            faults,
            pace: global.pace,
            not_before: None,
        }
    }
}
