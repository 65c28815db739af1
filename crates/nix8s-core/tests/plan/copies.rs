//! Rule 18: machines with copies of replicated volumes.

use nix8s_core::model::Distribution;
use nix8s_core::model::StorePath;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::CopyState;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Volume;

use crate::world::World;
use crate::world::name;
use crate::world::ready;

/// Three workers that get another kernel, two at a time.
fn rolling() -> World {
    let mut world = ready(Distribution::K3s, &["cp1", "w1", "w2", "w3"]);
    world.new_kernel();
    world.copy_all();
    world.cluster.upgrade.max_unavailable = 2;
    world
}

fn holds(world: &mut World, name: &str, others: &[(&str, CopyState)]) {
    let others = others.iter().map(|(other, state)| ((*other).to_owned(), *state)).collect();
    world.probe(name).volumes = vec![Volume { name: "pvc-1".to_owned(), others }];
}

fn drained(world: &World) -> Vec<String> {
    let steps =
        world.plan().steps.into_iter().filter_map(|step| Some(step.id.strip_prefix("drain:")?.to_owned()));
    steps.collect()
}

#[test]
fn machines_with_copies_of_one_volume_change_one_after_the_other() {
    let mut world = rolling();
    assert_eq!(drained(&world), ["w1", "w2"]);
    holds(&mut world, "w1", &[("w2", CopyState::UpToDate)]);
    holds(&mut world, "w2", &[("w1", CopyState::UpToDate)]);
    assert_eq!(drained(&world), ["w1", "w3"]);
}

#[test]
fn the_last_copy_is_not_interrupted() {
    let mut world = rolling();
    for state in [CopyState::Missing, CopyState::Syncing] {
        holds(&mut world, "w1", &[("elsewhere", state)]);
        assert_eq!(drained(&world), ["w2", "w3"]);
        let planned = world.planned();
        assert!(planned.contains("w1 has the last up-to-date copy of the volume pvc-1"), "{planned}");
    }
    holds(&mut world, "w1", &[("elsewhere", CopyState::UpToDate), ("w9", CopyState::Syncing)]);
    assert!(world.planned().contains("w1 waits until w9 has caught up on the volume"), "{}", world.planned());
}

#[test]
fn a_single_copy_is_interrupted_but_not_removed() {
    let mut world = rolling();
    holds(&mut world, "w1", &[]);
    assert_eq!(drained(&world), ["w1", "w2"]);

    let mut world = ready(Distribution::K3s, &["cp1", "w1", "w2"]);
    world.cluster.machines.remove(&name("w1"));
    assert_eq!(drained(&world), ["w1"]);
    holds(&mut world, "w1", &[]);
    assert!(drained(&world).is_empty(), "{}", world.planned());
    assert!(world.planned().contains("linstor node evacuate w1"), "{}", world.planned());
}

#[test]
fn an_update_is_finished_when_the_machine_has_caught_up() {
    let mut world = ready(Distribution::K3s, &["cp1", "w1", "w2", "w3"]);
    holds(&mut world, "w2", &[("w1", CopyState::Syncing)]);
    assert!(world.plan().waits.is_empty(), "a new copy is no business of a rollout");
    world.seen.history.affected.insert(name("w1"));
    for state in [CopyState::Missing, CopyState::Syncing] {
        holds(&mut world, "w2", &[("w1", state)]);
        assert!(world.planned().contains("w1 is updated once it has caught up"), "{}", world.planned());
    }
    // The next machine waits, although it has no copy of that volume.
    world.cluster.machines.remove(&name("w3"));
    assert!(drained(&world).is_empty(), "{}", world.planned());
    holds(&mut world, "w2", &[("w1", CopyState::UpToDate)]);
    assert_eq!(drained(&world), ["w3"]);
}

#[test]
fn a_failed_system_with_the_last_copy_is_rolled_back_without_a_reboot() {
    let mut world = ready(Distribution::K3s, &["cp1", "w1", "w2"]);
    let (bad, good) = (world.probe("w1").running.clone().unwrap().path, StorePath::new("/nix/store/good"));
    world.probe("w1").copied.insert(good.clone());
    world.node("w1").cordon = Cordon::Managed;
    let history = world.seen.history.machine_mut(&name("w1"));
    (history.bad, history.good) = ([(bad, "no storage network".to_owned())].into(), Some(good.clone()));
    for (state, live) in [(CopyState::UpToDate, false), (CopyState::Missing, true)] {
        holds(&mut world, "w1", &[("w2", state)]);
        let rollback = Effect::Rollback { machine: name("w1"), to: good.clone(), live };
        assert!(world.plan().steps.iter().any(|step| step.effect == rollback), "{}", world.planned());
    }
}
