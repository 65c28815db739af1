//! Tests each [P] rule: `plan::list_violations` refuses a plan that was made to break it.

use std::time::Duration;

use nix8s_core::model::Action;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Reboot;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Purpose;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::planner::plan::rule::EnforcedBy;
use nix8s_core::planner::plan::rule::RULES;
use nix8s_core::planner::plan::rule::Rule;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::CopyState;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Volume;

use crate::world::*;

/// The rules that a plan of these effects breaks.
fn broken(world: &World, effects: Vec<Effect>) -> Vec<Rule> {
    let step = |effect: Effect| Step {
        id: effect.id(),
        effect,
        purpose: Purpose::HealthChecks,
        by: "test",
        risk: Risk::None,
        after: Vec::new(),
    };
    let steps = effects.into_iter().map(step).collect();
    let plan = Plan {
        running: Default::default(),
        cluster: world.cluster.name.clone(),
        at: now(),
        steps,
        waits: Vec::new(),
    };
    let mut rules: Vec<Rule> = list_violations(&world.cluster, &world.seen, &plan, &world.approval)
        .into_iter()
        .map(|v| v.rule)
        .collect();
    rules.dedup();
    rules
}

fn drain(n: &str) -> Vec<Effect> {
    vec![
        Effect::Cordon { machine: name(n) },
        Effect::Drain { machine: name(n), timeout: Duration::from_secs(300), delete: Default::default() },
    ]
}

fn switch(world: &World, n: &str) -> Effect {
    let system = world.seen.wanted.as_option().unwrap()[&name(n)].path.clone();
    Effect::Switch { machine: name(n), system, reboot: Reboot::Auto, action: Action::Switch, restarts: false }
}

fn install(world: &mut World, n: &str) -> Effect {
    Effect::Install {
        machine: name(n),
        provisioner: Provisioner::NixosAnywhere,
        system: StorePath::new("/nix/store/x"),
        version: world.cluster.version.clone(),
        scope: EraseScope::System,
        installation: "new".to_owned(),
        hardware: world.probe(n).hardware.clone(),
        again: false,
        kexec: false,
        remote: false,
        needs: None,
    }
}

const FIVE: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

#[test]
fn every_rule_for_plans_has_a_test() {
    let attacked = [1, 2, 3, 4, 5, 6, 7, 8, 9, 14, 16, 17, 18, 19, 20, 21, 22, 23];
    let held: Vec<u8> =
        RULES.iter().filter(|r| r.held.contains(&EnforcedBy::Plan)).map(|r| r.number).collect();
    assert_eq!(held, attacked);
}

#[test]
fn rule_1_unknown_is_not_absent() {
    let mut world = ready(K3s, &FIVE);
    world.silence("w1");
    assert_eq!(broken(&world, drain("w1")), [Rule::UnknownIsNotAbsent]);
    let mut world = ready(K3s, &FIVE);
    world.seen.api = Known::Unknown;
    assert!(broken(&world, drain("w1")).contains(&Rule::UnknownIsNotAbsent));
}

#[test]
fn rule_2_a_machine_is_not_erased_again_without_a_new_approval() {
    let mut world = ready(K3s, &FIVE);
    world.not_joined("w1");
    let again = install(&mut world, "w1");
    assert_eq!(broken(&world, vec![again.clone()]), [Rule::NeverErasedTwice]);
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert_eq!(broken(&world, vec![again.clone()]), []);
    // An approval is valid once.
    world.seen.history.installed.insert(name("w1"));
    assert_eq!(broken(&world, vec![again]), [Rule::NeverErasedTwice]);
}

#[test]
fn rule_3_a_cluster_is_initialised_only_once() {
    let world = ready(K3s, &FIVE);
    assert_eq!(broken(&world, vec![Effect::Init { machine: name("cp1") }]), [Rule::InitialisedOnce]);
    let mut world = blank(K3s, &FIVE);
    assert_eq!(broken(&world, vec![Effect::Init { machine: name("cp1") }]), [Rule::InitialisedOnce]);
    world.seen.history.first_server = Some(name("cp1"));
    assert_eq!(broken(&world, vec![Effect::Init { machine: name("cp1") }]), []);
    world.probe("cp3").datastore = true;
    assert_eq!(broken(&world, vec![Effect::Init { machine: name("cp1") }]), [Rule::InitialisedOnce]);
    let mut world = replaced_and_forgotten();
    world.seen.history.first_server = Some(name("cp1"));
    assert_eq!(broken(&world, vec![Effect::Init { machine: name("cp1") }]), [Rule::InitialisedOnce]);
}

/// A running cluster whose control plane was replaced in the configuration, and whose event log was lost. Its worker still runs.
fn replaced_and_forgotten() -> World {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.seen.api = Known::Unknown;
    world.seen.history = Default::default();
    world.history("cp1").installs = 1;
    let probe = world.probe("cp1");
    (probe.datastore, probe.kubelet, probe.distribution_state, probe.etcd) = (false, false, false, None);
    world
}

