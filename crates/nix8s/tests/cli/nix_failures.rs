//! A Nix that is too old, and a nixpkgs that cannot be downloaded: every command names the cause before it reaches a machine.

use std::process::Command;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

const COMMANDS: [&[&str]; 4] = [&["doctor"], &["plan"], &["apply", "--yes"], &["validate", "--full"]];

/// Records that a machine was to be installed.
const INSTALLS: (&str, &str) = ("nixos-anywhere", r#"[ "$1" = --help ] || : > "${0%/*}/installed""#);

/// Runs every command with the project's own programs, and checks its exit code and its message.
fn expect_everywhere(project: &Project, codes: [i32; 4], messages: &[&str]) {
    for (args, code) in COMMANDS.into_iter().zip(codes) {
        let ran = Ran::from(project.command(args).env("PATH", project.path().join("bin")).output().unwrap());
        assert_eq!(ran.code, code, "{args:?}: {}", ran.all());
        for message in messages {
            assert!(ran.all().contains(message), "{args:?} should print {message}: {}", ran.all());
        }
    }
    assert!(!project.path().join("bin/installed").exists());
}

fn project_with_nix(script: &str) -> Project {
    let project = Project::new(&SMALL.replace("10.0.0.", "127.0.0."));
    let ssh = "[ \"$1\" != -V ] || { echo OpenSSH_9.2p1 >&2; exit 0; }; exit 255";
    project.programs(&[("nix", script), ("ssh", ssh), INSTALLS]);
    project
}

#[test]
fn a_nix_that_is_too_old_is_named() {
    let project = project_with_nix(r#"[ "$1" = --version ] && echo 'nix (Nix) 2.8.0'"#);
    expect_everywhere(&project, [5; 4], &["2.8.0", "Install Nix 2.19 or newer"]);
}

#[test]
fn a_branch_that_does_not_exist_is_an_error_in_the_configuration() {
    let project = project_with_nix(
        r#"[ "$1" != --version ] || { echo 'nix (Nix) 2.26.3'; exit; }
echo "error: unable to download 'https://api.github.com/repos/NixOS/nixpkgs/commits/nixos-26.12': HTTP error 422" >&2; exit 1"#,
    );
    expect_everywhere(
        &project,
        [1, 3, 3, 3],
        &["the branch nixos-26.12 does not exist", "Correct `nixpkgs`"],
    );
}

#[test]
fn a_lock_file_with_a_merge_conflict_is_named() {
    let project = project_with_nix(r#"[ "$1" = --version ] && echo 'nix (Nix) 2.26.3'"#);
    project.write("nix8s.lock", b"<<<<<<< HEAD\n{}");
    for args in [&["plan"][..], &["update"], &["validate", "--full"]] {
        let ran = Ran::from(project.command(args).env("PATH", project.path().join("bin")).output().unwrap());
        assert!(ran.code == 3 && ran.all().contains("nix8s.lock is damaged"), "{args:?}: {}", ran.all());
    }
}

#[test]
fn the_real_nix_without_a_network_cannot_download_the_inputs() {
    let is_isolated =
        Command::new("unshare").args(["--net", "true"]).status().is_ok_and(|status| status.success());
    let Some(nix) = crate::flake::real_nix().filter(|_| is_isolated) else {
        nix8s_lab::report_skipped("there is no nix, or no right to create a network namespace");
        return;
    };
    let project = project_with_nix(&format!(
        r#"PATH='{}' XDG_CACHE_HOME="${{0%/*}}/cache" exec unshare --net '{}' "$@""#,
        std::env::var("PATH").unwrap(),
        nix.display()
    ));
    expect_everywhere(&project, [1; 4], &["Nix cannot download github:", "Check this computer's network"]);
}
