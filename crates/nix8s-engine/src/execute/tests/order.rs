//! Order, lanes, approval, stopping, and when events are recorded.

use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::planner::procedure_plan::accept_procedure;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;

use crate::execute::ExecutionResult;
use crate::execute::Limits;
use crate::execute::execute;
use crate::port::Store;
use crate::state::journal::Journal;
use crate::state::memory::WriteOutcome;
use crate::stop;
use crate::stop::Stop;
use crate::testing::*;
use crate::world::World;

pub(super) const ANYTHING: Limits =
    Limits { covered: Risk::Erases, deadline: Timestamp::MAX, window: Duration::from_secs(3600) };

pub(super) async fn carry_out(
    world: &World,
    plan: &Plan,
    limits: Limits,
    stop: &mut Stop,
) -> (ExecutionResult, Vec<String>) {
    let ports = &world.ports;
    let mut journal = Journal::open(ports.store.clone(), ports.clock.clone(), world.run.clone()).unwrap();
    let mut heard = RecordingObserver::default();
    let carried = execute(
        world,
        &mut journal,
        accept_procedure(&world.cluster, &Survey::default(), plan).unwrap(),
        limits,
        stop,
        &mut heard,
    )
    .await
    .unwrap();
    (carried, heard.0)
}

fn build(machine: &str) -> Effect {
    Effect::Build {
        remote: false,
        machine: name(machine),
        system: system("a"),
        version: "v1.34.1".parse().unwrap(),
    }
}

fn copy(machine: &str) -> Effect {
    Effect::Copy { machine: name(machine), system: system("a"), peer: None }
}

fn built(fakes: &Fakes) {
    fakes.exec.on("nix build", [succeed_with("/nix/store/a\n")]);
}

fn kinds(fakes: &Fakes) -> Vec<String> {
    let name = |effect: &Effect, word: &str| format!("{word} {}", effect.id());
    let events = fakes.store.read_events().unwrap();
    let kinds = events.iter().map(|event| match &event.what {
        What::Started { effect } => name(effect, "started"),
        What::Done { effect, .. } => name(effect, "done"),
        What::Failed { effect, .. } => name(effect, "failed"),
        other => format!("{other:?}"),
    });
    kinds.collect()
}

