//! Which systems a plan evaluates, with the real Nix and a real sshd.

use std::fs;

use nix8s_lab::Lab;

use crate::remote_build::configure;
use crate::remote_build::run;

#[test]
fn a_second_computer_evaluates_only_what_the_machine_does_not_run() {
    let Some(lab) = Lab::start_or_skip(&["prod-w1"]) else { return };
    configure(&lab, "26.05", "", "");
    run(&lab, "", &["init", "../other"], 0);
    let host = lab.host("prod-w1");
    host.disconnect();
    let silent = run(&lab, "", &["plan"], 0);
    assert!(
        silent.contains("no answer yet from prod-w1") && silent.contains("skipped evaluating 1 machine"),
        "{silent}"
    );
    host.reconnect();
    assert!(run(&lab, "", &["apply", "--yes"], 0).contains("evaluating 1 system"));
    // The first run has added the secrets to the flake's directory.
    run(&lab, "", &["apply", "--yes"], 0);

    let plan_elsewhere = |state: &str| run(&lab, "", &["plan", "--state-dir", state], 0);
    let elsewhere = plan_elsewhere("../second");
    assert!(!elsewhere.contains("evaluating") && !elsewhere.contains("build"), "{elsewhere}");

    let record = host.read("/var/lib/nix8s/evaluation.json").unwrap();
    host.sh("sed -i 's|\"path\":\"/nix/store/|&x|' /var/lib/nix8s/evaluation.json");
    assert!(plan_elsewhere("../third").contains("evaluating 1 system"), "the record is about another system");
    host.sh(&format!("echo '{record}' >/var/lib/nix8s/evaluation.json"));
    fs::write(lab.home().join("flake/module.nix"), "{ }").unwrap();
    assert!(plan_elsewhere("../fourth").contains("evaluating 1 system"), "the flake has changed");
}