#[test]
fn a_worker_that_runs_shows_that_there_is_a_cluster() {
    let world = replaced_and_forgotten();
    let plan = world.plan();
    let begins = [EffectKind::ElectFirstServer, EffectKind::Init, EffectKind::Clean];
    assert!(plan.steps.iter().all(|step| !begins.contains(&step.effect.kind())), "{}", show(&plan));
    assert!(
        plan.waits.iter().any(|wait| matches!(wait.reason, Some(Reason::MembersOfUnknownBeginning { .. }))),
        "{}",
        show(&plan)
    );
    // After `nix8s reset`, a control plane that was there before and has no data shows that the cluster is gone.
    let mut world = world;
    world.history("cp1").installs = 0;
    let plan = world.plan();
    assert!(plan.steps.iter().any(|step| begins.contains(&step.effect.kind())), "{}", show(&plan));
}

#[test]
fn rule_4_etcd_keeps_its_majority() {
    let mut world = ready(K3s, &FIVE);
    assert_eq!(broken(&world, [drain("cp1"), drain("cp2")].concat()), [Rule::EtcdQuorum]);
    let defragment = Effect::Defragment { machine: name("cp1") };
    let restart = Effect::Restart { machine: name("cp2"), voted: true, renew: false };
    assert_eq!(broken(&world, vec![defragment.clone(), restart]), [Rule::EtcdQuorum]);
    assert_eq!(broken(&world, vec![defragment]), []);
    world.unhealthy("cp3");
    assert_eq!(broken(&world, drain("cp1")), [Rule::EtcdQuorum]);
    assert_eq!(broken(&world, drain("cp3")), []);
    let mut single = ready(K3s, &["cp1", "w1"]);
    assert_eq!(broken(&single, drain("cp1")), []);
    single.approval.denied.insert(Risk::Interrupts);
    assert_eq!(broken(&single, drain("cp1")), [Rule::EtcdQuorum]);
}

#[test]
fn rule_5_workers_stay_available() {
    let mut world = ready(K3s, &FIVE);
    assert_eq!(broken(&world, [drain("w1"), drain("w2")].concat()), [Rule::MaxUnavailable]);
    world.node("w2").ready = false;
    assert_eq!(broken(&world, drain("w1")), [Rule::MaxUnavailable]);
    assert_eq!(broken(&world, drain("w2")), []);
    world.machine("w2").skip = true;
    assert_eq!(broken(&world, drain("w1")), []);
}

#[test]
fn rule_6_a_system_is_copied_before_its_machine_is_drained() {
    let mut world = ready(K3s, &FIVE);
    world.new_kernel();
    let mut effects = drain("w1");
    effects.push(switch(&world, "w1"));
    assert_eq!(broken(&world, effects.clone()), [Rule::CopyBeforeDrain]);
    world.copy_all();
    assert_eq!(broken(&world, effects), []);
}

#[test]
fn rules_7_and_16_failed_systems_stop_the_rollout_and_are_not_repeated() {
    let mut world = ready(K3s, &FIVE);
    world.new_kernel();
    world.copy_all();
    let bad = world.seen.wanted.as_option().unwrap()[&name("w1")].path.clone();
    world.history("w1").bad.insert(bad, "not Ready".to_owned());
    assert_eq!(broken(&world, vec![switch(&world, "w2")]), [Rule::RollHalts]);
    assert!(broken(&world, vec![switch(&world, "w1")]).contains(&Rule::FailedSystems));
    world.cluster.upgrade.failure_budget = 1;
    assert_eq!(broken(&world, vec![switch(&world, "w2")]), []);
}

#[test]
fn rule_8_a_switch_or_join_out_of_order_is_refused() {
    let mut world = ready(K3s, &FIVE);
    world.new_kernel();
    world.copy_all();
    assert_eq!(broken(&world, vec![switch(&world, "cp1")]), [Rule::Order]);
    let mut world = ready(K3s, &FIVE);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_eq!(broken(&world, vec![switch(&world, "w1")]), [Rule::Order]);
    assert_eq!(broken(&world, vec![switch(&world, "cp2")]), []);
    // A machine that joins while a control plane rolls back may end up newer than it.
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.not_joined("w2");
    let join = || Effect::Join { machine: name("w2"), role: Role::Worker, via: name("cp1"), restarts: false };
    let back =
        Effect::Rollback { machine: name("cp1"), to: StorePath::new("/nix/store/before"), live: false };
    assert_eq!(broken(&world, vec![join()]), []);
    assert_eq!(broken(&world, vec![back, join()]), [Rule::Order]);
}

#[test]
fn rule_9_etcd_is_left_before_the_node_goes() {
    let world = ready(K3s, &FIVE);
    let delete = Effect::DeleteNode { machine: name("cp2"), uid: "uid-cp2".to_owned() };
    assert_eq!(broken(&world, vec![delete.clone()]), [Rule::LeaveBeforeDelete]);
    let leave = Effect::LeaveEtcd { machine: name("cp2"), via: name("cp1"), there: true };
    assert_eq!(broken(&world, vec![leave, delete]), []);
}

