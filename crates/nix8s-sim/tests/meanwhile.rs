//! Runs whose plan stops being true while they carry it out.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::observed::Cordon;
use nix8s_engine::converge::Answer;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PlanApprover;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Report;
use nix8s_engine::converge::Settings;
use nix8s_engine::converge::converge;
use nix8s_engine::converge::keep_converged;
use nix8s_engine::ending::Ending;
use nix8s_engine::observe::survey::survey_control_planes;
use nix8s_engine::port::Store;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;
use nix8s_engine::wake::WakeSender;
use nix8s_engine::world::World;
use nix8s_sim::Options;
use nix8s_sim::Simulation;
use nix8s_sim::alter;
use nix8s_sim::fault::Level;
use nix8s_sim::fleet;
use tokio::sync::Notify;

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

    /// A colleague's computer without state, whose checkout has this kernel.
    fn clone_with_kernel(&self, kernel: &str) -> Self {
        let mut other = Self { store: Arc::default(), ..self.clone() };
        other.set_kernel(kernel);
        other
    }

    fn read_lease(&self) -> Lease {
        self.sim.with_world(|w| w.common.lease.clone()).unwrap()
    }

    fn count_started_steps(&self) -> usize {
        self.store
            .read_events()
            .unwrap()
            .iter()
            .filter(|event| matches!(event.what, What::Started { .. }))
            .count()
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

fn list_reasons(ending: &Ending) -> Vec<ReasonKind> {
    let Ending::WaitsOutside { waits } = ending else { return Vec::new() };
    waits.iter().filter_map(|wait| Some(wait.reason.as_ref()?.kind())).collect()
}

#[tokio::test(start_paused = true)]
async fn the_lease_is_held_from_the_first_step_of_a_rollout_to_the_last() {
    let mut computer = Computer::install(Distribution::K3s).await;
    computer.set_kernel("two");
    computer.cluster.upgrade.pause = Duration::from_secs(600);
    let hear = |progress: &Progress| {
        if let Progress::CycleBegan { cycle: 2.., plan } = progress {
            assert!(computer.read_lease().is_held, "{plan:?}");
        }
    };
    assert_eq!(computer.apply(hear).await.ending, Ending::Converged);
    assert!(!computer.read_lease().is_held);
}

/// Suspends a rollout at the start of a step, lets `meanwhile` happen, and expects the woken run to leave everything as it is.
async fn assert_woken_run_stops(kind: EffectKind, meanwhile: impl AsyncFnOnce(&Computer)) {
    let mut laptop = Computer::install(Distribution::K3s).await;
    laptop.set_kernel("two");
    let asleep = Notify::new();
    let mut run = Box::pin(laptop.apply(|progress| {
        if matches!(progress, Progress::StepStarted { step, .. } if step.effect.kind() == kind) {
            asleep.notify_one();
        }
    }));
    tokio::select! {
        biased;
        () = asleep.notified() => {}
        report = &mut run => panic!("{report:?}"),
    }
    meanwhile(&laptop).await;
    laptop.connect();
    let describe = || {
        laptop.sim.with_world(|w| {
            let systems: Vec<_> = w.hosts.values().map(|host| host.installed.clone()).collect();
            (
                systems,
                w.nodes.values().map(|node| node.cordon()).collect::<Vec<_>>(),
                w.pods.values().filter(|pod| pod.going).count(),
            )
        })
    };
    let before = (describe(), laptop.count_started_steps());
    let report = run.await;
    assert_eq!(
        (list_reasons(&report.ending), report.failed),
        (vec![ReasonKind::WasOvertaken], 0),
        "{kind}: {report:?}"
    );
    assert_eq!((describe(), laptop.count_started_steps()), before, "{kind}");
}

async fn take_over(laptop: &Computer) {
    // The task that renews the Lease is not suspended with its run.
    let free = Lease { holder: "other".to_owned(), is_held: false, ..laptop.read_lease() };
    laptop.sim.with_world(|w| w.common.lease = Some(free));
    assert_eq!(laptop.clone_with_kernel("three").apply(|_| {}).await.ending, Ending::Converged);
}

#[tokio::test(start_paused = true)]
async fn a_suspended_run_changes_nothing_after_another_computer_has_taken_over() {
    for kind in [EffectKind::Drain, EffectKind::Switch, EffectKind::CheckGates] {
        assert_woken_run_stops(kind, take_over).await;
    }
}

/// A person who answers on a signal.
struct SlowPerson<'a>(&'a Notify);

