//! Each effect with scripted answers: which commands run, what is concluded, and what is not.

use std::time::Duration;

use nix8s_core::model::Action;
use nix8s_core::model::Distribution;
use nix8s_core::model::Reboot;
use nix8s_core::model::Role;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::on_node;

use crate::execute::StepResult;
use crate::execute::blocked;
use crate::execute::blocked::ObstacleReporter;
use crate::execute::run_effect;
use crate::port::ExecError;
use crate::port::Pod;
use crate::port::Store;
use crate::testing::*;

pub(super) async fn run(fakes: &Fakes, distribution: Distribution, it: Effect) -> StepResult {
    carried_out(fakes, distribution, it).await.0
}

/// The result of an effect, and the obstacles that it reported.
async fn carried_out(fakes: &Fakes, distribution: Distribution, it: Effect) -> (StepResult, Vec<String>) {
    let world = fakes.world(cluster(distribution, &["w1"]));
    let (says, mut heard) = blocked::channel();
    let done = run_effect(&world, &it, &mut ObstacleReporter::new(0, says)).await;
    let mut obstacles = Vec::new();
    while let Ok(held) = heard.try_recv() {
        obstacles.push(held.why);
    }
    (done, obstacles)
}

pub(super) fn failure(done: StepResult) -> Failure {
    done.expect_err("it fails")
}

fn switch() -> Effect {
    Effect::Switch {
        machine: name("w1"),
        system: system("b"),
        reboot: Reboot::Auto,
        action: Action::Switch,
        restarts: false,
    }
}

fn pod(text: &str) -> Pod {
    Pod {
        namespace: "default".to_owned(),
        name: text.to_owned(),
        uid: format!("uid of {text}"),
        ending: false,
        bare: false,
        empty_dir: false,
        tolerates_cordon: false,
        serves: None,
    }
}

fn drain() -> Effect {
    Effect::Drain { machine: name("w1"), timeout: Duration::from_secs(300), delete: Default::default() }
}

