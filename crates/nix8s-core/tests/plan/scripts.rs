//! The user's scripts: hooks around transitions, phases as barriers, scripts that ran and scripts that
//! failed.

use std::collections::BTreeSet;
use std::time::Duration;

use insta::assert_snapshot;
use jiff::SignedDuration;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::*;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Known;

use crate::world::*;

/// A script of the cluster that runs on this computer.
pub fn script(name: &str, when: ScriptTrigger) -> Script {
    Script {
        name: name.to_owned(),
        when,
        scope: Scope::Cluster,
        nodes: None,
        on: None,
        place: RunsOn::Local,
        body: ScriptBody::Text("true".to_owned()),
        deps: BTreeSet::new(),
        condition: None,
        timeout: Duration::from_secs(300),
        on_failure: OnFailure::Stop,
        repeat: Repeat::Never,
        settings: None,
        digest: format!("{name}-1"),
    }
}

pub fn of_machines(script: Script) -> Script {
    Script { scope: Scope::Node, ..script }
}

fn phase(name: &str) -> ScriptTrigger {
    let order = BUILT_IN_PHASES.iter().find(|(built_in, _)| *built_in == name).unwrap().1;
    ScriptTrigger::Phase { name: name.to_owned(), order }
}

pub fn before(transition: Transition) -> ScriptTrigger {
    ScriptTrigger::Before(transition)
}

pub fn after(transition: Transition) -> ScriptTrigger {
    ScriptTrigger::After(transition)
}

/// Adds scripts in the order in which the configuration's resolution returns them.
pub fn with(mut world: World, scripts: Vec<Script>) -> World {
    let hooks = scripts.iter().filter(|s| matches!(s.when, ScriptTrigger::After(_) | ScriptTrigger::OnError));
    let names = hooks.map(|s| s.name.clone()).collect();
    world.cluster.bootstrap.scripts = scripts;
    happens(&mut world, What::HooksKnown { names });
    world
}

pub fn happens(world: &mut World, what: What) {
    let event = Event { v: EVENT_VERSION, seq: 0, at: world.now, run: String::new(), author: None, what };
    world.seen.history.apply(&event);
}

/// Carries out every planned script.
fn run_scripts(world: &mut World) {
    for step in world.plan().steps {
        if let Effect::RunScript { .. } = step.effect {
            done(world, step.effect);
        }
    }
    world.now += SignedDuration::from_secs(1);
}

pub fn done(world: &mut World, effect: Effect) {
    happens(world, What::Started { effect: effect.clone() });
    happens(world, What::Done { effect, took_ms: 1, note: None });
}

