//! A machine gets a new program while a switch that an older program began is still pending.

use std::process::Command;

use nix8s_core::model::Sudo;
use nix8s_core::tool::ssh::remote;
use nix8s_core::value::digest::sha256;
use nix8s_lab::Lab;

use super::Case;
use super::GOES_BACK;
use super::LONG;
use super::PROGRAM;
use super::done;
use super::exits;

const NODE: &str = env!("CARGO_BIN_EXE_nix8s-node");

/// Begins a switch with the whole command line, which earlier releases copied to machines, and then copies nix8s-node
/// there as nix8s does. `$NIX8S_RELEASED` may name the binary of an earlier release.
fn begin_switch_and_update_program<'lab>(lab: &'lab Lab, name: &str) -> Case<'lab> {
    let case = Case::new(lab, name, r#"{ "release": "26.11" }"#);
    let old = std::env::var("NIX8S_RELEASED").unwrap_or_else(|_| env!("CARGO_BIN_EXE_nix8s").to_owned());
    case.host.copy_executable(old.as_ref(), PROGRAM);
    exits(&case.switch("n1", LONG), 0);
    // On a file system that is mounted with noatime, running a program does not show that the program is in use.
    case.host.sh(&format!("touch --date='2 months ago' {PROGRAM}"));
    let put = remote::upload_nix8s("nix8s-new", &sha256(&std::fs::read(NODE).unwrap()), Sudo::None, None);
    let mut copy = Command::new("bash");
    copy.args(["-c", r#"ssh "$0" "$1" <"$2""#, name, &put.line, NODE]);
    exits(&lab.operator(&copy).output().unwrap(), 0);
    case
}

#[test]
fn a_switch_that_the_old_program_began_is_rolled_back_or_confirmed() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };

    let case = begin_switch_and_update_program(&lab, "w1");
    case.host.sh(&format!("test -x {PROGRAM}; {}", GOES_BACK.join(" ")));
    assert!(case.ended("n1").is_some());
    case.is_back();

    let case = begin_switch_and_update_program(&lab, "w2");
    done(&lab, "ssh -n w2 /var/lib/nix8s/bin/nix8s-new on-node confirm-switch n1");
    case.is_kept();
}

#[test]
fn the_program_for_machines_runs_without_any_library() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let host = lab.host("w1");
    host.sh("mkdir /empty");
    host.copy_executable(NODE.as_ref(), "/empty/nix8s-node");
    let version = host.sh("chroot /empty /nix8s-node version");
    assert_eq!(version, format!("nix8s-node {}", env!("CARGO_PKG_VERSION")));
}

#[test]
fn an_empty_program_is_not_kept_although_the_shell_runs_it() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let put = remote::upload_nix8s("nix8s-new", &sha256(b""), Sudo::None, None);
    let mut copy = Command::new("ssh");
    copy.args(["-n", "w1", &put.line]);
    exits(&lab.operator(&copy).output().unwrap(), 1);
    lab.host("w1").sh("test ! -e /var/lib/nix8s/bin/nix8s-new");
}
