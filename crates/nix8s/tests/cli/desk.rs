//! An environment for tests of secrets: a project, and the user's home.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// A project, a user's home with an identity, and a runtime directory.
pub struct Desk {
    pub project: Project,
    pub home: TempDir,
}

pub const FILE: &str = "secrets/prod.yaml";

impl Desk {
    pub fn new(secrets: &str) -> Self {
        let yaml = SMALL.replace("    members:\n", &format!("    secrets: {{ {secrets} }}\n    members:\n"));
        let desk = Self { project: Project::new(&yaml), home: TempDir::new().unwrap() };
        std::fs::create_dir(desk.home.path().join("run")).unwrap();
        // Only the identity is needed here.
        let other = TempDir::new().unwrap();
        let ran = desk.run(&["init", other.path().to_str().unwrap()]);
        assert_eq!(ran.code, 0, "{}", ran.all());
        desk
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.project.command(args);
        command.env("HOME", self.home.path()).env("XDG_RUNTIME_DIR", self.home.path().join("run"));
        command.env("PATH", format!("{}:/usr/bin:/bin", self.home.path().join("bin").display()));
        command
    }

    pub fn run(&self, args: &[&str]) -> Ran {
        let ran = Ran::from(self.command(args).output().unwrap());
        crate::json::check_output(args, &ran);
        ran
    }

    pub fn well(&self, args: &[&str]) -> Ran {
        let ran = self.run(args);
        assert_eq!(ran.code, 0, "{args:?}: {}", ran.all());
        ran
    }

    /// Stores a secret of the user.
    pub fn set_secret(&self, name: &str, value: &str) {
        let file = self.home.path().join("value");
        std::fs::write(&file, value).unwrap();
        let ran = Ran::from(
            self.command(&["secrets", "set", name])
                .stdin(std::fs::File::open(&file).unwrap())
                .output()
                .unwrap(),
        );
        assert_eq!(ran.code, 0, "{}", ran.all());
        std::fs::remove_file(file).unwrap();
    }

    pub fn file(&self) -> PathBuf {
        self.project.path().join(FILE)
    }

    pub fn identity(&self) -> PathBuf {
        self.home.path().join(".config/nix8s/age/keys.txt")
    }

    /// The recipient of the identity.
    pub fn recipient(&self) -> String {
        let text = std::fs::read_to_string(self.identity()).unwrap();
        text.lines().find_map(|line| line.strip_prefix("# public key: ")).unwrap().to_owned()
    }

    /// Creates a program on the PATH.
    pub fn program(&self, name: &str, text: &str) -> PathBuf {
        let path = self.home.path().join("bin").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Every value, by name.
    pub fn values(&self) -> Vec<(String, String)> {
        let ran = self.well(&["-o", "json", "secrets", "show", "--reveal"]);
        let all = ran.json()["secrets"].as_array().unwrap().clone();
        let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
        all.iter().map(|secret| (text(&secret["name"]), text(&secret["value"]))).collect()
    }

    pub fn runtime_is_empty(&self) -> bool {
        std::fs::read_dir(self.home.path().join("run")).unwrap().next().is_none()
    }

    /// Runs `secrets edit` with an editor that is a line of shell; `$1` is the file.
    pub fn edit(&self, line: &str) -> Command {
        let editor = self.program("editor", &format!("#!/bin/sh\n{line}\n"));
        let mut command = self.command(&["secrets", "edit"]);
        command.env("EDITOR", editor);
        command
    }
}

pub fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}
