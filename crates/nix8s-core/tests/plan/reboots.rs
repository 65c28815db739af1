//! The plan decides whether a switch reboots its machine, and drains the node first.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;

use crate::reinstallations::list_kinds;
use crate::scripts::happens;
use crate::world::*;

fn change_a_setting() -> World {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.evaluate("other");
    world.copy_all();
    assert_eq!(list_kinds(&world), [EffectKind::Switch, EffectKind::CheckGates]);
    world
}

fn assert_drain_and_reboot(world: &World) {
    assert_eq!(list_kinds(world)[..2], [EffectKind::Cordon, EffectKind::Drain]);
    assert!(matches!(world.plan().steps[2].effect, Effect::Switch { restarts: true, .. }));
}

#[test]
fn a_small_change_drains_a_machine_with_a_pending_kernel() {
    let mut world = change_a_setting();
    world.probe("w1").needs_reboot = true;
    assert_drain_and_reboot(&world);
}

#[test]
fn a_switch_that_the_machine_refuses_is_planned_again_with_a_drain() {
    let mut world = change_a_setting();
    let effect = world.plan().steps[0].effect.clone();
    let failure = Failure {
        class: FailureClass::Transient,
        message: String::new(),
        hint: None,
        bad_system: None,
        needs_reboot: true,
    };
    happens(&mut world, What::Started { effect: effect.clone() });
    happens(&mut world, What::Failed { effect, failure });
    assert_drain_and_reboot(&world);
}

#[test]
fn a_ready_node_without_a_kubelet_is_awaited_and_counts_as_unavailable() {
    let mut world = change_a_setting();
    world.probe("w1").needs_reboot = true;
    world.probe("w2").kubelet = false;
    assert!(world.has_wait(ReasonKind::KubeletIsNotRunning), "{}", world.planned());
    assert!(world.has_wait(ReasonKind::OthersAreDown) && !world.has_step("drain:w1"), "{}", world.planned());
    world.probe("w1").kubelet = false;
    assert!(!world.has_step("drain:w1"), "its pods still serve: {}", world.planned());
}
