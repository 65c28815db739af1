//! Backups are made when they are due, and before changes that only a backup could undo.

use std::time::Duration;

use insta::assert_snapshot;
use jiff::SignedDuration;
use nix8s_core::model::Backup;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::Transition;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::planner::procedure_plan::plan_downgrade;
use nix8s_core::secret::backup::Manifest;
use nix8s_core::secret::backup::find_restore_obstacle;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::history::Occurrences;

use crate::world::*;

fn hours(count: i64) -> SignedDuration {
    SignedDuration::from_hours(count)
}

/// Whether a backup is planned, and whether a machine is drained in the same plan.
fn planned(world: &World) -> (bool, bool) {
    let plan = world.plan();
    let has = |kind| plan.steps.iter().any(|step| step.effect.kind() == kind);
    (has(EffectKind::BackUp), has(EffectKind::Drain))
}

#[test]
fn a_backup_is_made_when_the_newest_is_older_than_configured() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    assert_eq!(planned(&world), (false, false));
    world.cluster.backup =
        Backup { is_on: true, schedule: Some(Duration::from_secs(24 * 3600)), ..Backup::default() };
    assert!(world.planned().contains("back-up: there is no backup yet"), "{}", world.planned());
    world.seen.backup.made = Some(world.now - hours(23));
    assert_eq!(planned(&world), (false, false));
    world.seen.backup.made = Some(world.now - hours(25));
    assert!(world.planned().contains("back-up: the newest backup is 25h old"), "{}", world.planned());
}

#[test]
fn control_planes_are_upgraded_after_a_backup_and_workers_need_none() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.cluster.backup = Backup { is_on: true, ..Backup::default() };
    world.cluster.version = "v1.34.3".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_eq!(planned(&world), (true, false));
    world.seen.backup.made = Some(world.now - hours(0));
    assert_eq!(planned(&world), (false, true));
    world.seen.backup.is_incomplete = true;
    assert_eq!(planned(&world), (true, false));
    // The newest backup is from before the previous upgrade.
    world.seen.backup.is_incomplete = false;
    world.seen.backup.made = Some(world.now - SignedDuration::from_mins(20));
    let last = world.now - SignedDuration::from_mins(10);
    world.history("cp3").transitions.insert(Transition::Update, Occurrences { count: 1, last });
    assert_eq!(planned(&world), (true, false));
    // Without `backup` in the configuration no step waits for one.
    world.seen.backup.made = None;
    world.cluster.backup = Backup::default();
    assert_eq!(planned(&world), (false, true));
    // A change within a version can be rolled back without a backup.
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.cluster.backup = Backup { is_on: true, ..Backup::default() };
    world.new_kernel();
    world.copy_all();
    assert_eq!(planned(&world), (false, true));
}

#[test]
fn no_backup_is_made_in_the_middle_of_an_upgrade() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.cluster.backup = Backup { is_on: true, ..Backup::default() };
    world.cluster.version = "v1.34.3".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    world.seen.backup.made = Some(world.now - hours(2));
    assert!(planned(&world).0);
    world.probe("cp1").running.as_mut().unwrap().version = Some("v1.34.3".parse().unwrap());
    assert!(!planned(&world).0, "{}", world.planned());
}

#[test]
fn machines_go_back_to_an_earlier_release_before_their_cluster_is_restored() {
    let mut world = ready(K3s, &["cp1", "cp2", "w1"]);
    let back = |world: &World| plan_downgrade(&world.cluster, &world.seen, &name("cp1"));
    let empty = Plan { waits: Vec::new(), ..world.plan() };
    let show = |steps: &[Step]| show(&Plan { steps: steps.to_vec(), ..empty.clone() });
    // Nothing is later than configured.
    let none = back(&world).unwrap();
    assert!(none.prepare.is_empty() && none.switch.is_empty());
    world.cluster.version = "1.33".parse().unwrap();
    world.evaluate("a");
    let both = back(&world).unwrap();
    let steps = format!("{}\n{}", show(&both.prepare), show(&both.switch));
    assert_snapshot!(steps);
    assert!(both.switch.iter().all(|step| matches!(step.effect, Effect::Switch { restarts: true, .. })));
    // Those that an interrupted restore has switched stay as they are.
    let earlier = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
    world.probe("w1").running = Some(earlier);
    assert!(!show(&back(&world).unwrap().switch).contains("w1"));
    world.silence("cp2");
    assert_eq!(back(&world), Err(Refusal::WouldStayNewer(name("cp2"))));
}

#[test]
fn a_control_plane_leaves_after_a_backup() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.cluster.backup = Backup { is_on: true, ..Backup::default() };
    world.request_removal("cp3", RemovalMode::InOrder);
    assert_eq!(planned(&world), (true, false));
    (world.seen.backup.made, world.seen.backup.is_incomplete) = (Some(world.now), true);
    world.seen.history.has_backed_up = true;
    let plan = world.planned();
    assert!(plan.contains("leave-etcd:cp3") && !plan.contains("back-up"), "{plan}");
}

#[test]
fn the_newest_backup_is_checked_when_the_last_check_is_older_than_configured() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    let day = Duration::from_secs(24 * 3600);
    world.cluster.backup = Backup { is_on: true, check: Some(7 * day), ..Backup::default() };
    assert!(!world.planned().contains("check-backup"), "there is none that could be checked");
    world.seen.backup.made = Some(world.now);
    assert!(world.planned().contains("check-backup: no backup has been checked yet"), "{}", world.planned());
    world.seen.backup.checked = Some(world.now - hours(6 * 24));
    assert!(!world.planned().contains("check-backup"), "{}", world.planned());
    world.seen.backup.checked = Some(world.now - hours(8 * 24));
    assert!(world.planned().contains("check-backup: the last successful check was"), "{}", world.planned());
    // A backup that is being made is finished first.
    world.cluster.backup.schedule = Some(day);
    world.seen.backup.made = Some(world.now - hours(25));
    let plan = world.planned();
    assert!(plan.contains("back-up") && !plan.contains("check-backup"), "{plan}");
}

#[test]
fn a_backup_that_does_not_fit_is_refused_with_the_reason() {
    let cluster = ready(K3s, &["cp1"]).cluster;
    let fits = Manifest {
        encrypts_secrets: false,
        version: 1,
        cluster: cluster.name.clone(),
        uid: None,
        distribution: K3s,
        kubernetes: "v1.34.1".parse().unwrap(),
        etcd: None,
        at: "2026-12-20T23:34:00Z".parse().unwrap(),
        machine: "prod-cp1".parse().unwrap(),
    };
    let installed = "v1.34.3".parse().unwrap();
    let why = |manifest: &Manifest| find_restore_obstacle(manifest, &cluster, &installed).unwrap_or_default();
    assert_eq!(why(&fits), "");
    let of_another = Manifest { cluster: "test".parse().unwrap(), ..fits.clone() };
    assert_eq!(why(&of_another), "the backup is from the cluster test, not from prod");
    let of_kubeadm = Manifest { distribution: Kubeadm, ..fits.clone() };
    assert_eq!(why(&of_kubeadm), "the backup is from a kubeadm cluster, but prod is configured for k3s");
    let of_newer = Manifest { kubernetes: "v1.35.0".parse().unwrap(), ..fits.clone() };
    assert!(why(&of_newer).ends_with(": set `version: \"1.35\"`"), "{}", why(&of_newer));
    let by_newer = Manifest { version: 2, ..fits };
    assert_eq!(
        why(&by_newer),
        "the backup was created by a newer version of nix8s: use that version to restore it"
    );
}
