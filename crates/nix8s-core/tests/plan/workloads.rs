//! Rollouts and the applications in the cluster.

use std::sync::Arc;

use nix8s_core::model::Action;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::EraseScope;
use nix8s_core::model::HaMode;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::model::hardware::DiskRole;
use nix8s_core::model::hardware::Equipment;
use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::interruption::Interruption;
use nix8s_core::planner::plan::interruption::list_interruptions;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::planner::reconcile::forecast_steps;
use nix8s_core::planner::reconcile::needs_workloads;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::*;

use crate::world::*;

const DB: &str = "default/statefulset/db";

impl World {
    pub fn api(&mut self) -> &mut ObservedApi {
        let Known::Known(api) = &mut self.seen.api else { panic!("the API is silent") };
        api
    }

    fn workloads(&mut self) -> &mut ObservedWorkloads {
        Arc::make_mut(&mut self.api().workloads)
    }

    /// Adds or replaces a workload with one ready pod on each of these nodes.
    fn run(&mut self, workload: &str, wanted: u32, nodes: &[&str]) -> &mut Workload {
        let kind =
            if workload.contains("statefulset") { WorkloadKind::Stateful } else { WorkloadKind::Stateless };
        let mut new = Workload { kind, wanted: Some(wanted), ..Workload::default() };
        nodes.iter().for_each(|node| *new.ready.entry(name(node)).or_default() += 1);
        let entry = self.workloads().by_name.entry(workload.to_owned()).or_default();
        *entry = new;
        entry
    }

    /// Lets a machine finish its update, before which the database had two ready pods.
    pub fn finish_update(&mut self, machine: &str) {
        let system = self.seen.wanted.as_option().unwrap()[&name(machine)].clone();
        self.history(machine).good = Some(system.path.clone());
        self.probe(machine).running = Some(system);
        self.api().watched.insert(name(machine), [(DB.to_owned(), 2)].into());
    }

    pub fn has_step(&self, id: &str) -> bool {
        self.plan().steps.iter().any(|step| step.id == id)
    }

    pub fn has_wait(&self, kind: ReasonKind) -> bool {
        self.plan().waits.iter().any(|wait| wait.kind == kind)
    }
}

fn begin_rollout(names: &[&str]) -> World {
    let mut world = ready(K3s, names);
    world.new_kernel();
    world.copy_all();
    world
}

#[test]
fn workloads_are_read_only_if_pods_are_interrupted_or_watched() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    let is_needed = |world: &World| needs_workloads(&world.cluster, &world.seen, world.now, &world.approval);
    assert!(!is_needed(&world));
    world.evaluate("a change that restarts no pod");
    assert!(!is_needed(&world));
    world.api().watched.insert(name("w1"), ReadyPods::new());
    assert!(is_needed(&world));
    assert!(is_needed(&begin_rollout(&["cp1", "w1"])));
}

#[test]
fn the_next_machine_waits_until_a_workload_is_as_ready_as_before() {
    let mut world = begin_rollout(&["cp1", "w1", "w2"]);
    world.run(DB, 3, &["w1", "w2"]);
    let first = world.plan().steps[0].effect.clone();
    assert_eq!(first, Effect::WatchWorkloads { machine: name("w1"), ready: [(DB.to_owned(), 2)].into() });

    world.finish_update("w1");
    world.run(DB, 3, &["w2"]);
    assert!(
        world.plan().steps.is_empty() && world.has_wait(ReasonKind::AwaitsWorkload),
        "{}",
        world.planned()
    );

    // The third pod was broken beforehand.
    world.run(DB, 3, &["w1", "w2"]);
    assert!(world.has_step("cordon:w2") && world.has_step("unwatch-workloads"), "{}", world.planned());
}

