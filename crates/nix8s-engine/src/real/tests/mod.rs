//! Programs on this computer: their results, how they end, and that no process stays behind.

mod connect;
mod machines;
mod server;

use std::sync::Arc;
use std::time::Duration;

use nix8s_core::secret::delivery::File;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;

use super::Processes;
use super::leftover;
use crate::port::Exec;
use crate::port::Store;
use crate::state::dir::Access;
use crate::state::dir::StateDir;
use crate::state::dir::StateKind;
use crate::state::layout;
use crate::state::lock::Holder;
use crate::state::memory::Memory;

fn bash(text: &str) -> Command {
    let mut command = Command::local(["bash", "{files}/script"], Duration::from_secs(60));
    command.files.insert("script".to_owned(), File::private(text));
    command
}

fn here(directory: &std::path::Path) -> Processes {
    Processes::in_directory(directory.to_owned())
}

/// Whether a process exists and is not a zombie.
fn lives(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
}

/// Another version may replace the file while the program runs.
#[test]
fn the_program_that_runs_is_found_when_its_file_is_gone() {
    const ITSELF: &str = "NIX8S_TEST_IN_A_COPY";
    let own = std::env::current_exe().unwrap();
    if std::env::var_os(ITSELF).is_some() {
        std::fs::remove_file(&own).unwrap();
        assert!(std::fs::read(super::programs::find_own_binary().unwrap()).unwrap().starts_with(b"\x7fELF"));
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join("copy");
    std::fs::copy(own, &copy).unwrap();
    let mut command = std::process::Command::new(&copy);
    command.args(["--exact", "real::tests::the_program_that_runs_is_found_when_its_file_is_gone"]);
    assert!(command.env(ITSELF, "1").status().unwrap().success());
    assert!(!copy.exists(), "it was run");
}

#[tokio::test]
async fn a_program_answers_with_status_and_both_its_outputs() {
    let directory = tempfile::tempdir().unwrap();
    let output = here(directory.path()).run(&bash("pwd; echo no >&2; exit 7")).await.unwrap();
    let there = directory.path().canonicalize().unwrap();
    assert_eq!(output.status, 7);
    assert_eq!((output.stdout.trim(), output.stderr.trim()), (there.to_str().unwrap(), "no"));
    let read = Command::local(["cat"], Duration::from_secs(60)).with_stdin("secret".to_owned());
    assert_eq!(here(directory.path()).run(&read).await.unwrap().stdout, "secret");
    let missing = Command::local(["no-such-program"], Duration::from_secs(60));
    let error = here(directory.path()).run(&missing).await.unwrap_err();
    assert_eq!(error.to_string(), "no-such-program is not installed");
}

#[tokio::test]
async fn files_of_a_program_are_private_and_removed_afterwards() {
    let directory = tempfile::tempdir().unwrap();
    let output = here(directory.path()).run(&bash("stat -c %a $0 ${0%/*}/..; echo $0")).await.unwrap();
    let lines: Vec<&str> = output.stdout.lines().collect();
    assert_eq!(lines[..2], ["600", "700"]);
    assert!(!std::path::Path::new(lines[2]).exists());
}

/// The output of nixos-anywhere for one machine is longer than an error can be.
#[tokio::test]
async fn an_installation_writes_its_whole_output_to_a_private_log() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = "prod".parse().unwrap();
    let holder = Holder::for_this_process("test", jiff::Timestamp::UNIX_EPOCH);
    let state = StateDir::open(directory.path(), &cluster, StateKind::Real, Access::Plan(holder)).unwrap();
    let state: Arc<dyn Store> = Arc::new(state);
    let processes = Processes::with_process_records(directory.path().to_owned(), Arc::clone(&state));
    let machine = "prod-w1".parse().unwrap();
    let logged_command = |text: &str| Command { log: Some("prod-w1".parse().unwrap()), ..bash(text) };
    processes.run(&logged_command("echo once")).await.unwrap();
    processes.run(&logged_command("seq 100000; echo wrong >&2; exit 1")).await.unwrap();
    let path = state.root().unwrap().join(layout::install_log_path(&machine));
    let log = std::fs::read_to_string(&path).unwrap();
    assert!(
        log.starts_with("1\n2\n3\n") && log.contains("\n100000\n") && log.contains("wrong\n"),
        "{}",
        log.len()
    );
    assert_eq!(
        std::os::unix::fs::PermissionsExt::mode(&path.metadata().unwrap().permissions()) & 0o777,
        0o600
    );
}

