//! An `apply` in the background, whose output tests read while it runs.

use std::fs::File;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Lab;

use crate::killed::PASS_TIME;
use crate::place::choose_binary;
use crate::real::command;

/// How long a line may take to appear. Hosts share few processors.
const PATIENCE: Duration = Duration::from_secs(900);

/// `nix8s apply --yes`. It is killed when this is dropped.
pub struct Apply<'lab> {
    lab: &'lab Lab,
    running: Child,
    log: PathBuf,
}

impl<'lab> Apply<'lab> {
    pub fn begin(lab: &'lab Lab) -> Self {
        Self::begin_command(lab, &["apply", "--yes"])
    }

    /// Runs another command of nix8s in the same way.
    pub fn begin_command(lab: &'lab Lab, args: &[&str]) -> Self {
        Self::spawn(lab, command(lab, args), lab.home().join("apply.log"))
    }

    /// Applies the project in `~/COMPUTER/flake`, with a state directory of its own, and prints JSON.
    pub fn begin_on(lab: &'lab Lab, computer: &str) -> Self {
        let (home, mut apply) = (lab.home().join(computer), Command::new(choose_binary(lab)));
        apply
            .args(["apply", "--yes", "-o", "json", "--state-dir"])
            .arg(home.join("state"))
            // Two computers share no SSH connections.
            .env("XDG_RUNTIME_DIR", &home)
            .current_dir(home.join("flake"));
        Self::spawn(lab, lab.operator(&apply), home.join("apply.log"))
    }

    fn spawn(lab: &'lab Lab, mut apply: Command, log: PathBuf) -> Self {
        let out = File::create(&log).unwrap();
        let errors = out.try_clone().unwrap();
        let running = apply.stdin(Stdio::null()).stdout(out).stderr(errors).spawn().unwrap();
        Self { lab, running, log }
    }

    /// All output so far.
    pub fn output(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits until its output contains these words.
    #[track_caller]
    pub fn wait_for(&mut self, words: &str) {
        self.wait_until(words, |output| output.contains(words));
    }

    /// Waits until its output shows what `words` describes.
    #[track_caller]
    pub fn wait_until(&mut self, words: &str, is_shown: impl Fn(&str) -> bool) {
        let begun = Instant::now();
        while !is_shown(&self.output()) {
            let ended = self.running.try_wait().unwrap();
            assert!(ended.is_none() && begun.elapsed() < PATIENCE, "no {words:?} in {}", self.output());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Waits until it has ended, with success.
    #[track_caller]
    pub fn succeeds(self) -> String {
        self.exits_with(0)
    }

    #[track_caller]
    pub fn exits_with(mut self, code: i32) -> String {
        assert_eq!(self.wait_for_exit(), Some(code), "{}", self.output());
        self.output()
    }

    pub fn wait_for_exit(&mut self) -> Option<i32> {
        self.running.wait().unwrap().code()
    }

    /// Stops nix8s, as a closed laptop does. Its parent, nsenter, then stops itself.
    pub fn suspend(&self) {
        self.run_with_id("kill -STOP $(pgrep -P $0)");
    }

    pub fn resume(&self) {
        self.run_with_id("kill -CONT $(pgrep -P $0) $0");
    }

    fn run_with_id(&self, script: &str) {
        assert!(
            Command::new("sh")
                .args(["-c", script, &self.running.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
    }

    /// Also kills the programs that nix8s has started, before nix8s can notice their end.
    pub fn gets_killed_with_children(self) {
        self.run_with_id("kill -STOP $0; pkill -KILL -P $0");
        self.gets_killed();
    }

    /// Kills it, as a computer does that loses power. Machines that it was switching roll back.
    pub fn gets_killed(mut self) {
        assert_eq!(self.running.try_wait().unwrap(), None, "it has ended: {}", self.output());
        self.running.kill().unwrap();
        self.running.wait().unwrap();
        for host in self.lab.hosts() {
            // It may be switched off.
            let _ = host.try_run(&["sh", "-c", PASS_TIME]);
        }
    }
}

impl Drop for Apply<'_> {
    fn drop(&mut self) {
        let _ = self.running.kill();
        let _ = self.running.wait();
        if std::thread::panicking() {
            println!("{}", self.output());
        }
    }
}
