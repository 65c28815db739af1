//! What etcd allows: learners have no vote, and a state that cannot be determined is unknown.

use jiff::SignedDuration;
use nix8s_core::model::Distribution::K0s;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::List;
use nix8s_core::planner::plan::Purpose;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::DiskSpace;
use nix8s_core::state::observed::EtcdData;
use nix8s_core::state::observed::EtcdMember;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;

use crate::world::*;

const FOUR: [&str; 4] = ["cp1", "cp2", "cp3", "w1"];

/// Changes a member in every machine's list.
fn change(world: &mut World, who: &str, change: impl Fn(&mut EtcdMember)) {
    let lists = world.seen.machines.values_mut().filter_map(|m| m.probe.as_mut()?.etcd.as_mut());
    lists.flatten().filter(|member| member.name == who).for_each(change);
}

/// Makes a member a learner: the others report it without a vote, and it reports nothing itself.
fn learns(world: &mut World, who: &str) {
    change(world, who, |member| (member.learner, member.healthy) = (true, false));
    world.probe(who).etcd = None;
}

fn reason_of(world: &World, who: &str) -> Reason {
    let wait = world.plan().waits.into_iter().find(|w| w.machine == Some(name(who)));
    wait.and_then(|wait| wait.reason).expect("it waits")
}

fn steps(world: &World) -> Vec<String> {
    world.plan().steps.into_iter().map(|step| step.id).collect()
}

#[test]
fn control_planes_wait_for_one_that_has_no_vote_yet() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.new_kernel();
    world.copy_all();
    assert!(steps(&world).contains(&"drain:cp2".to_owned()), "{:?}", steps(&world));
    learns(&mut world, "cp3");
    let reason = Reason::LearnerComesFirst { name: name("cp2"), learner: "cp3".to_owned() };
    assert_eq!(reason_of(&world, "cp2"), reason);
    // It has no vote of its own to lose.
    assert!(steps(&world).contains(&"drain:cp3".to_owned()), "{:?}", steps(&world));
}

/// With two voters, restarting one is an outage, regardless of the number of learners.
#[test]
fn a_learner_does_not_count_towards_the_majority() {
    let mut world = ready(K3s, &FOUR);
    world.node("cp1").ready = false;
    world.history("cp1").not_ready_since = Some(now() - jiff::SignedDuration::from_mins(10));
    assert_eq!(steps(&world), ["restart:cp1"]);
    world.approval.denied = [nix8s_core::model::approval::Risk::Interrupts].into();
    learns(&mut world, "cp3");
    let reason = Reason::VoteIsNeeded { name: name("cp1"), healthy: 2, voters: 2 };
    assert_eq!(reason_of(&world, "cp1"), reason);
}

#[test]
fn control_planes_join_after_the_previous_one_has_a_vote() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4"]);
    world.not_joined("cp4");
    assert_eq!(steps(&world), ["join:cp4"]);
    learns(&mut world, "cp3");
    let reason = Reason::MembersAreIll { name: name("cp4"), ill: List::new(["cp3"]) };
    assert_eq!(reason_of(&world, "cp4"), reason);
    // A member from an earlier attempt whose etcd never started: joining again continues with it.
    change(&mut world, "cp3", |member| member.name.clear());
    assert_eq!(steps(&world), ["join:cp4"]);
}

/// An API server that answers has a majority of etcd, even if it is unknown which votes that needs.
#[test]
fn a_control_plane_is_not_restarted_while_the_state_of_etcd_is_unknown() {
    let mut world = ready(K3s, &FOUR);
    for n in ["cp1", "cp2", "cp3"] {
        world.probe(n).etcd = None;
    }
    world.node("cp2").ready = false;
    world.history("cp2").not_ready_since = Some(now() - jiff::SignedDuration::from_mins(10));
    assert_eq!(steps(&world), [] as [&str; 0]);
    assert_eq!(reason_of(&world, "cp2"), Reason::VoteIsUnknown { name: name("cp2") });
    // Without an API server nothing is known to work, and restarting is the only thing that may help.
    world.seen.api = nix8s_core::state::observed::Known::Unknown;
    world.seen.history.api_silent_since = Some(now() - jiff::SignedDuration::from_mins(10));
    assert_eq!(steps(&world), ["restart:cp1"]);
}