pub fn fails(world: &mut World, id: &str) {
    let step = world.plan().steps.into_iter().find(|step| step.id == id).expect("it is planned");
    let failure = Failure {
        class: FailureClass::Permanent,
        message: "boom".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    happens(world, What::Failed { effect: step.effect, failure });
}

pub fn ids(world: &World) -> Vec<String> {
    world.plan().steps.into_iter().map(|step| step.id).collect()
}

/// Lines about scripts and about waits.
fn about_scripts(world: &World) -> String {
    let planned = world.planned();
    let lines = planned.lines().filter(|line| line.contains("script") || line.starts_with('-'));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn hooks_run_around_their_transitions_in_the_expected_order() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    let scripts = vec![
        script("all-pre", before(Transition::Join)),
        of_machines(script("pre", before(Transition::Join))),
        of_machines(script("post", after(Transition::Join))),
        script("all-post", after(Transition::Join)),
    ];
    let mut world = with(world, scripts);
    assert_snapshot!(world.planned(), @r"
    script:all-pre: pre-join, on this computer
    script:pre:w1: pre-join, on this computer  after script:all-pre
    join:w1: it is not in the cluster yet, and joins through cp1  after script:pre:w1
    script:post:w1: post-join, on this computer  after join:w1
    ");
    // The cluster's hook runs after all machines.
    for step in world.plan().steps {
        done(&mut world, step.effect);
    }
    let again = ready(K3s, &["cp1", "w1"]);
    world.seen.api = again.seen.api;
    world.seen.machines = again.seen.machines;
    world.history("w1").good = again.seen.history.machines[&name("w1")].good.clone();
    assert_eq!(ids(&world), ["script:all-post"]);
    run_scripts(&mut world);
    assert_eq!(world.planned(), "");
}

#[test]
fn hooks_for_drains_run_inside_of_hooks_for_updates() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.machine("cp1").skip = true;
    world.new_kernel();
    world.copy_all();
    let hook = |name: &str, when| of_machines(script(name, when));
    let world = with(
        world,
        vec![
            hook("pre-drain", before(Transition::Drain)),
            hook("post-drain", after(Transition::Drain)),
            hook("pre-update", before(Transition::Update)),
            hook("post-update", after(Transition::Update)),
        ],
    );
    let expected = [
        "script:pre-update:w1",
        "script:pre-drain:w1",
        "cordon:w1",
        "drain:w1",
        "script:post-drain:w1",
        "switch:w1",
        "script:post-update:w1",
        "check-gates:w1",
        "uncordon:w1",
    ];
    assert_eq!(ids(&world), expected);
    for pair in world.plan().steps.windows(2) {
        assert_eq!(pair[1].after, [pair[0].id.clone()]);
    }
}

#[test]
fn a_hook_runs_once_even_if_its_step_is_retried() {
    let mut world = blank(K3s, &["cp1"]);
    world.seen.secrets = Known::Known(ready(K3s, &["cp1"]).seen.secrets.as_option().unwrap().clone());
    let mut world = with(world, vec![of_machines(script("pre", before(Transition::Provision)))]);
    assert!(ids(&world).starts_with(&["script:pre:cp1".to_owned(), "install:cp1".to_owned()]));
    run_scripts(&mut world);
    assert!(!ids(&world).contains(&"script:pre:cp1".to_owned()));
    // The installation fails and is retried: the occasion is the same.
    let install = world.plan().steps.into_iter().find(|step| step.id == "install:cp1").unwrap().effect;
    happens(&mut world, What::Started { effect: install.clone() });
    let failure = Failure {
        class: FailureClass::Transient,
        message: "no".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    happens(&mut world, What::Failed { effect: install.clone(), failure });
    world.now += SignedDuration::from_mins(10);
    assert!(ids(&world).contains(&"install:cp1".to_owned()));
    assert!(!ids(&world).contains(&"script:pre:cp1".to_owned()));
    // A second installation is a new occasion.
    done(&mut world, install);
    world.history("cp1").provisioned = None;
    assert!(ids(&world).contains(&"script:pre:cp1".to_owned()));
}

#[test]
fn a_failed_hook_blocks_the_next_steps_until_it_is_fixed() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    let mut world = with(world, vec![of_machines(script("pre", before(Transition::Join)))]);
    fails(&mut world, "script:pre:w1");
    assert_snapshot!(world.planned(), @"- GivenUp: the script pre (pre-join) failed for w1: boom. Change the script, or fix the cause and run `nix8s node retry w1`");
    world.now += SignedDuration::from_hours(10);
    assert!(ids(&world).is_empty(), "it is not tried again by itself");
    let mut changed = with(World { ..clone(&world) }, world.cluster.bootstrap.scripts.clone());
    changed.cluster.bootstrap.scripts[0].digest = "pre-2".to_owned();
    assert_eq!(ids(&changed), ["script:pre:w1", "join:w1"]);
    happens(&mut world, What::Retry { machine: name("w1") });
    assert_eq!(ids(&world), ["script:pre:w1", "join:w1"]);
}

fn clone(world: &World) -> World {
    World {
        cluster: world.cluster.clone(),
        seen: world.seen.clone(),
        approval: world.approval.clone(),
        now: world.now,
    }
}

#[test]
fn a_failed_hook_with_on_failure_continue_blocks_nothing() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    let hook = Script { on_failure: OnFailure::Continue, ..script("pre", before(Transition::Join)) };
    let mut world = with(world, vec![of_machines(hook)]);
    fails(&mut world, "script:pre:w1");
    assert_eq!(ids(&world), ["join:w1"]);
    assert!(world.history("w1").scripts["pre"].failed.is_some(), "it is remembered");
}

