//! A lab ends with its program, and leaves nothing behind.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::collections::BTreeSet;
use std::fs;
use std::io::BufRead;
use std::io::BufReader;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Lab;
use nix8s_lab::LabError;

/// How long cleaning up may take before the test fails. It takes less than a second.
const END: Duration = Duration::from_secs(60);

/// The traces of a lab on this computer.
struct Traces {
    directory: PathBuf,
    /// Its namespaces of processes, mounts and networks.
    namespaces: BTreeSet<PathBuf>,
}

impl Traces {
    fn of(init: u32, home: &Path) -> Self {
        let namespaces = ["pid", "mnt", "net"].iter().map(|kind| namespace(&init.to_string(), kind).unwrap());
        Self { directory: home.parent().unwrap().to_owned(), namespaces: namespaces.collect() }
    }

    /// The traces that still exist.
    fn left(&self) -> Vec<String> {
        let name = self.directory.file_name().unwrap().to_str().unwrap();
        let mut left = Vec::new();
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let number = process.file_name().to_string_lossy().into_owned();
            let cgroup = fs::read_to_string(process.path().join("cgroup")).unwrap_or_default();
            let inside = ["pid", "mnt", "net"].iter().filter_map(|kind| namespace(&number, kind));
            if cgroup.contains(name) || inside.into_iter().any(|it| self.namespaces.contains(&it)) {
                let command = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
                left.push(format!("process {number}: {}", command.replace('\0', " ")));
            }
        }
        for root in ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"] {
            let group = Path::new(root).join(name);
            left.extend(group.exists().then(|| format!("control group {}", group.display())));
        }
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        left.extend(mounts.lines().filter(|line| line.contains(name)).map(|line| format!("mount {line}")));
        left.extend(self.directory.exists().then(|| format!("folder {}", self.directory.display())));
        left
    }

    /// Waits until all traces are gone.
    fn gone(&self) {
        let begin = Instant::now();
        while !self.left().is_empty() {
            assert!(begin.elapsed() < END, "this is left: {:#?}", self.left());
            std::thread::yield_now();
        }
    }
}

/// The namespace of a process.
fn namespace(process: &str, kind: &str) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{process}/ns/{kind}")).ok()
}

/// Network interfaces of this computer.
fn cards() -> BTreeSet<String> {
    let cards = fs::read_dir("/sys/class/net").unwrap().flatten();
    cards.map(|card| card.file_name().to_string_lossy().into_owned()).collect()
}

#[test]
fn a_lab_that_is_dropped_leaves_nothing() {
    let before = cards();
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let traces = Traces::of(lab.init_pid(), lab.home());
    // The search finds traces that exist.
    let there = traces.left();
    for what in ["process", "control group", "folder"] {
        assert!(there.iter().any(|line| line.starts_with(what)), "{there:#?}");
    }
    assert_eq!(cards(), before, "the lab's network is not the computer's");
    drop(lab);
    traces.gone();
    assert_eq!(cards(), before);
}

/// Starts `nix8s-lab`, and returns the traces that it reports.
fn program(hosts: &[&str]) -> Option<(Child, Traces)> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s-lab"));
    command.args(hosts).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut line = String::new();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    output.read_line(&mut line).unwrap();
    let line = line.strip_prefix("The lab is up, as process ").unwrap();
    let (init, rest) = line.split_once(", with its files in ").unwrap();
    let traces = Traces::of(init.parse().unwrap(), Path::new(rest.trim_end().trim_end_matches('.')));
    // The rest of its output is read until it waits.
    let mut lines = output.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.starts_with("Ctrl-C ends the lab")));
    child.stdin.as_mut().unwrap().write_all(b"cut w1\n").unwrap();
    assert_eq!(lines.next().as_deref(), Some("w1: cut: done"));
    Some((child, traces))
}

/// Whether this computer can run a lab; reports it if not.
fn is_possible() -> bool {
    Lab::start_or_skip(&[]).is_some()
}

#[test]
fn a_lab_ends_with_a_program_that_is_killed() {
    if !is_possible() {
        return;
    }
    let (mut child, traces) = program(&["w1"]).unwrap();
    assert!(!traces.left().is_empty());
    child.kill().unwrap();
    child.wait().unwrap();
    traces.gone();
}

#[test]
fn the_next_lab_removes_what_a_lab_with_a_killed_guard_left() {
    if !is_possible() {
        return;
    }
    let (mut child, traces) = program(&["w1"]).unwrap();
    // The guard is the parent of unshare, which is the parent of the first process.
    let init = traces.left().len();
    assert!(init > 0);
    for process in guards(&traces) {
        let process = rustix::process::Pid::from_raw(process).unwrap();
        rustix::process::kill_process(process, rustix::process::Signal::KILL).unwrap();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let begin = Instant::now();
    while traces.left().iter().any(|trace| trace.starts_with("process")) {
        assert!(begin.elapsed() < END, "this is left: {:#?}", traces.left());
        std::thread::yield_now();
    }
    assert!(traces.directory.exists(), "the guard was killed, too");
    drop(Lab::start(&[]).unwrap());
    assert_eq!(traces.left(), Vec::<String>::new());
}

/// The processes outside the lab that clean up after it.
fn guards(traces: &Traces) -> Vec<i32> {
    let directory = traces.directory.to_str().unwrap();
    let all = fs::read_dir("/proc").unwrap().flatten();
    let managed = all.filter(|process| {
        let command = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
        command.starts_with("sh\0-c\0#!/bin/sh\n# Holds") && command.contains(directory)
    });
    managed.filter_map(|process| process.file_name().to_str()?.parse().ok()).collect()
}

#[test]
fn a_computer_that_cannot_run_a_lab_gets_the_reason() {
    let output = Command::new("unshare")
        .args(["--user", "--", env!("CARGO_BIN_EXE_nix8s-lab"), "w1"])
        .env_remove("NIX8S_LAB")
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{stderr}");
    assert!(stderr.starts_with("error: this computer cannot run a lab: only root can"), "{stderr}");
    let missing = LabError::Missing("there is no ip (Debian: iproute2)".to_owned());
    assert_eq!(missing.format_chain(), "this computer cannot run a lab: there is no ip (Debian: iproute2)");
}
