//! Guarantees of the state directory: completed work is never lost, damage is reported, and files of others are not
//! touched.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Role;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use tempfile::TempDir;

use super::dir::Access;
use super::dir::OpenError;
use super::dir::StateDir;
use super::dir::StateKind;
use super::layout;
use super::lock::Holder;
use super::lock::LockError;
use super::log;
use super::memory::Memory;
use super::memory::WriteOutcome;
use super::snapshot;
use crate::port::Store;
use crate::port::StoreLocation;
use crate::state::journal::Journal;
use crate::testing::TestClock;
use crate::testing::name;

fn c() -> ClusterName {
    "c".parse().unwrap()
}

fn holder(command: &str) -> Holder {
    Holder::for_this_process(command, Timestamp::UNIX_EPOCH)
}

fn planner(base: &TempDir, kind: StateKind) -> StateDir {
    StateDir::open(base.path(), &c(), kind, Access::Plan(holder("apply"))).unwrap()
}

fn event(seq: u64, what: What) -> Event {
    Event { v: EVENT_VERSION, seq, at: Timestamp::UNIX_EPOCH, run: "r".to_owned(), author: None, what }
}

fn events(first: u64, count: u64) -> Vec<Event> {
    let joined =
        |seq| What::Joined { machine: name(&format!("m{seq}")), uid: "u".to_owned(), role: Role::Worker };
    (first..first + count).map(|seq| event(seq, joined(seq))).collect()
}

fn log_of(base: &TempDir) -> std::path::PathBuf {
    base.path().join("c").join(layout::LOG)
}

#[test]
fn the_log_is_readable_at_every_byte_prefix_and_loses_only_what_was_not_reported() {
    let all = events(1, 4);
    let bytes = log::encode(&all);
    for length in 0..=bytes.len() {
        let whole = bytes[..length].iter().filter(|b| **b == b'\n').count();
        let decoded = log::decode(&bytes[..length], StoreLocation::default()).unwrap();
        assert_eq!(decoded.events, all[..whole], "{length}");
        assert_eq!(decoded.end.offset + decoded.torn, length as u64, "{length}");
    }
}

#[test]
fn a_torn_last_line_is_dropped_with_a_warning_and_cut_off_by_the_next_append() {
    for torn in ["{\"v\":1,\"se", "\0\0\0\0", "\0\0\n"] {
        let base = TempDir::new().unwrap();
        planner(&base, StateKind::Real).append(&events(1, 2)).unwrap();
        let mut bytes = fs::read(log_of(&base)).unwrap();
        bytes.extend_from_slice(torn.as_bytes());
        fs::write(log_of(&base), bytes).unwrap();
        let dir = planner(&base, StateKind::Real);
        assert_eq!(dir.read_events().unwrap(), events(1, 2), "{torn:?}");
        assert!(dir.take_warnings()[0].contains("incomplete"), "{torn:?}");
        dir.append(&events(3, 1)).unwrap();
        assert_eq!(planner_after(dir, &base).read_events().unwrap(), events(1, 3), "{torn:?}");
    }
}

#[test]
fn a_whole_last_line_that_is_no_event_is_never_cut_off() {
    let newer = "{\"v\":2,\"seq\":3,\"new\":true}";
    let unknown =
        "{\"v\":1,\"seq\":3,\"at\":\"1970-01-01T00:00:00Z\",\"run\":\"r\",\"what\":{\"tidied\":{}}}";
    for (last, is_newer) in [
        (format!("{newer}\n"), true),
        (newer.to_owned(), true),
        ("{\"v\":12,\"se".to_owned(), true),
        (format!("{unknown}\n"), true),
        ("{\"v\":1}\n".to_owned(), false),
        ("rubbish\n".to_owned(), false),
    ] {
        let base = TempDir::new().unwrap();
        planner(&base, StateKind::Real).append(&events(1, 2)).unwrap();
        let mut bytes = fs::read(log_of(&base)).unwrap();
        bytes.extend_from_slice(last.as_bytes());
        fs::write(log_of(&base), &bytes).unwrap();
        let dir = planner(&base, StateKind::Real);
        let message = dir.append(&events(3, 1)).unwrap_err().to_string();
        assert!(message.contains("events.jsonl"), "{message}");
        assert_eq!(message.contains("newer nix8s"), is_newer, "{last}: {message}");
        assert_eq!(
            message.contains("damaged") || message.contains("head -n"),
            !is_newer,
            "{last}: {message}"
        );
        assert_eq!(fs::read(log_of(&base)).unwrap(), bytes, "{last}");
    }
}

