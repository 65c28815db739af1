//! Members are removed.

use insta::assert_snapshot;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::Restarts;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::SshReachability;

use crate::world::*;

fn without(names: &[&str], gone: &str) -> World {
    let mut world = ready(K3s, names);
    world.cluster.machines.remove(&name(gone));
    world.evaluate("a");
    let digest =
        nix8s_core::state::membership::render_membership(&world.cluster, world.seen.api.as_option()).digest;
    for n in names.iter().filter(|n| **n != gone) {
        world.probe(n).membership = Some(digest.clone());
    }
    world
}

#[test]
fn a_worker_that_left_the_configuration_is_drained_cleaned_and_deleted() {
    let world = without(&["cp1", "w1", "w2"], "w2");
    assert_snapshot!(world.planned());
}

#[test]
fn a_control_plane_leaves_etcd_first_and_only_with_a_majority() {
    let mut world = without(&["cp1", "cp2", "cp3", "w1"], "cp2");
    assert_snapshot!(world.planned());
    world.unhealthy("cp3");
    assert_snapshot!(world.planned());
}

#[test]
fn the_last_copy_of_the_data_is_not_taken_down() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.request_removal("cp1", RemovalMode::InOrder);
    assert_snapshot!(world.planned());
}

/// Seed 680558: the only configured control plane was a tombstone.
#[test]
fn all_members_of_etcd_are_not_removed_together() {
    let mut world = ready(K3s, &["cp1", "cp2", "w1"]);
    for name in ["cp1", "cp2"] {
        world.request_removal(name, RemovalMode::InOrder);
    }
    assert_snapshot!(world.planned());
}

#[test]
fn a_silent_member_waits_for_a_person() {
    let mut world = without(&["cp1", "w1", "w2"], "w2");
    world.silence("w2");
    assert_snapshot!(world.planned());
    world.request_removal("w2", RemovalMode::Lost);
    world.node("w2").ready = false;
    assert_snapshot!(world.planned());
}

#[test]
fn a_machine_that_was_declared_lost_and_answers_is_reported() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.request_removal("w1", RemovalMode::Lost);
    assert_snapshot!(world.planned(), @"- NotOurMachine: w1 was declared lost, but answers: run `nix8s node delete w1` without --lost");
}

#[test]
fn a_removed_member_does_not_join_until_the_user_undeletes_it() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("w1"));
    world.history("w1").removed = true;
    world.history("w1").joined = None;
    assert_snapshot!(world.planned(), @"- Tombstone: w1 was removed: `nix8s node undelete w1` adds it again");
}

#[test]
fn a_lost_control_plane_that_returns_is_cleaned_unless_its_etcd_has_a_quorum() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    let former = world.probe("cp3").clone();
    world.not_joined("cp3");
    let forget = Effect::Forget { machine: name("cp3"), tombstone: true };
    for what in [
        What::MarkedDelete { machine: name("cp3"), lost: true, replace: false },
        What::Done { effect: forget, took_ms: 0, note: None },
        What::Undeleted { machine: name("cp3") },
    ] {
        world.seen.history.apply(&Event {
            v: 1,
            seq: 1,
            at: now(),
            run: "run".to_owned(),
            author: None,
            what,
        });
    }
    let cleans = |world: &World| world.plan().steps.iter().any(|step| step.id == "clean:cp3");
    *world.probe("cp3") = Probe { etcd: None, ..former.clone() };
    assert!(cleans(&world), "{}", world.planned());

    let alone = former.etcd.iter().flatten().filter(|member| member.name == "cp3").cloned().collect();
    world.probe("cp3").etcd = Some(alone);
    assert!(!cleans(&world), "{}", world.planned());
}

#[test]
fn the_restored_node_of_a_removed_machine_is_deleted_without_a_restart() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.history("w1").removed = true;
    world.node("w1").ready = false;
    world.probe("w1").kubelet = false;
    world.probe("w1").distribution_state = false;
    assert!(world.planned().contains("delete-node:w1"), "{}", world.planned());
}