#[test]
fn a_workload_that_is_scaled_down_deleted_or_accepted_holds_nothing() {
    let changes: [fn(&mut World); 3] = [
        |world| world.run(DB, 1, &["w2"]).wanted = Some(1),
        |world| world.workloads().by_name.clear(),
        |world| world.cluster.gates.workloads.accept_outage = vec!["default/*".to_owned()],
    ];
    for change in changes {
        let mut world = begin_rollout(&["cp1", "w1", "w2"]);
        world.finish_update("w1");
        world.run(DB, 2, &["w2"]);
        change(&mut world);
        assert!(world.has_step("cordon:w2"), "{}", world.planned());
    }
}

#[test]
fn a_run_does_not_succeed_before_the_workloads_and_the_checks_have_recovered() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.finish_update("w1");
    world.run(DB, 2, &["w2"]);
    assert!(world.has_wait(ReasonKind::WorkloadHasNotRecovered));
    world.run(DB, 2, &["w1", "w2"]);
    world.workloads().failed_check = Some("HEALTH_WARN".to_owned());
    assert!(world.has_wait(ReasonKind::WorkloadCheckFails) && world.plan().steps.is_empty());
    *world.workloads() = ObservedWorkloads { error: Some("timeout".to_owned()), ..Default::default() };
    assert!(world.has_wait(ReasonKind::WorkloadsAreUnknown) && world.plan().steps.is_empty());
}

#[test]
fn unknown_workloads_and_failing_checks_hold_the_first_machine_unless_it_is_down() {
    for seen in [
        ObservedWorkloads { error: Some("timeout".to_owned()), ..Default::default() },
        ObservedWorkloads { failed_check: Some("HEALTH_WARN".to_owned()), ..Default::default() },
    ] {
        let mut world = begin_rollout(&["cp1", "w1", "w2"]);
        *world.workloads() = seen;
        assert!(world.plan().steps.is_empty(), "{}", world.planned());
        world.node("w1").ready = false;
        world.history("w1").restarts = Some(nix8s_core::state::history::Restarts {
            count: 99,
            last: now() - jiff::SignedDuration::from_hours(1),
        });
        assert!(world.has_step("switch:w1"), "{}", world.planned());
    }
}

#[test]
fn the_machine_whose_system_has_broken_a_workload_gets_the_correction_first() {
    let mut world = begin_rollout(&["cp1", "w1", "w2"]);
    world.finish_update("w2");
    world.run(DB, 2, &["w1"]);
    world.each_part(|parts| parts.kernel = "corrected".to_owned());
    world.evaluate("a");
    world.copy_all();
    assert!(world.has_step("switch:w2") && !world.has_step("cordon:w1"), "{}", world.planned());
    assert!(!world.has_step("watch-workloads:w2"), "the record from before the damage stays");
}

#[test]
fn machines_that_share_a_workload_are_not_interrupted_together() {
    let mut world = begin_rollout(&["cp1", "w1", "w2", "w3"]);
    world.cluster.upgrade.max_unavailable = 2;
    world.run("default/deployment/web", 3, &["w1", "w2", "w3"]);
    assert!(world.has_step("cordon:w1") && world.has_step("cordon:w2"), "{}", world.planned());
    for (workload, nodes) in [("default/deployment/pair", &["w1", "w2"][..]), (DB, &["w1", "w2", "cp1"])] {
        world.workloads().by_name.clear();
        world.run(workload, 3, nodes);
        assert!(!world.has_step("cordon:w2") && world.has_step("cordon:w3"), "{}", world.planned());
    }
}

#[test]
fn a_budget_that_never_allows_an_eviction_blocks_until_its_workload_is_named() {
    let mut world = begin_rollout(&["cp1", "w1"]);
    world.run(DB, 1, &["w1"]).closed_budget = Some(ClosedBudget { name: "db".to_owned(), has_owner: false });
    world.cluster.gates.workloads.accept_outage = vec!["*".to_owned()];
    assert!(
        world.plan().steps.is_empty() && world.has_wait(ReasonKind::BudgetNeverAllows),
        "{}",
        world.planned()
    );
    world.cluster.gates.workloads.accept_outage = vec![DB.to_owned()];
    let deletes = |effect: &Effect| matches!(effect, Effect::Drain { delete, .. } if delete.contains(DB));
    assert!(world.plan().steps.iter().any(|step| deletes(&step.effect)), "{}", world.planned());
}