/// Requests in the remaining part of a shortened log may have been carried out in the missing part.
#[test]
fn a_shortened_log_is_reported_once_and_repeats_no_request() {
    let base = TempDir::new().unwrap();
    let store: Arc<dyn Store> = Arc::new(planner(&base, StateKind::Real));
    let (again, leaves, stays) = (name("m1"), name("m2"), name("m3"));
    let deleted = |machine: &nix8s_core::model::MachineName| What::MarkedDelete {
        machine: machine.clone(),
        lost: false,
        replace: false,
    };
    let asked = What::Reinstall { machine: again.clone(), scope: Some(EraseScope::System) };
    journal(&store).record([asked.clone(), deleted(&leaves), deleted(&stays)]).unwrap();
    store.write(&layout::delete_marker_path(&leaves), b"{}").unwrap();
    let place = |seq: u64| format!("{{\"schema\":1,\"place\":{{\"offset\":9999,\"seq\":{seq}}},\"kept\":1}}");
    store.write(layout::OVERVIEW, place(3).as_bytes()).unwrap();
    assert_eq!(journal(&store).history().machines[&again].find_requested_erasure(), Some(EraseScope::System));
    assert!(store.take_warnings().is_empty(), "nothing is missing");

    store.write(layout::OVERVIEW, place(90).as_bytes()).unwrap();
    for history in [snapshot::read_history(&*store).unwrap().history, journal(&store).history().clone()] {
        let machines = &history.machines;
        assert_eq!(machines[&again].find_requested_erasure(), None);
        assert!(machines[&leaves].is_leaving(), "its marker is there");
        assert!(!machines[&stays].is_leaving(), "its marker was taken away: it was asked back");
    }
    let warnings = store.take_warnings();
    let [warning] = warnings.as_slice() else { panic!("{warnings:?}") };
    assert!(warning.contains("c/events.jsonl ends with event 3, but had 90 events before"), "{warning}");
    assert!(warning.contains("`nix8s node reinstall m1`, `nix8s node delete m3`"), "{warning}");
    // The log is repaired: new requests count.
    journal(&store).record([asked]).unwrap();
    assert_eq!(journal(&store).history().machines[&again].find_requested_erasure(), Some(EraseScope::System));
    assert!(store.take_warnings().is_empty());
    let kept = String::from_utf8(store.read(layout::OVERVIEW).unwrap().unwrap()).unwrap();
    assert!(kept.contains("\"kept\":1"), "{kept}");
}

fn planner_after(dir: StateDir, base: &TempDir) -> StateDir {
    drop(dir);
    planner(base, StateKind::Real)
}

#[test]
fn damage_in_the_middle_says_file_line_and_what_to_do() {
    let line = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let one = |seq| line(&log::encode(&events(seq, 1)));
    let cases = [
        ("no JSON", format!("{}rubbish\n{}", one(1), one(3)), "line 2"),
        ("a gap", format!("{}{}{}", one(1), one(3), one(4)), "found event 3, but expected event 2"),
        ("a repeat", format!("{}{}{}", one(1), one(1), one(2)), "found event 1, but expected event 2"),
    ];
    for (case, text, expected) in cases {
        let base = TempDir::new().unwrap();
        drop(planner(&base, StateKind::Real));
        fs::write(log_of(&base), text).unwrap();
        let error = planner(&base, StateKind::Real).read_events().unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains("events.jsonl"), "{case}: {error}");
        assert!(error.contains("sed -i '2,$d'"), "{case}: {error}");
    }
}

