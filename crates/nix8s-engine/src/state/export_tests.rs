//! Exports and markers: the files in the state directory for users, and how users may change them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::EraseScope;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::observed::System;
use tempfile::TempDir;

use super::dir::Access;
use super::dir::StateDir;
use super::dir::StateKind;
use super::export;
use super::export::Exporter;
use super::lock::Holder;
use super::marker;
use super::memory::Memory;
use crate::port::Store;
use crate::state::journal::Journal;
use crate::testing::Fakes;
use crate::testing::TestClock;
use crate::testing::cluster;
use crate::testing::name;
use crate::testing::node;
use crate::testing::probe;
use crate::testing::system;

/// Every machine runs its configured system, and `w1` is a member.
fn seen(cluster: &Cluster) -> Observed {
    let parts = |name: &MachineName| cluster.machines[name].parts.clone();
    let wanted = |n: &MachineName| System {
        path: system(&format!("{n}")),
        parts: parts(n),
        version: None,
        foundation: None,
        layout: None,
        needs: None,
        warnings: Vec::new(),
    };
    let machine = |n: &MachineName| {
        let probe = nix8s_core::state::observed::Probe { running: Some(wanted(n)), ..probe(n.as_str()) };
        (n.clone(), ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) })
    };
    let mut history = History::default();
    history.machine_mut(&name("w1")).joined =
        Some(nix8s_core::state::history::Joined { role: Role::Worker, uid: None, at: Timestamp::UNIX_EPOCH });
    Observed {
        at: Timestamp::UNIX_EPOCH,
        machines: cluster.machines.keys().map(machine).collect(),
        api: Known::Known(ObservedApi {
            nodes: BTreeMap::from([(name("w1"), node("u1"))]),
            ..ObservedApi::default()
        }),
        wanted: Known::Known(cluster.machines.keys().map(|n| (n.clone(), wanted(n))).collect()),
        wanted_version: cluster.version.clone(),
        no_systems: None,
        secret_files: BTreeMap::new(),
        build_platforms: Known::Unknown,
        secrets: Known::Known(BTreeSet::new()),
        created: Default::default(),
        kubeconfig: Known::Unknown,
        backup: nix8s_core::secret::backup::BackupTimes::default(),
        history,
    }
}

fn export_once(store: &dyn Store, cluster: &Cluster, seen: &Observed) {
    let former = export::read_former_machines(store, cluster).unwrap();
    Exporter::default().export(store, cluster, &former, seen).unwrap();
}

fn text(store: &dyn Store, path: &str) -> Option<String> {
    store.read(path).unwrap().map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn only_changed_files_are_written() {
    let memory = Memory::new();
    let cluster = cluster(Distribution::K3s, &["w1", "w2"]);
    let mut seen = seen(&cluster);
    let mut exporter = Exporter::default();
    let former = BTreeMap::new();
    exporter.export(&memory, &cluster, &former, &seen).unwrap();
    assert!(text(&memory, "desired/w1.json").unwrap().contains("/nix/store/w1"));
    assert!(text(&memory, "nodes/w1/state.json").unwrap().contains("\"ready\": true"));
    assert!(text(&memory, "k8s/members/w1").unwrap().contains("worker"));
    assert_eq!(text(&memory, "k8s/members/w2"), None);
    memory.set_faults(Some(Box::new(|path| panic!("{path} is written though nothing changed"))));
    exporter.export(&memory, &cluster, &former, &seen).unwrap();
    export_once(&memory, &cluster, &seen);
    memory.set_faults(Some(Box::new(|path| {
        assert_eq!(path, "nodes/w2/state.json");
        super::memory::WriteOutcome::Whole
    })));
    seen.machines.insert(name("w2"), ObservedMachine { reach: SshReachability::TimedOut, probe: None });
    exporter.export(&memory, &cluster, &former, &seen).unwrap();
}

#[test]
fn a_machine_that_left_the_configuration_is_reached_as_it_was_until_it_is_forgotten() {
    let memory = Memory::new();
    let before = cluster(Distribution::K3s, &["w1", "w2"]);
    let mut seen = seen(&before);
    export_once(&memory, &before, &seen);
    let after = cluster(Distribution::K3s, &["w2"]);
    let former = export::read_former_machines(&memory, &after).unwrap();
    assert_eq!(former[&name("w1")].ssh.host.as_deref(), Some("w1.test"));
    export_once(&memory, &after, &seen);
    assert!(
        export::read_former_machines(&memory, &after).unwrap().contains_key(&name("w1")),
        "it is still a member"
    );
    seen.history.machines.clear();
    export_once(&memory, &after, &seen);
    assert!(export::read_former_machines(&memory, &after).unwrap().is_empty());
    assert_eq!(memory.list("nodes").unwrap(), ["cp1", "w2"]);
    assert_eq!(text(&memory, "k8s/members/w1"), None);
}

#[test]
fn nothing_is_removed_but_our_files_by_name() {
    let base = TempDir::new().unwrap();
    let c = "c".parse().unwrap();
    let holder = Holder::for_this_process("apply", Timestamp::UNIX_EPOCH);
    let dir = StateDir::open(base.path(), &c, StateKind::Real, Access::Plan(holder)).unwrap();
    let before = cluster(Distribution::K3s, &["w1"]);
    let mut seen = seen(&before);
    export_once(&dir, &before, &seen);
    let foreign = ["nodes/w1/notes.txt", "nodes/other/config.json", "k8s/members/other", "nodes/data/big"];
    for path in foreign {
        let path = base.path().join("c").join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "mine").unwrap();
    }
    std::fs::create_dir(base.path().join("sibling")).unwrap();
    let after = cluster(Distribution::K3s, &[]);
    seen.history.machines.clear();
    export_once(&dir, &after, &seen);
    for path in foreign {
        assert!(dir.read(path).unwrap().is_some(), "{path}");
    }
    assert_eq!(dir.list("nodes/w1").unwrap(), ["notes.txt"]);
    assert!(base.path().join("sibling").is_dir());
}