#[test]
fn the_impact_names_exactly_the_workloads_that_suffer() {
    let mut world = begin_rollout(&["cp1", "w1", "w2"]);
    world.run("a/deployment/spread", 2, &["w1", "w2"]);
    world.run("a/deployment/single", 1, &["w2"]);
    world.run("a/deployment/together", 2, &["w1", "w1"]);
    world.run("a/daemonset/agent", 1, &["w1"]).kind = WorkloadKind::PerNode;
    world.run("a/statefulset/alone", 1, &["w1"]).bound_to = [name("w1")].into();
    world.run(DB, 2, &["w1", "w2"]).bound_to = [name("w1"), name("w2")].into();
    let plan = world.plan();
    let forecast = forecast_steps(&world.cluster, world.seen.clone(), &plan, &world.approval);
    let effects = plan.steps.iter().chain(&forecast).map(|step| &step.effect);
    let expected = [
        ("a/deployment/single", Interruption::SingleReplica),
        ("a/deployment/together", Interruption::AllOnOneNode),
        ("a/statefulset/alone", Interruption::BoundToOneNode),
        (DB, Interruption::FewerReplicas),
    ];
    assert_eq!(list_interruptions(&world.cluster, &plan.running.workloads, effects), expected.into());
}

#[test]
fn a_machine_with_the_only_copy_of_a_volume_is_removed_or_erased_only_with_approval() {
    let on = |path: &str| LocalVolume {
        claim: "default/data".to_owned(),
        machine: name("w1"),
        path: Some(path.to_owned()),
    };
    let (system, data) = ("/var/lib/rancher/k3s/storage/pvc-1", "/var/lib/nix8s-data/0/pvc-1");
    let unmounted = "/var/lib/nix8s-data/1/pvc-1";
    for (erase, path, is_lost) in [
        (Some(EraseScope::System), unmounted, true),
        (None, data, true),
        (Some(EraseScope::System), system, true),
        (Some(EraseScope::System), data, false),
        (Some(EraseScope::All), data, true),
    ] {
        let mut world = ready(K3s, &["cp1", "w1"]);
        let disks = Arc::make_mut(&mut world.machine("w1").disks);
        disks.data = vec!["/dev/disk/by-id/data".to_owned()];
        disks.layout = Arc::new([("install.profile".to_owned(), "simple".to_owned())].into());
        let found = &mut world.probe("w1").hardware.disks;
        found.push(Disk {
            paths: vec!["/dev/disk/by-id/data".to_owned()],
            serial: "data".to_owned(),
            ..found[0].clone()
        });
        world.workloads().volumes = vec![on(path)];
        world.request(
            "w1",
            erase.map_or(Work::Remove { mode: RemovalMode::InOrder }, |scope| Work::Reinstall { scope }),
        );
        world.approval.erase.extend(erase.map(|scope| (name("w1"), scope)));
        assert_eq!(world.has_wait(ReasonKind::HasLocalVolumes), is_lost, "{}", world.planned());
        assert_eq!(world.has_step("cordon:w1"), !is_lost, "{}", world.planned());
        world.approval.lose_volumes = [name("w1")].into();
        assert!(world.has_step("delete-node:w1"), "{}", world.planned());
    }
}

#[test]
fn the_holder_of_the_api_address_comes_last_and_hands_the_address_over() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    let vip = "10.0.0.100".parse().unwrap();
    (world.cluster.ha.vip, world.cluster.ha.mode) = (Some(vip), HaMode::Keepalived);
    world.new_kernel();
    world.copy_all();
    let mut equipment = Equipment::default();
    equipment.interfaces.entry("eth0".to_owned()).or_default().addresses.push(vip);
    world.probe("cp2").equipment = Some(Arc::new(equipment));
    world.probe("cp1").is_etcd_leader = true;
    for machine in ["cp3", "cp1", "cp2"] {
        let plan = world.plan();
        let switch = plan.steps.iter().find(|step| step.id.starts_with("switch:")).unwrap();
        assert_eq!(switch.after, [format!("release-address:{machine}")], "{}", world.planned());
        world.finish_update(machine);
    }
}