#[test]
fn a_role_changes_only_when_named() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.machine("cp3").role = Role::Worker;
    world.evaluate("a");
    let digest =
        nix8s_core::state::membership::render_membership(&world.cluster, world.seen.api.as_option()).digest;
    for n in ["cp1", "cp2", "cp3", "w1"] {
        world.probe(n).membership = Some(digest.clone());
    }
    assert_snapshot!(world.planned(), @"- NeedsApproval: cp3 is a control plane, but is configured as a worker: add `--node cp3` to approve removing it and joining it again");
    world.approval.nodes = Some([name("cp3")].into());
    assert_snapshot!(world.planned());
}

#[test]
fn unmanaged_nodes_are_reported_and_left_alone() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let mut other = ready(K3s, &["cp1", "w9"]);
    let node = other.node("w9").clone();
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.insert(name("w9"), node);
    let plan = world.planned();
    assert!(plan.contains("write-membership:w1"), "members know unmanaged nodes, too: {plan}");
    let digest =
        nix8s_core::state::membership::render_membership(&world.cluster, world.seen.api.as_option()).digest;
    for n in ["cp1", "w1"] {
        world.probe(n).membership = Some(digest.clone());
    }
    assert_snapshot!(world.planned(), @"- ForeignNode: w9 is a node that is not in the configuration, and this computer has no record that nix8s joined it: nix8s ignores the node");
}

#[test]
fn a_control_plane_that_cannot_be_removed_does_not_block_others() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.request_removal("cp2", RemovalMode::InOrder);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    // Restarting did not help the others: their update is tried next.
    for name in ["cp1", "cp3"] {
        world.node(name).ready = false;
        world.history(name).not_ready_since = Some(now() - jiff::SignedDuration::from_hours(1));
        world.history(name).restarts =
            Some(Restarts { count: 3, last: now() - jiff::SignedDuration::from_mins(30) });
    }
    let plan = world.plan();
    let wait = plan.waits.iter().find(|w| w.machine == Some(name("cp2"))).unwrap();
    assert_eq!(wait.cause, Cause::Quorum, "{wait:?}");
    assert!(plan.steps.iter().any(|s| s.id == "switch:cp1"), "{:?}", plan.steps);
}

#[test]
fn another_machine_at_the_address_of_a_lost_one_does_not_block_its_removal() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.request_removal("w1", RemovalMode::Lost);
    world.node("w1").ready = false;
    world.probe("w1").hardware.uuid = "another".to_owned();
    let expected = "delete-node:w1 [Removes]: it was declared lost\n\
                    forget:w1: it has left  after delete-node:w1\n";
    assert_eq!(world.planned(), expected);
    world.seen.machines.get_mut(&name("w1")).unwrap().reach =
        SshReachability::WrongKey { fingerprint: "SHA256:x".to_owned() };
    assert_eq!(world.planned(), expected);
}

/// Other machines take the place of all control planes. They are installed, and the cluster is restored onto them: the worker
/// still has its pods, which would be lost with a new cluster.
#[test]
fn after_the_loss_of_all_control_planes_new_ones_are_installed_and_wait_for_the_backup() {
    let mut world = ready(K3s, &["cp1", "cp2", "w1"]);
    world.seen.api = Known::Unknown;
    let new = blank(K3s, &["cp1", "cp2", "w1"]);
    for cp in ["cp1", "cp2"] {
        let mut machine = new.seen.machines[&name(cp)].clone();
        machine.probe.as_mut().unwrap().hardware.uuid = format!("new-{cp}");
        world.seen.machines.insert(name(cp), machine);
        world.request_removal(cp, RemovalMode::Replaced);
    }
    assert!(world.planned().starts_with("forget:cp1: it has left\n"), "{}", world.planned());
    for cp in ["cp1", "cp2"] {
        let effect = Effect::Forget { machine: name(cp), tombstone: true };
        world.seen.history.apply(&event(What::Done { effect, took_ms: 1, note: None }));
    }
    let plan = world.planned();
    assert!(plan.contains("install:cp1") && plan.contains("install:cp2"), "{plan}");
    assert!(plan.contains("restore a backup") && !plan.contains("elect"), "{plan}");
}

