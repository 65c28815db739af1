//! A run without steps succeeds only if its goal is observed.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::approval::Task;
use nix8s_core::planner::plan::Reason;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::EtcdMember;

use crate::reinstallations::list_reasons;
use crate::scripts::done;
use crate::scripts::happens;
use crate::world::*;

#[test]
fn an_unhealthy_etcd_member_under_a_ready_node_is_not_as_configured() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.unhealthy("cp2");
    world.node("cp2").ready = true;
    assert_eq!(list_reasons(&world), [Reason::MemberIsUnhealthy { name: name("cp2") }]);
    world.machine("cp2").skip = true;
    assert!(list_reasons(&world).contains(&Reason::UntouchedMemberIsUnhealthy { name: name("cp2") }));
}

#[test]
fn a_cluster_is_not_running_while_a_node_awaits_its_replacement() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.silence("w1");
    world.node("w1").ready = false;
    world.request_removal("w1", RemovalMode::Replaced);
    world.approval.task = Some(Task::Start);
    assert_eq!(list_reasons(&world), [Reason::NodeAwaitsApply { name: name("w1") }]);
}

#[test]
fn a_restore_reports_the_node_of_a_removed_machine_while_that_node_still_looks_ready() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.silence("w1");
    world.request_removal("w1", RemovalMode::InOrder);
    world.history("w1").removed = true;
    world.approval.task = Some(Task::Rejoin);
    assert!(list_reasons(&world).contains(&Reason::NodeAwaitsApply { name: name("w1") }));
}

#[test]
fn the_former_etcd_of_replaced_control_planes_is_not_taken_for_the_cluster() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.unhealthy("cp1");
    world.probe("cp1").etcd = ready(K3s, &["cp1"]).probe("cp1").etcd.clone();
    for machine in ["cp2", "cp3"].map(name) {
        happens(&mut world, What::LeftBehind { machine: machine.clone() });
        happens(&mut world, What::MarkedDelete { machine: machine.clone(), lost: true, replace: true });
        done(&mut world, Effect::Forget { machine, tombstone: true });
    }
    assert_eq!(Vec::from_iter(world.seen.list_etcd_views_with_quorum().map(<[_]>::len)), [1]);
}

#[test]
fn removed_control_planes_that_run_a_second_cluster_are_reported() {
    let (mut world, mut alone) = (ready(K3s, &["cp1", "cp2", "cp3"]), ready(K3s, &["cp1"]));
    world.probe("cp1").etcd = alone.probe("cp1").etcd.clone();
    world.seen.api = alone.seen.api;
    for machine in ["cp2", "cp3"].map(name) {
        happens(&mut world, What::MarkedDelete { machine: machine.clone(), lost: true, replace: false });
        done(&mut world, Effect::Forget { machine, tombstone: true });
    }
    assert!(
        list_reasons(&world).contains(&Reason::RemovedRunsFormerCluster { name: name("cp2") }),
        "{}",
        world.planned()
    );
}

#[test]
fn a_cluster_is_not_as_configured_while_its_etcd_is_unknown_or_has_a_member_without_a_name() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    for machine in ["cp1", "cp2", "cp3"] {
        let members = world.probe(machine).etcd.as_mut().unwrap();
        members.push(EtcdMember {
            name: String::new(),
            id: "4d".to_owned(),
            healthy: false,
            ..members[0].clone()
        });
    }
    assert_eq!(list_reasons(&world), [Reason::MemberNeverStarted { id: "4d".to_owned() }]);
    ["cp1", "cp2", "cp3"].into_iter().for_each(|machine| world.probe(machine).etcd = None);
    assert!(list_reasons(&world).contains(&Reason::EtcdHealthIsUnknown), "{}", world.planned());
}

#[test]
fn a_cluster_is_not_shut_down_while_a_member_with_other_hardware_runs() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.probe("w1").hardware.uuid = "another-mainboard".to_owned();
    (world.approval.task, world.seen.history.is_shut_down) = (Some(Task::Shutdown), true);
    assert_eq!(list_reasons(&world), [Reason::IsUnrecognisedInShutdown { name: name("w1") }]);
}