#[test]
fn rule_14_nix8s_only_uncordons_what_it_cordoned() {
    let mut world = ready(K3s, &FIVE);
    let uncordon = || vec![Effect::Uncordon { machine: name("w1") }];
    world.node("w1").cordon = Cordon::Managed;
    assert_eq!(broken(&world, uncordon()), []);
    world.node("w1").cordon = Cordon::Foreign;
    assert_eq!(broken(&world, uncordon()), [Rule::CordonOwner]);
}

#[test]
fn rule_17_no_more_machines_are_affected_than_approved() {
    let mut world = ready(K3s, &FIVE);
    world.approval.max_affected = Some(0);
    assert_eq!(broken(&world, drain("w1")), [Rule::BlastRadius]);
    world.approval.max_affected = Some(1);
    assert_eq!(broken(&world, drain("w1")), []);
    world.machine("w1").role = Role::ControlPlane;
    assert_eq!(broken(&world, drain("w1")), [Rule::BlastRadius]);
}

/// Seed 304449.
#[test]
fn rule_17_counts_cleaned_and_switched_machines_together() {
    let mut world = ready(K3s, &FIVE);
    world.approval.max_affected = Some(1);
    world.history("w1").joined = None;
    world.probe("w1").distribution_state = true;
    if let Known::Known(api) = &mut world.seen.api {
        api.nodes.remove(&name("w1"));
    }
    assert!(world.planned().contains("clean:w1"), "{}", world.planned());
    world.new_kernel();
    world.copy_all();
    let planned = world.planned();
    assert!(planned.contains("clean:w1") && !planned.contains("cordon"), "{planned}");
    world.approval.max_affected = Some(5);
    assert!(world.planned().contains("cordon"), "{}", world.planned());
}

/// Seed 525211.
#[test]
fn rule_17_counts_a_silent_machine_whose_removal_has_started() {
    let mut world = ready(K3s, &FIVE);
    world.approval.max_affected = Some(4);
    world.cluster.upgrade.max_unavailable = 2;
    world.request_removal("w1", RemovalMode::InOrder);
    world.node("w1").cordon = Cordon::Managed;
    world.new_kernel();
    world.copy_all();
    world.silence("w1");
    assert!(!world.planned().contains("cordon"), "{}", world.planned());
    world.approval.max_affected = Some(5);
    assert!(world.planned().contains("cordon"), "{}", world.planned());
}

#[test]
fn rule_17_a_restarted_loop_still_counts_the_machines_that_it_had_affected() {
    let event = |what| Event { v: EVENT_VERSION, seq: 1, at: now(), run: "r".to_owned(), author: None, what };
    let start = |command: &str| event(What::RunStarted { command: command.to_owned() });
    let end = |outcome: &str| event(What::RunEnded { outcome: outcome.to_owned() });
    let affected = || event(What::Started { effect: drain("w1").remove(0) });
    let count = |events: &[Event]| History::from_events(events).affected.len();
    assert_eq!(count(&[start("run"), affected(), start("run")]), 1, "it was killed");
    assert_eq!(count(&[start("run"), affected(), end("interrupted"), start("run")]), 1);
    assert_eq!(count(&[start("run"), affected(), end("converged"), start("run")]), 0);
    assert_eq!(count(&[start("run"), affected(), start("apply")]), 0, "a person began something new");
}

#[test]
fn a_virtual_machine_is_destroyed_by_name_and_after_it_has_left() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let destroy = || vec![Effect::DeleteMachine { machine: name("w1") }];
    assert_eq!(broken(&world, destroy()), [Rule::NeverErasedTwice, Rule::LeaveBeforeDelete]);
    world.not_joined("w1");
    assert_eq!(broken(&world, destroy()), [Rule::NeverErasedTwice]);
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert_eq!(broken(&world, destroy()), []);
}

#[test]
fn rule_18_volumes_keep_a_copy() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.cluster.upgrade.max_unavailable = 2;
    let volume =
        |other: &str, state| Volume { name: "pvc-1".to_owned(), others: [(other.to_owned(), state)].into() };
    world.probe("w1").volumes = vec![volume("w2", CopyState::UpToDate)];
    world.probe("w2").volumes = vec![volume("w1", CopyState::UpToDate)];
    assert_eq!(broken(&world, drain("w1")), []);
    assert_eq!(broken(&world, [drain("w1"), drain("w2")].concat()), [Rule::VolumeCopies]);
    world.probe("w1").volumes = vec![volume("w2", CopyState::Syncing)];
    assert_eq!(broken(&world, drain("w1")), [Rule::VolumeCopies]);
    // A machine that was drained before is switched.
    world.node("w1").cordon = Cordon::Managed;
    assert_eq!(broken(&world, vec![switch(&world, "w1")]), [Rule::VolumeCopies]);
}

#[test]
fn a_forecast_copies_all_systems_of_the_next_release_before_the_first_cordon() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.seen.wanted_version = world.cluster.version.next_minor();
    world.cluster.version = world.seen.wanted_version.next_minor();
    world.evaluate("next");
    let steps = world.foreseen();
    let find_last = |id: &str| steps.iter().rposition(|step| step == id).unwrap();
    assert!(find_last("copy:w1") < find_last("cordon:cp1"), "{steps:?}");
}
