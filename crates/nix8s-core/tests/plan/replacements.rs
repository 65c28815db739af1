//! Machines that replace others: a member is removed only after its replacement has joined.

use std::sync::Arc;

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Parts;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Transition;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::history::Occurrences;
use nix8s_core::state::hold::HeldMachine;
use nix8s_core::state::hold::Hold;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Os;

use crate::world::*;

/// A cluster in which the machines of `new` replace those of `old`, and answer as installers.
fn replaced(old: &[&str], new: &[&str]) -> World {
    let all: Vec<&str> = ["cp1", "w1"].iter().filter(|n| !old.contains(n)).chain(old).copied().collect();
    let mut world = ready(K3s, &all);
    let both: Vec<&str> = all.iter().chain(new).copied().collect();
    let blank = blank(K3s, &both);
    for n in new {
        world.cluster.machines.insert(name(n), blank.cluster.machines[&name(n)].clone());
        world.seen.machines.insert(name(n), blank.seen.machines[&name(n)].clone());
    }
    for n in old {
        world.cluster.machines.remove(&name(n));
    }
    world.evaluate("a");
    world
}

fn leaves(world: &World, who: &str) -> bool {
    world
        .plan()
        .steps
        .iter()
        .any(|step| matches!(&step.effect, Effect::Drain { machine, .. } if *machine == name(who)))
}

#[test]
fn a_worker_is_removed_after_its_replacement_has_joined() {
    let mut world = replaced(&["w1", "w2"], &["w3", "w4"]);
    let plan = world.planned();
    assert!(!leaves(&world, "w1") && !leaves(&world, "w2"), "{plan}");
    assert!(
        plan.contains("install:w3") && plan.contains("w1 is removed once its replacement w3 has joined"),
        "{plan}"
    );
    // Its Node exists.
    let joined = ready(K3s, &["cp1", "w3"]);
    world.seen.machines.insert(name("w3"), joined.seen.machines[&name("w3")].clone());
    let (Known::Known(api), Known::Known(with)) = (&mut world.seen.api, &joined.seen.api) else {
        unreachable!()
    };
    api.nodes.insert(name("w3"), with.nodes[&name("w3")].clone());
    assert!(leaves(&world, "w1") && !leaves(&world, "w2"), "{}", world.planned());
}

#[test]
fn a_removal_by_the_user_does_not_wait_for_a_replacement() {
    let mut world = replaced(&["w1", "w2"], &["w3", "w4"]);
    world.request_removal("w2", RemovalMode::InOrder);
    assert!(leaves(&world, "w2"), "{}", world.planned());
}

#[test]
fn new_control_planes_join_through_those_that_are_removed_afterwards() {
    let mut world = replaced(&["cp1"], &["cp2"]);
    assert!(!leaves(&world, "cp1"), "{}", world.planned());
    let installed = ready(K3s, &["cp1", "cp2"]);
    let mut seen = installed.seen.machines[&name("cp2")].clone();
    let probe = seen.probe.as_mut().unwrap();
    (probe.kubelet, probe.datastore, probe.distribution_state, probe.etcd) = (false, false, false, None);
    probe.running = world.seen.wanted.as_option().unwrap().get(&name("cp2")).cloned();
    world.seen.machines.insert(name("cp2"), seen);
    let plan = world.planned();
    assert!(plan.contains("join:cp2") && !leaves(&world, "cp1"), "{plan}");
}

/// A former member that is being reinstalled counts as down until it is back.
#[test]
fn machines_are_reinstalled_one_after_the_other() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1", "w2"]);
    let blank = blank(K3s, &["cp1", "cp2", "cp3", "w1", "w2"]);
    for machine in ["cp1", "cp2", "w1", "w2"] {
        world.request(machine, Work::Reinstall { scope: EraseScope::System });
        world.approval.erase.insert(name(machine), EraseScope::System);
    }
    let first = ["cp1", "cp2", "w1", "w2"].map(|who| leaves(&world, who));
    assert_eq!(first, [true, false, true, false], "{}", world.planned());
    // They were removed, and are not installed yet.
    for machine in ["cp1", "w1"] {
        let joined = Occurrences { count: 1, last: now() };
        world.history(machine).transitions.insert(Transition::Join, joined);
        world.history(machine).joined = None;
        world.seen.machines.insert(name(machine), blank.seen.machines[&name(machine)].clone());
        let Known::Known(api) = &mut world.seen.api else { unreachable!() };
        api.nodes.remove(&name(machine));
    }
    for machine in ["cp2", "cp3"] {
        world.probe(machine).etcd.as_mut().unwrap().retain(|member| member.name != "cp1");
    }
    let then = ["cp2", "w2"].map(|who| leaves(&world, who));
    assert_eq!(then, [false, false], "{}", world.planned());
}

#[test]
fn a_new_machine_does_not_get_the_change_that_its_kind_has_rolled_back() {
    let mut world = replaced(&[], &["cp2", "w2"]);
    world.machine("cp1").parts = Arc::new(Parts::from_fn(|_| "faulty".to_owned()));
    world.evaluate("a");
    let machines = ["cp1", "w1"].map(|machine| {
        let instead_of = [world.seen.wanted.as_option().unwrap()[&name(machine)].path.clone()].into();
        (name(machine), HeldMachine { system: world.probe(machine).running.clone().unwrap(), instead_of })
    });
    world.seen.history.hold = Some(Hold { run: 1, at: now(), machines: machines.into() }.into());
    world.seen.apply_hold();
    let list_refused = |world: &World| {
        let waits =
            world.plan().waits.into_iter().filter(|it| it.kind == ReasonKind::WouldGetRolledBackSystem);
        Vec::from_iter(waits.filter_map(|wait| wait.machine))
    };
    assert_eq!(list_refused(&world), [name("cp2")]);
    assert!(world.planned().contains("install:w2") && !world.planned().contains("install:cp2"));
    // Nothing shows whether the change reaches a template that no held machine has.
    world.machine("w2").templates = vec!["other".to_owned()];
    world.machine("w2").provisioner = Provisioner::NixosRebuild;
    world.probe("w2").os = Os::NixOs { release: "26.05".to_owned() };
    assert_eq!(list_refused(&world), [name("cp2"), name("w2")]);
}

#[test]
fn a_dead_control_plane_is_not_installed_with_a_version_that_cannot_join() {
    for has_left in [false, true] {
        let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
        *world.probe("cp2") = blank(K3s, &["cp2"]).probe("cp2").clone();
        world.node("cp2").ready = false;
        world.unhealthy("cp2");
        if has_left {
            world.not_joined("cp2");
            world.history("cp2").transitions.insert(Transition::Join, Occurrences { count: 1, last: now() });
        }
        world.approval.erase.insert(name("cp2"), EraseScope::System);
        let installs = |world: &World| (world.planned() + &world.foreseen().concat()).contains("install:cp2");
        assert!(installs(&world), "{}", world.planned());
        world.cluster.version = "v1.35.1".parse().unwrap();
        world.evaluate("a");
        assert!(!installs(&world), "{}", world.planned());
        assert!(world.plan().waits.iter().any(|wait| wait.kind == ReasonKind::ReturnsBeforeUpgrade));
    }
}
