//! A configuration and a state directory in a temporary directory, and the binary run in it.

use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;
use std::process::Output;
use std::process::Stdio;

use tempfile::TempDir;

/// A temporary directory with a configuration.
pub struct Project {
    dir: TempDir,
}

/// One control plane, two workers.
pub const SMALL: &str = "\
nodes:
  metal:
    install: { disk: /dev/sda }
    network: { interface: eth0 }
clusters:
  prod:
    version: '1.34'
    provisioner: nixos-anywhere
    members:
      cp1: { node: metal, role: control-plane, ip: 10.0.0.11 }
      w1: { node: metal, role: worker, ip: 10.0.0.21 }
      w2: { node: metal, role: worker, ip: 10.0.0.22 }
provisioning:
  nixos-anywhere: {}
";

/// The small configuration, and a second cluster, dev, of one control plane and one worker.
pub fn two() -> String {
    SMALL.replace(
        "provisioning:",
        "  dev:
    version: '1.34'
    provisioner: nixos-anywhere
    members:
      cp1: { node: metal, role: control-plane, ip: 10.0.1.11 }
      w1: { node: metal, role: worker, ip: 10.0.1.21 }
provisioning:",
    )
}

impl Project {
    /// A directory with this `nix8s.yaml`.
    pub fn new(yaml: &str) -> Self {
        let project = Self { dir: TempDir::new().unwrap() };
        project.write("nix8s.yaml", yaml.as_bytes());
        project
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Writes a file.
    pub fn write(&self, name: &str, bytes: &[u8]) {
        let path = self.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }

    /// Creates programs in `bin` that run these shell scripts.
    pub fn programs(&self, programs: &[(&str, &str)]) {
        for (name, script) in programs {
            let path = format!("bin/{name}");
            self.write(&path, format!("#!/bin/sh\n{script}\n").as_bytes());
            let mode = std::fs::Permissions::from_mode(0o755);
            std::fs::set_permissions(self.path().join(path), mode).unwrap();
        }
    }

    /// Creates the files that the real lsblk(8) reads for a disk: with a partition of nix8s, and one with LUKS that
    /// contains ZFS.
    pub fn disk(&self) {
        let link = |to: &str, name: &str| {
            let path = self.path().join("lsblk").join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(to, path).unwrap();
        };
        for (place, name, number, is, says) in [
            ("sda", "sda", "8:0", &[][..], "ID_PART_TABLE_TYPE=gpt"),
            (
                "sda/sda1",
                "sda1",
                "8:1",
                &[("partition", "1")],
                "ID_PART_ENTRY_NAME=nix8s-ESP\nID_FS_TYPE=vfat",
            ),
            (
                "sda/sda2",
                "sda2",
                "8:2",
                &[("partition", "2")],
                "ID_FS_TYPE=crypto_LUKS\nID_FS_UUID_ENC=c0ffee",
            ),
            (
                "dm-0",
                "mapper/crypted",
                "253:0",
                &[("dm/name", "crypted"), ("dm/uuid", "CRYPT-LUKS2-c0ffee-crypted")],
                "ID_FS_TYPE=zfs_member",
            ),
        ] {
            for (file, text) in [("dev", number), ("size", "2097152")].iter().chain(is) {
                self.write(&format!("lsblk/sys/devices/{place}/{file}"), format!("{text}\n").as_bytes());
            }
            std::fs::create_dir_all(self.path().join(format!("lsblk/sys/devices/{place}/holders"))).unwrap();
            self.write(&format!("lsblk/dev/{name}"), format!("{says}\n").as_bytes());
            link(&format!("../../devices/{place}"), &format!("sys/dev/block/{number}"));
        }
        link("../devices/sda", "sys/block/sda");
        link("../devices/dm-0", "sys/block/dm-0");
        link("../../../dm-0", "sys/devices/sda/sda2/holders/dm-0");
        link("../../sda/sda2", "sys/devices/dm-0/slaves/sda2");
        self.write("lsblk/proc/self/mountinfo", b"");
        let real =
            "PATH=/run/current-system/sw/bin:/usr/bin:/bin exec lsblk --sysroot \"${0%/*}/../lsblk\" \"$@\"";
        self.programs(&[("lsblk", real)]);
    }

    /// The binary in this directory, with its state in `state`, and no other environment variables.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
        command
            .args(args)
            .current_dir(self.path())
            .env_clear()
            .env("NIX8S_STATE_DIR", self.path().join("state"));
        command.stdin(Stdio::null());
        command
    }