#[async_trait::async_trait]
impl PlanApprover for SlowPerson<'_> {
    async fn ask(&mut self, _: &Plan, _: &[Step], _: &[SystemChange], risk: Risk) -> Answer {
        self.0.notified().await;
        Answer::UpTo(risk)
    }

    fn waits_for_person(&self) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_does_not_undo_what_a_colleague_has_applied() {
    for (kernel, reasons) in [("two", vec![]), ("three", vec![ReasonKind::OtherConfigurationWasApplied])] {
        let mut laptop = Computer::install(Distribution::K3s).await;
        laptop.set_kernel("two");
        let (world, answer, mut stop) = (laptop.connect(), Notify::new(), Stop::never());
        let settings = Settings { command: "apply".to_owned(), covered: None, patience: PATIENCE };
        let run = async {
            converge(&world, &settings, &mut SlowPerson(&answer), &mut stop, &mut |_: &Progress| {}).await
        };
        let colleague = async {
            world.sleep(Duration::from_secs(600)).await;
            laptop.clone_with_kernel(kernel).apply(|_| {}).await;
            laptop.connect();
            answer.notify_one();
        };
        let report = tokio::join!(Box::pin(run), Box::pin(colleague)).0.unwrap();
        assert_eq!(report.ending == Ending::Converged, reasons.is_empty());
        assert_eq!(list_reasons(&report.ending), reasons);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_service_lets_a_colleague_in_and_does_not_undo_the_change() {
    let server = Computer::install(Distribution::K3s).await;
    let (world, waker, mut stop, is_rolling) =
        (server.connect(), WakeSender::new(), Stop::never(), false.into());
    let (wake, (rests, mut rested)) = (waker.subscribe(), tokio::sync::mpsc::unbounded_channel());
    let mut hear = |progress: &Progress| {
        if let Progress::Rested { ending, .. } = progress {
            rests.send(ending.clone()).unwrap();
        }
    };
    let mut service = Box::pin(keep_converged(&world, &wake, &mut stop, &mut hear, &is_rolling));
    let mut run_until_rest = async || {
        tokio::select! {
            ending = rested.recv() => ending.unwrap(),
            end = &mut service => panic!("{end:?}"),
        }
    };
    assert_eq!(run_until_rest().await, Ending::Converged);
    assert_eq!(server.clone_with_kernel("two").apply(|_| {}).await.ending, Ending::Converged);
    server.connect();
    let before = server.count_started_steps();
    for _ in 0..2 {
        assert_eq!(list_reasons(&run_until_rest().await), [ReasonKind::OtherConfigurationWasApplied]);
    }
    assert_eq!((server.count_started_steps(), server.read_lease().is_held), (before, false));
}

#[tokio::test(start_paused = true)]
async fn the_machines_stop_an_overtaken_run_if_the_api_cannot() {
    let meanwhile = async |laptop: &Computer| {
        laptop.sim.with_world(|w| w.common.api_failing = i64::MAX);
        let repair = laptop.clone_with_kernel("two").apply(|_| {}).await;
        assert!(repair.done > 0, "{repair:?}");
    };
    assert_woken_run_stops(EffectKind::Drain, meanwhile).await;
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_returns_with_a_higher_fence_locks_nobody_out() {
    let mut computer = Computer::install(Distribution::K3s).await;
    let (sim, away) = (computer.sim.clone(), "sim-w2".parse().unwrap());
    sim.with_world(|w| {
        w.host_mut(&away).unwrap().installed.as_mut().unwrap().fence.as_mut().unwrap().number = 1000;
        alter::disconnect_machine(w, &away, 3_600_000, 0);
    });
    computer.set_kernel("two");
    let hear = |progress: &Progress| {
        if matches!(progress, Progress::StepDone { step, .. } if step.effect.kind() == EffectKind::Switch) {
            sim.with_world(|w| alter::reconnect_machine(w, &away));
        }
    };
    assert_eq!(computer.apply(hear).await.ending, Ending::Converged);
}

#[tokio::test(start_paused = true)]
async fn a_machine_of_another_cluster_refuses_a_step_and_takes_no_part_in_a_procedure() {
    let mut computer = Computer::install(Distribution::K3s).await;
    computer.set_kernel("two");
    let (sim, name, mut before) = (&computer.sim, "sim-cp2".parse().unwrap(), None);
    let hear = |progress: &Progress| {
        if matches!(progress, Progress::StepStarted { step, .. } if step.id == "switch:sim-cp2") {
            sim.with_world(|w| {
                let installed = w.host_mut(&name).unwrap().installed.as_mut().unwrap();
                installed.mark.as_mut().unwrap().cluster = "prod".to_owned();
                before = Some(installed.clone());
            });
        }
    };
    let report = computer.apply(hear).await;
    assert!(report.ending != Ending::Converged && report.rolled_back.is_empty(), "{report:?}");
    assert_eq!(sim.with_world(|w| w.hosts[&name].installed.clone()), before);
    let survey = survey_control_planes(&computer.connect()).await;
    assert!(survey.find_control_plane(&name).is_none() && survey.unavailable[&name].contains("prod/sim-cp2"));
    sim.with_world(|w| w.host_mut(&name).unwrap().installed.as_mut().unwrap().mark = None);
    assert!(survey_control_planes(&computer.connect()).await.unavailable.contains_key(&name));
}

#[tokio::test(start_paused = true)]
async fn times_from_a_clock_that_was_ahead_do_not_block_a_rollout() {
    let mut computer = Computer::install(Distribution::K3s).await;
    let machine = || "sim-w1".parse().unwrap();
    let failure = Failure {
        class: FailureClass::Transient,
        message: "no answer".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    for what in [
        What::Done { effect: Effect::Uncordon { machine: machine() }, took_ms: 0, note: None },
        What::Failed { effect: Effect::Cordon { machine: machine() }, failure },
    ] {
        let last = computer.store.read_events().unwrap().pop().unwrap();
        computer
            .store
            .append(&[Event {
                seq: last.seq + 1,
                at: last.at + Duration::from_hours(400 * 24),
                what,
                ..last
            }])
            .unwrap();
    }
    computer.set_kernel("two");
    assert_eq!(computer.apply(|_| {}).await.ending, Ending::Converged);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_is_overtaken_during_its_last_observation_does_not_succeed() {
    let mut computer = Computer::install(Distribution::K3s).await;
    let machine = computer.cluster.machines.values_mut().next().unwrap();
    Arc::make_mut(&mut Arc::make_mut(machine).node).labels.insert("rack".to_owned(), "1".to_owned());
    let done = Notify::new();
    let run = computer.apply(|progress| {
        if matches!(progress, Progress::StepDone { .. }) {
            done.notify_one();
        }
    });
    let colleague = async {
        done.notified().await;
        let taken = Lease { holder: "other".to_owned(), ..computer.read_lease() };
        computer.sim.with_world(|w| w.common.lease = Some(taken));
    };
    assert_eq!(list_reasons(&tokio::join!(run, colleague).0.ending), [ReasonKind::WasOvertaken]);
}
