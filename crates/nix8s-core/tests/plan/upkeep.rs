//! Certificates are renewed before they expire, and interrupted upgrades by kubeadm are finished.

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::model::Distribution::K0s;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::SecretFile;
use nix8s_core::planner::plan::Reason;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::DiskSpace;
use nix8s_core::state::observed::Known;

use crate::world::*;

fn days(count: i64) -> Timestamp {
    now() + SignedDuration::from_hours(24 * count)
}

/// Machines whose certificates are renewed by the plan.
fn renewed(world: &World) -> String {
    let of = |effect: Effect| match effect {
        Effect::Restart { machine, renew: true, .. } => Some(machine.to_string()),
        _ => None,
    };
    world.plan().steps.into_iter().filter_map(|step| of(step.effect)).collect::<Vec<_>>().join(" ")
}

fn done(world: &mut World, effect: Effect) {
    let what = What::Done { effect, took_ms: 0, note: None };
    world.seen.history.apply(&Event {
        v: EVENT_VERSION,
        seq: 0,
        at: world.now,
        run: String::new(),
        author: None,
        what,
    });
}

#[test]
fn certificates_are_renewed_weeks_before_their_end_one_control_plane_at_a_time() {
    for distribution in [K3s, Kubeadm, K0s] {
        let mut world = ready(distribution, &["cp1", "cp2", "cp3"]);
        for name in ["cp1", "cp2", "cp3"] {
            world.probe(name).certificates_end = Some(days(31));
        }
        assert_eq!(renewed(&world), "");
        for name in ["cp1", "cp2", "cp3"] {
            world.probe(name).certificates_end = Some(days(29));
        }
        let planned = world.planned();
        assert!(
            planned.starts_with("restart:cp1: the certificates expire on 2026-01-30\ncheck-gates:cp1"),
            "{planned}"
        );
        assert_eq!(renewed(&world), "cp1");
        // If one control plane has no vote, those of the others are needed, and it has none to lose.
        world.unhealthy("cp3");
        assert_eq!(renewed(&world), "cp3");
    }
}

/// The authority itself expires, or certificates are configured to last only days.
#[test]
fn a_renewal_that_does_not_help_is_not_repeated_at_once() {
    let mut world = ready(Kubeadm, &["cp1"]);
    world.probe("cp1").certificates_end = Some(days(9));
    assert_eq!(renewed(&world), "cp1");
    let cp1 = name("cp1");
    done(&mut world, Effect::Restart { machine: cp1.clone(), voted: true, renew: true });
    assert_eq!(renewed(&world), "");
    let system = world.history("cp1").good.clone().unwrap();
    done(&mut world, Effect::CheckGates { machine: cp1, system });
    assert_eq!(world.history("cp1").restarts, None, "it was not ill");
    world.now = days(5);
    assert_eq!(renewed(&world), "");
    world.now = days(6);
    assert_eq!(renewed(&world), "cp1");
}

/// No machine differs from its wanted system, and the update of another one has failed.
#[test]
fn certificates_do_not_wait_for_a_stopped_rollout() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3", "w1"]);
    world.new_kernel();
    world.copy_all();
    let bad = world.seen.wanted.as_option().unwrap()[&name("w1")].path.clone();
    world.history("w1").bad.insert(bad, "its unit failed".to_owned());
    world.probe("cp2").certificates_end = Some(days(3));
    assert_eq!(renewed(&world), "cp2");
}

#[test]
fn a_control_plane_that_is_down_with_its_certificates_is_restarted_with_new_ones() {
    let mut world = ready(Kubeadm, &["cp1"]);
    world.seen.api = Known::Unknown;
    world.seen.history.api_silent_since = Some(now() - SignedDuration::from_mins(10));
    let probe = world.probe("cp1");
    (probe.certificates_end, probe.etcd) = (Some(days(-1)), None);
    assert_eq!(renewed(&world), "cp1");
}

/// A kubelet renews its own certificate while it runs, and does not start with an expired one.
#[test]
fn a_kubelet_whose_certificate_has_expired_gets_another() {
    let mut world = ready(Kubeadm, &["cp1", "w1"]);
    world.probe("w1").kubelet_end = Some(days(1));
    assert_eq!(renewed(&world), "");
    world.probe("w1").kubelet_end = Some(days(-1));
    assert_eq!(renewed(&world), "w1");
    // What an earlier kubeadm has left does not concern k3s.
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.probe("w1").kubelet_end = Some(days(-1));
    assert_eq!(renewed(&world), "");
}

