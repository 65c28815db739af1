//! `nix8s destroy` removes a whole cluster.

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::Wait;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Os;

use crate::world::*;

fn taken_down(names: &[&str]) -> World {
    let mut world = ready(K3s, names);
    world.approval.destroy = true;
    world
}

#[test]
fn every_machine_is_cleaned_and_the_data_goes_last() {
    let world = taken_down(&["cp1", "cp2", "cp3", "w1", "w2"]);
    assert_snapshot!(world.planned());
    assert_eq!(world.foreseen(), Vec::<String>::new());
}

#[test]
fn destroying_needs_neither_an_api_server_nor_a_configuration() {
    let mut world = taken_down(&["cp1", "w1"]);
    world.seen.api = Known::Unknown;
    let with = world.planned();
    world.cluster.machines.clear();
    assert_eq!(world.planned(), with);
}

#[test]
fn silent_machines_are_named_and_lost_ones_are_left_out() {
    let mut world = taken_down(&["cp1", "w1", "w2"]);
    world.silence("w1");
    assert_snapshot!(world.planned());
    world.request_removal("w1", RemovalMode::Lost);
    assert!(!world.planned().contains("w1"), "{}", world.planned());
}

#[test]
fn machines_of_other_clusters_are_not_touched() {
    let mut world = taken_down(&["cp1", "w1"]);
    let plan = world.plan();
    world.probe("w1").mark.as_mut().unwrap().cluster = "other".to_owned();
    assert!(!world.planned().contains("w1"), "{}", world.planned());
    let broken = list_violations(&world.cluster, &world.seen, &plan, &world.approval);
    assert_eq!(broken.len(), 1, "the check would notice: {broken:?}");
}

#[test]
fn the_check_requires_the_right_order_and_approval() {
    let mut world = taken_down(&["cp1", "w1"]);
    let mut plan = world.plan();
    plan.steps.iter_mut().for_each(|step| step.after.clear());
    assert_eq!(list_violations(&world.cluster, &world.seen, &plan, &world.approval).len(), 1);
    world.approval.destroy = false;
    assert!(
        !list_violations(&world.cluster, &world.seen, &plan, &world.approval).is_empty(),
        "without that word it is not done"
    );
}

#[test]
fn no_control_plane_is_passed_over_without_a_wait() {
    let changes: [fn(&mut World); 3] = [
        |world| world.machine("cp2").skip = true,
        |world| {
            world.probe("cp2").mark.as_mut().unwrap().machine = "cp3".to_owned();
            world.probe("cp3").mark.as_mut().unwrap().machine = "cp2".to_owned();
        },
        |world| {
            world.seen.history = Default::default();
            let probe = world.probe("cp2");
            (probe.os, probe.datastore, probe.kubelet) = (Os::Installer, false, false);
            probe.mark.as_mut().unwrap().booted = true;
        },
    ];
    for change in changes {
        let mut world = taken_down(&["cp1", "cp2", "cp3"]);
        change(&mut world);
        let blocks =
            |wait: &Wait| wait.machine == Some(name("cp2")) && wait.cause.resolved_by() != ResolvedBy::Info;
        assert!(world.plan().waits.iter().any(blocks), "{}", world.planned());
    }
}
