//! Changes roll out: order, build before drain, health checks, rollback, healing.

use std::collections::BTreeMap;
use std::sync::Arc;

use insta::assert_snapshot;
use jiff::SignedDuration;
use nix8s_core::model::Disks;
use nix8s_core::model::Distribution;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::reconcile;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::history::Failures;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::PAUSED_ANNOTATION;

use crate::world::*;

fn cluster(distribution: Distribution) -> World {
    let mut world = ready(distribution, &["cp1", "cp2", "cp3", "w1", "w2"]);
    world.approval.max_affected = Some(5);
    world
}

#[test]
fn everything_is_built_and_copied_before_anything_is_drained() {
    let mut world = cluster(K3s);
    world.new_kernel();
    assert_snapshot!(world.planned());
}

#[test]
fn workers_go_first_one_at_a_time() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    assert_snapshot!(world.planned());
}

#[test]
fn the_first_server_goes_last() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    let order: Vec<String> = world.foreseen().into_iter().filter(|id| id.starts_with("switch")).collect();
    assert_eq!(order.join(" "), "switch:w2 switch:cp2 switch:cp3 switch:cp1");
}

#[test]
fn a_paused_machine_is_left_alone() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    let node = world.node("w1");
    node.cordon = Cordon::Foreign;
    node.annotations.insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    assert_snapshot!(world.planned());
    // It is turned off, and others that it does not block continue.
    world.cluster.upgrade.max_unavailable = 2;
    world.node("w1").ready = false;
    world.silence("w1");
    assert_snapshot!(world.planned());
}

#[test]
fn a_change_of_settings_alone_is_switched_in_place() {
    let mut world = cluster(K3s);
    world.each_part(|parts| parts.rest = "rest-2".to_owned());
    world.evaluate("a");
    world.copy_all();
    assert_snapshot!(world.planned());
}

#[test]
fn the_forecast_has_workers_last_if_control_planes_go_first() {
    let mut world = cluster(K3s);
    world.cluster.upgrade.control_planes_first = true;
    world.new_kernel();
    let drains: Vec<String> = world.foreseen().into_iter().filter(|id| id.starts_with("drain")).collect();
    assert_eq!(drains.join(" "), "drain:cp2 drain:cp3 drain:cp1 drain:w1 drain:w2");
}

#[test]
fn a_new_version_goes_to_control_planes_first() {
    let mut world = cluster(K3s);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_snapshot!(world.planned());
}

#[test]
fn kubeadm_upgrades_components_before_the_kubelet_and_applies_once() {
    let mut world = cluster(Kubeadm);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    let components =
        |w: &World| w.planned().lines().filter(|l| l.starts_with("upgrade")).collect::<Vec<_>>().join("\n");
    assert_snapshot!(components(&world), @"upgrade-components:cp1 [Interrupts]: control plane components are upgraded to v1.35.0 before the kubelet  after drain:cp1");
    let steps = world.plan().steps;
    let by = steps.iter().find_map(|step| match &step.effect {
        Effect::UpgradeComponents { apply: true, system, .. } => Some(system),
        _ => None,
    });
    let switched = steps.iter().find_map(|step| match &step.effect {
        Effect::Switch { machine, system, .. } if machine.as_str() == "cp1" => Some(system),
        _ => None,
    });
    assert!(by.is_some() && by == switched, "by the kubeadm of the system that comes: {by:?}, {switched:?}");
}

