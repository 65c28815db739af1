//! Users' reconcilers under supervision, with a simulated clock.

use std::collections::BTreeSet;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::UserReconciler;
use tokio::sync::mpsc;
use tokio::sync::watch;

use super::*;
use crate::testing::*;
use crate::wake::WakeSender;

fn one_shot(program: &str, every: u64) -> UserReconciler {
    UserReconciler {
        enable: true,
        after: Vec::new(),
        run: vec![program.to_owned()],
        interval: Some(Duration::from_secs(every)),
        watch_paths: Vec::new(),
        is_daemon: false,
    }
}

fn long(program: &str) -> UserReconciler {
    UserReconciler { interval: None, ..one_shot(program, 1) }
}

fn with(reconcilers: &[(&str, UserReconciler)]) -> Cluster {
    let mut cluster = cluster(Distribution::K3s, &[]);
    let all = reconcilers.iter().map(|(name, reconciler)| ((*name).to_owned(), reconciler.clone()));
    cluster.bootstrap.reconcilers = all.collect();
    cluster
}

/// Supervises for some time; nix8s's own reconcilers are done after `settles`.
async fn during(
    fakes: &Fakes,
    cluster: Cluster,
    caller: &WakeSender,
    secs: u64,
    settles: u64,
) -> Vec<String> {
    let world = fakes.world(cluster);
    let (tell, mut messages) = mpsc::channel(QUEUED_MESSAGES_MAX);
    let (sender, settled) = watch::channel(BTreeSet::new());
    let loop_ = async {
        tokio::time::sleep(Duration::from_secs(settles)).await;
        sender.send_replace(BTreeSet::from(["worker".to_owned()]));
        tokio::time::sleep(Duration::from_secs(secs - settles)).await;
        drop(sender);
    };
    tokio::join!(supervise_reconcilers(&world, settled, caller.subscribe().touches(), tell), loop_);
    let mut all_messages = Vec::new();
    while let Ok(text) = messages.try_recv() {
        all_messages.push(text);
    }
    all_messages
}

fn status_of(fakes: &Fakes, name: &str) -> ReconcilerStatus {
    read_statuses(&*fakes.store).unwrap().into_iter().find(|outcome| outcome.name == name).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_one_shot_is_started_on_its_interval_and_ends_with_the_loop() {
    let fakes = Fakes::new();
    let messages =
        during(&fakes, with(&[("sync", one_shot("./sync", 60))]), &WakeSender::new(), 150, 0).await;
    let ran = fakes.exec.list_commands_with("NIX8S_RECONCILER=sync");
    assert_eq!(ran.len(), 3, "{ran:?}");
    assert!(ran[0].contains(" RECONCILE_INTERVAL=60 ") && ran[0].contains(" CLUSTER=c "), "{}", ran[0]);
    assert!(ran[0].ends_with(" DRY_RUN=0 ./sync"), "{}", ran[0]);
    let outcome = status_of(&fakes, "sync");
    assert_eq!(
        (outcome.state, outcome.starts, outcome.failures, outcome.status),
        (State::Done, 3, 0, Some(0))
    );
    assert!(messages.is_empty(), "{messages:?}");
}

#[tokio::test(start_paused = true)]
async fn a_change_of_what_it_watches_starts_it_at_once() {
    let fakes = Fakes::new();
    let watching =
        UserReconciler { interval: None, watch_paths: vec!["./desired".to_owned()], ..one_shot("./sync", 1) };
    let caller = WakeSender::new();
    let touch = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        caller.report_watched_change("other");
        caller.report_watched_change("sync");
    };
    tokio::join!(during(&fakes, with(&[("sync", watching)]), &caller, 1000, 0), touch);
    assert_eq!(status_of(&fakes, "sync").starts, 2);
}