fn cordoned(fakes: &Fakes, pods: Vec<Pod>) {
    let mut seen = node("u1");
    seen.cordon = Cordon::Managed;
    fakes.api.set_node("w1", seen);
    fakes.api.pods.lock().unwrap().insert(name("w1"), pods);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_is_not_initialised_over_a_datastore_that_has_appeared() {
    let fakes = Fakes::new();
    let mut found = probe("cp1");
    found.datastore = true;
    fakes.exec.on("probe", [succeed_with(serde_json::to_string(&found).unwrap())]);
    let failure = failure(run(&fakes, Distribution::K3s, Effect::Init { machine: name("cp1") }).await);
    assert!(failure.message.contains("datastore"), "{failure:?}");
    assert!(fakes.exec.list_commands_with("on-node write").is_empty());
}

/// The k3s of its new system waits for a role, as every k3s of nix8s does.
#[tokio::test(start_paused = true)]
async fn a_k3s_that_is_taken_over_keeps_running_unless_its_cluster_has_another_token() {
    let taken_over = async |runs: bool, answer: &str| {
        let fakes = Fakes::new();
        let files = r#"{ "var/lib/nix8s/secrets/token": { "mode": 384, "text": "t" } }"#;
        fakes.exec.on("secrets files", [succeed_with(files)]);
        let found = Probe { kubelet: runs, datastore: runs, ..probe("cp1") };
        fakes.exec.on("on-node probe", [succeed_with(serde_json::to_string(&found).unwrap())]);
        fakes.exec.on("curl", [succeed_with(answer)]);
        let (machine, hardware) = (name("cp1"), hardware("cp1"));
        let adopt = Effect::Adopt { machine, installation: "cp1-1".to_owned(), hardware };
        let done = run(&fakes, Distribution::K3s, adopt).await;
        let ran = |text: &str| fakes.exec.list_commands_with(text).len();
        (
            done.map_err(|failure| failure.message),
            ran("on-node write /var/lib/nix8s/k3s.yaml"),
            ran("on-node adopt"),
        )
    };
    assert_eq!(taken_over(true, "405").await, (Ok(None), 1, 1));
    assert_eq!(taken_over(false, "000").await, (Ok(None), 0, 1));
    let (done, written, adopted) = taken_over(true, "401").await;
    assert!(done.as_ref().is_err_and(|why| why.contains("the token in the secrets differs")), "{done:?}");
    assert_eq!((written, adopted), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_join_waits_until_the_node_appears_and_then_gives_up() {
    let fakes = Fakes::new();
    let join = Effect::Join { machine: name("w1"), role: Role::Worker, via: name("cp1"), restarts: false };
    let failure = failure(run(&fakes, Distribution::K3s, join.clone()).await);
    assert_eq!(failure.class, FailureClass::Transient);
    assert!(failure.message.contains("10 minutes"), "{failure:?}");
    fakes.api.set_node("w1", node("u1"));
    assert_eq!(run(&fakes, Distribution::K3s, join).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn join_tokens_are_created_for_every_join_and_are_in_no_argument() {
    let fakes = Fakes::new();
    let key = "a".repeat(64);
    fakes.exec.on("upload-certs", [succeed_with(format!("[upload-certs]\n{key}\n"))]);
    fakes.exec.on("token create", [succeed_with("kubeadm join 10.0.0.1:6443 --token secret.token\n")]);
    fakes.exec.on("probe", [succeed_with(serde_json::to_string(&probe("cp1")).unwrap())]);
    fakes.api.set_node("w1", node("u1"));
    let join =
        Effect::Join { machine: name("w1"), role: Role::ControlPlane, via: name("cp1"), restarts: false };
    assert_eq!(run(&fakes, Distribution::Kubeadm, join.clone()).await, Ok(None));
    assert_eq!(run(&fakes, Distribution::Kubeadm, join).await, Ok(None));
    assert_eq!(fakes.exec.list_commands_with("token create").len(), 2);
    assert!(fakes.exec.list_commands_with("secret.token").is_empty());
    let files = format!("{:?}", fakes.store.list("k8s").unwrap());
    assert!(!files.contains("token"), "{files}");
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_until_the_budget_allows_it() {
    let fakes = Fakes::new();
    cordoned(&fakes, vec![pod("web"), Pod { empty_dir: true, ..pod("cache") }]);
    fakes.api.held.lock().unwrap().insert("web".to_owned(), 3);
    let done = run(&fakes, Distribution::K3s, drain()).await;
    assert_eq!(done, Ok(Some("2 pods evicted, 1 of them with emptyDir data".to_owned())));
    assert_eq!(fakes.api.cordon_of("w1"), Cordon::Managed, "the node stays cordoned for what comes next");
}

#[tokio::test(start_paused = true)]
async fn a_drain_that_takes_too_long_names_pod_and_budget_and_uncordons() {
    let fakes = Fakes::new();
    cordoned(&fakes, vec![pod("web")]);
    fakes.api.held.lock().unwrap().insert("web".to_owned(), u32::MAX);
    let (done, obstacles) = carried_out(&fakes, Distribution::K3s, drain()).await;
    // Reported while the drain is retried, and only once.
    assert_eq!(obstacles, ["pod default/web is blocked by budget web-budget"]);
    let failure = failure(done);
    assert_eq!(failure.class, FailureClass::Transient);
    assert!(failure.message.contains("pod default/web is blocked by budget web-budget"), "{failure:?}");
    assert_eq!(fakes.api.cordon_of("w1"), Cordon::None);
}

#[tokio::test(start_paused = true)]
async fn only_one_of_the_pods_that_a_budget_blocks_is_retried() {
    let fakes = Fakes::new();
    let pods: Vec<Pod> = (0..30).map(|number| pod(&format!("web-{number:02}"))).collect();
    fakes.api.held.lock().unwrap().extend(pods.iter().map(|pod| (pod.name.clone(), 1)));
    fakes.api.held.lock().unwrap().insert("web-00".to_owned(), 20);
    cordoned(&fakes, pods);
    let done = run(&fakes, Distribution::K3s, drain()).await;
    assert_eq!(done, Ok(Some("30 pods evicted".to_owned())));
    // All once; then only one every five seconds, nineteen times without success; then all.
    assert_eq!(fakes.api.evictions.lock().unwrap().len(), 30 + 19 + 30);
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_volumes_but_not_for_ever() {
    for (volumes, are_released) in [(5, true), (1000, false)] {
        let fakes = Fakes::new();
        *fakes.api.volumes.lock().unwrap() = volumes;
        cordoned(&fakes, vec![pod("database")]);
        assert_eq!(run(&fakes, Distribution::K3s, drain()).await, Ok(Some("1 pod evicted".to_owned())));
        assert_eq!(*fakes.api.volumes.lock().unwrap() == 0, are_released);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_returns_to_the_cordoned_node_is_evicted_once() {
    let fakes = Fakes::new();
    cordoned(&fakes, vec![pod("web"), Pod { tolerates_cordon: true, ..pod("agent") }]);
    assert_eq!(run(&fakes, Distribution::K3s, drain()).await, Ok(Some("2 pods evicted".to_owned())));
    assert_eq!(fakes.api.evictions.lock().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_pod_without_a_controller_blocks_a_drain_by_name_and_is_not_evicted() {
    let fakes = Fakes::new();
    cordoned(&fakes, vec![pod("web"), Pod { bare: true, ..pod("debug") }]);
    let failure = failure(run(&fakes, Distribution::K3s, drain()).await);
    assert!(failure.message.contains("default/debug"), "{failure:?}");
    assert_eq!(fakes.api.pods.lock().unwrap()[&name("w1")].len(), 2);
    assert_eq!(fakes.api.cordon_of("w1"), Cordon::None);
}

#[tokio::test(start_paused = true)]
async fn a_switch_that_cuts_the_connection_is_confirmed_when_the_machine_is_back() {
    let fakes = Fakes::new();
    fakes.exec.on("on-node switch", [Reply::Error(ExecError::Lost)]);
    let away = [ExecError::Refused, ExecError::TimedOut].map(Reply::Error);
    fakes.exec.on("confirm-switch", away.into_iter().chain([succeed_with("")]));
    assert_eq!(run(&fakes, Distribution::K3s, switch()).await, Ok(None));
    let nonces: Vec<String> = fakes
        .exec
        .list_commands_with("confirm-switch")
        .iter()
        .map(|l| l[l.len() - 16..].to_owned())
        .collect();
    assert_eq!(nonces.len(), 3);
    assert!(
        fakes.exec.list_commands_with("on-node switch")[0].contains(&nonces[0]),
        "the nonce is the switch's own"
    );
}

#[tokio::test(start_paused = true)]
async fn a_switch_that_never_reached_its_machine_is_not_waited_for() {
    let fakes = Fakes::new();
    fakes.exec.on("on-node switch", [Reply::Error(ExecError::Lost)]);
    fakes.exec.on(
        "confirm-switch",
        [fail_with(on_node::NO_SUCH_SWITCH, "no switch is waiting for this confirmation")],
    );
    let failure = failure(run(&fakes, Distribution::K3s, switch()).await);
    assert_eq!((failure.class, failure.bad_system), (FailureClass::Transient, None));
    assert!(failure.message.contains("no switch is waiting for this confirmation"), "{}", failure.message);
    assert_eq!(fakes.exec.list_commands_with("confirm-switch").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_rollback_marks_the_system_as_failed() {
    let fakes = Fakes::new();
    // The reason for the failure, without the messages of the rollback.
    let stderr = "starting the following units: k3s.service\nerror[N8S-0217]: k3s.service failed\n";
    fakes.exec.on("confirm-switch", [fail_with(on_node::ROLLED_BACK, stderr)]);
    let failure = failure(run(&fakes, Distribution::K3s, switch()).await);
    assert_eq!(failure.bad_system, Some(system("b")));
    assert_eq!(failure.message, "the machine rolled back to the previous system: k3s.service failed");
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_does_not_return_after_a_switch_does_not_mark_its_system_as_failed() {
    let fakes = Fakes::new();
    fakes.exec.on("confirm-switch", [Reply::Error(ExecError::TimedOut)]);
    let failure = failure(run(&fakes, Distribution::K3s, switch()).await);
    assert_eq!((failure.class, failure.bad_system), (FailureClass::Transient, None));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_not_ready_fails_its_health_checks_and_so_does_its_system() {
    let fakes = Fakes::new();
    fakes.exec.on("gates", [succeed_with("{}")]);
    let mut seen = node("u1");
    seen.ready = false;
    fakes.api.set_node("w1", seen);
    let check = Effect::CheckGates { machine: name("w1"), system: system("b") };
    let failure = failure(run(&fakes, Distribution::K3s, check).await);
    assert_eq!(failure.bad_system, Some(system("b")));
    assert!(failure.message.contains("not Ready"), "{failure:?}");
}

#[tokio::test(start_paused = true)]
async fn health_checks_that_cannot_run_do_not_mark_the_system_as_failed() {
    for away in ["machine", "api"] {
        let fakes = Fakes::new();
        match away {
            "machine" => fakes.exec.on("gates", [Reply::Error(ExecError::TimedOut)]),
            _ => {
                fakes.exec.on("gates", [succeed_with("{}")]);
                *fakes.api.is_away.lock().unwrap() = true;
            }
        }
        let check = Effect::CheckGates { machine: name("w1"), system: system("b") };
        let failure = failure(run(&fakes, Distribution::K3s, check).await);
        assert_eq!((failure.class, failure.bad_system), (FailureClass::Transient, None), "{away}");
    }
}

#[tokio::test(start_paused = true)]
async fn health_checks_must_still_pass_after_the_soak() {
    let fakes = Fakes::new();
    let bad = || succeed_with(r#"{"unit k3s.service":"failed"}"#);
    fakes.exec.on("gates", [succeed_with("{}"), bad(), succeed_with("{}"), succeed_with("{}")]);
    fakes.api.set_node("w1", node("u1"));
    let check = Effect::CheckGates { machine: name("w1"), system: system("b") };
    assert_eq!(run(&fakes, Distribution::K3s, check).await, Ok(None));
    assert_eq!(fakes.exec.list_commands_with("gates").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_build_that_is_not_what_was_evaluated_is_a_permanent_failure() {
    let fakes = Fakes::new();
    fakes.exec.on("nix build", [succeed_with("/nix/store/other\n")]);
    let build = Effect::Build {
        remote: false,
        machine: name("w1"),
        system: system("a"),
        version: "v1.34.1".parse().unwrap(),
    };
    let failure = failure(run(&fakes, Distribution::K3s, build).await);
    assert_eq!(failure.class, FailureClass::Permanent);
}

#[tokio::test(start_paused = true)]
async fn a_command_that_hangs_is_stopped_at_its_time_limit() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Hangs]);
    let copy = Effect::Copy { machine: name("w1"), system: system("a"), peer: None };
    let failure = failure(run(&fakes, Distribution::K3s, copy).await);
    assert_eq!(failure.message, "copying its system: no answer");
}

#[tokio::test(start_paused = true)]
async fn a_missing_program_is_a_permanent_failure() {
    let fakes = Fakes::new();
    fakes.exec.on("nix copy", [Reply::Error(ExecError::Missing { program: "nix".to_owned() })]);
    let copy = Effect::Copy { machine: name("w1"), system: system("a"), peer: None };
    assert_eq!(failure(run(&fakes, Distribution::K3s, copy).await).class, FailureClass::Permanent);
}

#[tokio::test(start_paused = true)]
async fn the_kubeconfig_is_kept_with_an_address_that_works_from_here() {
    let fakes = Fakes::new();
    let kubeconfig = "current-context: a\ncontexts: [{ name: a, context: { cluster: a, user: a } }]\n\
        clusters: [{ name: a, cluster: { server: 'https://127.0.0.1:6443' } }]\nusers: [{ name: a, user: { token: b } }]\n";
    fakes.exec.on("on-node read", [succeed_with(kubeconfig)]);
    let done = run(&fakes, Distribution::K3s, Effect::FetchKubeconfig { via: name("cp1") }).await;
    assert_eq!(done, Ok(None));
    let kept = fakes.store.read("k8s/kubeconfig").unwrap().unwrap();
    assert!(String::from_utf8(kept).unwrap().contains("server: https://10.0.0.1:6443"));
}

#[tokio::test(start_paused = true)]
async fn nothing_runs_for_an_unknown_machine() {
    let fakes = Fakes::new();
    let clean = Effect::Clean { machine: name("gone"), orphan: false };
    let failure = failure(run(&fakes, Distribution::K3s, clean).await);
    assert!(failure.hint.is_some_and(|hint| hint.contains("--lost gone")));
    assert!(fakes.exec.ran.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_node_is_waited_for_until_its_finalizers_are_gone() {
    let fakes = Fakes::new();
    let delete = || Effect::DeleteNode { machine: name("w1"), uid: "1".to_owned() };
    fakes.api.set_node("w1", node("1"));
    fakes.api.finalizers.lock().unwrap().insert(name("w1"), 5);
    run(&fakes, Distribution::K3s, delete()).await.unwrap();
    assert!(fakes.api.seen.lock().unwrap().nodes.is_empty());

    fakes.api.set_node("w1", node("1"));
    fakes.api.finalizers.lock().unwrap().insert(name("w1"), 1000);
    let why = failure(run(&fakes, Distribution::K3s, delete()).await);
    assert!(why.message.contains("finalizer") && why.class == FailureClass::Transient, "{why:?}");

    // Another node with its name is not waited for.
    fakes.api.set_node("w1", node("2"));
    run(&fakes, Distribution::K3s, delete()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_kubelet_that_was_off_for_too_long_gets_a_certificate_of_a_control_plane() {
    let restart = || Effect::Restart { machine: name("w1"), voted: false, renew: false };
    let run_with = async |kubelet_end: &str| {
        let fakes = Fakes::new();
        fakes
            .exec
            .on("cp1: nix8s on-node probe", [succeed_with(serde_json::to_string(&probe("cp1")).unwrap())]);
        let found = Probe { kubelet_end: Some(kubelet_end.parse().unwrap()), ..probe("w1") };
        fakes.exec.on("on-node probe", [succeed_with(serde_json::to_string(&found).unwrap())]);
        fakes.exec.on("kubeconfig user", [succeed_with("a certificate and its key")]);
        let note = run(&fakes, Distribution::Kubeadm, restart()).await.unwrap();
        (note, fakes.exec.list_commands_with(""))
    };
    let (note, ran) = run_with("2999-01-01T00:00:00Z").await;
    assert_eq!((note, ran.len()), (None, 2), "a running kubelet renews its own");
    let (note, ran) = run_with("1960-01-01T00:00:00Z").await;
    assert!(note.unwrap().contains("expired kubelet certificate"));
    let hosts: Vec<&str> = ran.iter().filter_map(|ran| ran.split(':').next()).collect();
    assert_eq!(hosts, ["w1", "w1", "cp1", "cp1", "w1"], "cp1 is probed before it signs: {ran:?}");
}
