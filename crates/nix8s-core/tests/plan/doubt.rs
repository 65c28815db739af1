//! Machines that may soon run another system than now: switches that are rolled back, systems that have not
//! passed their health checks.

use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::history::Restarts;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;

use crate::world::*;

const FIVE: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

fn wait_of(world: &World, who: &str) -> Option<Cause> {
    world.plan().waits.into_iter().find(|w| w.machine == Some(name(who))).map(|w| w.cause)
}

fn steps_of(world: &World, who: &str) -> Vec<String> {
    let of = |s: &nix8s_core::planner::plan::Step| s.effect.machine() == Some(&name(who));
    world.plan().steps.into_iter().filter(of).map(|s| s.id).collect()
}

/// It works at its old address, so that the user is not advised to give it up.
#[test]
fn a_machine_with_another_address_in_the_configuration_is_not_called_lost() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    for machine in ["cp1", "w1"] {
        let ip = world.machine(machine).ip;
        world.node(machine).ip = ip;
    }
    world.machine("w1").ip = Some("10.0.0.99".parse().unwrap());
    world.seen.machines.insert(name("w1"), ObservedMachine { reach: SshReachability::TimedOut, probe: None });
    let plan = world.planned();
    assert!(
        plan.contains("w1 answers at 10.0.0.2 instead of 10.0.0.99") && !plan.contains("--lost"),
        "{plan}"
    );
    assert!(!plan.contains("write-membership"), "the others know where it is: {plan}");
    // A control plane whose SSH address differs from its own.
    world.machine("cp1").ip = Some("10.0.0.98".parse().unwrap());
    world.new_kernel();
    let plan = world.planned();
    assert!(plan.contains("cp1 has the address 10.0.0.1 in etcd") && !plan.contains("switch:cp1"), "{plan}");
}

/// An upgrade of three control planes; the last one has just booted its new system.
fn upgraded_control_planes() -> World {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1", "w2", "w3"]);
    world.not_joined("w3");
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    for n in ["cp1", "cp2", "cp3", "w3"] {
        let system = world.seen.wanted.as_option().unwrap()[&name(n)].clone();
        world.probe(n).running = Some(system.clone());
        if n.starts_with("cp") {
            world.node(n).version = "v1.35.0".parse().unwrap();
        }
        if n != "cp3" {
            world.history(n).good = Some(system.path);
        }
    }
    world
}

#[test]
fn a_configuration_that_nix_cannot_evaluate_changes_no_machine() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.evaluate("b");
    assert!(!world.plan().steps.is_empty());
    world.seen.wanted = Known::Unknown;
    world.seen.no_systems = Some("attribute 'disk' missing".to_owned());
    let plan = world.plan();
    assert!(plan.steps.is_empty(), "{plan:?}");
    let waits: Vec<_> = plan.waits.iter().map(|wait| (wait.cause, wait.text.as_str())).collect();
    let text = "the configuration cannot be evaluated: attribute 'disk' missing";
    assert_eq!(waits, [(Cause::NoSystem, text)]);
    assert_eq!(Cause::NoSystem.resolved_by(), ResolvedBy::Outside);
    // Before the first installation it is reported once, too.
    let mut new = blank(K3s, &["cp1", "w1"]);
    new.seen.wanted = Known::Unknown;
    new.seen.no_systems = Some("attribute 'disk' missing".to_owned());
    let about: Vec<_> = new.plan().waits.into_iter().filter(|wait| wait.cause == Cause::NoSystem).collect();
    assert_eq!(about.len(), 1);
    assert!(!new.plan().steps.iter().any(|step| step.id.starts_with("install")));
}