#[test]
fn an_event_of_a_newer_nix8s_is_refused_and_not_misread() {
    let mut newer = events(1, 2);
    newer[0].v = EVENT_VERSION + 1;
    let error = log::decode(&log::encode(&newer), StoreLocation::default()).unwrap_err();
    assert!(error.is_newer, "{error}");
}

#[test]
fn a_second_planner_is_refused_with_who_holds_the_lock() {
    let base = TempDir::new().unwrap();
    let first = planner(&base, StateKind::Real);
    let refused =
        StateDir::open(base.path(), &c(), StateKind::Real, Access::Plan(holder("run"))).unwrap_err();
    let OpenError::Lock(LockError::Held(Some(by))) = &refused else { panic!("{refused:?}") };
    assert_eq!((by.pid, by.command.as_str()), (std::process::id(), "apply"));
    assert!(refused.to_string().contains("`nix8s apply`"), "{refused}");
    StateDir::open(base.path(), &c(), StateKind::Real, Access::Read).unwrap();
    drop(first);
    planner(&base, StateKind::Real);
}

#[test]
fn temporary_files_of_a_killed_planner_are_removed_by_the_next() {
    let base = TempDir::new().unwrap();
    drop(planner(&base, StateKind::Real));
    let root = base.path().join("c");
    std::fs::create_dir_all(root.join("nodes/w1")).unwrap();
    let torn = |process: u32| root.join(format!("nodes/w1/.state.json.{process}.tmp"));
    let (its, of_another) = (torn(4_000_000), torn(4_000_001));
    for path in [&its, &of_another] {
        std::fs::write(path, "{").unwrap();
    }
    // A planner that ended normally leaves no files, and is not checked.
    drop(planner(&base, StateKind::Real));
    assert!(its.exists());
    let killed = Holder { pid: 4_000_000, ..holder("apply") };
    std::fs::write(root.join(layout::LOCK), serde_json::to_vec(&killed).unwrap()).unwrap();
    let state = planner(&base, StateKind::Real);
    assert!(!its.exists() && of_another.exists());
    drop(state);
    assert_eq!(std::fs::read(root.join(layout::LOCK)).unwrap(), b"");
}

#[test]
fn without_the_lock_nothing_is_written_but_markers() {
    let base = TempDir::new().unwrap();
    drop(planner(&base, StateKind::Real));
    let reader = StateDir::open(base.path(), &c(), StateKind::Real, Access::Read).unwrap();
    assert!(reader.append(&events(1, 1)).is_err());
    assert!(reader.write("k8s/initialized", b"x").is_err());
    reader.write(&layout::delete_marker_path(&name("w1")), b"{}").unwrap();
}

#[test]
fn simulated_and_real_state_refuse_each_other() {
    let base = TempDir::new().unwrap();
    drop(planner(&base, StateKind::Simulated));
    assert!(base.path().join("c.sim").is_dir());
    fs::rename(base.path().join("c.sim"), base.path().join("c")).unwrap();
    for access in [Access::Read, Access::Plan(holder("apply"))] {
        let refused = StateDir::open(base.path(), &c(), StateKind::Real, access).unwrap_err();
        assert!(matches!(refused, OpenError::OtherKind { .. }), "{refused:?}");
        assert!(refused.to_string().contains("simulated machines"), "{refused}");
    }
    let base = TempDir::new().unwrap();
    drop(planner(&base, StateKind::Real));
    fs::rename(base.path().join("c"), base.path().join("c.sim")).unwrap();
    let refused = StateDir::open(base.path(), &c(), StateKind::Simulated, Access::Read).unwrap_err();
    assert!(matches!(refused, OpenError::OtherKind { .. }), "{refused:?}");
}