#[tokio::test(start_paused = true)]
async fn a_reconciler_that_ends_is_restarted_after_growing_pauses() {
    let fakes = Fakes::new();
    fakes.exec.on(
        "NIX8S_RECONCILER=watch",
        [fail_with(1, "no"), fail_with(2, "no"), fail_with(3, "no"), Reply::Hangs],
    );
    let messages = during(&fakes, with(&[("watch", long("./watch"))]), &WakeSender::new(), 100, 0).await;
    // It restarts after 1, 2 and 4 seconds; then it runs until it is stopped.
    let outcome = status_of(&fakes, "watch");
    assert_eq!((outcome.state, outcome.starts, outcome.failures), (State::Stopped, 4, 3));
    assert_eq!(outcome.began.unwrap().as_second(), 7);
    assert_eq!(outcome.message.as_deref(), Some("no"));
    assert_eq!(messages[2], "the reconciler watch ended: exit code 3: no");
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_crashes_does_not_wait_for_its_interval() {
    let fakes = Fakes::new();
    fakes.exec.on("NIX8S_RECONCILER=watch", [fail_with(1, "no"), Reply::Hangs]);
    let daemon = UserReconciler { is_daemon: true, ..one_shot("./watch", 3600) };
    during(&fakes, with(&[("watch", daemon)]), &WakeSender::new(), 100, 0).await;
    assert_eq!(status_of(&fakes, "watch").starts, 2);
}

#[tokio::test(start_paused = true)]
async fn a_reconciler_starts_after_those_that_it_depends_on() {
    let fakes = Fakes::new();
    fakes.exec.on("NIX8S_RECONCILER=first", [fail_with(1, "not yet"), succeed_with("")]);
    let second = UserReconciler { after: vec!["first".to_owned()], ..one_shot("./second", 1000) };
    let third = UserReconciler { after: vec!["worker".to_owned()], ..one_shot("./third", 1000) };
    let off = UserReconciler { enable: false, ..one_shot("./off", 1) };
    let all = [("second", second), ("first", one_shot("./first", 60)), ("third", third), ("off", off)];
    during(&fakes, with(&all), &WakeSender::new(), 500, 200).await;
    let began = |name: &str| status_of(&fakes, name).began.unwrap().as_second();
    assert_eq!(began("second"), 60, "the first success of the first");
    assert_eq!(began("third"), 200, "when workers are as they should be");
    assert!(fakes.exec.list_commands_with("./off").is_empty());
    assert_eq!(read_statuses(&*fakes.store).unwrap().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn apply_starts_one_shots_once_in_their_order() {
    let fakes = Fakes::new();
    fakes.exec.on("NIX8S_RECONCILER=a", [fail_with(4, "broken")]);
    let a = UserReconciler { after: vec!["b".to_owned()], ..one_shot("./a", 60) };
    let world = fakes.world(with(&[("a", a), ("b", one_shot("./b", 60)), ("c", long("./c"))]));
    let (tell, mut messages) = mpsc::channel(QUEUED_MESSAGES_MAX);
    let outcome = run_one_shots(&world, &tell, &mut Stop::never()).await.unwrap();
    let states: Vec<_> =
        outcome.iter().map(|outcome| (outcome.name.as_str(), outcome.state, outcome.status)).collect();
    assert_eq!(states, [("b", State::Done, Some(0)), ("a", State::Failed, Some(4))]);
    assert_eq!(messages.try_recv().unwrap(), "the reconciler a ended: exit code 4: broken");
    assert!(
        fakes.exec.list_commands_with("./c").is_empty(),
        "it runs until it is stopped, which is for `run`"
    );
}

#[tokio::test(start_paused = true)]
async fn a_reconciler_that_is_no_longer_configured_is_forgotten() {
    let fakes = Fakes::new();
    during(
        &fakes,
        with(&[("old", long("./old")), ("sync", one_shot("./sync", 60))]),
        &WakeSender::new(),
        10,
        0,
    )
    .await;
    assert_eq!(status_of(&fakes, "old").state, State::Stopped);
    during(&fakes, with(&[("sync", one_shot("./sync", 60))]), &WakeSender::new(), 10, 0).await;
    let names: Vec<String> =
        read_statuses(&*fakes.store).unwrap().into_iter().map(|outcome| outcome.name).collect();
    assert_eq!(names, ["sync"]);
}

#[tokio::test(start_paused = true)]
async fn a_one_shot_that_hangs_is_ended() {
    let fakes = Fakes::new();
    fakes.exec.on("NIX8S_RECONCILER=sync", [Reply::Hangs]);
    let world = fakes.world(with(&[("sync", one_shot("./sync", 60))]));
    let outcome =
        run_one_shots(&world, &mpsc::channel(QUEUED_MESSAGES_MAX).0, &mut Stop::never()).await.unwrap();
    assert_eq!(outcome[0].state, State::Failed);
    assert_eq!(outcome[0].message.as_deref(), Some("timed out after 3600 s"));
}

#[tokio::test]
async fn a_stop_ends_a_one_shot_that_hangs_and_starts_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let fakes = Fakes::new();
    let shell =
        |line: &str| UserReconciler { run: ["sh", "-c", line].map(str::to_owned).into(), ..one_shot("", 60) };
    let later = UserReconciler { after: vec!["a".to_owned()], ..shell("touch later") };
    let mut world = fakes.world(with(&[("a", shell("touch began; sleep 1000")), ("b", later)]));
    world.ports.exec = std::sync::Arc::new(crate::real::Processes::in_directory(directory.path().to_owned()));
    let (stopper, mut stop) = crate::stop::channel();
    let interrupt = async {
        while !directory.path().join("began").exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        stopper.request_stop();
    };
    let tell = mpsc::channel(QUEUED_MESSAGES_MAX).0;
    let (outcome, ()) = tokio::join!(run_one_shots(&world, &tell, &mut stop), interrupt);
    assert!(outcome.is_none());
    assert_eq!(status_of(&fakes, "a").state, State::Stopped);
    assert!(!directory.path().join("later").exists());
}
