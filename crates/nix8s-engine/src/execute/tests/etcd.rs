//! Effects on members of etcd: health checks and leaving.

use nix8s_core::model::Distribution;
use nix8s_core::model::Role;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::observed::EtcdMember;
use nix8s_core::state::observed::Probe;

use super::effects::failure;
use super::effects::run;
use crate::testing::*;

/// What a machine with an etcd datastore reports.
pub(super) fn asked(machine: &str, etcd: Option<Vec<EtcdMember>>) -> Reply {
    succeed_with(serde_json::to_string(&Probe { datastore: true, etcd, ..probe(machine) }).unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_control_plane_passes_its_health_checks_when_it_votes_whatever_its_node_reports() {
    let check = || Effect::CheckGates { machine: name("cp1"), system: system("b") };
    let learner = EtcdMember { learner: true, ..member("cp1", true) };
    for (etcd, votes) in [
        (None, false),
        (Some(member("cp1", false)), false),
        (Some(learner), false),
        (Some(member("cp1", true)), true),
    ] {
        let fakes = Fakes::new();
        fakes.exec.on("gates", [succeed_with("{}")]);
        fakes.exec.on("probe", [asked("cp1", etcd.map(|own| vec![own]))]);
        fakes.api.set_node("cp1", node("u1"));
        let result = run(&fakes, Distribution::K3s, check()).await;
        let outcome = result.map_err(|failure| (failure.bad_system, failure.message));
        let no = "its health checks fail after 3 tries: its etcd is not a healthy voting member".to_owned();
        assert_eq!(outcome, if votes { Ok(None) } else { Err((Some(system("b")), no)) });
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_without_a_node_is_removed_from_etcd_by_its_id() {
    for distribution in [Distribution::Kubeadm, Distribution::K3s] {
        let fakes = Fakes::new();
        fakes.exec.on("probe", [asked("cp1", Some(vec![member("cp1", true), member("w1", true)]))]);
        let leave = Effect::LeaveEtcd { machine: name("w1"), via: name("cp1"), there: true };
        assert_eq!(run(&fakes, distribution, leave).await, Ok(None));
        assert_eq!(
            fakes.exec.list_commands_with("member remove"),
            ["cp1: nix8s on-node etcdctl member remove id-w1"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn k3s_is_kept_from_joining_again_when_it_leaves_etcd_unless_it_is_lost() {
    for there in [true, false] {
        let fakes = Fakes::new();
        fakes.api.set_node("cp1", node("u1"));
        let leave = Effect::LeaveEtcd { machine: name("cp1"), via: name("w1"), there };
        assert_eq!(run(&fakes, Distribution::K3s, leave).await, Ok(None));
        assert_eq!(fakes.exec.list_commands_with("stay-out").len(), usize::from(there));
        assert_eq!(
            fakes.exec.list_commands_with("cp1: ").len(),
            usize::from(there),
            "nothing on a lost machine is touched"
        );
    }
}

/// k3s-io/k3s#13623: a server without data and without a server to join makes a cluster of its own.
#[tokio::test(start_paused = true)]
async fn membership_data_is_written_with_the_server_for_joining_again() {
    let fakes = Fakes::new();
    let digest =
        nix8s_core::state::membership::render_membership(&cluster(Distribution::K3s, &["w1"]), None).digest;
    let write = Effect::WriteMembership { machine: name("w1"), digest, server: Some(name("cp1")) };
    assert_eq!(run(&fakes, Distribution::K3s, write).await, Ok(None));
    let written =
        ["membership.json", "k3s.yaml"].map(|file| format!("w1: nix8s on-node write /var/lib/nix8s/{file}"));
    assert_eq!(fakes.exec.list_commands_with("write"), written);
}

#[tokio::test(start_paused = true)]
async fn a_token_of_k0s_is_made_for_a_join_and_in_no_argument() {
    let fakes = Fakes::new();
    let left = EtcdMember { name: String::new(), ..member("left", false) };
    fakes.exec.on("on-node probe", [asked("cp1", Some(vec![member("cp1", true), left]))]);
    fakes.exec.on("token create", [succeed_with("H4sIsecret\n"), succeed_with("Error: not now")]);
    fakes.api.set_node("w1", node("u1"));
    let join = |role| Effect::Join { machine: name("w1"), role, via: name("cp1"), restarts: false };
    assert_eq!(run(&fakes, Distribution::K0s, join(Role::ControlPlane)).await, Ok(None));
    assert_eq!(fakes.exec.list_commands_with("--role controller --expiry 10m").len(), 1);
    assert_eq!(
        fakes.exec.list_commands_with("etcdctl member remove id-left").len(),
        1,
        "it would keep the new one out"
    );
    assert_eq!(fakes.exec.list_commands_with("on-node k0s join").len(), 1);
    assert!(fakes.exec.list_commands_with("H4sI").is_empty());

    let failure = failure(run(&fakes, Distribution::K0s, join(Role::Worker)).await);
    assert!(!failure.message.contains("not now"), "what it is instead may be secret: {failure:?}");
    assert_eq!(fakes.exec.list_commands_with("--role worker").len(), 1);
}