/// `kubeadm upgrade apply` writes the manifests first, and only much later the version for the other
/// machines. The add-ons come last.
#[test]
fn an_interrupted_upgrade_of_components_is_repeated() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3"]);
    let new: nix8s_core::model::Version = "v1.35.0".parse().unwrap();
    world.cluster.version = new.clone();
    world.evaluate("a");
    world.copy_all();
    world.probe("cp1").components = Some(new.clone());
    let planned = |world: &World| {
        world.plan().steps.into_iter().find_map(|step| match step.effect {
            Effect::UpgradeComponents { machine, apply, .. } => Some((machine.to_string(), apply)),
            _ => None,
        })
    };
    assert_eq!(planned(&world), Some(("cp1".to_owned(), true)));
    let Known::Known(api) = &mut world.seen.api else { panic!("there is an API") };
    api.kubeadm = Some(new.clone());
    assert_eq!(planned(&world), Some(("cp1".to_owned(), false)), "it may have failed at the add-ons");
    let system = world.seen.wanted.as_option().unwrap()[&name("cp1")].clone();
    world.history("cp1").good = Some(system.path.clone());
    world.probe("cp1").running = Some(system);
    assert_ne!(planned(&world), Some(("cp1".to_owned(), false)), "its kubelet is starting");
    world.node("cp1").version = new;
    assert_eq!(planned(&world), Some(("cp2".to_owned(), false)));
}

/// New kubelets do not accept all of the flags that earlier releases of kubeadm set.
#[test]
fn kubeadm_upgrades_a_worker_before_its_kubelet() {
    let mut world = ready(Kubeadm, &["cp1", "w1"]);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.node("cp1").version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    let system = world.seen.wanted.as_option().unwrap()[&name("cp1")].clone();
    let probe = world.probe("cp1");
    (probe.components, probe.running) = (system.version.clone(), Some(system.clone()));
    world.history("cp1").good = Some(system.path);
    let of_w1 = |step: &nix8s_core::planner::plan::Step| step.effect.machine() == Some(&name("w1"));
    let steps: Vec<_> = world.plan().steps.into_iter().filter(of_w1).collect();
    let ids: Vec<&str> = steps.iter().map(|step| step.id.as_str()).collect();
    assert_eq!(
        ids,
        ["cordon:w1", "drain:w1", "upgrade-components:w1", "switch:w1", "check-gates:w1", "uncordon:w1"]
    );
    assert!(matches!(steps[2].effect, Effect::UpgradeComponents { apply: false, .. }));
}

#[test]
fn two_minor_releases_are_two_steps() {
    let mut world = cluster(K3s);
    world.cluster.version = "1.36".parse().unwrap();
    assert_eq!(reconcile::choose_next_version(&world.cluster, &world.seen.api).to_string(), "1.35");
    world.evaluate("a");
    world.copy_all();
    let versions: Vec<String> =
        world.foreseen().into_iter().filter(|id| id.starts_with("switch:w")).collect();
    assert_eq!(versions.join(" "), "switch:w1 switch:w2 switch:w1 switch:w2");
}

#[test]
fn a_skipped_machine_limits_the_next_version_of_the_cluster() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.machine("cp1").skip = true;
    world.cluster.version = "1.36".parse().unwrap();
    for n in ["cp2", "cp3", "w1"] {
        world.node(n).version = "v1.35.1".parse().unwrap();
    }
    let step = |world: &World| {
        nix8s_core::planner::reconcile::choose_next_version(&world.cluster, &world.seen.api).to_string()
    };
    assert_eq!(step(&world), "1.35", "cp1 still runs 1.34");
    world.node("cp1").version = "v1.35.1".parse().unwrap();
    assert_eq!(step(&world), "1.36");
    // A skipped worker may be three releases older.
    world.machine("cp1").skip = false;
    world.machine("w1").skip = true;
    world.node("w1").version = "v1.33.1".parse().unwrap();
    assert_eq!(step(&world), "1.36");
    world.node("w1").version = "v1.32.1".parse().unwrap();
    assert_eq!(step(&world), "1.35");
}

#[test]
fn a_machine_with_a_newer_version_than_the_next_step_waits_with_a_reason() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.cluster.version = "v1.35.1".parse().unwrap();
    world.node("cp1").version = "v1.35.1".parse().unwrap();
    world.node("w1").version = "v1.33.1".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    let mut ahead = world.probe("cp1").running.clone().unwrap();
    ahead.version = Some("v1.35.1".parse().unwrap());
    world.probe("cp1").running = Some(ahead);
    let wait = world.plan().waits.into_iter().find(|w| w.machine == Some(name("cp1"))).unwrap();
    let (runs, step) = ("v1.35.1".parse().unwrap(), "1.34".parse().unwrap());
    assert_eq!(wait.reason, Some(Reason::IsAhead { name: name("cp1"), runs, step }));
}