#[test]
fn a_member_that_is_unhealthy_on_its_own_machine_does_not_count_towards_the_majority() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.new_kernel();
    world.copy_all();
    assert!(steps(&world).contains(&"drain:cp2".to_owned()), "{:?}", steps(&world));
    // The others saw it healthy right before it stopped.
    world.probe("cp3").etcd = None;
    let reason = Reason::BreaksMajority { name: name("cp2"), healthy: 1, voters: 3, needed: 2 };
    assert_eq!(reason_of(&world, "cp2"), reason);
}

#[test]
fn the_json_of_a_wait_has_a_sentence_and_the_numbers_in_it() {
    let reason = Reason::BreaksMajority { name: name("cp2"), healthy: 1, voters: 3, needed: 2 };
    let wait = serde_json::to_value(Wait::new(Some(name("cp2")), reason, None)).unwrap();
    assert_eq!(
        wait,
        serde_json::json!({
            "machine": "cp2",
            "cause": "quorum",
            "kind": "breaks-majority",
            "text": "cp2 waits: without it, 1 of 3 etcd members would be healthy, and quorum needs 2",
            "until": null,
            "reason": { "kind": "breaks-majority", "name": "cp2", "healthy": 1, "voters": 3, "needed": 2 },
        })
    );
}

/// It got its system while no API server answered, and its kubelet has tried to join since.
#[test]
fn a_machine_that_is_ahead_of_the_control_planes_goes_back_before_it_joins() {
    let mut world = ready(K3s, &["cp1", "w1", "w2"]);
    world.not_joined("w2");
    world.probe("w2").distribution_state = true;
    world.history("w2").joining = true;
    assert_eq!(steps(&world), ["join:w2"]);
    let newer = Some("v1.99.1+k3s1".parse().unwrap());
    world.probe("w2").running.as_mut().unwrap().version = newer;
    world.probe("w2").running.as_mut().unwrap().path = nix8s_core::model::StorePath::new("/nix/store/newer");
    world.copy_all();
    assert_eq!(steps(&world), ["switch:w2"]);
}

#[test]
fn a_control_plane_whose_data_is_gone_leaves_etcd_and_joins_again() {
    let mut world = ready(K3s, &FOUR);
    world.unhealthy("cp3");
    world.node("cp3").ready = false;
    (world.probe("cp3").datastore, world.probe("cp3").etcd) = (false, None);
    let since = now() - jiff::SignedDuration::from_mins(1);
    world.history("cp3").not_ready_since = Some(since);
    let reason = Reason::MayRecover { name: name("cp3"), why: Purpose::EtcdDataIsGone };
    assert_eq!(
        (steps(&world), reason_of(&world, "cp3")),
        (Vec::new(), reason),
        "its disk may be mounted late"
    );
    world.history("cp3").not_ready_since = Some(since - jiff::SignedDuration::from_mins(1));
    // It is removed only to come back.
    world.approval.denied = [nix8s_core::model::approval::Risk::Removes].into();
    assert_eq!(steps(&world), ["leave-etcd:cp3", "clean:cp3", "delete-node:cp3"]);
    assert!(world.foreseen().contains(&"join:cp3".to_owned()), "{:?}", world.foreseen());
    // etcd has data, and the others know of more.
    (world.probe("cp3").datastore, world.probe("cp3").data_lost) = (true, true);
    assert_eq!(steps(&world), ["leave-etcd:cp3", "clean:cp3", "delete-node:cp3"]);
    // The removal was interrupted before its Node was deleted.
    change(&mut world, "cp3", |member| member.name = "gone".to_owned());
    for machine in world.seen.machines.values_mut() {
        machine.probe.iter_mut().flat_map(|p| &mut p.etcd).for_each(|all| all.retain(|m| m.name != "gone"));
    }
    let probe = world.probe("cp3");
    (probe.datastore, probe.data_lost, probe.distribution_state, probe.kubelet) =
        (false, false, false, false);
    assert_eq!(steps(&world), ["delete-node:cp3"]);
    // Of five members, two have lost their data: one after the other.
    let mut world = ready(K3s, &["cp1", "cp2", "cp3", "cp4", "cp5"]);
    for lost in ["cp1", "cp5"] {
        world.unhealthy(lost);
        world.node(lost).ready = false;
        (world.probe(lost).datastore, world.probe(lost).etcd) = (false, None);
        world.history(lost).not_ready_since = Some(since - jiff::SignedDuration::from_mins(1));
    }
    assert_eq!(steps(&world), ["leave-etcd:cp1", "clean:cp1", "delete-node:cp1"]);
}