#[test]
fn workers_wait_for_a_control_plane_that_may_roll_back_to_an_older_version() {
    let mut world = upgraded_control_planes();
    assert_eq!(steps_of(&world, "w3"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "w3"), Some(Cause::Earlier));
    assert_eq!(wait_of(&world, "w1"), Some(Cause::Earlier));
    // It failed and rolls back: no machine joins with the version that it is leaving.
    let bad = world.probe("cp3").running.clone().unwrap();
    world.history("cp3").bad.insert(bad.path.clone(), "sshd.service: failed".to_owned());
    assert_eq!(steps_of(&world, "cp3"), ["rollback:cp3"]);
    assert_eq!(steps_of(&world, "w3"), [] as [&str; 0]);
    // It has rolled back and is booting: its Node still reports the old state.
    let mut silent = upgraded_control_planes();
    silent.history("cp3").bad.insert(bad.path.clone(), "sshd.service: failed".to_owned());
    silent.silence("cp3");
    assert_eq!(steps_of(&silent, "w3"), [] as [&str; 0]);
    // The same for a switch whose end was not observed.
    let mut unseen = upgraded_control_planes();
    unseen.history("cp3").updating = Some(bad.path.clone());
    unseen.silence("cp3");
    assert_eq!(steps_of(&unseen, "w3"), [] as [&str; 0]);
    // It passed, so they join.
    world.history("cp3").bad.clear();
    world.history("cp3").good = Some(bad.path);
    assert_eq!(steps_of(&world, "w3"), ["join:w3"]);
    assert!(!steps_of(&world, "w1").is_empty());
}

#[test]
fn without_rollbacks_no_machine_waits_for_one() {
    let mut world = upgraded_control_planes();
    world.cluster.upgrade.rollback = false;
    assert_eq!(steps_of(&world, "w3"), ["join:w3"]);
}

#[test]
fn control_planes_wait_for_a_worker_that_is_rolling_back() {
    let mut world = ready(K3s, &FIVE);
    world.cluster.upgrade.max_unavailable = 3;
    world.evaluate("b");
    world.copy_all();
    let before = world.seen.wanted.as_option().unwrap()[&name("w2")].clone();
    world.probe("w2").running = Some(before.clone());
    world.history("w2").good = Some(before.path);
    world.probe("w1").pending = true;
    assert_eq!(steps_of(&world, "cp2"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "cp2"), Some(Cause::Earlier));
}

#[test]
fn a_system_that_booted_during_an_interrupted_run_is_confirmed_by_the_next_one() {
    let mut world = ready(K3s, &FIVE);
    world.evaluate("b");
    world.copy_all();
    let wanted = world.seen.wanted.as_option().unwrap()[&name("w1")].clone();
    let probe = world.probe("w1");
    (probe.running, probe.pending) = (Some(wanted), true);
    assert_eq!(steps_of(&world, "w1"), [] as [&str; 0], "the result of its activation is unknown");
    world.probe("w1").unconfirmed = true;
    assert_eq!(steps_of(&world, "w1"), ["confirm:w1"]);
    world.evaluate("c");
    assert_eq!(wait_of(&world, "w1"), Some(Cause::BackOff), "something else is wanted by now");
}

#[test]
fn a_member_with_unknown_etcd_state_is_not_restarted_while_its_vote_is_needed() {
    let mut world = ready(K3s, &FIVE);
    world.unhealthy("cp2");
    world.probe("cp3").etcd = None;
    world.node("cp3").ready = false;
    world.history("cp3").not_ready_since = Some(now() - jiff::SignedDuration::from_mins(10));
    assert_eq!(steps_of(&world, "cp3"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "cp3"), Some(Cause::Quorum));
}

#[test]
fn a_voting_member_is_not_restarted_while_another_is_not_back_from_its_restart() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4", "cp5"]);
    let ago = |minutes| now() - jiff::SignedDuration::from_mins(minutes);
    world.unhealthy("cp1");
    world.node("cp1").ready = false;
    world.history("cp1").restarts = Some(Restarts { count: 3, last: ago(30) });
    world.node("cp2").ready = false;
    world.history("cp2").not_ready_since = Some(ago(10));
    assert_eq!(steps_of(&world, "cp2"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "cp2"), Some(Cause::Earlier));
    // Its node was still Ready immediately before that restart.
    world.node("cp1").ready = true;
    assert_eq!(wait_of(&world, "cp2"), Some(Cause::Earlier));
    world.node("cp1").ready = false;
    // A member without a working vote has none to lose: it waits only as long as a restart takes.
    world.unhealthy("cp2");
    assert_eq!(steps_of(&world, "cp2"), ["restart:cp2"]);
    world.history("cp1").restarts = Some(Restarts { count: 3, last: ago(1) });
    assert_eq!(wait_of(&world, "cp2"), Some(Cause::Earlier));
}

