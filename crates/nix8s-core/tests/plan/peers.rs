//! Each copy names the machine that sends the shared files.

use nix8s_core::model::Architecture;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::state::effect::Effect;

use crate::world::*;

fn change_kernels(names: &[&str]) -> World {
    let mut world = ready(K3s, names);
    world.approval.max_affected = Some(100);
    world.new_kernel();
    world
}

/// Each copy as `PEER>MACHINE`.
fn list_copies(world: &World) -> String {
    let copies = world.plan().steps.into_iter().filter_map(|step| match step.effect {
        Effect::Copy { machine, peer, .. } => {
            Some(format!("{}>{machine}", peer.as_ref().map_or("", |it| it.as_str())))
        }
        _ => None,
    });
    copies.collect::<Vec<_>>().join(" ")
}

fn give_system(world: &mut World, machine: &str) {
    let system = world.seen.wanted.as_option().unwrap()[&name(machine)].path.clone();
    world.probe(machine).copied.insert(system);
}

#[test]
fn this_computer_serves_one_machine_of_each_architecture_and_similar_machines_serve_each_other() {
    let mut world = change_kernels(&["cp1", "cp2", "cp3", "w1", "w2", "w3", "w4", "w5", "w6"]);
    for arm in ["w5", "w6"] {
        world.machine(arm).architecture = Architecture::Aarch64;
    }
    world.cluster.build = nix8s_core::model::BuildOn::Local;
    assert_eq!(list_copies(&world), ">cp1 cp1>cp2 cp1>cp3 cp1>w1 w1>w2 w1>w3 w2>w4 >w5 w5>w6");
}

#[test]
fn a_machine_that_has_its_system_takes_the_place_of_this_computer() {
    let mut world = change_kernels(&["cp1", "w1", "w2", "w3"]);
    give_system(&mut world, "w3");
    assert_eq!(list_copies(&world), "w3>cp1 w3>w1 w3>w2");
}

#[test]
fn a_machine_that_the_run_leaves_alone_is_no_peer() {
    let mut world = change_kernels(&["cp1", "w1", "w2"]);
    give_system(&mut world, "w2");
    world.approval.nodes = Some([name("w1")].into());
    assert_eq!(list_copies(&world), ">w1");
}