/// The steps that tell control planes which server to join if they lose their data.
fn rejoins(world: &World) -> Vec<String> {
    let describe_step = |step: Step| match step.effect {
        Effect::WriteMembership { machine, server: Some(server), .. } => Some(format!("{machine} {server}")),
        _ => None,
    };
    world.plan().steps.into_iter().filter_map(describe_step).collect()
}

/// k3s-io/k3s#13623: without data, and without a server to join, it makes another cluster with the same authorities.
#[test]
fn a_control_plane_that_loses_its_data_joins_the_others_and_begins_no_cluster() {
    let mut world = ready(K3s, &FOUR);
    let server_line = |at: &str| Some(format!("server: https://10.0.0.{at}:6443"));
    // As after an installation: the first one initialised the cluster, and the others joined through it.
    world.probe("cp1").role = Some("cluster-init: true".to_owned());
    (world.probe("cp2").role, world.probe("cp3").role) = (server_line("1"), server_line("1"));
    world.probe("w1").role = server_line("1");
    assert_eq!(rejoins(&world), ["cp1 cp2"]);
    world.probe("cp1").role = server_line("2");
    assert_eq!(rejoins(&world), [] as [&str; 0]);
    world.machine("cp2").ip = Some("fd00::2".parse().unwrap());
    assert_eq!(rejoins(&world), ["cp1 cp3"], "nothing answers at the configured address of cp2 yet");
    world.node("cp2").ip = Some("fd00::2".parse().unwrap());
    assert_eq!(rejoins(&world), ["cp1 cp2"], "it has another address");
    world.probe("cp1").role = Some("server: https://[fd00::2]:6443".to_owned());
    assert_eq!(rejoins(&world), [] as [&str; 0]);
    // It was adopted together with its cluster: its file does not mention a server.
    world.probe("cp3").role = Some("write-kubeconfig-mode: \"0600\"".to_owned());
    assert_eq!(rejoins(&world), ["cp3 cp1"]);
    world.probe("cp3").role = server_line("1");
    // The server that they name is being removed.
    world.request_removal("cp1", RemovalMode::InOrder);
    assert_eq!(rejoins(&world), ["cp2 cp3", "cp3 cp2"]);
    // A virtual address leads to any control plane that is running.
    world.cluster.ha.vip = Some("10.0.0.10".parse().unwrap());
    let digest =
        nix8s_core::state::membership::render_membership(&world.cluster, world.seen.api.as_option()).digest;
    for n in FOUR {
        world.probe(n).membership = Some(digest.clone());
    }
    (world.probe("cp2").role, world.probe("cp3").role) = (server_line("10"), server_line("100"));
    assert_eq!(rejoins(&world), ["cp3 cp2"]);
}