#[test]
fn a_machine_that_rolled_back_skips_no_minor_version_even_if_its_node_reports_the_newer_one() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    for n in ["cp1", "cp2", "cp3"] {
        world.node(n).version = "v1.35.0".parse().unwrap();
    }
    // cp1 is back on its system with 1.34; the others run 1.35.
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    for n in ["cp2", "cp3"] {
        let wanted = world.seen.wanted.as_option().unwrap()[&name(n)].clone();
        world.history(n).good = Some(wanted.path.clone());
        world.probe(n).running = Some(wanted);
    }
    world.cluster.version = "v1.36.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_eq!(steps_of(&world, "cp1"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "cp1"), Some(Cause::Earlier));
    assert!(!steps_of(&world, "cp2").is_empty(), "it holds only itself back");
}

#[test]
fn a_control_plane_is_not_changed_while_one_that_was_restarted_is_not_back_in_etcd() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4", "cp5"]);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    // It was upgraded, and restarted since.
    let wanted = world.seen.wanted.as_option().unwrap()[&name("cp1")].clone();
    world.history("cp1").good = Some(wanted.path.clone());
    world.probe("cp1").running = Some(wanted);
    world.node("cp1").version = "v1.35.0".parse().unwrap();
    world.history("cp1").restarts = Some(Restarts { count: 1, last: now() });
    world.unhealthy("cp1");
    // The API server still calls its node Ready.
    let plan = world.plan();
    assert!(plan.steps.iter().all(|s| !s.id.starts_with("switch")), "{:?}", plan.steps);
    assert_eq!(wait_of(&world, "cp2"), Some(Cause::Earlier));
    world.history("cp1").restarts = None;
    assert!(world.plan().steps.iter().any(|s| s.id.starts_with("switch")), "another reason does not hold it");
}

#[test]
fn a_control_plane_is_not_changed_while_one_that_is_being_switched_is_not_back_in_etcd() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4", "cp5"]);
    world.new_kernel();
    world.copy_all();
    // nix8s was killed while the machine rebooted. The user had cordoned it before, and its Node is still
    // Ready.
    let wanted = world.seen.wanted.as_option().unwrap()[&name("cp2")].path.clone();
    world.history("cp2").updating = Some(wanted);
    world.node("cp2").cordon = Cordon::Foreign;
    world.silence("cp2");
    world.unhealthy("cp2");
    let switches = |world: &World| world.plan().steps.iter().any(|s| s.id.starts_with("switch"));
    assert!(!switches(&world), "{}", world.planned());
    let waits = world.plan().waits;
    let of = |n: &str| waits.iter().find(|w| w.machine == Some(name(n))).map(|w| w.text.as_str());
    assert_eq!(of("cp3"), Some("cp3 waits until cp2 is back in etcd after its switch"));
    world.history("cp2").updating = None;
    assert!(switches(&world), "what broke by itself does not hold them");
}

#[test]
fn a_control_plane_with_an_interrupted_join_and_an_old_version_is_updated_before_it_joins() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4"]);
    world.not_joined("cp4");
    world.history("cp4").joining = true;
    world.probe("cp4").distribution_state = true;
    for n in ["cp1", "cp2", "cp3"] {
        world.node(n).version = "v1.35.0".parse().unwrap();
    }
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_eq!(steps_of(&world, "cp4"), ["switch:cp4"]);
    let wanted = world.seen.wanted.as_option().unwrap()[&name("cp4")].path.clone();
    world.history("cp4").bad.insert(wanted, "the machine rolled back to the previous system".to_owned());
    assert_eq!(steps_of(&world, "cp4"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "cp4"), Some(Cause::FailedSystem));
}

