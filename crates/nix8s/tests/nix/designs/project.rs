//! A copy of a directory of tests/designs, in which shell scripts run.
#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::path::Path;
use std::process::Command;

use nix8s_lab::Lab;
use tempfile::TempDir;

use crate::ROOT;

const NIX8S: &str = env!("CARGO_BIN_EXE_nix8s");

/// Where the project is.
pub enum Project {
    /// On this computer, whose Nix can only evaluate the stand-in nixpkgs.
    Local(TempDir),
    /// In the home of a lab's operator, whose Nix can also build.
    InLab(Box<Lab>),
}

impl Project {
    pub fn copy(design: &str) -> Option<Self> {
        crate::nix()?;
        let project = Self::Local(tempfile::tempdir().unwrap());
        project.copy_design(design);
        Some(project)
    }

    /// Points the inputs of the project's flake to the checkouts, and to a copy of this repository's flake.
    pub fn with_inputs(design: &str) -> Option<Self> {
        let (inputs, project) = (crate::inputs()?, Self::copy(design)?);
        project.lock_inputs(&inputs);
        Some(project)
    }

    /// Like [`Project::with_inputs`], in a lab with these hosts.
    pub fn in_lab(design: &str, hosts: &[&str]) -> Option<Self> {
        let [_, _, flake_parts] = crate::inputs()?;
        let project = Self::InLab(Box::new(Lab::with_nixos_or_skip(hosts)?));
        project.copy_design(design);
        project.copy_directory(&flake_parts, "flake-parts");
        let inputs =
            ["nixpkgs", "disko", "flake-parts"].map(|name| project.home().join(name).display().to_string());
        project.lock_inputs(&inputs);
        Some(project)
    }

    /// Runs a script that has to succeed, and returns all of its output.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let mut shell = Command::new("bash");
        shell.args(["-euc", &format!("exec 2>&1\n{script}")]).current_dir(self.home().join("design"));
        shell.env_clear().env("HOME", self.home());
        shell.env(
            "NIX_CONFIG",
            "experimental-features = nix-command flakes\nsubstituters =\nflake-registry =",
        );
        let output = match self {
            Self::Local(_) => shell.env("PATH", extend_path()).output().unwrap(),
            Self::InLab(lab) => lab.operator(&shell).output().unwrap(),
        };
        let stdout = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{script}: {stdout}");
        stdout
    }

    #[track_caller]
    pub fn expect(&self, script: &str, parts: &[&str]) {
        let output = self.run(script);
        parts.iter().for_each(|part| assert!(output.contains(part), "no {part:?} after {script}: {output}"));
    }

    fn home(&self) -> &Path {
        match self {
            Self::Local(directory) => directory.path(),
            Self::InLab(lab) => lab.home(),
        }
    }

    fn copy_design(&self, design: &str) {
        self.copy_directory(&format!("{ROOT}/crates/nix8s/tests/designs/{design}"), "design");
        self.run("git init --quiet");
    }

    fn copy_directory(&self, from: &str, name: &str) {
        assert!(
            Command::new("cp").args(["-r", from]).arg(self.home().join(name)).status().unwrap().success()
        );
    }

    fn lock_inputs(&self, [nixpkgs, disko, flake_parts]: &[String; 3]) {
        crate::copy_sources(&self.home().join("nix8s"));
        if let Self::InLab(_) = self {
            // The stand-in nixpkgs has no Rust.
            let package = format!(
                r#"{{ writeShellScriptBin, ... }}: writeShellScriptBin "nix8s" ''exec {NIX8S} "$@"''"#
            );
            std::fs::write(self.home().join("nix8s/nix/outputs/package.nix"), package).unwrap();
        }
        self.run(&format!(
            r#"sed -i 's|github:NixOS[^"]*|path:{nixpkgs}|; s|github:nix-community/disko|path:{disko}|; s|github:hercules[^"]*|path:{flake_parts}|' ~/nix8s/flake.nix
            rm ~/nix8s/flake.lock; nix flake lock ~/nix8s
            [ -e flake.nix ] || exit 0
            sed -i "s|@nixpkgs@|{nixpkgs}|; s|@disko@|{disko}|; s|@nix8s@|$HOME/nix8s|" flake.nix
            git add --all; nix flake lock"#
        ));
    }
}

fn extend_path() -> String {
    let nix = std::env::var("NIX8S_NIX").unwrap_or_default();
    let directories =
        [&nix, NIX8S].map(|program| Some(format!("{}:", Path::new(program).parent()?.display())));
    directories.into_iter().flatten().chain(std::env::var("PATH")).collect()
}