#[test]
fn volumes_need_an_approval_also_if_the_node_was_deleted_by_hand() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.workloads().volumes =
        vec![LocalVolume { claim: "default/data".to_owned(), machine: name("w1"), path: None }];
    world.not_joined("w1");
    world.probe("w1").os = Os::Installer;
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert!(needs_workloads(&world.cluster, &world.seen, world.now, &world.approval));
    assert!(
        world.has_wait(ReasonKind::HasLocalVolumes) && !world.has_step("install:w1"),
        "{}",
        world.planned()
    );
    world.approval.lose_volumes = [name("w1")].into();
    assert!(world.has_step("install:w1"), "{}", world.planned());
}

#[test]
fn a_pod_that_cannot_leave_a_removed_machine_holds_only_machines_with_another_replica() {
    for (replica, is_held) in [("w1", true), ("cp1", false)] {
        let mut world = begin_rollout(&["cp1", "w1"]);
        world.api().watched.insert(name("gone"), [(DB.to_owned(), 2)].into());
        world.run(DB, 2, &[replica]).is_unschedulable = true;
        assert_eq!(world.has_step("cordon:w1"), !is_held, "{}", world.planned());
    }
}

#[test]
fn a_daemon_set_counts_only_on_the_machine_that_was_interrupted() {
    const AGENT: &str = "kube-system/daemonset/agent";
    for (ready_on, is_held) in [(["w1", "w2"], false), (["cp1", "w2"], true)] {
        let mut world = begin_rollout(&["cp1", "w1", "w2"]);
        world.finish_update("w1");
        world.api().watched.insert(name("w1"), [(AGENT.to_owned(), 1)].into());
        world.run(AGENT, 3, &ready_on).kind = WorkloadKind::PerNode;
        assert_eq!(world.has_step("cordon:w2"), !is_held, "{}", world.planned());
    }
}

#[test]
fn only_a_machine_that_was_switched_is_updated_while_a_check_fails() {
    for was_switched in [false, true] {
        let mut world = begin_rollout(&["cp1", "w1"]);
        world.api().watched.insert(name("w1"), ReadyPods::new());
        world.history("w1").is_unchanged_since_watch = !was_switched;
        world.workloads().failed_check = Some("HEALTH_WARN".to_owned());
        assert_eq!(world.has_step("cordon:w1"), was_switched, "{}", world.planned());
    }
}

#[test]
fn dns_gets_two_pods_as_soon_as_two_nodes_can_run_them() {
    for (taint, seen, expected) in [
        ("CriticalAddonsOnly=true:NoSchedule", (1, false), Some(2)),
        ("CriticalAddonsOnly=true:NoSchedule", (2, true), None),
        ("node.cilium.io/agent-not-ready:NoSchedule", (2, true), None),
        ("gpu:PreferNoSchedule", (5, false), Some(5)),
        ("gpu:NoSchedule", (2, true), Some(1)),
        ("gpu:NoSchedule", (1, false), None),
    ] {
        let mut world = ready(K3s, &["cp1", "w1"]);
        world.node("w1").taints.insert(taint.to_owned());
        let seen = nix8s_core::objects::bundled::BundledDeployment { replicas: seen.0, is_protected: seen.1 };
        world.api().bundled.insert("coredns".to_owned(), seen);
        let planned = world.plan().steps.into_iter().find_map(|step| match step.effect {
            Effect::Replicate { replicas, .. } => Some(replicas),
            _ => None,
        });
        assert_eq!(planned, expected, "{taint} {seen:?}");
    }
}