#[test]
fn kubernetes_does_not_go_back() {
    let mut world = cluster(K3s);
    world.cluster.version = "1.33".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_snapshot!(world.planned());
}

#[test]
fn control_planes_wait_while_workers_can_be_updated() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    let steps = world.plan().steps;
    assert!(steps.iter().all(|s| !s.id.contains("cp")), "{steps:#?}");
}

#[test]
fn a_node_that_fails_its_health_checks_stops_the_rollout_and_rolls_back() {
    let mut world = cluster(K3s);
    let before = world.probe("w1").running.clone().unwrap();
    world.new_kernel();
    world.copy_all();
    let bad = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
    world.history("w1").bad.insert(bad.path.clone(), "node w1 did not become Ready".to_owned());
    let probe = world.probe("w1");
    probe.running = Some(bad);
    world.node("w1").cordon = Cordon::Managed;
    assert_snapshot!(world.planned());
    // After the rollback its health checks run again, and it is uncordoned; no other machine is updated.
    world.probe("w1").running = Some(before);
    assert_snapshot!(world.planned());
}

#[test]
fn a_cordon_of_nix8s_ends_when_the_configuration_is_reverted() {
    let mut world = cluster(K3s);
    world.node("w1").cordon = Cordon::Managed;
    assert_snapshot!(world.planned(), @"uncordon:w1: it is Ready and its system is healthy");
}

#[test]
fn a_cordon_of_the_user_stays() {
    let mut world = cluster(K3s);
    world.node("w1").cordon = Cordon::Foreign;
    assert_eq!(world.planned(), "");
    world.new_kernel();
    world.copy_all();
    let plan = world.plan();
    assert!(plan.steps.iter().all(|s| s.effect.kind() != EffectKind::Uncordon), "{}", show(&plan));
}

#[test]
fn an_interrupted_update_continues_before_others_start() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    world.node("w2").cordon = Cordon::Managed;
    let switches: Vec<String> =
        world.plan().steps.into_iter().map(|s| s.id).filter(|i| i.starts_with("switch")).collect();
    assert_eq!(switches, ["switch:w2"]);
}

#[test]
fn there_is_a_pause_between_two_machines() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    world.seen.history.last_roll_step = Some(now() - SignedDuration::from_secs(4));
    let plan = world.plan();
    assert!(plan.steps.is_empty());
    let pause = plan.waits.iter().find(|w| w.cause == nix8s_core::state::effect::Cause::Pause).unwrap();
    assert_eq!(pause.until, Some(now() + SignedDuration::from_secs(6)));
}

#[test]
fn a_failure_is_tried_again_later_and_later() {
    let mut world = cluster(K3s);
    world.new_kernel();
    let failures =
        |count, class| Failures { count, last: now(), class, message: "the disk is full".to_owned() };
    world.history("w1").failures.insert(EffectKind::Copy, failures(3, FailureClass::Transient));
    world.history("w2").failures.insert(EffectKind::Copy, failures(1, FailureClass::Permanent));
    assert_snapshot!(world.planned());
}

#[test]
fn a_node_that_is_not_ready_is_restarted_within_a_limit() {
    let mut world = cluster(K3s);
    world.node("w1").ready = false;
    world.history("w1").not_ready_since = Some(now() - SignedDuration::from_mins(1));
    assert_snapshot!(world.planned(), @"- BackOff: w1 has joined, and is becoming Ready");
    world.history("w1").not_ready_since = Some(now() - SignedDuration::from_mins(5));
    assert_snapshot!(world.planned(), @"restart:w1: its node is not Ready");
    let last = now() - SignedDuration::from_mins(5);
    world.history("w1").restarts = Some(nix8s_core::state::history::Restarts { count: 3, last });
    assert_snapshot!(world.planned(), @"- NotReady: restarting w1 several times did not help (its node is not Ready): see `nix8s logs w1`");
}

