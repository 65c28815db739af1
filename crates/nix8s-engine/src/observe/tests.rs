//! What an observation concludes, and what it does not.

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Parts;
use nix8s_core::model::Role;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::observed::System;

use super::observe;
use super::systems::warn_about_other_release;
use crate::port::ExecError;
use crate::port::Store;
use crate::state::journal::Journal;
use crate::testing::*;

async fn planned_with(
    fakes: &Fakes,
    cluster: Cluster,
    before: &[What],
) -> (Observed, Vec<What>, Vec<String>) {
    let world = fakes.world(cluster);
    let mut journal = Journal::open(fakes.store.clone(), world.ports.clock.clone(), "r".to_owned()).unwrap();
    journal.record(before.iter().cloned()).unwrap();
    let mut heard = RecordingObserver::default();
    let mut sharing =
        crate::sharing::Sharing::open(&world, &journal, crate::sharing::Direction::Import).unwrap();
    let seen = observe(&mut world.clone(), &mut journal, &mut sharing, &mut heard).await.unwrap();
    let events =
        fakes.store.read_events().unwrap().into_iter().map(|event| event.what).skip(before.len()).collect();
    (seen, events, heard.0)
}

fn answers(fakes: &Fakes, machine: &str, probe: &Probe) {
    let line = format!("{machine}: nix8s on-node probe");
    fakes.exec.on(&line, [succeed_with(serde_json::to_string(probe).unwrap())]);
}

fn silent(fakes: &Fakes) {
    fakes.exec.on("on-node probe", [Reply::Error(ExecError::TimedOut)]);
}

fn recognised(installation: &str, uuid: &str) -> What {
    What::Recognised { machine: name("w1"), installation: installation.to_owned(), uuid: uuid.to_owned() }
}

fn joined(uid: &str) -> What {
    What::Joined { machine: name("w1"), uid: uid.to_owned(), role: Role::Worker }
}

#[tokio::test(start_paused = true)]
async fn facts_that_could_not_be_determined_are_unknown_and_reported() {
    let fakes = Fakes::new();
    silent(&fakes);
    fakes.exec.on("nix eval", [fail_with(1, "error: attribute 'x' missing")]);
    fakes.exec.on("secrets check", [Reply::Hangs]);
    fakes.exec.on("kubeconfig", [succeed_with("rubbish")]);
    *fakes.api.is_away.lock().unwrap() = true;
    let (seen, events, heard) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &[]).await;
    assert_eq!(seen.api, Known::Unknown);
    assert_eq!(seen.wanted, Known::Unknown);
    assert_eq!(seen.secrets, Known::Unknown);
    assert_eq!(seen.kubeconfig, Known::Unknown);
    assert_eq!(seen.machines[&name("w1")].reach, SshReachability::TimedOut);
    assert_eq!(events, []);
    assert!(heard.iter().any(|line| line.contains("attribute 'x' missing")), "{heard:?}");
    // Without an API server, a kubeconfig that cannot be checked is no news.
    assert_eq!(heard.len(), 2, "{heard:?}");
}

