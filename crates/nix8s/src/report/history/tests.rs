//! Runs, reconstructed from events.

use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Failure;

use super::*;

fn log(run: &str, whats: Vec<(i64, What)>) -> Vec<Event> {
    let event = |(at, what)| Event {
        v: EVENT_VERSION,
        seq: 1,
        at: Timestamp::from_second(at).unwrap(),
        run: run.to_owned(),
        author: None,
        what,
    };
    whats.into_iter().map(event).collect()
}

fn cordon() -> Effect {
    Effect::Cordon { machine: "w1".parse().unwrap() }
}

#[test]
fn a_step_lasts_from_its_beginning_to_its_end() {
    let effect = cordon();
    let failure = Failure {
        class: FailureClass::Transient,
        message: "no".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    let events = log(
        "r1",
        vec![
            (0, What::RunStarted { command: "apply".to_owned() }),
            (10, What::Started { effect: effect.clone() }),
            (25, What::Failed { effect: effect.clone(), failure }),
            (30, What::Started { effect: effect.clone() }),
            (40, What::Done { effect, took_ms: 10_000, note: None }),
            (50, What::RunEnded { outcome: "converged".to_owned() }),
        ],
    );
    let runs = group_into_runs(&events);
    let [run] = runs.as_slice() else { panic!("{runs:?}") };
    assert_eq!(run.outcome.as_deref(), Some("converged"));
    let times: Vec<(i64, i64)> =
        run.machines.values().flatten().map(|s| (s.from.as_second(), s.to.as_second())).collect();
    assert_eq!(times, [(10, 25), (30, 40)]);
    assert_eq!(run.failures().len(), 1);
}

#[test]
fn steps_of_a_killed_run_have_an_unknown_result() {
    let began = |at| (at, What::RunStarted { command: "apply".to_owned() });
    let mut events = log("r1", vec![began(0), (10, What::Started { effect: cordon() }), (12, What::ApiLost)]);
    events.extend(log("r2", vec![began(100), (101, What::RunEnded { outcome: "converged".to_owned() })]));
    let runs = group_into_runs(&events);
    assert_eq!(runs.len(), 2);
    assert_eq!((runs[0].outcome.as_deref(), runs[0].to.as_second()), (None, 12));
    let span = &runs[0].machines.values().next().unwrap()[0];
    assert_eq!((span.to.as_second(), &span.end), (12, &End::Unknown));
    assert!(runs[0].marks[0].is_bad);
}

/// A drain that a budget blocked for seconds was once shown as blocked until the end of the run.
#[test]
fn problems_last_until_their_recorded_end() {
    let machine = || "w1".parse().unwrap();
    let effect = cordon();
    let events = log(
        "r1",
        vec![
            (0, What::RunStarted { command: "apply".to_owned() }),
            (10, What::Started { effect: effect.clone() }),
            (12, What::Held { effect: effect.clone(), why: "a budget".to_owned() }),
            (14, What::NotReady { machine: machine() }),
            (15, What::Done { effect, took_ms: 5_000, note: None }),
            (20, What::LostSight { machine: machine() }),
            (30, What::Sighted { machine: machine() }),
            (50, What::RunEnded { outcome: "converged".to_owned() }),
        ],
    );
    let runs = group_into_runs(&events);
    let lasted: Vec<(i64, i64)> = (runs[0].marks.iter())
        .filter_map(|mark| Some((mark.at.as_second(), mark.lasts?.to.as_second())))
        .collect();
    assert_eq!(lasted, [(12, 15), (14, 50), (20, 30)]);
}

#[test]
fn a_run_in_progress_does_not_count_as_killed() {
    let mut events = log("r1", vec![(0, What::RunStarted { command: "apply".to_owned() })]);
    events.extend(log("r1", vec![(5, What::Started { effect: cordon() })]));
    events.extend(log("node-retry", vec![(6, What::Retry { machine: "w1".parse().unwrap() })]));
    let runs = group_into_live_runs(&events, Timestamp::from_second(60).unwrap());
    let span = &runs[0].machines.values().next().unwrap()[0];
    assert_eq!((runs[0].is_under_way, span.to.as_second(), &span.end), (true, 60, &End::Unknown));
    assert!(!runs[1].is_under_way);
}

#[test]
fn a_step_is_blocked_until_that_is_resolved_or_its_run_ends() {
    let machine = Some("w1".parse().unwrap());
    let began = |cause| What::WaitBegan { machine: machine.clone(), cause, text: "no answer".to_owned() };
    let ended = What::WaitEnded { machine: machine.clone(), cause: Cause::Silent, took_ms: 20_000 };
    let events = log(
        "r1",
        vec![
            (0, What::RunStarted { command: "apply".to_owned() }),
            (5, began(Cause::Silent)),
            (25, ended),
            (30, began(Cause::GivenUp)),
            (40, What::RunEnded { outcome: "waits-outside".to_owned() }),
        ],
    );
    let runs = group_into_runs(&events);
    let summaries: Vec<(Cause, i64, i64, bool)> = runs[0]
        .waits
        .iter()
        .map(|wait| (wait.cause, wait.from.as_second(), wait.to.as_second(), wait.is_over))
        .collect();
    assert_eq!(summaries, [(Cause::Silent, 5, 25, true), (Cause::GivenUp, 30, 40, false)]);
}

#[test]
fn requests_between_runs_do_not_belong_to_a_run() {
    let mut events = log("r1", vec![(0, What::RunStarted { command: "apply".to_owned() })]);
    events.extend(log("node-retry", vec![(5, What::Retry { machine: "w1".parse().unwrap() })]));
    let runs = group_into_runs(&events);
    assert_eq!((runs.len(), runs[1].command.as_str(), runs[1].marks.len()), (2, "node retry", 1));
}

#[test]
fn waits_of_an_idle_loop_are_reported() {
    let silent = What::WaitBegan { machine: None, cause: Cause::Silent, text: "no answer".to_owned() };
    let events = log(
        "r1",
        vec![
            (0, What::RunStarted { command: "run".to_owned() }),
            (5, What::RunEnded { outcome: "converged".to_owned() }),
            (900, silent),
        ],
    );
    let summaries: Vec<(String, i64, usize)> = group_into_runs(&events)
        .into_iter()
        .map(|run| (run.command, run.to.as_second(), run.waits.len()))
        .collect();
    assert_eq!(summaries, [("run".to_owned(), 5, 0), ("run".to_owned(), 900, 1)]);
}
