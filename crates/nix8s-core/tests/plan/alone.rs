//! A single k3s server with SQLite: there is no etcd that could report anything.

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::Reason;

use crate::world::*;

/// A server with SQLite, and a worker.
fn alone(names: &[&str]) -> World {
    let mut world = ready(K3s, names);
    (world.probe("cp1").etcd, world.probe("cp1").sqlite) = (None, true);
    world
}

#[test]
fn a_server_with_sqlite_is_updated_if_outages_are_approved() {
    let mut world = alone(&["cp1", "w1"]);
    world.new_kernel();
    world.copy_all();
    let wanted = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
    world.history("w1").good = Some(wanted.path.clone());
    world.probe("w1").running = Some(wanted);
    assert_snapshot!(world.planned(), @r"
    cordon:cp1 [Interrupts]: to update kernel
    drain:cp1 [Interrupts]: pods are evicted first, within their disruption budgets  after cordon:cp1
    switch:cp1 [Interrupts]: to update kernel  after drain:cp1
    check-gates:cp1: after every change  after switch:cp1
    uncordon:cp1: the node can accept pods again  after check-gates:cp1
    ");
    world.approval.denied.insert(nix8s_core::model::approval::Risk::Interrupts);
    assert!(world.plan().steps.is_empty());
    assert!(world.planned().contains("NeedsApproval"), "{}", world.planned());
}

#[test]
fn a_single_server_with_etcd_or_another_control_plane_waits_for_the_state_of_etcd() {
    for change in [
        |world: &mut World| world.probe("cp1").sqlite = false,
        // Another control plane: known by its Node, by the event log, or by its data.
        |world: &mut World| world.node("w1").control_plane = true,
        |world: &mut World| {
            world.history("w1").joined.as_mut().unwrap().role = nix8s_core::model::Role::ControlPlane;
        },
        |world: &mut World| world.probe("w1").datastore = true,
    ] {
        let mut world = alone(&["cp1", "w1"]);
        change(&mut world);
        world.new_kernel();
        world.copy_all();
        let wanted = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
        world.history("w1").good = Some(wanted.path.clone());
        world.probe("w1").running = Some(wanted);
        let plan = world.plan();
        let of = plan.steps.iter().filter(|step| step.effect.machine() == Some(&name("cp1")));
        assert_eq!(of.map(|step| step.id.clone()).collect::<Vec<_>>(), [] as [&str; 0]);
        let waits: Vec<_> = plan
            .waits
            .iter()
            .filter(|wait| {
                matches!(wait.reason, Some(Reason::EtcdIsUnknown { .. } | Reason::VoteIsUnknown { .. }))
            })
            .collect();
        assert_eq!(waits.len(), 1, "{:?}", plan.waits);
    }
}

#[test]
fn a_server_with_sqlite_is_not_removed_and_no_second_control_plane_joins() {
    let mut world = alone(&["cp1", "w1"]);
    world.request_removal("cp1", RemovalMode::InOrder);
    assert!(world.planned().contains("cp1 has the only copy of the cluster's data"), "{}", world.planned());
    assert!(world.plan().steps.is_empty());
    let mut world = ready(K3s, &["cp1", "cp2"]);
    world.not_joined("cp2");
    (world.probe("cp1").etcd, world.probe("cp1").sqlite) = (None, true);
    let planned = world.planned();
    assert!(planned.contains("cp2 waits: cp1 has the cluster's data in a file"), "{planned}");
    assert!(!planned.contains("join:cp2"), "{planned}");
}