#[test]
fn a_patch_release_that_nixpkgs_does_not_have_is_reported() {
    let warning = |configured: &str| {
        let system = System {
            path: system("w1"),
            parts: Parts::default().into(),
            version: Some("v1.35.2+k3s1".parse().unwrap()),
            foundation: None,
            layout: None,
            needs: None,
            warnings: Vec::new(),
        };
        warn_about_other_release(&configured.parse().unwrap(), &[(name("w1"), system)].into())
    };
    assert_eq!(["1.35", "v1.35.2", "v1.35.2+k3s1"].map(warning), [const { None }; 3]);
    let message = warning("v1.35.99+k3s1").unwrap();
    assert!(
        message.starts_with("Kubernetes v1.35.99+k3s1 is configured, but the machines run v1.35.2+k3s1"),
        "{message}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_cannot_be_understood_is_no_answer() {
    let fakes = Fakes::new();
    fakes.exec.on("on-node probe", [succeed_with("{}")]);
    let (seen, ..) = planned_with(&fakes, cluster(Distribution::K3s, &[]), &[]).await;
    assert_eq!(seen.machines[&name("cp1")].reach, SshReachability::Unknown);
    assert_eq!(seen.machines[&name("cp1")].probe, None);
}

#[tokio::test(start_paused = true)]
async fn skipped_machines_are_not_observed_unless_they_are_removed() {
    for (before, observations) in
        [(vec![], 0), (vec![What::MarkedDelete { machine: name("w1"), lost: false, replace: false }], 1)]
    {
        let fakes = Fakes::new();
        silent(&fakes);
        let mut cluster = cluster(Distribution::K3s, &["w1"]);
        std::sync::Arc::make_mut(cluster.machines.get_mut(&name("w1")).unwrap()).skip = true;
        planned_with(&fakes, cluster, &before).await;
        assert_eq!(fakes.exec.list_commands_with("w1: nix8s on-node probe").len(), observations);
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_left_the_configuration_is_observed_at_its_last_address() {
    let fakes = Fakes::new();
    answers(&fakes, "w1", &probe("w1"));
    let before = cluster(Distribution::K3s, &["w1"]);
    let (seen, ..) = planned_with(&fakes, before.clone(), &[joined("u1")]).await;
    let former = std::collections::BTreeMap::new();
    crate::state::export::Exporter::default().export(&*fakes.store, &before, &former, &seen).unwrap();
    let (seen, ..) = planned_with(&fakes, cluster(Distribution::K3s, &[]), &[]).await;
    assert_eq!(seen.machines[&name("w1")].reach, SshReachability::Answered);
}

#[tokio::test(start_paused = true)]
async fn our_mark_is_recognised_once_and_only_on_the_hardware_that_we_know() {
    let other_hardware = Probe { hardware: hardware("other"), ..probe("w1") };
    let cases: [(&str, Vec<What>, Probe, Vec<What>); 5] = [
        ("never seen", vec![], probe("w1"), vec![recognised("i1", "uuid-w1")]),
        ("known", vec![recognised("i1", "uuid-w1")], probe("w1"), vec![]),
        (
            "another installation",
            vec![recognised("i0", "uuid-w1")],
            probe("w1"),
            vec![recognised("i1", "uuid-w1")],
        ),
        ("our disk in other hardware", vec![recognised("i1", "uuid-w1")], other_hardware, vec![]),
        ("another machine's mark", vec![], Probe { mark: probe("w2").mark, ..probe("w1") }, vec![]),
    ];
    for (case, before, probe, expected) in cases {
        let fakes = Fakes::new();
        *fakes.api.is_away.lock().unwrap() = true;
        answers(&fakes, "w1", &probe);
        silent(&fakes);
        let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &before).await;
        assert_eq!(events, expected, "{case}");
    }
}

/// The name of the case, the recorded events, what the machine reports, and the events that are added.
type Case = (&'static str, Vec<What>, Option<Probe>, Vec<What>);

#[tokio::test(start_paused = true)]
async fn a_node_counts_as_joined_only_if_its_machine_has_our_mark() {
    let known = recognised("i1", "uuid-w1");
    let unmarked = Probe { mark: None, ..probe("w1") };
    let cases: [Case; 4] = [
        ("it joined", vec![known.clone()], Some(probe("w1")), vec![joined("u1")]),
        ("it joined again", vec![known.clone(), joined("u0")], Some(probe("w1")), vec![joined("u1")]),
        ("unmanaged", vec![], Some(unmarked), vec![]),
        ("silent", vec![known.clone(), joined("u0")], None, vec![What::LostSight { machine: name("w1") }]),
    ];
    for (case, before, probe, expected) in cases {
        let fakes = Fakes::new();
        fakes.api.set_node("w1", node("u1"));
        if let Some(probe) = probe {
            answers(&fakes, "w1", &probe);
        }
        silent(&fakes);
        let before: Vec<What> = [What::ClusterFound].into_iter().chain(before).collect();
        let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &before).await;
        assert_eq!(events, expected, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_whose_node_has_no_label_yet_is_a_control_plane() {
    let fakes = Fakes::new();
    let server = Probe { kubelet: true, datastore: true, ..probe("cp1") };
    answers(&fakes, "cp1", &server);
    fakes.api.set_node("cp1", node("u1"));
    let (seen, ..) = planned_with(&fakes, cluster(Distribution::K3s, &[]), &[]).await;
    assert!(seen.api.as_option().unwrap().nodes[&name("cp1")].control_plane);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_exists_is_found() {
    let datastore = Probe { datastore: true, ..probe("cp1") };
    let foreign = Probe { os: Os::Foreign("Debian".to_owned()), mark: None, ..datastore.clone() };
    for (probe, away, expected) in
        [(&datastore, true, true), (&probe("cp1"), false, true), (&foreign, true, false)]
    {
        let fakes = Fakes::new();
        *fakes.api.is_away.lock().unwrap() = away;
        answers(&fakes, "cp1", probe);
        let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &[]), &[]).await;
        assert_eq!(events.contains(&What::ClusterFound), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn changes_of_reachability_and_readiness_are_each_recorded_once() {
    let fakes = Fakes::new();
    let (w1, base) = (|| name("w1"), vec![What::ClusterFound, recognised("i1", "uuid-w1"), joined("u1")]);
    let mut away = node("u1");
    away.ready = false;
    fakes.api.set_node("w1", away);
    silent(&fakes);
    let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &base).await;
    assert_eq!(events, [What::LostSight { machine: w1() }, What::NotReady { machine: w1() }]);
    let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &[]).await;
    assert_eq!(events[5..], []);
    let back = Fakes { exec: std::sync::Arc::default(), ..fakes };
    answers(&back, "w1", &probe("w1"));
    silent(&back);
    back.api.set_node("w1", node("u1"));
    let (seen, events, _) = planned_with(&back, cluster(Distribution::K3s, &["w1"]), &[]).await;
    assert_eq!(events[5..], [What::Sighted { machine: w1() }, What::Ready { machine: w1() }]);
    assert_eq!(seen.history.machines[&w1()].silent_since, None, "what is returned includes the changes");
}

#[tokio::test(start_paused = true)]
async fn a_restart_is_over_when_the_machine_itself_shows_it() {
    let fakes = Fakes::new();
    let restart = Effect::Restart { machine: name("w1"), voted: false, renew: false };
    let base = [
        What::ClusterFound,
        recognised("i1", "uuid-w1"),
        joined("u1"),
        What::ApiLost,
        What::NotReady { machine: name("w1") },
        What::Done { effect: restart, took_ms: 0, note: None },
    ];
    // The API server is back and still reports the node as Ready; the machine does not answer.
    fakes.api.set_node("w1", node("u1"));
    silent(&fakes);
    let (seen, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &base).await;
    assert_eq!(events, [What::ApiBack, What::LostSight { machine: name("w1") }]);
    assert!(seen.history.machines[&name("w1")].restarts.is_some());
    let back = Fakes { exec: std::sync::Arc::default(), ..fakes };
    let mut runs = probe("w1");
    runs.kubelet = true;
    answers(&back, "w1", &runs);
    let (seen, events, _) = planned_with(&back, cluster(Distribution::K3s, &["w1"]), &[]).await;
    assert_eq!(events[8..], [What::Sighted { machine: name("w1") }, What::Ready { machine: name("w1") }]);
    assert_eq!(seen.history.machines[&name("w1")].restarts, None);
}

#[tokio::test(start_paused = true)]
async fn observing_with_a_checkout_that_lacks_a_removed_machine_keeps_it_removed() {
    let fakes = Fakes::new();
    let effect = Effect::Forget { machine: name("w1"), tombstone: true };
    let removed = [What::ClusterFound, What::Done { effect, took_ms: 0, note: None }];
    let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &["w1"]), &removed).await;
    assert_eq!(events, []);
    let (_, events, _) = planned_with(&fakes, cluster(Distribution::K3s, &[]), &[]).await;
    assert_eq!(events[2..], []);
}

#[tokio::test(start_paused = true)]
async fn the_last_observation_is_recalled_without_contacting_anything() {
    let fakes = Fakes::new();
    fakes.api.set_node("w1", node("u1"));
    answers(&fakes, "w1", &probe("w1"));
    silent(&fakes);
    let cluster = cluster(Distribution::K3s, &["w1"]);
    let (seen, ..) = planned_with(&fakes, cluster.clone(), &[]).await;
    crate::state::last_observation::save(&*fakes.store, &seen).unwrap();

    let away = Fakes { exec: std::sync::Arc::default(), ..fakes };
    *away.api.is_away.lock().unwrap() = true;
    let world = away.world(cluster);
    let (last, begun) = crate::state::last_observation::read(&*away.store).unwrap().unwrap();
    let (recalled, _) = super::recall_last_observation(&world, &seen.history, last).await;
    assert_eq!((&recalled.machines, &recalled.api, begun), (&seen.machines, &seen.api, 0));
    assert_eq!(away.exec.list_commands_with("on-node probe"), [""; 0]);
    assert_eq!(away.exec.list_commands_with("kubeconfig"), [""; 0]);
}