#[test]
fn the_replacement_of_a_lost_machine_is_other_hardware_and_may_be_installed() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let mut blank = blank(K3s, &["cp1", "w1"]);
    world.request_removal("w1", RemovalMode::Lost);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.nodes.remove(&name("w1"));
    let forgotten = Effect::Forget { machine: name("w1"), tombstone: true };
    world.seen.history.apply(&event(What::Done { effect: forgotten, took_ms: 1, note: None }));
    world.seen.history.apply(&event(What::Undeleted { machine: name("w1") }));
    let probe = blank.probe("w1").clone();
    *world.probe("w1") =
        Probe { hardware: Hardware { uuid: "another".to_owned(), ..probe.hardware.clone() }, ..probe };
    assert!(world.plan().steps.iter().any(|s| s.id == "install:w1"), "{}", world.planned());
}

#[test]
fn steps_without_approval_wait_and_the_others_run() {
    let mut world = without(&["cp1", "w1", "w2", "w3"], "w2");
    world.approval.denied.insert(Risk::Removes);
    world.new_kernel();
    world.copy_all();
    let plan = world.plan();
    let first = |plan: &Plan| plan.steps.first().map(|s| s.id.clone());
    assert_eq!(first(&plan).as_deref(), Some("cordon:w1"), "{}", show(&plan));
    let forbidden = plan.waits.iter().find(|w| w.machine == Some(name("w2"))).unwrap();
    assert_eq!(forbidden.cause, Cause::NeedsApproval);
    assert_eq!(forbidden.reason, Some(Reason::RemovalNeedsApproval { name: name("w2") }));
    world.approval.denied.insert(Risk::Interrupts);
    let plan = world.plan();
    assert_eq!(first(&plan), None, "{}", show(&plan));
    assert!(
        plan.waits.iter().any(|w| matches!(
            w.reason,
            Some(Reason::InterruptionNeedsApproval { .. } | Reason::WorkNeedsApproval { .. })
        )),
        "{}",
        show(&plan)
    );
}

fn event(what: What) -> Event {
    Event {
        v: nix8s_core::state::event::EVENT_VERSION,
        at: now(),
        seq: 1,
        run: "test".to_owned(),
        author: None,
        what,
    }
}

#[test]
fn an_approved_reinstallation_happens_once_and_ends_with_a_removal() {
    use nix8s_core::model::EraseScope;
    let mut world = ready(K3s, &["cp1", "w1"]);
    let event = |what| Event {
        v: nix8s_core::state::event::EVENT_VERSION,
        at: now(),
        seq: 1,
        run: "test".to_owned(),
        author: None,
        what,
    };
    let asked = |scope| event(What::Reinstall { machine: name("w1"), scope });
    let probe = world.probe("w1").clone();
    let install = Effect::Install {
        machine: name("w1"),
        provisioner: nix8s_core::model::Provisioner::NixosAnywhere,
        system: probe.running.expect("it runs something").path,
        version: "1.34".parse().unwrap(),
        scope: EraseScope::All,
        installation: "second".to_owned(),
        hardware: probe.hardware,
        again: false,
        kexec: false,
        remote: false,
        needs: None,
    };
    let forgotten = Effect::Forget { machine: name("w1"), tombstone: true };
    let begun = event(What::Started { effect: install.clone() });
    let seen = |installation: &str| {
        event(What::Recognised {
            machine: name("w1"),
            installation: installation.to_owned(),
            uuid: "uuid".to_owned(),
        })
    };
    let ends = [
        event(What::Done { effect: install, took_ms: 1, note: None }),
        seen("second"),
        event(What::Done { effect: forgotten, took_ms: 1, note: None }),
        asked(None),
    ];
    let before = world.seen.history.clone();
    for end in ends {
        world.seen.history = before.clone();
        world.seen.history.apply(&asked(Some(EraseScope::All)));
        world.seen.history.apply(&begun);
        assert_eq!(world.history("w1").find_requested_erasure(), Some(EraseScope::All));
        world.seen.history.apply(&end);
        assert_eq!(world.history("w1").find_requested_erasure(), None, "{end:?}");
    }
    // It still has the previous mark: nothing was erased, so that the request is still open and the approval
    // is not used up.
    world.seen.history.apply(&seen("first"));
    world.seen.history.apply(&asked(Some(EraseScope::All)));
    world.seen.history.apply(&begun);
    assert!(world.seen.history.installed.contains(&name("w1")));
    world.seen.history.apply(&seen("first"));
    assert_eq!(world.history("w1").find_requested_erasure(), Some(EraseScope::All));
    assert!(!world.seen.history.installed.contains(&name("w1")));
}