#[test]
fn a_machine_that_is_rolling_back_neither_initialises_nor_joins_a_cluster() {
    for (role, names) in [("w2", ["cp1", "w1", "w2"]), ("cp2", ["cp1", "cp2", "w1"])] {
        let mut world = ready(K3s, &names);
        world.not_joined(role);
        world.probe(role).pending = true;
        assert_eq!(steps_of(&world, role), [] as [&str; 0]);
        assert_eq!(wait_of(&world, role), Some(Cause::BackOff));
    }
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("cp1");
    world.not_joined("w1");
    world.seen.api = nix8s_core::state::observed::Known::Unknown;
    world.seen.history.initialized = None;
    assert_eq!(steps_of(&world, "cp1"), ["init:cp1"]);
    world.probe("cp1").pending = true;
    assert_eq!(steps_of(&world, "cp1"), [] as [&str; 0]);
}

#[test]
fn no_machine_waits_for_its_own_health_checks() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    // After w1's system had failed, the configuration was changed again to fix it.
    let bad = world.probe("w1").running.clone().unwrap();
    world.history("w1").bad.insert(bad.path, "sshd.service: failed".to_owned());
    world.history("w1").good = None;
    world.evaluate("b");
    world.copy_all();
    assert!(!steps_of(&world, "w1").is_empty(), "{}", world.planned());
    assert_eq!(wait_of(&world, "w2"), Some(Cause::Earlier));
}

#[test]
fn failures_on_a_removed_machine_block_no_other() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.evaluate("b");
    world.copy_all();
    let bad = world.seen.wanted.as_option().unwrap()[&name("w2")].clone();
    world.history("w2").bad.insert(bad.path.clone(), "sshd.service: failed".to_owned());
    assert_eq!(wait_of(&world, "w1"), Some(Cause::Halted));
    world.not_joined("w2");
    world.history("w2").removed = true;
    world.probe("w2").running = Some(bad);
    assert!(!steps_of(&world, "w1").is_empty(), "{}", world.planned());
}

#[test]
fn a_control_plane_that_is_rolling_back_blocks_updates_of_the_others() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    // Both were started earlier: cp3's switch was not confirmed, and cp1's had not begun.
    world.node("cp1").cordon = nix8s_core::state::observed::Cordon::Managed;
    world.node("cp3").cordon = nix8s_core::state::observed::Cordon::Managed;
    assert_eq!(steps_of(&world, "cp1").first().map(String::as_str), Some("drain:cp1"));
    world.probe("cp3").pending = true;
    assert_eq!(steps_of(&world, "cp1"), ["uncordon:cp1"], "it is Ready and its system is healthy");
}

#[test]
fn a_worker_with_an_interrupted_join_gets_no_newer_version_than_a_control_plane() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    world.history("w1").joining = true;
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert_eq!(steps_of(&world, "w1"), [] as [&str; 0]);
    assert_eq!(wait_of(&world, "w1"), Some(Cause::Earlier));
    assert!(steps_of(&world, "cp1").contains(&"switch:cp1".to_owned()), "{}", world.planned());
    world.history("w1").joining = false;
    assert_eq!(steps_of(&world, "w1"), ["switch:w1"]);
}

#[test]
fn components_are_not_downgraded_with_the_kubelet() {
    let mut world = ready(Kubeadm, &["cp1"]);
    world.cluster.version = "v1.35.0".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    let upgrades = |world: &World| steps_of(world, "cp1").contains(&"upgrade-components:cp1".to_owned());
    assert!(upgrades(&world));
    let ahead = "v1.36.2".parse().ok();
    let Known::Known(api) = &mut world.seen.api else { panic!("there is an API") };
    api.kubeadm.clone_from(&ahead);
    world.probe("cp1").components = ahead;
    assert!(!upgrades(&world), "{}", world.planned());
    assert!(steps_of(&world, "cp1").contains(&"switch:cp1".to_owned()));
}