#[tokio::test]
async fn processes_that_a_program_leaves_end_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let output = here(directory.path()).run(&bash("sleep 1000 & echo $!")).await.unwrap();
    // The kernel removes it at once, but may need a moment to show it.
    while lives(output.stdout.trim()) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_program_that_is_dropped_is_killed_with_its_children() {
    let directory = tempfile::tempdir().unwrap();
    let pid = directory.path().join("pid");
    let command = bash("sleep 1000 & echo $! > pid.new; mv pid.new pid; wait");
    let processes = here(directory.path());
    let run = processes.run(&command);
    let written = async {
        while !pid.exists() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = run => panic!("it waits for its child"),
        () = written => {}
    }
    let child = std::fs::read_to_string(&pid).unwrap();
    // The kernel removes it at once, but may need a moment to show it.
    while lives(child.trim()) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_program_that_is_asked_to_stop_gets_time_for_it() {
    let directory = tempfile::tempdir().unwrap();
    let there = |name: &str| directory.path().join(name);
    let command = bash("trap 'touch bye; exit 0' TERM; touch ready; while :; do sleep 0.01; done");
    let ready = there("ready");
    let stop = Box::pin(async move {
        while !ready.exists() {
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(here(directory.path()).run_until(&command, stop).await, None);
    assert!(there("bye").exists());
}

#[tokio::test]
async fn the_end_of_a_programs_error_output_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let output = here(directory.path()).run(&bash("yes | head -c 1000000 >&2; echo end >&2")).await.unwrap();
    assert_eq!(output.stderr.len(), super::process::TAIL_MAX);
    assert!(output.stderr.ends_with("y\nend\n"));
}

/// Terraform loses its state if it is killed: it writes to files, and the next nix8s only interrupts it.
#[tokio::test]
async fn a_program_that_has_to_finish_something_outlives_a_killed_nix8s() {
    let directory = tempfile::tempdir().unwrap();
    let store: Arc<dyn Store> = Arc::new(Memory::new());
    let processes = Processes::with_process_records(directory.path().to_owned(), Arc::clone(&store));
    let script = "trap 'echo recorded; echo bye >&2; exit 0' INT; [ -f /dev/stdout ] && echo to a file; touch ready; \
                  while :; do sleep 0.01; done";
    let mut command = Command {
        timeout: Duration::from_secs(3600),
        finishes_in: Some(Duration::from_secs(30)),
        ..bash(script)
    };
    // Where the tests run in the background, SIGINT is ignored. Terraform takes it all the same, a shell cannot.
    command.argv.splice(0..0, ["env", "--default-signal=INT"].map(str::to_owned));
    let running = processes.run(&command);
    let (output, waited) = tokio::join!(running, async {
        while !directory.path().join("ready").exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let mut waited = false;
        assert_eq!(leftover::end_leftover_programs(&*store, || waited = true).unwrap(), 1);
        waited
    });
    let Output { status, stdout, stderr } = output.unwrap();
    assert_eq!((status, stdout.as_str(), stderr.as_str()), (0, "to a file\nrecorded\n", "bye\n"));
    assert!(waited);
}

#[tokio::test]
async fn the_next_nix8s_ends_programs_that_a_killed_one_left() {
    let directory = tempfile::tempdir().unwrap();
    let store: Arc<dyn Store> = Arc::new(Memory::new());
    let processes = Processes::with_process_records(directory.path().to_owned(), Arc::clone(&store));
    let mut script =
        bash("trap 'touch tidied; exit 7' TERM; echo $$ > pid.new; mv pid.new pid; sleep 1000 & wait");
    script.argv.splice(0..0, ["env".to_owned(), "NIX8S_SCRIPT=s".to_owned()]);
    let running = processes.run(&script);
    let pid = directory.path().join("pid");
    let is_on_record = async {
        while !pid.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        store.list(layout::RUNNING).unwrap()
    };
    let (output, ()) = tokio::join!(running, async {
        let recorded = is_on_record.await;
        // The next nix8s does this, which did not start the program.
        assert_eq!((recorded.len(), leftover::end_leftover_programs(&*store, || {}).unwrap()), (1, 1));
    });
    assert_eq!(output.unwrap().status, 7);
    assert!(directory.path().join("tidied").exists());
    assert_eq!(store.list(layout::RUNNING).unwrap(), [] as [String; 0]);
    // A process id that another process has by now is not touched.
    let other = std::process::id();
    store.write(&format!("{}/{other}", layout::RUNNING), b"1").unwrap();
    assert_eq!(leftover::end_leftover_programs(&*store, || {}).unwrap(), 0);
}
