//! A project with the state directories of two computers and one simulated world, on which the real binary runs.

use std::collections::BTreeMap;
use std::fs;
use std::io::Seek;
use std::path::Path;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::ExitStatus;
use std::process::Stdio;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::plan::Wait;
use nix8s_sim::journal;
use nix8s_sim::journal::Journal;
use nix8s_sim::world::World;
use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::WaitId;
use rustix::process::WaitIdOptions;
use rustix::process::kill_process;
use rustix::process::waitid;
use serde::Deserialize;
use serde_json::Value;

use crate::action::APPLY;
use crate::config::Config;
use crate::sequence::Fault;
use crate::sequence::Shape;

/// `nix8s run` never ends by itself, so it is killed at this kill point. That is enough for a rollout over three machines.
const SERVICE_LIFETIME: u64 = 900;

pub struct Site {
    root: tempfile::TempDir,
    /// Whether the commands run on the second computer.
    pub elsewhere: bool,
    /// The files of each shape after its installation.
    installed: BTreeMap<Shape, Vec<(PathBuf, Vec<u8>)>>,
}

/// What a command has answered.
#[derive(Default)]
pub struct Answer {
    /// `None` if the command was killed.
    pub code: Option<i32>,
    pub has_crashed: bool,
    pub stdout: String,
    pub stderr: String,
    pub waits: Vec<Wait>,
    /// The remedies of the error.
    pub remedies: Vec<Remedy>,
}

impl Site {
    pub fn new() -> Self {
        // nix8s syncs every event to the disk, which would take most of the time.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        Self { root, elsewhere: false, installed: BTreeMap::new() }
    }

    /// Begins again with a cluster that has a backup, and an earlier run to roll back to. Returns its configuration.
    pub fn install(&mut self, shape: Shape) -> Config {
        fs::remove_dir_all(self.root.path()).unwrap();
        fs::create_dir(self.root.path()).unwrap();
        self.elsewhere = false;
        let (first, mut config) = (Config::new(shape), Config::new(shape));
        config.edit(&["kernel"]);
        if let Some(files) = self.installed.get(&shape) {
            for (path, content) in files {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            }
            return config;
        }
        for (command, config) in [(APPLY, &first), ("backup now", &first), (APPLY, &config)] {
            let answer = self.run(command, config);
            assert_eq!(answer.code, Some(0), "{}", answer.stderr);
        }
        self.installed.insert(shape, read_files(self.root.path()));
        config
    }

    /// Continues on the first or on the second computer. The simulated world is a file in the state directory, so it moves along.
    pub fn move_to(&mut self, elsewhere: bool) {
        let before = self.find_state().join(journal::FILE);
        self.elsewhere = elsewhere;
        fs::create_dir_all(self.find_state()).unwrap();
        fs::rename(before, self.find_state().join(journal::FILE)).unwrap();
    }

    /// Updates an outdated checkout. A simulation keeps approved machines in its state directory, so the other computer's are copied.
    pub fn copy_approved_members(&self) {
        let other = self.root.path().join(if self.elsewhere { "first/c.sim" } else { "second/c.sim" });
        let own = self.find_state().join("members");
        for file in fs::read_dir(other.join("members")).into_iter().flatten().map(Result::unwrap) {
            fs::create_dir_all(&own).unwrap();
            fs::copy(file.path(), own.join(file.file_name())).unwrap();
        }
    }

    pub fn run(&self, line: &str, config: &Config) -> Answer {
        self.start(line, config, None).take_turn().expect("only a fault suspends a command")
    }

    pub fn start(&self, line: &str, config: &Config, fault: Option<&Fault>) -> Process {
        fs::write(self.root.path().join("nix8s.json"), config.render()).unwrap();
        let mut command =
            Command::new(std::env::var_os("NIX8S_BINARY").unwrap_or(env!("CARGO_BIN_EXE_nix8s").into()));
        command.current_dir(self.root.path()).env_clear().env("HOME", self.root.path()).stdin(Stdio::null());
        command.envs(std::env::var("NIX8S_MUTANT").map(|mutant| ("NIX8S_MUTANT", mutant)));
        command
            .args(line.split(' '))
            .args(["--simulate", "-o", "json", "--state-dir"])
            .arg(self.find_state().parent().unwrap());
        if line == "run" {
            command.env(nix8s_sim::KILL_VARIABLE, SERVICE_LIFETIME.to_string());
        }
        match fault {
            Some(Fault::AtStep(kind, step)) => {
                command.env(nix8s_sim::fault::step::VARIABLE, format!("{kind}:{step}"))
            }
            Some(Fault::Kill(at)) => command.env(nix8s_sim::KILL_VARIABLE, at.to_string()),
            Some(Fault::Many) => command.args(["--faults", "many"]),
            None => &mut command,
        };
        let output = [(); 2].map(|()| tempfile::tempfile_in(self.root.path()).unwrap());
        command.stdout(output[0].try_clone().unwrap()).stderr(output[1].try_clone().unwrap());
        Process { child: command.spawn().unwrap(), output, is_stopped: false }
    }

    pub fn read_world(&self) -> World {
        Journal::read(&self.find_state(), &Arc::new(Cluster::with_defaults("c", BTreeMap::new())))
            .unwrap()
            .unwrap()
    }

    pub fn write_world(&self, world: &World) {
        Journal::create(&self.find_state(), world).unwrap();
    }

    fn find_state(&self) -> PathBuf {
        self.root.path().join(if self.elsewhere { "second/c.sim" } else { "first/c.sim" })
    }
}

/// A running command. Its output goes to files, because nothing reads a pipe while the command has its turn.
pub struct Process {
    child: Child,
    output: [fs::File; 2],
    is_stopped: bool,
}

impl Process {
    /// Lets the command work until it ends; `None` if it has suspended itself instead.
    pub fn take_turn(&mut self) -> Option<Answer> {
        let pid = Pid::from_child(&self.child);
        if self.is_stopped {
            kill_process(pid, Signal::CONT).unwrap();
        }
        let options = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        self.is_stopped = waitid(WaitId::Pid(pid), options).unwrap().unwrap().stopped();
        if self.is_stopped {
            return None;
        }
        let output = self
            .output
            .each_mut()
            .map(|file| file.rewind().and_then(|()| std::io::read_to_string(file)).unwrap());
        Some(parse_answer(self.child.wait().unwrap(), output))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn parse_answer(status: ExitStatus, [stdout, stderr]: [String; 2]) -> Answer {
    let last: Vec<Value> =
        stdout.lines().rev().take(2).filter_map(|line| serde_json::from_str(line).ok()).collect();
    let list = |pointer| last.iter().filter_map(move |line| line.pointer(pointer)?.as_array()).flatten();
    let signal = std::os::unix::process::ExitStatusExt::signal(&status);
    Answer {
        code: status.code(),
        has_crashed: status.code() == Some(101) || signal.is_some_and(|signal| signal != 9),
        waits: list("/waits").map(|wait| Wait::deserialize(wait).unwrap()).collect(),
        remedies: list("/error/remedies").map(|remedy| Remedy::deserialize(remedy).unwrap()).collect(),
        stdout,
        stderr,
    }
}

fn read_files(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() { read_files(&path) } else { vec![(path.clone(), fs::read(path).unwrap())] }
        })
        .collect()
}