#[test]
fn a_single_control_plane_stays_the_one_that_initialises_the_cluster() {
    let mut world = ready(K3s, &["cp1", "cp2", "w1"]);
    world.probe("cp1").role = Some("cluster-init: true".to_owned());
    // It has no vote yet, so it does not have the data that a joining server would ask for.
    learns(&mut world, "cp2");
    world.node("cp2").ready = false;
    assert_eq!(rejoins(&world), [] as [&str; 0]);
    // The member was promoted after the probe. Nothing else keeps `apply` running until the next observation.
    world.node("cp2").ready = true;
    assert_eq!(rejoins(&world), ["cp1 cp2"]);
    world.not_joined("cp2");
    assert_eq!(rejoins(&world), [] as [&str; 0]);
    // Changing the file would start a k3s that the user has stopped.
    let mut world = ready(K3s, &["cp1", "cp2"]);
    world.probe("cp1").role = Some("cluster-init: true".to_owned());
    assert_eq!(rejoins(&world), ["cp1 cp2"]);
    world.probe("cp1").kubelet = false;
    assert_eq!(rejoins(&world), [] as [&str; 0]);
}

/// Members that were removed from etcd before 3.5.26 reappear in 3.6.
#[test]
fn etcd_3_6_is_refused_after_a_release_that_forgets_removed_members() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.cluster.version = "v1.33.7+k3s1".parse().unwrap();
    for machine in ["cp1", "cp2", "cp3"] {
        world.node(machine).version = "v1.33.7+k3s1".parse().unwrap();
        world.probe(machine).etcd_version = Some("3.5.26".to_owned());
    }
    world.cluster.version = "v1.34.3+k3s1".parse().unwrap();
    world.evaluate("a");
    world.copy_all();
    assert!(world.planned().contains("with etcd 3.6 in place of 3.5"), "{}", world.planned());
    world.probe("cp2").etcd_version = None;
    let plan = world.planned();
    assert!(plan.contains("cp2 did not report its etcd version") && !plan.contains("switch:"), "{plan}");
    world.probe("cp2").etcd_version = Some("3.5.21".to_owned());
    let plan = world.planned();
    assert!(plan.contains("which cp2 runs. First set `version`") && !plan.contains("switch:"), "{plan}");
}

#[test]
fn a_lost_majority_is_reported_with_the_command_for_recovery() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.seen.api = Known::Unknown;
    for lost in ["cp2", "cp3"] {
        world.request_removal(lost, RemovalMode::Lost);
        world
            .seen
            .machines
            .insert(name(lost), ObservedMachine { reach: SshReachability::TimedOut, probe: None });
    }
    world.probe("cp1").etcd = None;
    let plan = world.planned();
    assert!(
        plan.contains("etcd has lost its quorum (1 of 3")
            && plan.contains("nix8s recover prod --lost cp2 --lost cp3"),
        "{plan}"
    );
    assert!(!plan.contains("restart:"), "{plan}");
}

#[test]
fn a_control_plane_that_was_removed_from_etcd_joins_again() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3"]);
    let alone =
        |world: &mut World| world.probe("cp3").etcd.as_mut().unwrap().retain(|member| member.name == "cp3");
    alone(&mut world);
    world.probe("cp1").etcd = None;
    world.probe("cp2").etcd = None;
    let plan = world.planned();
    assert!(plan.contains("delete-node:cp1: it is no longer an etcd member"), "{plan}");
    assert!(!plan.contains("delete-node:cp3"), "{plan}");
}

fn data(size_mb: u64, used_mb: u64, is_full: bool) -> Option<EtcdData> {
    Some(EtcdData { size: size_mb << 20, used: used_mb << 20, is_full })
}

/// Every member reports an alarm of any of them.
#[test]
fn of_full_members_those_that_gain_by_it_are_defragmented_first() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3"]);
    world.probe("cp1").etcd_data = data(100, 99, true);
    world.probe("cp2").etcd_data = data(2048, 99, true);
    world.probe("cp3").etcd_data = data(2048, 99, true);
    assert!(world.planned().contains("defragment:cp2"), "{}", world.planned());
    world.unhealthy("cp3");
    let why = Some(Reason::FullMemberIsNeeded { name: name("cp2") });
    assert!(world.plan().waits.iter().any(|wait| wait.reason == why), "{}", world.planned());
}

#[test]
fn a_full_member_is_defragmented_while_the_api_is_silent() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.seen.api = Known::Unknown;
    world.probe("cp2").etcd_data = data(2048, 99, false);
    assert!(!world.planned().contains("defragment:"), "{}", world.planned());
    world.probe("cp2").etcd_data = data(2048, 99, true);
    assert!(world.planned().contains("defragment:cp2"), "{}", world.planned());
}