#[test]
fn paths_cannot_leave_the_state_directory() {
    let base = TempDir::new().unwrap();
    let dir = planner(&base, StateKind::Real);
    for path in
        ["../x", "/etc/passwd", "a/../../x", "a//b", "", ".", "a/.", "a\0b", "a b", "$(id)", "nodes/.x"]
    {
        assert!(dir.write(path, b"x").is_err(), "{path:?}");
        assert!(dir.read(path).is_err(), "{path:?}");
        assert!(dir.remove(path).is_err(), "{path:?}");
    }
    assert_eq!(fs::read_dir(base.path()).unwrap().count(), 1);
}

#[test]
fn files_are_replaced_whole_and_read_by_their_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let base = TempDir::new().unwrap();
    let dir = planner(&base, StateKind::Real);
    let many: Vec<(String, Vec<u8>)> =
        (0..40).map(|i| (format!("nodes/m{i}/state.json"), vec![b'x'; i])).collect();
    dir.write_all(&many).unwrap();
    dir.write("nodes/m1/state.json", b"new").unwrap();
    assert_eq!(dir.read("nodes/m1/state.json").unwrap().unwrap(), b"new");
    assert_eq!(dir.read("nodes/m39/state.json").unwrap().unwrap().len(), 39);
    assert_eq!(dir.list("nodes/m1").unwrap(), ["state.json"], "no temporary file is left");
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&base.path().join("c/nodes/m1/state.json")), 0o600);
    assert_eq!(mode(&base.path().join("c/nodes")), 0o700);
}

#[test]
fn a_write_that_was_cut_off_leaves_the_file_as_it_was() {
    let base = TempDir::new().unwrap();
    let dir = planner(&base, StateKind::Real);
    dir.write("k8s/initialized", b"before").unwrap();
    // The state after a kill between writing the temporary file and renaming it.
    fs::write(base.path().join("c/k8s/.initialized.1.tmp"), b"aft").unwrap();
    assert_eq!(dir.read("k8s/initialized").unwrap().unwrap(), b"before");
    assert_eq!(dir.list("k8s").unwrap(), ["initialized"]);
}