#[test]
fn a_failed_hook_after_an_update_stops_the_rollout_and_leaves_no_cordon() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.machine("cp1").skip = true;
    world.new_kernel();
    world.copy_all();
    let mut world = with(world, vec![of_machines(script("post", after(Transition::Update)))]);
    let steps = world.plan().steps;
    for step in &steps[..3] {
        done(&mut world, step.effect.clone());
    }
    assert_eq!(steps[3].id, "script:post:w1");
    let wanted = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
    world.probe("w1").running = Some(wanted);
    world.node("w1").cordon = nix8s_core::state::observed::Cordon::Managed;
    fails(&mut world, "script:post:w1");
    assert_snapshot!(world.planned(), @r"
    check-gates:w1: this system has not passed its health checks on this machine yet
    uncordon:w1: it is Ready and its system is healthy  after check-gates:w1
    - Skipped: cp1 is skipped: `skip` is set
    - Halted: the rollout stopped: the new system failed on w1 (its script post failed). Change the configuration, or run `nix8s node retry w1`
    - GivenUp: the script post (post-update) failed for w1: boom. Change the script, or fix the cause and run `nix8s node retry w1`
    ");
}

#[test]
fn new_hooks_do_not_run_for_earlier_events() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let join = Effect::Join { machine: name("w1"), role: Role::Worker, via: name("cp1"), restarts: false };
    done(&mut world, join.clone());
    world.now += SignedDuration::from_secs(1);
    let mut world = with(world, vec![of_machines(script("post", after(Transition::Join)))]);
    assert_eq!(world.planned(), "");
    world.now += SignedDuration::from_secs(1);
    done(&mut world, join);
    assert_eq!(ids(&world), ["script:post:w1"], "and about everything that happens from then on");
}

#[test]
fn a_script_of_a_phase_runs_again_only_if_it_has_changed() {
    let mut world = with(ready(K3s, &["cp1", "w1"]), vec![script("s", phase("post"))]);
    assert_eq!(ids(&world), ["script:s"]);
    run_scripts(&mut world);
    assert_eq!(world.planned(), "");
    world.cluster.bootstrap.scripts[0].digest = "s-2".to_owned();
    assert_eq!(ids(&world), ["script:s"]);
    // And once for each machine, including one that is added later.
    let mut world = with(ready(K3s, &["cp1", "w1"]), vec![of_machines(script("s", phase("post")))]);
    assert_eq!(ids(&world), ["script:s:cp1", "script:s:w1"]);
    run_scripts(&mut world);
    assert_eq!(world.planned(), "");
}

#[test]
fn a_repeating_script_runs_once_in_every_run() {
    let repeated = Script { repeat: Repeat::EachApply, ..script("s", phase("post")) };
    let mut world = with(ready(K3s, &["cp1"]), vec![repeated]);
    for _ in 0..2 {
        happens(&mut world, What::RunStarted { command: "apply".to_owned() });
        assert_eq!(ids(&world), ["script:s"]);
        run_scripts(&mut world);
        assert_eq!(world.planned(), "");
        happens(&mut world, What::RunEnded { outcome: "converged".to_owned() });
    }
}

#[test]
fn phases_after_kubernetes_wait_until_members_are_ready_and_healthy() {
    let mut world = with(ready(K3s, &["cp1", "w1"]), vec![script("smoke", phase("post"))]);
    world.node("w1").ready = false;
    world.history("w1").not_ready_since = Some(world.now);
    assert_eq!(ids(&world), [""; 0]);
    world.node("w1").ready = true;
    world.history("w1").not_ready_since = None;
    let good = world.history("w1").good.take();
    assert_eq!(ids(&world), ["check-gates:w1"]);
    world.history("w1").good = good;
    assert_eq!(ids(&world), ["script:smoke"]);
}

