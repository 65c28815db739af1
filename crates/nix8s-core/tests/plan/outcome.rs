//! A run without steps succeeds only if its goal is observed.

use nix8s_core::approval::Task;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::plan::Reason;

use crate::reinstallations::list_reasons;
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
    let history = world.history("w1");
    (history.delete, history.lost, history.replace) = (true, true, true);
    world.approval.task = Some(Task::Start);
    assert_eq!(list_reasons(&world), [Reason::NodeAwaitsApply { name: name("w1") }]);
}