#[test]
fn adding_a_machine_does_not_touch_the_others() {
    let mut world = ready(K3s, &["cp1", "w1", "w2", "w3"]);
    let new = blank(K3s, &["cp1", "w1", "w2", "w3", "w4"]);
    world.cluster.machines = new.cluster.machines.clone();
    world.seen.machines.insert(name("w4"), new.seen.machines[&name("w4")].clone());
    world.evaluate("a");
    let mut touched: Vec<String> = world.plan().steps.into_iter().map(|s| s.id).collect();
    touched.retain(|id| !id.starts_with("write-membership"));
    assert_eq!(touched, ["generate-secrets", "install:w4"]);
}

#[test]
fn with_the_api_silent_nothing_of_a_member_is_touched() {
    let mut world = cluster(K3s);
    world.new_kernel();
    world.copy_all();
    world.seen.api = Known::Unknown;
    assert_snapshot!(world.planned());
}

#[test]
fn with_the_parallel_strategy_workers_do_not_wait_for_each_other() {
    let mut world = ready(K3s, &["cp1", "w1", "w2", "w3"]);
    world.cluster.upgrade.strategy = nix8s_core::model::Strategy::Parallel;
    world.new_kernel();
    world.copy_all();
    // Two workers are down for other reasons, one of which is no longer configured.
    world.node("w2").cordon = Cordon::Foreign;
    world.machine("w3").role = nix8s_core::model::Role::None;
    world.node("w3").cordon = Cordon::Foreign;
    assert!(world.plan().steps.iter().any(|s| s.id == "switch:w1"), "{}", world.planned());
}

#[test]
fn retrying_any_machine_also_retries_failed_steps_of_the_cluster() {
    let mut world = cluster(K3s);
    world.cluster.platform = Some(nix8s_core::objects::platform::build_installer(
        &nix8s_core::objects::platform::RELEASES[0],
        None,
    ));
    let last = world.now;
    let (class, message) = (FailureClass::Permanent, "no such release".to_owned());
    let failures = Failures { count: 1, last, class, message };
    world.seen.history.failures.insert(EffectKind::InstallPlatform, failures);
    assert_snapshot!(world.planned(), @"- GivenUp: install-platform failed on prod: no such release. Fix the cause, then run `nix8s node retry cp1`");
    let what = nix8s_core::state::event::What::Retry { machine: name("w1") };
    crate::scripts::happens(&mut world, what);
    assert_eq!(
        world.plan().steps.iter().map(|step| step.id.as_str()).collect::<Vec<_>>(),
        ["install-platform"]
    );
}

/// Upgrades migrate the installed packages. Waiting for these is no failure, after which the step would be given up.
#[test]
fn a_platform_is_upgraded_when_its_packages_are_ready() {
    let mut world = cluster(K3s);
    let platform =
        nix8s_core::objects::platform::build_installer(&nix8s_core::objects::platform::RELEASES[0], None);
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.platforms.insert(platform.name.clone(), "1.0.0".to_owned());
    api.unready_packages = Some("Package a: it is being installed".to_owned());
    world.cluster.platform = Some(platform);
    assert_snapshot!(world.planned(), @"- Earlier: cozystack is upgraded once all of its packages are ready: Package a: it is being installed");
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.unready_packages = None;
    assert_snapshot!(world.planned(), @"install-platform: release 1.0.0 is installed");
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.platforms
        .insert("cozystack".to_owned(), nix8s_core::objects::platform::RELEASES[0].version.to_owned());
    api.unready_packages = Some("a migration refuses".to_owned());
    assert_snapshot!(world.planned(), @"- Unknown: cozystack is not ready yet: a migration refuses");
    let Known::Known(api) = &mut world.seen.api else { unreachable!() };
    api.platforms.insert("cozystack".to_owned(), "1.10.0".to_owned());
    assert!(
        world.plan().steps.is_empty() && world.planned().contains("cannot be undone"),
        "{}",
        world.planned()
    );
}

