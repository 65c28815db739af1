//! The user's scripts for machines that are removed: which of them still run.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::*;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;

use crate::scripts::*;
use crate::world::*;

/// A worker that joined a second ago, with these hooks configured, and has been removed from the
/// configuration since.
fn leaves(hooks: Vec<Script>) -> World {
    let mut world = with(ready(K3s, &["cp1", "w1"]), hooks);
    world.now += jiff::SignedDuration::from_secs(1);
    let join = Effect::Join { machine: name("w1"), role: Role::Worker, via: name("cp1"), restarts: false };
    done(&mut world, join);
    world.history("w1").joined.as_mut().unwrap().uid = Some("uid-w1".to_owned());
    world
}

fn is_removed(world: &mut World, machine: &str) {
    world.cluster.machines.remove(&name(machine));
    let digest =
        nix8s_core::state::membership::render_membership(&world.cluster, world.seen.api.as_option()).digest;
    world.probe("cp1").membership = Some(digest);
}

#[test]
fn hooks_for_joining_do_not_run_for_a_machine_that_is_being_removed() {
    let hooks = vec![of_machines(script("post", after(Transition::Join)))];
    let mut world = leaves(hooks);
    assert_eq!(ids(&world), ["script:post:w1"], "it stays: the hook is owed");
    is_removed(&mut world, "w1");
    assert_eq!(ids(&world), ["cordon:w1", "drain:w1", "clean:w1", "delete-node:w1", "forget:w1"]);
}

#[test]
fn a_failed_hook_for_joining_does_not_block_the_removal() {
    let hooks = vec![of_machines(script("post", after(Transition::Join)))];
    let mut world = leaves(hooks);
    fails(&mut world, "script:post:w1");
    assert!(world.planned().contains("GivenUp"), "{}", world.planned());
    is_removed(&mut world, "w1");
    assert_eq!(ids(&world), ["cordon:w1", "drain:w1", "clean:w1", "delete-node:w1", "forget:w1"]);
    assert!(!world.planned().contains("GivenUp"), "{}", world.planned());
}

#[test]
fn the_remaining_node_of_a_cleaned_first_server_does_not_count_as_a_join() {
    let mut world =
        with(ready(K3s, &["cp1", "cp2", "cp3"]), vec![of_machines(script("post", after(Transition::Join)))]);
    done(&mut world, Effect::Init { machine: name("cp1") });
    let joins = |world: &mut World| world.history("cp1").count_transitions(Transition::Join);
    assert_eq!(joins(&mut world), 1);
    // Deleting its Node failed: the next observation finds it, after the membership was forgotten.
    done(&mut world, Effect::Clean { machine: name("cp1"), orphan: false });
    let seen = What::Joined { machine: name("cp1"), uid: "uid-cp1".to_owned(), role: Role::ControlPlane };
    happens(&mut world, seen);
    assert_eq!(joins(&mut world), 1);
}

#[test]
fn an_initialisation_with_a_lost_answer_counts_as_a_join_once_its_node_exists() {
    let mut world = ready(K3s, &["cp1"]);
    world.history("cp1").joined = None;
    happens(&mut world, What::Started { effect: Effect::Init { machine: name("cp1") } });
    let seen = What::Joined { machine: name("cp1"), uid: "uid-cp1".to_owned(), role: Role::ControlPlane };
    happens(&mut world, seen);
    assert_eq!(world.history("cp1").count_transitions(Transition::Join), 1);
}

#[test]
fn hooks_for_removal_do_not_run_for_a_machine_that_never_joined() {
    let hooks = vec![
        of_machines(script("post", after(Transition::Delete))),
        script("all-post", after(Transition::Delete)),
    ];
    let mut world = with(ready(K3s, &["cp1"]), hooks);
    // The user declared a machine lost that was configured and never started; then it was removed from the
    // configuration.
    happens(&mut world, What::MarkedDelete { machine: name("w1"), lost: true, replace: false });
    assert_eq!(ids(&world), ["forget:w1"]);
    done(&mut world, Effect::Forget { machine: name("w1"), tombstone: false });
    assert_eq!(world.planned(), "", "the cluster's hook is not about it either");
}