fn journal(store: &Arc<dyn Store>) -> Journal {
    Journal::open(store.clone(), Arc::new(TestClock::new()), "r".to_owned()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_snapshot_has_the_same_history_as_the_events() {
    let base = TempDir::new().unwrap();
    let store: Arc<dyn Store> = Arc::new(planner(&base, StateKind::Simulated));
    let mut first = journal(&store);
    first.record(events(1, 1500).into_iter().map(|event| event.what)).unwrap();
    first.save_snapshot_if_due().unwrap();
    first.record(events(1501, 7).into_iter().map(|event| event.what)).unwrap();
    assert!(store.read(layout::SNAPSHOT).unwrap().is_some());
    let read = snapshot::read_history(&*store).unwrap();
    assert_eq!((read.snapshot, read.end.seq), (1500, 1507));
    assert_eq!(read.history, History::from_events(&store.read_events().unwrap()));
    assert_eq!(&read.history, journal(&store).history());
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_is_missing_damaged_or_ahead_is_made_again_from_the_events() {
    let base = TempDir::new().unwrap();
    let store: Arc<dyn Store> = Arc::new(planner(&base, StateKind::Simulated));
    let mut first = journal(&store);
    first.record(events(1, 1500).into_iter().map(|event| event.what)).unwrap();
    first.save_snapshot_if_due().unwrap();
    let whole = History::from_events(&store.read_events().unwrap());
    let good = store.read(layout::SNAPSHOT).unwrap().unwrap();
    let text = String::from_utf8(good.clone()).unwrap();
    let shifted = text.replacen("\"offset\":", "\"offset\":1", 1).into_bytes();
    let older = text.replacen("\"schema\":", "\"schema\":1", 1).into_bytes();
    for damaged in [Vec::new(), b"rubbish".to_vec(), good[..good.len() / 2].to_vec(), shifted, older] {
        store.write(layout::SNAPSHOT, &damaged).unwrap();
        let read = snapshot::read_history(&*store).unwrap();
        assert_eq!((read.snapshot, read.history), (0, whole.clone()));
    }
    // The log was restored from a backup that is older than the snapshot: the log counts.
    store.write(layout::SNAPSHOT, &good).unwrap();
    drop((first, store));
    let path = base.path().join("c.sim").join(layout::LOG);
    fs::write(&path, log::encode(&events(1, 3))).unwrap();
    let read = snapshot::read_history(&planner(&base, StateKind::Simulated)).unwrap();
    assert_eq!((read.end.seq, read.history.machines.len()), (3, 3));
}

#[test]
fn memory_tears_an_append_as_a_kill_would() {
    let bytes = log::encode(&events(3, 2)).len();
    for length in 0..bytes {
        let memory = Memory::new();
        memory.append(&events(1, 2)).unwrap();
        memory.set_faults(Some(Box::new(move |_| WriteOutcome::Torn(length))));
        assert!(memory.append(&events(3, 2)).is_err());
        memory.set_faults(None);
        let (left, end) = memory.read_events_after(StoreLocation::default()).unwrap();
        assert!(left.len() == 2 || left.len() == 3, "{length}");
        assert_eq!(memory.log_end(), Some(end));
        memory.append(&events(left.len() as u64 + 1, 1)).unwrap();
        assert_eq!(memory.read_events().unwrap().len(), left.len() + 1, "{length}");
    }
}

#[test]
fn marks_and_blank_lines_of_editors_are_ignored_in_the_log() {
    let base = TempDir::new().unwrap();
    planner(&base, StateKind::Real).append(&events(1, 2)).unwrap();
    let text = fs::read_to_string(log_of(&base)).unwrap().replace('\n', "\r\n\r\n");
    fs::write(log_of(&base), format!("\u{feff}{text}")).unwrap();
    let dir = planner(&base, StateKind::Real);
    assert_eq!(dir.read_events().unwrap(), events(1, 2));
    dir.append(&events(3, 1)).unwrap();
    assert_eq!(planner_after(dir, &base).read_events().unwrap(), events(1, 3));
}

#[test]
fn events_are_not_written_to_a_log_that_was_replaced() {
    let base = TempDir::new().unwrap();
    let dir = planner(&base, StateKind::Real);
    dir.append(&events(1, 2)).unwrap();
    let replace = |bytes: &[u8]| {
        fs::write(base.path().join("new"), bytes).unwrap();
        fs::rename(base.path().join("new"), log_of(&base)).unwrap();
    };
    // An editor that has changed nothing.
    replace(&fs::read(log_of(&base)).unwrap());
    dir.append(&events(3, 1)).unwrap();
    assert_eq!(dir.read_events().unwrap(), events(1, 3));
    replace(&log::encode(&events(1, 1)));
    let message = dir.append(&events(4, 1)).unwrap_err().to_string();
    assert!(message.contains("changed by another program"), "{message}");
}

#[test]
fn a_planner_whose_lock_was_removed_writes_nothing_more() {
    let base = TempDir::new().unwrap();
    let dir = planner(&base, StateKind::Real);
    dir.append(&events(1, 1)).unwrap();
    fs::remove_file(base.path().join("c").join(layout::LOCK)).unwrap();
    let second = planner(&base, StateKind::Real);
    for written in [dir.append(&events(2, 1)), dir.write("overview.json", b"{}")] {
        assert!(written.unwrap_err().to_string().contains("another nix8s process may be running now"));
    }
    second.append(&events(2, 1)).unwrap();
}