#[test]
fn with_the_defaults_the_limit_on_affected_machines_spares_updates_but_not_removals() {
    const NAMES: [&str; 9] = ["cp1", "w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8"];
    let mut world = begin_rollout(&NAMES);
    assert!(world.has_wait(ReasonKind::TooManyAreAffected));
    world.cluster.has_defaults = true;
    world.seen.history.affected = NAMES[2..].iter().map(|it| name(it)).collect();
    assert!(world.has_step("switch:w1"), "{}", world.planned());
    world.cluster.policy.max_affected = Some(5);
    assert!(world.has_wait(ReasonKind::TooManyAreAffected));

    let mut world = ready(K3s, &NAMES);
    world.cluster.has_defaults = true;
    NAMES[3..].iter().for_each(|machine| world.request_removal(machine, RemovalMode::InOrder));
    assert!(world.has_wait(ReasonKind::TooManyAreAffected) && world.plan().steps.is_empty());
}

#[test]
fn with_the_defaults_all_members_learn_the_address_of_a_machine_that_joins_alone() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    world.probe("cp1").membership = Some("without w1".to_owned());
    world.approval.nodes = Some([name("w1")].into());
    assert!(!world.has_step("write-membership:cp1"));
    world.cluster.has_defaults = true;
    assert!(world.has_step("write-membership:cp1"), "{}", world.planned());
}

#[test]
fn a_silent_api_does_not_mean_that_a_worker_has_no_volumes() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.seen.api = Known::Unknown;
    world.probe("w1").os = Os::Installer;
    world.probe("w1").kubelet = false;
    world.approval.erase.insert(name("w1"), EraseScope::System);
    assert!(
        world.has_wait(ReasonKind::VolumesAreUnknown) && !world.has_step("install:w1"),
        "{}",
        world.planned()
    );
    world.approval.lose_volumes = [name("w1")].into();
    assert!(world.has_step("install:w1"), "{}", world.planned());
}

#[test]
fn a_system_without_the_disk_of_a_volume_needs_an_approval() {
    for (profile, path, action, is_cut_off) in [
        ("simple", Some("/var/lib/nix8s-data/0/db"), Action::Switch, true),
        ("simple", Some("/var/lib/nix8s-data/0"), Action::Boot, true),
        ("simple", Some("/var/lib/nix8s-data/1/db"), Action::Switch, false),
        ("simple", Some("/var/lib/rancher/db"), Action::Switch, false),
        ("simple", None, Action::Switch, true),
        ("lvm", Some("/var/lib/nix8s-data"), Action::Switch, true),
    ] {
        let mut world = ready(K3s, &["cp1", "w1"]);
        let lay_out = |count: &str| {
            let keys = [("install.profile", profile), ("install.disks.data", count)];
            Some(Arc::new(keys.map(|(key, value)| (key.to_owned(), value.to_owned())).into()))
        };
        world.machine("w1").action = action;
        Arc::make_mut(&mut world.machine("w1").parts).rest = "without the disk".to_owned();
        world.evaluate("a");
        world.copy_all();
        let Known::Known(wanted) = &mut world.seen.wanted else { unreachable!() };
        wanted.get_mut(&name("w1")).unwrap().layout = lay_out("0");
        world.probe("w1").running.as_mut().unwrap().layout = lay_out("1");
        let disk = &mut world.probe("w1").hardware.disks[0];
        (disk.content, disk.details.role) = (DiskContent::Managed, Some(DiskRole::System));
        assert!(needs_workloads(&world.cluster, &world.seen, world.now, &world.approval));
        world.workloads().error = Some("no answer".to_owned());
        assert!(!world.has_step("switch:w1"));
        world.workloads().error = None;

        world.workloads().volumes = vec![LocalVolume {
            claim: "shop/db".to_owned(),
            machine: name("w1"),
            path: path.map(str::to_owned),
        }];
        assert_eq!(world.has_wait(ReasonKind::UnmountsVolumes), is_cut_off, "{path:?}");
        assert_eq!(world.has_step("switch:w1"), !is_cut_off, "{}", world.planned());
        let unapproved = world.approval.clone();
        world.approval.lose_volumes = [name("w1")].into();
        let plan = world.plan();
        assert_eq!(plan.running.unmounted_claims.len(), usize::from(is_cut_off));
        assert_eq!(
            list_violations(&world.cluster, &world.seen, &plan, &unapproved).len(),
            usize::from(is_cut_off)
        );
    }
}
