//! Ctrl-C, and two processes of nix8s at once.

use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use rustix::process::Pid;
use rustix::process::Signal;

use crate::project::Project;
use crate::project::SMALL;

/// An `apply` that is so slow that it does not end during the test.
struct Slow {
    child: Child,
    stdout: BufReader<std::process::ChildStdout>,
    stderr: BufReader<std::process::ChildStderr>,
}

impl Slow {
    /// Starts it, and returns when the machines are being installed.
    fn begin(project: &Project, pace: &str) -> Self {
        let mut command = project.command(&["apply", "--simulate", "--yes", "--pace", pace, "-o", "json"]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut slow = Self {
            stdout: BufReader::new(child.stdout.take().unwrap()),
            stderr: BufReader::new(child.stderr.take().unwrap()),
            child,
        };
        let is_last = |line: &str| line.contains("step-started") && line.contains("install:prod-w2");
        while !is_last(&slow.line()) {}
        slow
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        assert_ne!(self.stdout.read_line(&mut line).unwrap(), 0, "it ended early: {:?}", self.child.wait());
        line
    }

    fn interrupt(&mut self) -> String {
        let pid = Pid::from_child(&self.child);
        rustix::process::kill_process(pid, Signal::INT).unwrap();
        // Empty lines and warnings may come first.
        let mut stderr = String::new();
        while !stderr.contains("stopping") && self.stderr.read_line(&mut stderr).unwrap() != 0 {}
        stderr
    }

    fn end(mut self) -> (Option<i32>, String) {
        let mut rest = String::new();
        self.stdout.read_to_string(&mut rest).unwrap();
        (self.child.wait().unwrap().code(), rest)
    }
}

#[test]
fn ctrl_c_once_finishes_running_steps_and_the_next_apply_resumes() {
    let project = Project::new(SMALL);
    // The installations take about four minutes, which is two seconds at this pace.
    let mut slow = Slow::begin(&project, "2");
    assert!(slow.interrupt().contains("stopping after the running steps"));
    let (code, rest) = slow.end();
    assert_eq!(code, Some(130), "{rest}");
    assert_eq!(rest.matches("\"kind\":\"install\"").count(), 3, "what ran was finished: {rest}");
    assert!(!rest.contains("step-started"), "nothing new was begun: {rest}");
    assert!(rest.contains("\"ending\":\"interrupted\""), "{rest}");
    assert!(project.run(&["status", "--simulate"]).stdout.starts_with("prod "));
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
}

#[test]
fn ctrl_c_twice_stops_at_once_and_the_next_apply_resumes() {
    let project = Project::new(SMALL);
    // At this pace the installations take a minute.
    let mut slow = Slow::begin(&project, "0.06");
    assert!(slow.interrupt().contains("stopping after the running steps"));
    let stderr = slow.interrupt();
    assert!(stderr.contains("stopping immediately"), "{stderr}");
    let (code, rest) = slow.end();
    assert_eq!(code, Some(130), "{rest}");
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
}

#[test]
fn a_second_apply_is_refused_and_names_the_first() {
    let project = Project::new(SMALL);
    let mut slow = Slow::begin(&project, "0.06");
    let second = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(second.code, 4, "{}", second.all());
    let pid = slow.child.id().to_string();
    assert!(second.stderr.contains("nix8s apply") && second.stderr.contains(&pid), "{}", second.all());
    let reading = project.run(&["status", "--simulate"]);
    assert_eq!(reading.code, 0, "reading needs no lock: {}", reading.all());
    slow.interrupt();
    slow.interrupt();
    assert_eq!(slow.end().0, Some(130));
}

/// Starts nix8s with a Nix that never ends, and returns when that Nix runs. The returned pipe ends when that Nix ends.
fn start_with_endless_nix(project: &Project, disposition: &str, args: &[&str]) -> (Child, std::fs::File) {
    let pipe = project.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let nix = format!(
        "[ \"$1\" != --version ] || {{ echo 'nix (Nix) 2.26.3'; exit; }}\n\
         exec 3>'{}'; /bin/sleep 300 && echo survived >&3",
        pipe.display()
    );
    let ssh = "[ \"$1\" != -V ] || { echo OpenSSH_9.2p1 >&2; exit 0; }; exit 255";
    project.programs(&[("nix", &nix), ("ssh", ssh), ("nixos-anywhere", "")]);
    let nix8s = project.command(args);
    let mut command = Command::new("/usr/bin/env");
    command.arg(disposition).arg(nix8s.get_program()).args(nix8s.get_args()).current_dir(project.path());
    command.env_clear().envs(nix8s.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.env("PATH", project.path().join("bin")).stdout(Stdio::null());
    let child = command.spawn().unwrap();
    (child, std::fs::File::open(pipe).unwrap())
}

#[test]
fn a_signal_that_ends_nix8s_also_ends_nix() {
    let cases: [(&[&str], Signal); 4] = [
        (&["doctor"], Signal::INT),
        (&["plan"], Signal::TERM),
        (&["validate", "--full"], Signal::INT),
        (&["apply", "--yes"], Signal::HUP),
    ];
    for (args, signal) in cases {
        let project = Project::new(&SMALL.replace("10.0.0.", "127.0.0."));
        let (mut nix8s, pipe) = start_with_endless_nix(&project, "--default-signal", args);
        rustix::process::kill_process(Pid::from_child(&nix8s), signal).unwrap();
        assert_eq!(nix8s.wait().unwrap().signal(), Some(signal.as_raw()), "{args:?}");
        assert_eq!(std::io::read_to_string(pipe).unwrap(), "", "{args:?}");
    }
}

#[test]
fn a_hangup_that_the_caller_ignores_stays_ignored() {
    let project = Project::new(&SMALL.replace("10.0.0.", "127.0.0."));
    let (mut nix8s, _pipe) = start_with_endless_nix(&project, "--ignore-signal=HUP", &["plan"]);
    for signal in [Signal::HUP, Signal::TERM] {
        rustix::process::kill_process(Pid::from_child(&nix8s), signal).unwrap();
    }
    assert_eq!(nix8s.wait().unwrap().signal(), Some(Signal::TERM.as_raw()));
}

#[test]
fn a_service_stops_although_nothing_reads_its_output() {
    let project = Project::new(SMALL);
    let (mut reader, writer) = std::io::pipe().unwrap();
    let mut command = project.command(&["run", "--simulate", "-o", "json", "--pace", "100"]);
    let mut service =
        command.stdout(writer.try_clone().unwrap()).stderr(writer.try_clone().unwrap()).spawn().unwrap();
    // The service listens for signals before it prints anything.
    reader.read_exact(&mut [0]).unwrap();
    let mut filler = Command::new("yes").stdout(writer.try_clone().unwrap()).spawn().unwrap();
    let is_writable = || {
        let mut pipe = [rustix::event::PollFd::new(&writer, rustix::event::PollFlags::OUT)];
        rustix::event::poll(&mut pipe, Some(&rustix::event::Timespec::default())).unwrap() > 0
    };
    while is_writable() {
        std::thread::yield_now();
    }
    rustix::process::kill_process(Pid::from_child(&service), Signal::TERM).unwrap();
    let status = service.wait().unwrap();
    filler.kill().unwrap();
    filler.wait().unwrap();
    assert_eq!(status.signal(), None);
}
