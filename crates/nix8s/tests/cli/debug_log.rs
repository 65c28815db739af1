//! `--debug-log`: the programs that nix8s runs, without secrets.

use std::os::unix::fs::PermissionsExt;

use crate::project::Project;
use crate::project::SMALL;

#[test]
fn the_log_has_each_program_with_its_status_and_no_secret() {
    let project = Project::new(&SMALL.replace("10.0.0.", "127.0.0."));
    project.programs(&[("ssh", "echo Made-Up-Output; exit 7")]);
    let mut command = project.command(&[
        "--debug-log",
        "debug.log",
        "exec",
        "--node",
        "w1",
        "--",
        "echo",
        "password=hunter2",
    ]);
    command.env("PATH", project.path().join("bin")).output().unwrap();
    let path = project.path().join("debug.log");
    let log = std::fs::read_to_string(&path).unwrap();
    let has_line = |parts: &[&str]| log.lines().any(|line| parts.iter().all(|part| line.contains(part)));
    assert!(has_line(&["\"ssh\"", "127.0.0.21", "status=7", "time.idle="]), "{log}");
    assert!(has_line(&["machine=prod-w1", "password=", "status=", "time.idle="]), "{log}");
    assert!(!log.contains("hunter2") && !log.contains("Made-Up-Output"), "{log}");
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_log_that_cannot_be_opened_stops_the_command_before_it_begins() {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes", "--debug-log", "missing/debug.log"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (1, ""));
    assert_eq!(project.run(&["plan", "--simulate", "--detailed-exitcode"]).code, 2);
}