#[tokio::test(start_paused = true)]
async fn a_step_starts_when_its_predecessors_are_done_and_recorded() {
    let fakes = Fakes::new();
    built(&fakes);
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    let plan = plan(&[(copy("w1"), &[1]), (build("w1"), &[])]);
    let (carried, _) = carry_out(&world, &plan, ANYTHING, &mut Stop::never()).await;
    assert_eq!(carried.done, 2);
    assert_eq!(kinds(&fakes), ["started build:w1", "done build:w1", "started copy:w1", "done copy:w1"]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_skips_only_the_steps_that_depend_on_it() {
    let fakes = Fakes::new();
    fakes.exec.on(".#nix8sBuilds.c.\"v1.34.1\".w1", [fail_with(1, "boom")]);
    built(&fakes);
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2"]));
    let cordon = Effect::Cordon { machine: name("w1") };
    let plan = plan(&[
        (build("w1"), &[]),
        (copy("w1"), &[0]),
        (cordon, &[1]),
        (build("w2"), &[]),
        (copy("w2"), &[3]),
    ]);
    let (carried, heard) = carry_out(&world, &plan, ANYTHING, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.failed, carried.skipped), (2, 1, 2));
    assert!(heard.contains(&"skipped cordon:w1: build:w1 failed".to_owned()), "{heard:?}");
    assert!(heard.contains(&"done copy:w2".to_owned()), "{heard:?}");
    assert!(fakes.exec.list_commands_with("--to ssh-ng://root@w1.test").is_empty());
}

fn copy_from(peer: &str, machine: &str) -> Effect {
    Effect::Copy { machine: name(machine), system: system("a"), peer: Some(name(peer)) }
}

#[tokio::test(start_paused = true)]
async fn a_copy_waits_for_its_peer_but_not_for_later_builds() {
    let fakes = Fakes::new();
    fakes.exec.on(".#nix8sBuilds.c.\"v1.34.1\".w3", [Reply::Takes(Duration::from_secs(600))]);
    built(&fakes);
    fakes.exec.on("nix copy", [Reply::Takes(Duration::from_secs(10))]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2", "w3"]));
    let plan = plan(&[
        (build("w1"), &[]),
        (copy("w1"), &[0]),
        (build("w2"), &[]),
        (copy_from("w1", "w2"), &[2]),
        (build("w3"), &[]),
    ]);
    carry_out(&world, &plan, ANYTHING, &mut Stop::never()).await;
    assert!(kinds(&fakes).ends_with(
        &["done copy:w1", "started copy:w2", "done copy:w2", "failed build:w3"].map(str::to_owned)
    ));
}

#[tokio::test(start_paused = true)]
async fn this_computer_copies_the_system_if_the_peer_has_none() {
    let fakes = Fakes::new();
    fakes.exec.on("nix build", [fail_with(1, "boom")]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2"]));
    let plan = plan(&[(build("w1"), &[]), (copy("w1"), &[0]), (copy_from("w1", "w2"), &[])]);
    let (carried, _) = carry_out(&world, &plan, ANYTHING, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.failed, carried.skipped), (1, 1, 1));
    assert_eq!(fakes.exec.list_commands_with("--to ssh-ng://root@w2.test").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lane_takes_no_more_steps_at_once_than_configured() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Takes(Duration::from_secs(60))]);
    let workers = ["w1", "w2", "w3", "w4", "w5"];
    let mut cluster = cluster(Distribution::K3s, &workers);
    cluster.reconciler.concurrency.copy = 2;
    let world = fakes.world(cluster);
    let effects: Vec<(Effect, &[usize])> = workers.iter().map(|w| (copy(w), &[][..])).collect();
    let (carried, _) = carry_out(&world, &plan(&effects), ANYTHING, &mut Stop::never()).await;
    assert_eq!(carried.done, 5);
    // Two minutes for the first four, and one more for the fifth.
    assert_eq!(world.ports.clock.now().as_second(), 180);
}

#[tokio::test(start_paused = true)]
async fn no_step_above_the_approved_risk_starts() {
    let fakes = Fakes::new();
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2"]));
    fakes.api.set_node("w1", node("u1"));
    let mut plan = plan(&[
        (Effect::Cordon { machine: name("w1") }, &[]),
        (Effect::Uncordon { machine: name("w1") }, &[0]),
        (copy("w2"), &[]),
    ]);
    plan.steps[0].risk = Risk::Interrupts;
    let limits = Limits { covered: Risk::None, ..ANYTHING };
    let (carried, heard) = carry_out(&world, &plan, limits, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.skipped), (1, 2));
    assert!(heard.contains(&"skipped cordon:w1: the step is not approved".to_owned()), "{heard:?}");
    assert_eq!(kinds(&fakes), ["started copy:w2", "done copy:w2"]);
}

#[tokio::test(start_paused = true)]
async fn the_first_request_to_stop_lets_running_steps_finish() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Takes(Duration::from_secs(15))]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    fakes.api.set_node("w1", node("u1"));
    let plan = plan(&[(copy("w1"), &[]), (Effect::Cordon { machine: name("w1") }, &[0])]);
    let (stopper, mut stop) = stop::channel();
    let ask = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        stopper.request_stop();
    };
    let ((carried, _), ()) = tokio::join!(carry_out(&world, &plan, ANYTHING, &mut stop), ask);
    assert_eq!((carried.done, carried.skipped), (1, 1));
    assert_eq!(world.ports.clock.now().as_second(), 15);
}