#[test]
fn a_majority_that_answers_without_its_data_is_a_lost_quorum() {
    let mut world = ready(K3s, &["cp1", "cp2", "cp3"]);
    world.seen.api = Known::Unknown;
    world.probe("cp2").datastore = false;
    assert!(!world.planned().contains("lost its quorum"), "{}", world.planned());
    world.probe("cp3").data_lost = true;
    let plan = world.planned();
    assert!(
        plan.contains("etcd has lost its quorum (1 of 3 members)") && plan.contains("`nix8s recover"),
        "{plan}"
    );
}

#[test]
fn members_are_defragmented_one_at_a_time_if_it_saves_enough_space() {
    let mut world = ready(Kubeadm, &["cp1", "cp2", "cp3"]);
    for name in ["cp1", "cp2", "cp3"] {
        world.probe(name).etcd_data = data(900, 100, false);
    }
    let plan = world.planned();
    assert_eq!(plan.matches("defragment:").count(), 1, "{plan}");
    assert!(plan.contains("its database takes 900 MB for 100 MB of data"), "{plan}");
    // There is no space for the copy.
    world.probe("cp1").space =
        vec![DiskSpace { path: "/var/lib/etcd".to_owned(), free: 50 << 20, size: 1 << 30 }];
    assert!(world.planned().contains("defragment:cp2"), "{}", world.planned());
    world.probe("cp1").space.clear();
    // Its vote is needed.
    world.unhealthy("cp3");
    assert!(!world.planned().contains("defragment:cp1"), "{}", world.planned());
    // Another one is not restarted meanwhile.
    for distribution in [K3s, Kubeadm, K0s] {
        let mut world = ready(distribution, &["cp1", "cp2", "cp3"]);
        world.probe("cp1").etcd_data = data(900, 100, false);
        world.node("cp2").ready = false;
        world.history("cp2").not_ready_since = Some(now() - SignedDuration::from_hours(1));
        let plan = world.planned();
        assert!(plan.contains("defragment:cp1") && !plan.contains("restart:cp2"), "{plan}");
    }
    let mut world = ready(K0s, &["cp1"]);
    for (data, expected) in [
        (data(150, 10, false), false),
        (data(900, 500, false), false),
        (data(2048, 1500, true), true),
        (data(2048, 2040, true), true),
    ] {
        world.probe("cp1").etcd_data = data;
        let plan = world.planned();
        assert_eq!(plan.contains("defragment:cp1"), expected, "{data:?}: {plan}");
        assert_eq!(plan.contains("is read-only"), data.unwrap().is_full, "{plan}");
    }
}

#[test]
fn the_space_that_a_crashed_etcd_has_freed_does_not_hide_a_full_disk() {
    let mut world = ready(K3s, &FOUR);
    let space = DiskSpace { path: "/var/lib".to_owned(), free: 64_000_000, size: 1 << 35 };
    world.probe("cp2").space = vec![space.clone()];
    world.probe("w1").space = vec![space];
    let causes = Vec::from_iter(world.plan().waits.iter().map(|wait| wait.cause));
    assert_eq!(causes, [nix8s_core::state::effect::Cause::DiskFull], "the member has started again");
    world.probe("cp2").etcd = None;
    assert_eq!(world.plan().waits[0].cause, nix8s_core::state::effect::Cause::DiskFull);
}

#[test]
fn a_control_plane_is_not_restarted_because_only_this_computer_cannot_reach_its_api_server() {
    let count_steps = |serves_api: bool| {
        let mut world = ready(K3s, &["cp1"]);
        world.seen.api = Known::Unknown;
        world.seen.history.api_silent_since = Some(now() - jiff::SignedDuration::from_mins(10));
        world.probe("cp1").serves_api = serves_api;
        world.plan().steps.len()
    };
    assert_eq!([false, true].map(count_steps), [1, 0]);
}