    /// Every file of a cluster's state, with its content.
    pub fn state(&self, cluster: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut files, mut left) = (BTreeMap::new(), vec![self.path().join("state").join(cluster)]);
        while let Some(directory) = left.pop() {
            for entry in std::fs::read_dir(directory).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    left.push(path);
                } else {
                    drop(files.insert(path.clone(), std::fs::read(path).unwrap()));
                }
            }
        }
        files
    }

    /// Runs it to its end.
    pub fn run(&self, args: &[&str]) -> Ran {
        let ran = Ran::from(self.command(args).output().unwrap());
        crate::json::check_output(args, &ran);
        ran
    }

    /// What a terminal shows when the user types these answers; `None` without the script(1) of util-linux.
    pub fn at_a_terminal(&self, args: &[&str], answers: &str) -> Option<String> {
        let line = format!("{} {}", env!("CARGO_BIN_EXE_nix8s"), args.join(" "));
        self.write("answers", answers.as_bytes());
        let mut script = Command::new("script");
        script.args(["--quiet", "--command", &line, "/dev/null"]).current_dir(self.path());
        script.env("NIX8S_STATE_DIR", self.path().join("state")).env_remove("NIX8S_CONFIG");
        script.stdin(std::fs::File::open(self.path().join("answers")).unwrap());
        let output = script.output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs it to its end with this standard input.
    pub fn run_reading(&self, args: &[&str], stdin: &[u8]) -> Ran {
        let mut command = self.command(args);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut pipe = child.stdin.take().unwrap();
        let bytes = stdin.to_vec();
        let writer = std::thread::spawn(move || {
            // The binary may stop reading before the end.
            let _ = pipe.write_all(&bytes);
        });
        let output = child.wait_with_output().unwrap();
        writer.join().unwrap();
        Ran::from(output)
    }
}

/// The result of a run.
pub struct Ran {
    /// The exit code.
    pub code: i32,
    /// The data on stdout.
    pub stdout: String,
    /// All other output.
    pub stderr: String,
}

impl Ran {
    /// The result of a process.
    pub fn from(output: Output) -> Self {
        let code = output.status.code().unwrap_or_else(|| panic!("ended by a signal: {output:?}"));
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        Self { code, stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// All output, for a snapshot.
    pub fn all(&self) -> String {
        let mut out = format!("exit {}\n", self.code);
        for (name, text) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            if !text.is_empty() {
                out.push_str(&format!("--- {name}\n{text}"));
            }
        }
        out
    }

    /// All output, without anything that depends on the speed of the computer, the test's directory, or the fake
    /// systems.
    pub fn steady(&self) -> String {
        let words = |line: &str| {
            let mut words: Vec<String> = line.split(' ').map(steady_word).collect();
            // The real duration on this computer.
            if let [.., took, _, real, time] = words.as_mut_slice()
                && (real.as_str(), time.as_str()) == ("real", "time.")
                && took.starts_with(|first: char| first.is_ascii_digit())
            {
                "[ms]".clone_into(took);
            }
            words.join(" ")
        };
        self.all().lines().map(words).collect::<Vec<_>>().join("\n")
    }

    /// The document on stdout.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {}", self.all()))
    }
}

fn steady_word(word: &str) -> String {
    let bare = word.trim_end_matches([',', '.', ')', ':']);
    let rest = &word[bare.len()..];
    let is_real_time =
        rest.is_empty() && bare.ends_with("ms") && bare[..bare.len() - 2].bytes().all(|b| b.is_ascii_digit());
    if let Some((_, path)) = bare.split_once("/state/") {
        format!("[state]/{path}{rest}")
    } else if is_real_time {
        format!("[ms]{rest}")
    } else {
        word.to_owned()
    }
}

impl Project {
    /// The only generated flake of the cluster `prod`.
    pub fn find_flake(&self) -> PathBuf {
        let flakes = std::fs::read_dir(self.path().join("state/prod/flakes")).unwrap();
        let [flake] = Vec::from_iter(flakes.map(|entry| entry.unwrap().path())).try_into().unwrap();
        flake
    }
}