/// Other networks or another distribution would be rolled out one machine at a time, and the machines could
/// not communicate with each other.
#[test]
fn a_cluster_is_not_changed_into_another_one() {
    for (distribution, pods, says) in [
        (Kubeadm, "10.42.0.0/16", "`distribution` of prod is kubeadm"),
        (K3s, "10.99.0.0/16", "`network.podCidr` of prod is 10.99.0.0/16"),
    ] {
        let mut world = ready(K3s, &["cp1", "w1"]);
        (world.cluster.distribution, world.cluster.network.pod_cidr) = (distribution, pods.parse().unwrap());
        world.evaluate("b");
        let plan = world.plan();
        assert_eq!(plan.steps, [], "{}", world.planned());
        assert_eq!(plan.waits.len(), 1, "{}", world.planned());
        assert_eq!(
            (plan.waits[0].cause, plan.waits[0].cause.resolved_by()),
            (Cause::OtherCluster, ResolvedBy::Outside)
        );
        assert!(plan.waits[0].text.starts_with(says), "{}", plan.waits[0].text);
        // Before there is a cluster, the configuration defines it.
        let mut world = blank(K3s, &["cp1", "w1"]);
        world.cluster.distribution = distribution;
        world.evaluate("b");
        assert!(!world.planned().contains("OtherCluster"));
    }
}

/// With kubeadm the address is in certificates and in the kubeconfig of every kubelet: once the last control
/// plane had changed it, no kubelet could reach the API.
#[test]
fn a_cluster_of_kubeadm_keeps_the_address_of_its_api() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3", "w1"]);
    let says = |world: &mut World, endpoint: &str, vip: Option<&str>| {
        if let Known::Known(api) = &mut world.seen.api {
            api.endpoint = Some(endpoint.to_owned());
        }
        world.cluster.ha.vip = vip.map(|vip| vip.parse().unwrap());
        world.planned()
    };
    let same = says(&mut world, "10.0.0.5:6443", Some("10.0.0.5"));
    assert!(!same.contains("OtherCluster"), "{same}");
    assert!(!says(&mut world, "10.0.0.1:6443", None).contains("OtherCluster"), "its first control plane");
    assert!(
        !says(&mut world, "api.example.org:6443", None).contains("OtherCluster"),
        "a name can resolve to any address"
    );
    assert!(!says(&mut world, "[2001:DB8:0::5]:6443", Some("2001:db8::5")).contains("OtherCluster"));
    world.new_kernel();
    let other = says(&mut world, "10.0.0.5:6443", Some("10.0.0.6"));
    let waits = "- OtherCluster: the API of prod is at 10.0.0.5:6443, which a rollout of kubeadm cannot change: set `ha.vip` to that \
                 address, or move the cluster with `nix8s backup now` and `nix8s restore prod --from newest --renumber`\n";
    assert_eq!(other, waits, "machines get no other address either");
    let gone = says(&mut world, "10.0.0.5:6443", None);
    assert!(gone.contains("set `ha.vip` to that address"), "{gone}");
    let new = says(&mut world, "10.0.0.1:6443", Some("10.0.0.6"));
    assert!(new.contains("remove `ha.vip`"), "{new}");
    says(&mut world, "10.0.0.1:6443", None);
    world.request_removal("cp1", RemovalMode::InOrder);
    let plan = world.planned();
    assert!(plan.contains("cp1 is not removed: all machines reach the API at its address"), "{plan}");
    assert!(!plan.contains(":cp1"), "{plan}");
}

#[test]
fn silent_control_planes_that_break_the_majority_are_reported_together() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "w1"]);
    world.silence("cp2");
    assert!(!world.planned().contains("lost its quorum"), "{}", world.planned());
    world.silence("cp3");
    world.seen.api = Known::Unknown;
    let plan = world.planned();
    assert_eq!(plan.matches("etcd has lost its quorum (1 of 3 members)").count(), 2, "{plan}");
}

#[test]
fn a_machine_joins_only_with_a_correct_clock() {
    let mut world = ready(K3s, &["cp1", "w1"]);
    world.not_joined("w1");
    let shown = |world: &World, seconds| Some(world.seen.at.as_second() + seconds);
    world.probe("w1").clock = shown(&world, -3600);
    let plan = world.planned();
    assert!(
        plan.contains("w1 cannot join: its clock is 60 minutes behind") && !plan.contains("join:w1"),
        "{plan}"
    );
    world.probe("w1").clock = shown(&world, 60);
    assert!(world.planned().contains("join:w1"), "{}", world.planned());
}