#[test]
fn phases_are_barriers() {
    let scripts = vec![
        script("first", phase("pre")),
        of_machines(script("disks", phase("provisioning"))),
        script("last", phase("post")),
    ];
    let mut world = with(blank(K3s, &["cp1", "w1"]), scripts);
    assert_snapshot!(world.planned(), @r"
    generate-secrets: 5 secrets of the cluster do not exist yet
    - Earlier: cp1: the phase provisioning waits for the script first of the phase pre
    - Earlier: w1: the phase provisioning waits for the script first of the phase pre
    - Earlier: the script first runs once all other steps up to the phase pre are done
    ");
    world.seen.secrets = ready(K3s, &["cp1", "w1"]).seen.secrets;
    assert_snapshot!(world.planned(), @r"
    script:first: phase pre, on this computer
    - Earlier: cp1: the phase provisioning waits for the script first of the phase pre
    - Earlier: w1: the phase provisioning waits for the script first of the phase pre
    ");
    run_scripts(&mut world);
    assert_snapshot!(world.planned(), @r"
    install:cp1: it runs an installer and its disks are unused
    install:w1: it runs an installer and its disks are unused
    - Earlier: cp1: the phase kubernetes waits for the script disks of the phase provisioning
    - Earlier: the script disks runs once all other steps up to the phase provisioning are done
    ");
    let expected = [
        "script:disks:cp1",
        "script:disks:w1",
        "write-membership:cp1",
        "write-membership:w1",
        "elect-first-server:cp1",
        "init:cp1",
        "join:w1",
        "check-gates:cp1",
        "fetch-kubeconfig",
        "check-gates:w1",
        "script:last",
    ];
    assert_eq!(world.foreseen(), expected);
}

#[test]
fn a_failed_script_blocks_later_phases_but_not_updates_that_have_started() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.machine("cp1").skip = true;
    world.new_kernel();
    world.copy_all();
    world.node("w2").cordon = nix8s_core::state::observed::Cordon::Managed;
    let mut world = with(world, vec![script("first", phase("pre"))]);
    fails(&mut world, "script:first");
    assert_snapshot!(world.planned(), @r"
    drain:w2 [Interrupts]: pods are evicted first, within their disruption budgets
    switch:w2 [Interrupts]: to update kernel  after drain:w2
    check-gates:w2: after every change  after switch:w2
    uncordon:w2: the node can accept pods again  after check-gates:w2
    - Skipped: cp1 is skipped: `skip` is set
    - Unavailable: w1 waits for w2: at most 1 may be down at once
    - GivenUp: the script first (phase pre) failed: boom. Change the script, or fix the cause and run `nix8s node retry cp1`
    ");
    happens(&mut world, What::Retry { machine: name("w1") });
    assert!(
        ids(&world).contains(&"script:first".to_owned()),
        "the scripts of the cluster are tried again with any machine"
    );
}

#[test]
fn scripts_run_after_their_dependencies() {
    let mut second = of_machines(script("second", phase("post")));
    second.deps.insert("first".to_owned());
    let world = with(ready(K3s, &["cp1", "w1"]), vec![script("first", phase("post")), second]);
    assert_snapshot!(about_scripts(&world), @r"
    script:first: phase post, on this computer
    script:second:cp1: phase post, on this computer  after script:first
    script:second:w1: phase post, on this computer  after script:first
    ");
    let mut world = world;
    fails(&mut world, "script:first");
    assert_snapshot!(about_scripts(&world), @"- GivenUp: the script first (phase post) failed: boom. Change the script, or fix the cause and run `nix8s node retry cp1`");
}

#[test]
fn an_external_provisioner_starts_only_a_new_silent_machine() {
    for (world, count) in [(blank(K3s, &["cp1", "w1"]), 1), (ready(K3s, &["cp1", "w1"]), 0)] {
        let mut world = with(world, vec![of_machines(script("create", ScriptTrigger::Absent))]);
        world.silence("w1");
        assert!(
            !ids(&world).iter().any(|id| id.starts_with("script:")),
            "the cluster may only be out of reach"
        );
        assert_eq!(world.planned().contains("may be a running member"), count == 1);
        world.approval.erase_all_new = true;
        assert_eq!(ids(&world).iter().filter(|id| id.starts_with("script:create")).count(), count);
        run_scripts(&mut world);
        assert!(!ids(&world).iter().any(|id| id.starts_with("script:")));
    }
}

#[test]
fn an_error_runs_its_hooks_once() {
    let hooks =
        vec![of_machines(script("alarm", ScriptTrigger::OnError)), script("all", ScriptTrigger::OnError)];
    let mut world = with(ready(K3s, &["cp1", "w1"]), hooks);
    assert_eq!(world.planned(), "");
    let failure = || Failure {
        class: FailureClass::Transient,
        message: "no".to_owned(),
        hint: None,
        bad_system: None,
        needs_reboot: false,
    };
    let effect = Effect::Uncordon { machine: name("w1") };
    happens(&mut world, What::Failed { effect: effect.clone(), failure: failure() });
    assert_eq!(ids(&world), ["script:alarm:w1", "script:all"]);
    run_scripts(&mut world);
    happens(&mut world, What::Failed { effect: effect.clone(), failure: failure() });
    assert!(ids(&world).is_empty(), "it fails on: that is the same error");
    done(&mut world, effect.clone());
    happens(&mut world, What::Failed { effect, failure: failure() });
    assert_eq!(ids(&world), ["script:alarm:w1", "script:all"], "what was well and fails again is another");
}

#[test]
fn hooks_for_a_removal_run_before_the_machine_is_forgotten() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.cluster.machines.remove(&name("w1"));
    let hook = of_machines(script("post", after(Transition::Delete)));
    let world = with(world, vec![hook]);
    let ids = ids(&world);
    let at = |id: &str| ids.iter().position(|other| other == id).unwrap();
    assert_eq!(at("script:post:w1") + 1, at("forget:w1"), "{ids:?}");
}

#[test]
fn with_a_phase_in_the_command_only_that_phase_starts() {
    let scripts = vec![script("first", phase("pre")), script("last", phase("post"))];
    let mut world = with(ready(K3s, &["cp1", "w1"]), scripts);
    world.not_joined("w1");
    world.approval = Approval { phase: Some("post".to_owned()), ..Approval::default() };
    assert_snapshot!(world.planned(), @r"
    script:last: phase post, on this computer
    - NotNamed: the phase kubernetes has pending steps, but --phase names post
    ");
    world.approval.phase = Some("kubernetes".to_owned());
    assert_eq!(ids(&world), ["join:w1"]);
}

#[test]
fn scripts_do_not_run_on_skipped_machines() {
    let mut world = blank(K3s, &["cp1", "w1"]);
    for machine in ["cp1", "w1"] {
        world.machine(machine).skip = true;
        world.silence(machine);
    }
    world.seen.history = nix8s_core::state::history::History::default();
    let on = Script { place: RunsOn::Node, on: Some(name("cp1")), ..script("there", phase("post")) };
    let scripts = vec![script("here", phase("pre")), of_machines(script("each", phase("post"))), on];
    let world = with(world, scripts);
    assert_snapshot!(world.planned(), @r"
    script:here: phase pre, on this computer
    - Skipped: cp1 is skipped: `skip` is set
    - Skipped: w1 is skipped: `skip` is set
    - Skipped: cp1 is skipped, so the script there is not run: `skip` is set
    ");
    // A machine that was removed and stays away is left alone as well.
    let mut world = world;
    world.history("w1").removed = true;
    world.seen.secrets = Known::Unknown;
    assert!(!world.planned().contains("secrets"), "{}", world.planned());
}