#[tokio::test(start_paused = true)]
async fn a_step_that_hangs_is_reported_every_minute_and_abandoned_soon_after_a_stop() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Hangs]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    let (stopper, mut stop) = stop::channel();
    let ask = async {
        tokio::time::sleep(Duration::from_secs(130)).await;
        stopper.request_stop();
    };
    let plan = plan(&[(copy("w1"), &[])]);
    let ((_, heard), ()) = tokio::join!(carry_out(&world, &plan, ANYTHING, &mut stop), ask);
    assert_eq!(heard.iter().filter(|line| *line == "running copy:w1").count(), 2, "{heard:?}");
    assert_eq!(world.ports.clock.now().as_second(), 150);
    assert_eq!(kinds(&fakes), ["started copy:w1"]);
}

#[tokio::test(start_paused = true)]
async fn the_second_request_to_stop_drops_running_steps() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Hangs]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    let plan = plan(&[(copy("w1"), &[])]);
    let (stopper, mut stop) = stop::channel();
    let ask = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        stopper.request_stop();
        tokio::time::sleep(Duration::from_secs(1)).await;
        stopper.request_stop();
    };
    let ((carried, _), ()) = tokio::join!(carry_out(&world, &plan, ANYTHING, &mut stop), ask);
    assert_eq!((carried.done, carried.failed), (0, 0));
    assert_eq!(world.ports.clock.now().as_second(), 2);
    assert_eq!(kinds(&fakes), ["started copy:w1"], "the next observation determines the result");
}

#[tokio::test(start_paused = true)]
async fn nothing_begins_after_the_deadline() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Takes(Duration::from_secs(60))]);
    let world = fakes.world(cluster(Distribution::K3s, &["w1", "w2"]));
    let plan = plan(&[(copy("w1"), &[]), (copy("w2"), &[0])]);
    let limits = Limits { deadline: Timestamp::from_second(30).unwrap(), ..ANYTHING };
    let (carried, heard) = carry_out(&world, &plan, limits, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.skipped), (1, 1));
    assert!(heard.contains(&"skipped copy:w2: this run has reached its time limit".to_owned()), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn after_the_window_only_work_that_has_begun_on_a_machine_continues() {
    let fakes = Fakes::new();
    fakes.exec.on("probe", [succeed_with(serde_json::to_string(&probe("w1")).unwrap())]);
    built(&fakes);
    fakes.exec.on("nix copy", [Reply::Takes(Duration::from_secs(60))]);
    let mut cluster = cluster(Distribution::K3s, &["w1", "w2"]);
    cluster.reconciler.concurrency.copy = 1;
    let world = fakes.world(cluster);
    fakes.api.set_node("w1", node("u1"));
    let plan = plan(&[(copy("w1"), &[]), (Effect::Cordon { machine: name("w1") }, &[0]), (copy("w2"), &[])]);
    let limits = Limits { window: Duration::from_secs(30), ..ANYTHING };
    let (carried, heard) = carry_out(&world, &plan, limits, &mut Stop::never()).await;
    assert_eq!((carried.done, carried.skipped), (2, 0), "{heard:?}");
    assert_eq!(kinds(&fakes), ["started copy:w1", "done copy:w1", "started cordon:w1", "done cordon:w1"]);
}

#[tokio::test(start_paused = true)]
async fn a_step_whose_start_cannot_be_recorded_does_not_run() {
    let fakes = Fakes::new();
    let world = fakes.world(cluster(Distribution::K3s, &["w1"]));
    let plan = plan(&[(copy("w1"), &[])]);
    let ports = &world.ports;
    let mut journal = Journal::open(ports.store.clone(), ports.clock.clone(), world.run.clone()).unwrap();
    fakes.store.set_faults(Some(Box::new(|_| WriteOutcome::Fails)));
    let result = execute(
        &world,
        &mut journal,
        accept_procedure(&world.cluster, &Survey::default(), &plan).unwrap(),
        ANYTHING,
        &mut Stop::never(),
        &mut RecordingObserver::default(),
    )
    .await;
    assert!(result.is_err());
    assert!(fakes.exec.ran.lock().unwrap().is_empty());
}
