//! The actions `switch`, `boot` and `test`: what runs now, what runs after a reboot, and what is then left
//! unchanged.

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::*;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::System;

use crate::scripts::after;
use crate::scripts::before;
use crate::scripts::done;
use crate::scripts::happens;
use crate::scripts::ids;
use crate::scripts::of_machines;
use crate::scripts::script;
use crate::scripts::with;
use crate::world::*;

/// A worker whose wanted system has been copied, after the user asked for this action.
fn asked(action: Action) -> World {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.machine("cp1").skip = true;
    let runs = world.probe("w1").running.clone().unwrap();
    world.probe("w1").boots = Some(runs.path);
    world.new_kernel();
    world.copy_all();
    happens(&mut world, What::Rebuild { machine: name("w1"), action: Some(action) });
    world
}

fn wanted(world: &World) -> System {
    world.seen.wanted.as_option().unwrap()[&name("w1")].clone()
}

/// Applies the plan to the observed state of the machine.
fn carry_out(world: &mut World) {
    for step in world.plan().steps {
        if let Effect::Switch { system, action, .. } = &step.effect {
            let system = (system.clone(), wanted(world));
            if *action != Action::Boot {
                world.probe("w1").running = Some(system.1);
            }
            if *action != Action::Test {
                world.probe("w1").boots = Some(system.0);
            }
        }
        done(world, step.effect);
    }
    world.now += jiff::SignedDuration::from_mins(1);
}

/// What the plan reports about the worker.
fn report_on_worker(world: &World) -> String {
    let waits = world.plan().waits.into_iter().filter(|wait| wait.machine == Some(name("w1")));
    waits.map(|wait| format!("{:?}: {}", wait.cause, wait.text)).collect()
}

#[test]
fn boot_interrupts_nothing_and_takes_effect_at_the_next_restart() {
    let mut world = asked(Action::Boot);
    assert_eq!(ids(&world), ["switch:w1"]);
    carry_out(&mut world);
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"AsAsked: w1 boots w1-kerne at its next restart, as requested");
    // The user reboots it.
    let system = wanted(&world);
    world.probe("w1").running = Some(system);
    assert_eq!(ids(&world), ["check-gates:w1"], "it is asked what must hold when it runs");
    carry_out(&mut world);
    assert_eq!(report_on_worker(&world), "");
}

#[test]
fn with_boot_the_hooks_after_an_update_run_after_the_restart() {
    let hook = |name: &str, when| of_machines(script(name, when));
    let hooks = vec![hook("pre", before(Transition::Update)), hook("post", after(Transition::Update))];
    let mut world = with(asked(Action::Boot), hooks);
    assert_eq!(ids(&world), ["script:pre:w1", "switch:w1"]);
    carry_out(&mut world);
    assert_eq!(ids(&world), [] as [&str; 0]);
    let system = wanted(&world);
    world.probe("w1").running = Some(system);
    carry_out(&mut world);
    assert_eq!(ids(&world), ["script:post:w1"]);
}

#[test]
fn test_lasts_until_a_restart_and_is_not_repeated_after_it() {
    let mut world = asked(Action::Test);
    let before = world.probe("w1").running.clone();
    let steps = world.plan().steps;
    let switch = steps.iter().find_map(|step| match &step.effect {
        Effect::Switch { reboot, action, .. } => Some((*reboot, *action)),
        _ => None,
    });
    assert_eq!(switch, Some((Reboot::Never, Action::Test)), "a restart would undo it");
    assert_eq!(ids(&world), ["cordon:w1", "drain:w1", "switch:w1", "check-gates:w1", "uncordon:w1"]);
    carry_out(&mut world);
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"AsAsked: w1 is testing w1-kerne, and boots w1-kerne at its next restart: `nix8s node rebuild w1 --action switch` keeps the new system");
    world.probe("w1").running = before.clone();
    world.history("w1").good = before.map(|system| system.path);
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"AsAsked: w1 rolled back from w1-kerne, which it was testing. To install that system, run `nix8s node rebuild w1` or change the configuration");
    // Another change, or a command of the user, ends that.
    happens(&mut world, What::Retry { machine: name("w1") });
    assert!(ids(&world).contains(&"switch:w1".to_owned()));
}

#[test]
fn a_switch_makes_a_tested_system_permanent() {
    let mut world = asked(Action::Test);
    carry_out(&mut world);
    happens(&mut world, What::Rebuild { machine: name("w1"), action: Some(Action::Switch) });
    assert_eq!(ids(&world), ["switch:w1", "check-gates:w1"], "nothing differs but what it starts into");
    carry_out(&mut world);
    assert_eq!((ids(&world), report_on_worker(&world)), (Vec::new(), String::new()));
}

#[test]
fn the_configured_action_applies_to_every_change() {
    let mut world = asked(Action::Switch);
    world.history("w1").requests.clear();
    world.machine("w1").action = Action::Boot;
    carry_out(&mut world);
    assert_eq!((ids(&world), world.plan().waits[1].cause), (Vec::new(), Cause::AsAsked));
    world.each_part(|parts| parts.rest = "rest-3".to_owned());
    world.evaluate("b");
    world.copy_all();
    assert_eq!(ids(&world), ["switch:w1"], "another system is wanted");
    // If every change reboots the machine, that happens now.
    world.cluster.upgrade.reboot = Reboot::Always;
    assert_eq!(ids(&world), ["cordon:w1", "drain:w1", "switch:w1", "check-gates:w1", "uncordon:w1"]);
}

/// A system that only a reboot can activate starts with the next one, and is not rolled out repeatedly until
/// then.
#[test]
fn a_system_that_needs_a_restart_which_is_not_allowed_waits_for_one() {
    let mut world = asked(Action::Switch);
    world.history("w1").requests.clear();
    world.cluster.upgrade.reboot = Reboot::Never;
    let before = world.probe("w1").running.clone().unwrap();
    assert!(ids(&world).contains(&"switch:w1".to_owned()));
    carry_out(&mut world);
    world.probe("w1").running = Some(before.clone());
    world.history("w1").good = Some(before.path);
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"AsAsked: w1 boots w1-kerne at its next restart, as requested");
    // A running system reports what it was booted with.
    let system = wanted(&world);
    world.history("w1").good = Some(system.path.clone());
    world.probe("w1").running = Some(system);
    world.probe("w1").needs_reboot = true;
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"AsAsked: w1 runs the previous kernel until it is rebooted: `nix8s reboot w1`");
}

#[test]
fn another_kubernetes_version_does_not_wait_for_a_restart() {
    let mut world = ready(K3s, &["cp1"]);
    world.machine("cp1").action = Action::Boot;
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_snapshot!(world.planned(), @"- VersionSkew: cp1 needs a switch to change its Kubernetes version, but the action boot was requested: run `nix8s node rebuild cp1 --action switch`");
}

#[test]
fn with_boot_a_machine_joins_after_the_restart() {
    let mut world = asked(Action::Boot);
    world.not_joined("w1");
    assert_eq!(ids(&world), ["switch:w1"]);
    carry_out(&mut world);
    assert_eq!(ids(&world), [] as [&str; 0]);
    assert_snapshot!(report_on_worker(&world), @"WrongSystem: w1 joins once it runs w1-kerne: restart it to boot that system");
    let system = wanted(&world);
    world.probe("w1").running = Some(system);
    assert_eq!(ids(&world), ["join:w1"]);
}
