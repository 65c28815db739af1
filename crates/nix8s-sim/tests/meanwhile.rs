//! Runs whose plan stops being true while they carry it out.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::Cordon;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Report;
use nix8s_engine::converge::Settings;
use nix8s_engine::converge::converge;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;
use nix8s_engine::world::World;
use nix8s_sim::Options;
use nix8s_sim::Simulation;
use nix8s_sim::alter;
use nix8s_sim::fault::Level;
use nix8s_sim::fleet;

/// A checkout of the project with its own state directory.
#[derive(Clone)]
struct Computer {
    sim: Simulation,
    cluster: Cluster,
    store: Arc<Memory>,
}

impl Computer {
    /// Installs three control planes and two workers.
    async fn install(distribution: Distribution) -> Self {
        let cluster = fleet::build_cluster(&fleet::Shape {
            control_planes: 3,
            workers: 2,
            others: 0,
            distribution,
            minor: 34,
        });
        let world = nix8s_sim::make::create_world(&Arc::new(cluster.clone()), 7, nix8s_sim::BEGINNING);
        let sim =
            Simulation::new(world, Options { seed: 7, faults: Level::None, pace: None, not_before: None });
        let computer = Self { sim, cluster, store: Arc::default() };
        assert_eq!(computer.apply(|_| {}).await.ending, Ending::Converged);
        computer
    }

    fn set_kernel(&mut self, kernel: &str) {
        for machine in self.cluster.machines.values_mut() {
            kernel.clone_into(&mut Arc::make_mut(&mut Arc::make_mut(machine).parts).kernel);
        }
    }

    fn connect(&self) -> World {
        let cluster = Arc::new(self.cluster.clone());
        self.sim.with_world(|w| w.set_fleet(Arc::clone(&cluster)));
        self.sim.start_run(&Approval::default());
        World::new(
            cluster,
            self.sim.ports(Arc::clone(&self.store) as _),
            "simulated".to_owned(),
            Approval::default(),
        )
        .unwrap()
    }

    async fn apply(&self, mut hear: impl FnMut(&Progress) + Send) -> Report {
        let settings =
            Settings { command: "apply".to_owned(), covered: Some(Risk::Erases), patience: PATIENCE };
        converge(&self.connect(), &settings, &mut PreApproved(Risk::Erases), &mut Stop::never(), &mut hear)
            .await
            .unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn the_quorum_holds_and_pods_return_if_another_control_plane_dies_during_a_drain() {
    for (distribution, removes) in
        [(Distribution::K3s, false), (Distribution::Kubeadm, false), (Distribution::K3s, true)]
    {
        let mut computer = Computer::install(distribution).await;
        match removes {
            true => computer.cluster.machines.retain(|name, _| name.as_str() != "sim-cp3"),
            false => computer.set_kernel("two"),
        }
        let (sim, mut dead) = (&computer.sim, None);
        let hear = |progress: &Progress| {
            assert!(sim.with_world(|w| w.has_quorum()), "{progress:?}");
            let voters = sim.with_world(|w| w.voters().1);
            if let Progress::StepStarted { step, .. } = progress
                && let Effect::Drain { machine, .. } = &step.effect
                && voters.contains(machine)
                && dead.is_none()
            {
                let other = dead.insert(voters.into_iter().rfind(|other| other != machine).unwrap());
                sim.with_world(|w| alter::power_off(w, other));
            }
        };
        let report = computer.apply(hear).await;
        assert!(matches!(report.ending, Ending::WaitsOutside { .. }) && report.failed == 0, "{report:?}");
        assert!(sim.with_world(|w| w.nodes.values().all(|node| node.cordon() == Cordon::None)), "{report:?}");
        sim.with_world(|w| alter::power_on(w, &dead.unwrap()));
        assert_eq!(computer.apply(|_| {}).await.ending, Ending::Converged);
        assert_eq!(sim.violations(), []);
    }
}