/// A log from a backup contains the request but not that it was carried out: the machine's mark is that of a
/// later installation.
#[test]
fn a_reinstallation_that_the_log_does_not_know_of_is_not_repeated() {
    let asked = |scope| event(What::Reinstall { machine: name("w1"), scope });
    let recognised = event(What::Recognised {
        machine: name("w1"),
        installation: "later".to_owned(),
        uuid: "uuid-w1".to_owned(),
    });
    let begins = event(What::RunStarted { command: "apply".to_owned() });
    let mut world = ready(K3s, &["cp1", "w1"]);
    assert!(world.history("w1").provisioned.is_some());
    world.seen.history.apply(&asked(Some(EraseScope::System)));
    // The approval is derived from the log before the machine is observed; then the run starts.
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert!(world.planned().contains("clean:w1"), "{}", world.planned());
    world.seen.history.apply(&recognised);
    world.seen.history.apply(&begins);
    assert_eq!(world.history("w1").find_requested_erasure(), None);
    assert!(!world.planned().contains("clean:w1"), "{}", world.planned());
    // A repeated request is accepted.
    world.seen.history.apply(&asked(Some(EraseScope::System)));
    world.seen.history.apply(&begins);
    assert!(world.planned().contains("clean:w1"), "{}", world.planned());
}

/// A member that answers under another name at the same address is still that member: erasing it would
/// destroy its data and its vote in etcd.
#[test]
fn a_member_with_another_name_is_removed_before_it_is_reinstalled() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    let renamed = without(&["cp1", "cp2", "cp3", "w1"], "cp3");
    let mut machine = (*world.cluster.machines[&name("cp3")]).clone();
    machine.name = name("srv3");
    world.cluster = renamed.cluster;
    world.cluster.machines.insert(name("srv3"), machine.into());
    let answers = world.seen.machines[&name("cp3")].clone();
    world.seen.machines.insert(name("srv3"), answers);
    world.evaluate("a");
    world.approval.erase.insert(name("srv3"), EraseScope::System);
    let plan = world.planned();
    assert!(plan.contains("cp3, a member of the cluster, answers at the address of srv3"), "{plan}");
    assert!(!plan.contains("install:srv3") && plan.contains("leave-etcd:cp3"), "{plan}");
}

/// `--erase` approves what is needed: repeating it, or naming a healthy machine, erases nothing.
#[test]
fn a_machine_that_needs_no_installation_is_not_erased_even_with_approval() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.approval.erase.insert(name("w1"), EraseScope::All);
    let plan = world.planned();
    assert_eq!(
        plan.trim(),
        "- AsAsked: w1 is already installed and is not erased: to reinstall it, run `nix8s node reinstall w1`"
    );
}

/// A requested installation also approves the removal from the cluster.
#[test]
fn a_reinstallation_needs_no_second_approval() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.request("w1", Work::Reinstall { scope: EraseScope::System });
    world.approval.denied = [Risk::Removes].into();
    world.approval.erase.insert(name("w1"), EraseScope::System);
    let plan = world.planned();
    assert!(plan.contains("drain:w1") && !plan.contains("NeedsApproval"), "{plan}");
}
