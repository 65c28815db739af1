//! Creating a cluster from blank machines.

use insta::assert_snapshot;
use nix8s_core::model::Distribution;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::Reason;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::Failures;
use nix8s_core::state::observed::Known;

use crate::world::*;

#[test]
fn blank_machines_are_installed_and_the_first_server_elected() {
    let world = blank(Distribution::K3s, &["cp1", "cp2", "w1"]);
    assert_snapshot!(world.planned());
}

#[test]
fn the_forecast_of_a_blank_cluster_ends_with_everything_joined() {
    let world = blank(Distribution::K3s, &["cp1", "cp2", "cp3", "w1", "w2"]);
    assert_snapshot!(world.foreseen().join("\n"));
}

#[test]
fn a_converged_cluster_needs_no_steps() {
    for distribution in [Distribution::K3s, Distribution::Kubeadm, Distribution::K0s] {
        let world = ready(distribution, &["cp1", "cp2", "cp3", "w1", "w2"]);
        assert_eq!(world.planned(), "");
        assert_eq!(world.foreseen(), Vec::<String>::new());
    }
}

#[test]
fn a_silent_machine_counts_as_booting_right_after_its_installation() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("w1"));
    world.silence("w1");
    world.history("w1").joined = None;
    let text =
        |world: &World| world.plan().waits.into_iter().find(|w| w.machine == Some(name("w1"))).unwrap().text;
    assert_snapshot!(text(&world), @"w1: installed, and booting from its disk. If it does not answer soon, check its console and the boot order of its firmware");
    assert_eq!(world.foreseen(), ["write-membership:w1", "join:w1"], "what it is going to do is announced");
    world.history("w1").provisioned.as_mut().unwrap().at = now() - jiff::SignedDuration::from_hours(1);
    assert_snapshot!(text(&world), @"w1 has not answered at 10.0.0.2 for 10m: start it or repair its network; if it is gone for good, run `nix8s node delete --lost w1`");
}

#[test]
fn the_failure_of_an_installation_is_forgotten_when_its_system_runs() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let failures = Failures {
        count: 1,
        last: now(),
        class: FailureClass::Transient,
        message: "connection lost".to_owned(),
    };
    world.history("w1").failures.insert(EffectKind::Install, failures);
    let what =
        What::Recognised { machine: name("w1"), installation: "w1-1".to_owned(), uuid: "uuid-w1".to_owned() };
    let event = Event { v: EVENT_VERSION, at: now(), seq: 1, run: "test".to_owned(), author: None, what };
    world.seen.history.apply(&event);
    assert!(world.history("w1").failures.is_empty());
}

#[test]
fn nothing_is_installed_without_its_secrets() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let class = FailureClass::Permanent;
    let failures = Failures { count: 1, last: now(), class, message: "no recipient is given".to_owned() };
    world.seen.history.failures.insert(EffectKind::GenerateSecrets, failures);
    assert_snapshot!(world.planned());
    let what = What::RunStarted { command: "apply".to_owned() };
    world.seen.history.apply(&Event {
        v: EVENT_VERSION,
        at: now(),
        seq: 1,
        run: "test".to_owned(),
        author: None,
        what,
    });
    assert!(world.plan().steps.iter().any(|step| step.effect.kind() == EffectKind::GenerateSecrets));
}

#[test]
fn a_running_cluster_gets_no_new_secrets_because_their_file_is_missing() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.seen.secrets = Known::Known(Default::default());
    let plan = world.plan();
    assert!(plan.steps.iter().all(|step| step.effect.kind() != EffectKind::GenerateSecrets));
    assert!(
        plan.waits.iter().any(|wait| matches!(wait.reason, Some(Reason::SecretsAreLost { .. }))),
        "{:?}",
        plan.waits
    );
}

#[test]
fn a_failure_from_a_clock_that_was_ahead_does_not_delay_the_next_attempt() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let last = now() + jiff::SignedDuration::from_hours(24 * 60);
    let failures =
        Failures { count: 1, last, class: FailureClass::Transient, message: "no answer".to_owned() };
    world.history("w1").failures.insert(EffectKind::Install, failures);
    let installs = |step: &nix8s_core::planner::plan::Step| step.effect.kind() == EffectKind::Install;
    assert!(
        world.plan().steps.iter().any(|step| installs(step) && step.effect.machine() == Some(&name("w1")))
    );
}
