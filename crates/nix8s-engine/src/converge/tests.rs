//! How runs proceed and end.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;

use super::patience::Patience;
use super::patience::compute_next_observation;
use super::patience::decide_patience;
use super::*;
use crate::port::ExecError;
use crate::port::Store;
use crate::state::memory::WriteOutcome;
use crate::stop;
use crate::testing::*;

fn settings() -> Settings {
    Settings { command: "apply".to_owned(), covered: None, patience: PATIENCE }
}

/// Nothing exists yet: no machine answers, the secrets exist, and the systems evaluate to nothing.
fn silent() -> Fakes {
    answer(Fakes::new())
}

fn answer(fakes: Fakes) -> Fakes {
    fakes.exec.on("on-node probe", [Reply::Error(ExecError::TimedOut)]);
    fakes.exec.on("nix eval", [succeed_with("{}")]);
    let there =
        ["token", "agent-token", "deploy-key", "host-key/cp1"].map(|name| format!(r#""{name}":"there""#));
    let there = format!(r#"{{"version":1,"secrets":{{{}}}}}"#, there.join(","));
    fakes.exec.on("secrets check", [succeed_with(&there)]);
    fakes.exec.on("kubeconfig c --check", [succeed_with(r#""missing""#)]);
    *fakes.api.is_away.lock().unwrap() = true;
    fakes
}

/// A cluster whose machines do not answer, and whose secrets must still be generated.
fn blank() -> Fakes {
    let fakes = Fakes::new();
    fakes.exec.on("secrets check", [succeed_with(r#"{"version":1,"secrets":{}}"#)]);
    answer(fakes)
}

async fn run(fakes: &Fakes, settings: &Settings, stop: &mut Stop) -> (Report, Vec<String>, Timestamp) {
    let world = fakes.world(cluster(Distribution::K3s, &[]));
    let mut heard = RecordingObserver::default();
    let mut given = PreApproved(Risk::None);
    let report = converge(&world, settings, &mut given, stop, &mut heard).await.unwrap();
    (report, heard.0, world.ports.clock.now())
}

fn outcomes(fakes: &Fakes) -> Vec<String> {
    let outcome = |event: nix8s_core::state::event::Event| match event.what {
        What::RunEnded { outcome } => Some(outcome),
        _ => None,
    };
    fakes.store.read_events().unwrap().into_iter().filter_map(outcome).collect()
}

#[tokio::test(start_paused = true)]
async fn machines_that_do_not_answer_are_waited_for_and_then_named() {
    let fakes = silent();
    let (report, heard, now) = run(&fakes, &settings(), &mut Stop::never()).await;
    let Ending::WaitsOutside { waits } = &report.ending else { panic!("{:?} {heard:?}", report.ending) };
    assert!(waits.iter().any(|wait| wait.cause == Cause::NotThereYet), "{waits:?}");
    assert!(now.as_second() >= 900 && now.as_second() < 1200, "{now}");
    assert_eq!(outcomes(&fakes), ["waits-outside"]);
    let runs = fakes.store.list("runs").unwrap();
    let summary = fakes.store.read(&format!("runs/{}", runs[0])).unwrap().unwrap();
    let summary: serde_json::Value = serde_json::from_slice(&summary).unwrap();
    assert_eq!((summary["command"].as_str(), summary["cluster"].as_str()), (Some("apply"), Some("c")));
    assert!(summary["ending"]["waits-outside"]["waits"].is_array(), "{summary}");
}

#[tokio::test(start_paused = true)]
async fn a_run_ends_with_its_time() {
    let fakes = silent();
    let settings = Settings { patience: Duration::from_secs(1_000_000), ..settings() };
    let (report, _, now) = run(&fakes, &settings, &mut Stop::never()).await;
    assert!(matches!(report.ending, Ending::TimedOut { .. }), "{:?}", report.ending);
    assert!(now.as_second() >= 3600 && now.as_second() < 3700, "{now}");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_run_stops_at_once() {
    let fakes = silent();
    let (stopper, mut stop) = stop::channel();
    let ask = async {
        tokio::time::sleep(Duration::from_secs(100)).await;
        stopper.request_stop();
    };
    let settings = settings();
    let ((report, heard, now), ()) = tokio::join!(run(&fakes, &settings, &mut stop), ask);
    assert_eq!((report.ending, now.as_second()), (Ending::Interrupted, 100));
    assert_eq!(heard.last().unwrap(), "ended: interrupted");
}

struct Asked {
    answer: Answer,
    times: u32,
}

#[async_trait]
impl PlanApprover for Asked {
    async fn ask(
        &mut self,
        _plan: &Plan,
        _forecast: &[Step],
        _systems: &[SystemChange],
        _risk: Risk,
    ) -> Answer {
        self.times += 1;
        self.answer
    }
}

async fn asked(fakes: &Fakes, answer: Answer, covered: Option<Risk>) -> (Report, u32) {
    let world = fakes.world(cluster(Distribution::K3s, &[]));
    let mut approver = Asked { answer, times: 0 };
    let settings = Settings { covered, ..settings() };
    let report =
        converge(&world, &settings, &mut approver, &mut Stop::never(), &mut RecordingObserver::default())
            .await
            .unwrap();
    (report, approver.times)
}

#[tokio::test(start_paused = true)]
async fn without_approval_nothing_is_done() {
    let fakes = blank();
    let (report, times) = asked(&fakes, Answer::No, None).await;
    assert!(matches!(report.ending, Ending::Refused { .. }), "{:?}", report.ending);
    assert_eq!((report.done, times), (0, 1));
    assert!(fakes.exec.list_commands_with("secrets generate").is_empty());
}

#[tokio::test(start_paused = true)]
async fn approval_is_requested_once_for_the_risk_that_it_covers() {
    let fakes = blank();
    let (report, times) = asked(&fakes, Answer::UpTo(Risk::None), None).await;
    assert!(
        report.done > 10 && report.done < 200,
        "the secrets are still missing, so they are made again: {report:?}"
    );
    assert_eq!(times, 1);
}

#[tokio::test(start_paused = true)]
async fn approval_given_in_advance_is_not_requested() {
    let fakes = blank();
    let (report, times) = asked(&fakes, Answer::No, Some(Risk::None)).await;
    assert!(report.done > 0, "{report:?}");
    assert_eq!(times, 0);
}

#[tokio::test(start_paused = true)]
async fn a_state_directory_that_cannot_be_written_ends_the_run_and_nothing_is_done() {
    let fakes = blank();
    fakes.store.set_faults(Some(Box::new(|_| WriteOutcome::Fails)));
    let world = fakes.world(cluster(Distribution::K3s, &[]));
    let (mut approver, mut heard) = (PreApproved(Risk::Erases), RecordingObserver::default());
    let result = converge(&world, &settings(), &mut approver, &mut Stop::never(), &mut heard).await;
    assert!(result.is_err());
    assert!(fakes.exec.ran.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn exports_that_cannot_be_written_are_reported_and_stop_nothing() {
    let fakes = blank();
    let is_export = |path: &str| path != "events.jsonl";
    fakes.store.set_faults(Some(Box::new(move |path| {
        if is_export(path) { WriteOutcome::Fails } else { WriteOutcome::Whole }
    })));
    let settings = Settings { covered: Some(Risk::None), ..settings() };
    let (report, heard, _) = run(&fakes, &settings, &mut Stop::never()).await;
    assert!(report.done > 0);
    assert!(heard.iter().any(|line| line.starts_with("warning: writing exports")), "{heard:?}");
}

fn wait(cause: Cause, until: Option<i64>) -> Wait {
    let until = until.map(|second| Timestamp::from_second(second).unwrap());
    Wait {
        machine: None,
        cause,
        text: String::new(),
        until,
        reason: None,
        kind: Default::default(),
        remedies: Vec::new(),
    }
}

#[test]
fn patience_follows_what_could_still_happen() {
    let interval = Duration::from_secs(30);
    let limit = |waits: &[Wait]| decide_patience(waits, interval, PATIENCE);
    assert_eq!(limit(&[]), Patience::NoneLeft);
    assert_eq!(limit(&[wait(Cause::Skipped, None)]), Patience::NoneLeft);
    assert_eq!(limit(&[wait(Cause::GivenUp, None)]), Patience::For(Duration::ZERO));
    assert_eq!(limit(&[wait(Cause::NeedsErase, None)]), Patience::For(Duration::ZERO));
    assert_eq!(limit(&[wait(Cause::Halted, None), wait(Cause::Earlier, None)]), Patience::For(interval * 2));
    assert_eq!(limit(&[wait(Cause::GivenUp, None), wait(Cause::Silent, None)]), Patience::For(PATIENCE));
    assert_eq!(limit(&[wait(Cause::BackOff, Some(5)), wait(Cause::GivenUp, None)]), Patience::UntilTimeout);
    let boots = wait(Cause::Silent, None);
    assert_eq!(limit(&[wait(Cause::OtherCluster, None), boots.clone()]), Patience::For(Duration::ZERO));
    let moves = Wait { machine: Some("cp1".parse().unwrap()), ..wait(Cause::OtherCluster, None) };
    assert_eq!(limit(&[moves, boots]), Patience::For(PATIENCE), "only one machine keeps its address");
}

#[test]
fn an_expected_machine_is_checked_soon_and_then_less_often() {
    let at = |second: i64| Timestamp::from_second(second).unwrap();
    let after = |waits: &[Wait], probed: i64, now: i64| {
        patience::schedule_early_observation(waits, at(0), at(probed), at(now))
            .map(|next| next.as_second() - now)
    };
    let boots = [wait(Cause::Silent, None), wait(Cause::Earlier, None)];
    assert_eq!([0, 3, 10, 60].map(|now| after(&boots, now, now)), [Some(2), Some(2), Some(5), Some(30)]);
    assert_eq!(after(&boots, 2, 10), Some(8), "a large fleet is not looked at all the time");
    assert_eq!(after(&[wait(Cause::Earlier, None), wait(Cause::Silent, Some(9))], 0, 0), None);
}

#[test]
fn the_next_observation_is_when_something_may_have_changed() {
    let at = |second| Timestamp::from_second(second).unwrap();
    let next = |waits: &[Wait]| compute_next_observation(waits, at(0), Duration::from_secs(30));
    assert_eq!(next(&[wait(Cause::Silent, None)]), at(30));
    assert_eq!(next(&[wait(Cause::Pause, Some(10)), wait(Cause::Silent, None)]), at(10));
    assert_eq!(next(&[wait(Cause::BackOff, Some(120)), wait(Cause::Silent, None)]), at(30));
    assert_eq!(next(&[wait(Cause::BackOff, Some(120)), wait(Cause::Skipped, None)]), at(120));
    assert_eq!(next(&[wait(Cause::BackOff, Some(0))]), at(1));
}

#[tokio::test(start_paused = true)]
async fn every_step_is_recorded_before_it_is_reported() {
    let fakes = blank();
    let settings = Settings { covered: Some(Risk::None), ..settings() };
    let (_, heard, _) = run(&fakes, &settings, &mut Stop::never()).await;
    let events = fakes.store.read_events().unwrap();
    let done = |effect: &Effect| format!("done {}", effect.id());
    let recorded = events
        .iter()
        .filter(|e| matches!(&e.what, What::Done { effect, .. } if heard.contains(&done(effect))));
    let done_count = heard.iter().filter(|line| line.starts_with("done ")).count();
    assert!(done_count > 0);
    assert_eq!(recorded.count(), done_count);
}

async fn kept(
    fakes: &Fakes,
    caller: &crate::wake::WakeSender,
    stop: &mut Stop,
) -> (LoopEnd, Vec<String>, Timestamp) {
    let world = fakes.world(cluster(Distribution::K3s, &[]));
    let mut heard = RecordingObserver::default();
    let kept = keep_converged(&world, &caller.subscribe(), stop, &mut heard, &false.into()).await.unwrap();
    (kept, heard.0, world.ports.clock.now())
}

#[tokio::test(start_paused = true)]
async fn a_loop_continues_where_apply_would_end_and_records_no_idle_runs() {
    let fakes = silent();
    let (caller, (stopper, mut stop)) = (crate::wake::WakeSender::new(), stop::channel());
    let ask = async {
        tokio::time::sleep(Duration::from_secs(100_000)).await;
        stopper.request_stop();
    };
    let ((kept, heard, now), ()) = tokio::join!(kept(&fakes, &caller, &mut stop), ask);
    assert_eq!((kept, now.as_second()), (LoopEnd::Stopped, 100_000));
    assert!(heard.iter().any(|line| line.starts_with("rests: waits-outside")), "{heard:?}");
    let observations = heard.iter().filter(|line| line.starts_with("cycle")).count();
    assert!((3000..=3400).contains(&observations), "{observations} observations, one every 30 s");
    assert_eq!(outcomes(&fakes), [""; 0]);
    let events = fakes.store.read_events().unwrap();
    assert!(events.len() < 10);
    let waits = events.iter().filter(|event| matches!(event.what, What::WaitBegan { .. })).count();
    assert!(waits > 0, "what it waits for is on record, once");
}

#[tokio::test(start_paused = true)]
async fn a_loop_is_woken_and_begins_again_with_another_configuration() {
    let fakes = silent();
    let (caller, mut stop) = (crate::wake::WakeSender::new(), Stop::never());
    let call = async {
        tokio::time::sleep(Duration::from_secs(1000)).await;
        caller.request_observation();
        tokio::time::sleep(Duration::from_secs(1)).await;
        caller.request_reload();
    };
    let ((kept, heard, now), ()) = tokio::join!(kept(&fakes, &caller, &mut stop), call);
    assert_eq!((kept, now.as_second()), (LoopEnd::Reconfigured, 1001));
    let observations = heard.iter().filter(|line| line.starts_with("cycle")).count();
    assert!((30..=45).contains(&observations), "{observations}");
}

#[tokio::test(start_paused = true)]
async fn the_work_of_a_loop_is_recorded() {
    let fakes = blank();
    let (caller, (stopper, mut stop)) = (crate::wake::WakeSender::new(), stop::channel());
    let ask = async {
        tokio::time::sleep(Duration::from_secs(1000)).await;
        stopper.request_stop();
    };
    let ((_, heard, _), ()) = tokio::join!(kept(&fakes, &caller, &mut stop), ask);
    let started = |what: &What| matches!(what, What::RunStarted { command } if command == "run");
    assert_eq!(fakes.store.read_events().unwrap().iter().filter(|e| started(&e.what)).count(), 1);
    assert_eq!(outcomes(&fakes), ["interrupted"]);
    assert_eq!(heard.last().unwrap(), "ended: interrupted");
}