fn journal(fakes: &Fakes) -> Journal {
    Journal::open(fakes.store.clone(), std::sync::Arc::new(TestClock::new()), "r".to_owned()).unwrap()
}

fn recorded(fakes: &Fakes) -> Vec<What> {
    fakes.store.read_events().unwrap().into_iter().map(|event| event.what).collect()
}

#[tokio::test(start_paused = true)]
async fn delete_is_recorded_once_and_undelete_withdraws_it() {
    let fakes = Fakes::new();
    let (store, cluster) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let mut journal = journal(&fakes);
    store.write("nodes/w1/DELETE", b"").unwrap();
    for _ in 0..3 {
        marker::record_markers(store, &cluster, &mut journal).unwrap();
    }
    assert_eq!(recorded(&fakes), [What::MarkedDelete { machine: name("w1"), lost: false, replace: false }]);
    store.write("nodes/w1/DELETE", br#"{"lost":true}"#).unwrap();
    marker::record_markers(store, &cluster, &mut journal).unwrap();
    assert!(journal.history().machines[&name("w1")].is_declared_lost());
    store.write("nodes/w1/UNDELETE", b"").unwrap();
    for _ in 0..3 {
        marker::record_markers(store, &cluster, &mut journal).unwrap();
    }
    assert!(!journal.history().machines[&name("w1")].is_leaving());
    assert_eq!(recorded(&fakes).len(), 3);
    assert_eq!(store.list("nodes").unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn an_empty_delete_file_is_a_delete_that_asserts_no_loss() {
    let fakes = Fakes::new();
    let mut journal = journal(&fakes);
    fakes.store.write("nodes/w1/DELETE", b"").unwrap();
    marker::record_markers(&*fakes.store, &cluster(Distribution::K3s, &["w1"]), &mut journal).unwrap();
    assert_eq!(recorded(&fakes), [What::MarkedDelete { machine: name("w1"), lost: false, replace: false }]);
}

#[tokio::test(start_paused = true)]
async fn a_marker_does_not_remove_a_machine_a_second_time() {
    let fakes = Fakes::new();
    let (store, with) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let mut journal = journal(&fakes);
    store.write("nodes/w1/DELETE", b"").unwrap();
    marker::record_markers(store, &with, &mut journal).unwrap();
    let effect = nix8s_core::state::effect::Effect::Forget { machine: name("w1"), tombstone: true };
    journal.record([What::Done { effect, took_ms: 0, note: None }]).unwrap();
    marker::record_markers(store, &with, &mut journal).unwrap();
    assert!(journal.history().machines[&name("w1")].removed);
    journal.record([What::Undeleted { machine: name("w1") }]).unwrap();
    marker::record_markers(store, &with, &mut journal).unwrap();
    assert!(!journal.history().machines[&name("w1")].is_leaving());
}

#[tokio::test(start_paused = true)]
async fn a_replaced_machine_leaves_no_tombstone() {
    let fakes = Fakes::new();
    let (store, with) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let mut journal = journal(&fakes);
    store.write("nodes/w1/DELETE", br#"{"lost":true,"replace":true}"#).unwrap();
    marker::record_markers(store, &with, &mut journal).unwrap();
    assert!(journal.history().machines[&name("w1")].is_declared_lost());
    let effect = nix8s_core::state::effect::Effect::Forget { machine: name("w1"), tombstone: true };
    journal.record([What::Done { effect, took_ms: 0, note: None }]).unwrap();
    marker::record_markers(store, &with, &mut journal).unwrap();
    let history = &journal.history().machines[&name("w1")];
    assert!(
        !history.removed && !history.is_leaving() && !history.is_declared_lost(),
        "another machine may join at once"
    );
    assert_eq!(text(store, "nodes/w1/DELETE"), None);
}

#[tokio::test(start_paused = true)]
async fn removing_the_config_hash_asks_for_a_rebuild_once() {
    let fakes = Fakes::new();
    let (store, cluster) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let mut journal = journal(&fakes);
    let (installation, uuid) = ("i1".to_owned(), "u1".to_owned());
    let managed = What::Recognised { machine: name("w1"), installation, uuid };
    journal.record([managed.clone()]).unwrap();
    export_once(store, &cluster, &seen(&cluster));
    let hash = text(store, "nodes/w1/config-hash").expect("it runs what it should");
    marker::record_markers(store, &cluster, &mut journal).unwrap();
    assert_eq!(recorded(&fakes), std::slice::from_ref(&managed));
    store.remove("nodes/w1/config-hash").unwrap();
    for _ in 0..3 {
        marker::record_markers(store, &cluster, &mut journal).unwrap();
    }
    assert_eq!(recorded(&fakes), [managed, What::Rebuild { machine: name("w1"), action: None }]);
    assert_eq!(text(store, "nodes/w1/config-hash"), Some(hash));
}

#[tokio::test(start_paused = true)]
async fn requests_are_recorded_once_and_in_order_even_after_a_kill() {
    let fakes = Fakes::new();
    let (store, cluster) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let machine = || name("w1");
    let erase = |scope| What::Reinstall { machine: machine(), scope };
    // Earlier releases wrote no author.
    store.write("asked/2.json", &serde_json::to_vec(&[erase(None)]).unwrap()).unwrap();
    marker::record_request(
        store,
        "1",
        "user",
        &[erase(Some(EraseScope::All)), What::Retry { machine: machine() }],
    )
    .unwrap();
    let mut journal = journal(&fakes);
    let pending = [erase(Some(EraseScope::All)), What::Retry { machine: machine() }, erase(None)];
    // Killed after the events were recorded, before the files were removed: they are recorded again.
    journal.record(pending.clone()).unwrap();
    marker::record_markers(store, &cluster, &mut journal).unwrap();
    assert_eq!(recorded(&fakes)[3..], pending);
    assert_eq!(journal.history().machines[&machine()].find_requested_erasure(), None);
    marker::record_markers(store, &cluster, &mut journal).unwrap();
    assert_eq!(recorded(&fakes).len(), 6);
    assert_eq!(store.list("asked").unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn only_requests_that_users_may_make_are_recorded() {
    let fakes = Fakes::new();
    let (store, cluster) = (&*fakes.store, cluster(Distribution::K3s, &["w1"]));
    let forged = What::LeftBehind { machine: name("w1") };
    assert!(marker::record_request(store, "1", "user", std::slice::from_ref(&forged)).is_err());
    for text in [serde_json::to_string(&[forged]).unwrap(), "x".to_owned()] {
        store.write("asked/1.json", text.as_bytes()).unwrap();
        let error = marker::record_markers(store, &cluster, &mut journal(&fakes)).unwrap_err().to_string();
        assert!(error.starts_with("asked/1.json is not a valid request"), "{error}");
    }
    assert_eq!(recorded(&fakes), []);
}