/// The kubelet of 1.35 does not accept a flag that kubeadm 1.34 had set.
#[test]
fn a_worker_whose_kubelet_has_an_invalid_flag_gets_an_upgrade_instead_of_a_restart() {
    let mut world = ready(Kubeadm, &["cp1", "w1"]);
    let node = world.node("w1");
    (node.ready, node.version) = (false, "v1.33.4".parse().unwrap());
    world.history("w1").not_ready_since = Some(now() - SignedDuration::from_mins(1));
    assert!(!world.planned().contains("upgrade-components"), "it may just be starting");
    world.history("w1").not_ready_since = Some(now() - SignedDuration::from_mins(3));
    let planned = world.planned();
    assert!(planned.starts_with("upgrade-components:w1 [Interrupts]"), "{planned}");
    assert!(!planned.contains("restart:w1"), "{planned}");
}

/// Earlier releases of nix8s considered the upgrade finished when the API server was new, and switched the
/// machines.
#[test]
fn an_unfinished_upgrade_by_kubeadm_is_finished_after_all_systems_are_switched() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3", "w1"]);
    let Known::Known(api) = &mut world.seen.api else { panic!("there is an API") };
    api.kubeadm = Some("v1.33.4".parse().unwrap());
    let planned = world.planned();
    assert!(planned.starts_with("upgrade-components:cp1 [Interrupts]"), "{planned}");
    assert_eq!(planned.matches("[Interrupts]").count(), 1, "{planned}");
}

/// The user need not wait until they are about to expire.
#[test]
fn certificates_are_renewed_when_the_user_asks() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    for name in ["cp1", "cp2", "cp3"] {
        world.probe(name).certificates_end = Some(days(300));
    }
    world.request("cp2", Work::Renew);
    assert_eq!(renewed(&world), "cp2");
    done(&mut world, Effect::Restart { machine: name("cp2"), voted: true, renew: true });
    assert_eq!(renewed(&world), "");
}

/// With kubeadm the node stays Ready when etcd stops, and with k3s no restart helps.
#[test]
fn a_full_disk_is_named_and_nothing_is_restarted() {
    let full = |path: &str| vec![DiskSpace { path: path.to_owned(), free: 0, size: 1 << 30 }];
    let reasons = |world: &World| world.plan().waits.into_iter().map(|wait| wait.reason).collect::<Vec<_>>();
    let reason =
        |machine, path: &str| Some(Reason::DiskIsFull { name: name(machine), path: path.to_owned() });
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3", "w1"]);
    world.probe("w1").space = full("/var/lib");
    world.probe("cp1").space = full("/boot");
    world.probe("cp2").space = full("/var/lib/etcd");
    assert_eq!(reasons(&world), [reason("cp2", "/var/lib/etcd")]);
    world.node("w1").ready = false;
    world.history("w1").not_ready_since = Some(now() - SignedDuration::from_hours(1));
    assert_eq!(reasons(&world), [reason("cp2", "/var/lib/etcd"), reason("w1", "/var/lib")]);
    assert!(world.plan().steps.is_empty(), "{}", world.planned());
}

#[test]
fn a_machine_does_not_join_without_its_secret_files() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    let file =
        serde_json::json!({ "path": "/etc/a", "owner": "root", "group": "root", "mode": 0o400, "units": [] });
    world
        .cluster
        .secrets
        .files
        .push(SecretFile { machines: [name("w1")].into(), ..serde_json::from_value(file).unwrap() });
    let find_join = |world: &World| world.plan().steps.into_iter().find(|step| step.id == "join:w1");
    assert!(
        find_join(&world).is_none() && world.planned().contains("/etc/a needs a secret"),
        "{}",
        world.planned()
    );
    world.seen.secret_files.insert(0, "digest".to_owned());
    assert!(find_join(&world).is_none() && world.planned().contains("write-secret-files:w1"));
    assert!(world.foreseen().contains(&"join:w1".to_owned()));
}

#[test]
fn stale_units_do_not_cost_etcd_its_quorum() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.probe("cp1").stale_units = vec!["k3s.service".to_owned()];
    assert!(world.planned().contains("restart:cp1"), "{}", world.planned());
    world.unhealthy("cp3");
    assert!(!world.planned().contains("restart:cp1"), "{}", world.planned());
}

#[test]
fn a_changed_secret_is_tried_on_a_worker_first() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    for name in ["cp1", "w1"] {
        world.probe(name).stale_units = vec!["app.service".to_owned()];
    }
    assert_eq!(world.plan().steps.iter().map(|step| &step.id).collect::<Vec<_>>(), ["restart:w1"]);
}