/// No node is drained for a disk layout that only an installation can create, and the machine gets no other
/// part of that system either.
#[test]
fn a_machine_keeps_its_system_if_the_new_one_needs_another_disk_layout() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let layout =
        |profile: &str| Some(BTreeMap::from([("install.profile".to_owned(), profile.to_owned())]).into());
    world.probe("w1").running.as_mut().unwrap().layout = layout("simple");
    world.new_kernel();
    world.copy_all();
    let Known::Known(wanted) = &mut world.seen.wanted else { unreachable!() };
    wanted.get_mut(&name("w1")).unwrap().layout = layout("lvm");
    let plan = world.plan();
    assert!(plan.steps.iter().all(|step| step.effect.machine() != Some(&name("w1"))), "{}", world.planned());
    let wait = plan.waits.iter().find(|wait| wait.machine == Some(name("w1"))).unwrap();
    assert_eq!(wait.cause, Cause::NeedsErase);
    let [key, wanted, is] = ["install.profile", "lvm", "simple"].map(str::to_owned);
    assert_eq!(wait.reason, Some(Reason::IsLaidOutOtherwise { name: name("w1"), key, wanted, is }));
}

/// GRUB would be written to the other disk, which may have data.
#[test]
fn a_machine_keeps_its_system_if_another_system_disk_is_configured() {
    let disk = |path: &str, content| Disk {
        details: Default::default(),
        paths: vec![format!("/dev/{path}"), format!("/dev/disk/by-id/{path}")],
        serial: path.to_owned(),
        size: 1 << 40,
        content,
    };
    let with_main = |main: &str, second| {
        let mut world = ready(K3s, &["cp1", "w1"]);
        let probe = world.probe("w1");
        probe.hardware.disks = vec![disk("sda", DiskContent::Managed), disk("sdb", second)];
        probe.running.as_mut().unwrap().layout = Some(BTreeMap::new().into());
        let disks = Disks { main: Some(main.to_owned()), ..Disks::default() };
        world.machine("w1").disks = Arc::new(disks);
        world.new_kernel();
        world.copy_all();
        let Known::Known(wanted) = &mut world.seen.wanted else { unreachable!() };
        wanted.get_mut(&name("w1")).unwrap().layout = Some(BTreeMap::new().into());
        world.planned()
    };
    let wait = "`install.disk` of w1 is /dev/sdb in the configuration, but was /dev/disk/by-id/sda";
    let plan = with_main("/dev/sdb", DiskContent::Foreign);
    assert!(plan.contains(wait) && !plan.contains("drain:w1"), "{plan}");
    // Another name of the same disk.
    let plan = with_main("/dev/disk/by-id/sda", DiskContent::Foreign);
    assert!(!plan.contains("install.disk") && plan.contains("drain:w1"), "{plan}");
}

/// A worker that fails with its old system says nothing about the new one.
#[test]
fn a_silent_worker_does_not_block_control_planes() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.node("w1").ready = false;
    world.silence("w1");
    world.new_kernel();
    world.copy_all();
    let steps = |world: &World| world.plan().steps.iter().any(|step| step.id.contains("cp2"));
    assert!(steps(&world), "{}", world.planned());
    world.history("w1").untried = true;
    assert!(!steps(&world), "it died with the new system: {}", world.planned());
}

/// The upgrade was interrupted, and the former version is configured again: the data of etcd cannot be downgraded.
#[test]
fn a_control_plane_that_was_just_upgraded_is_not_downgraded() {
    let newer: Version = "v1.35.1".parse().unwrap();
    for distribution in [K3s, Kubeadm] {
        let mut world = ready(distribution, &["cp1", "cp2", "cp3"]);
        // Its Node still reports the former version.
        match distribution {
            K3s => {
                let running = world.probe("cp1").running.as_mut().unwrap();
                running.version = Some(newer.clone());
                running.path = StorePath::new("/nix/store/cp1-newer-nixos-system");
            }
            _ => world.probe("cp1").components = Some(newer.clone()),
        }
        let plan = world.plan();
        assert!(
            plan.steps.iter().all(|step| step.effect.kind() != EffectKind::Switch),
            "{}",
            world.planned()
        );
        assert!(plan.waits.iter().any(|wait| wait.cause == Cause::VersionSkew), "{}", world.planned());
    }
}
