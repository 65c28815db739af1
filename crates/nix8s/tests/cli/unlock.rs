//! Encrypted machines that boot without a person, in the simulation. `tests/guide/rack.rs` has the real programs.

use crate::power::assert_converged;
use crate::power::kill_at_each_moment;
use crate::power::list_done;
use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;
use crate::recover::run;
use crate::recover::run_checked;
use crate::rollback::edit_configuration;

fn configure(encryption: &str) -> Project {
    Project::new(
        &SMALL
            .replace("{ disk: /dev/sda }", &format!("{{ disk: /dev/sda, encryption: {{ {encryption} }} }}")),
    )
}

#[test]
fn machines_are_unlocked_after_an_installation_a_reboot_and_a_power_failure() {
    let project = configure("unlock: ssh");
    let output = run_checked(&project, "apply --simulate --yes");
    assert!(!output.contains("passphrase"), "{output}");
    assert_eq!(list_done(&project, "unlock").len(), 3);
    run_checked(&project, "reboot w1 --simulate --yes");
    run_checked(&project, "simulate power-on w2");
    run_checked(&project, "apply --simulate --yes");
    assert_eq!(list_done(&project, "unlock")[3..], ["prod-w2"]);
    assert_converged(&project);
}

#[test]
fn a_killed_change_of_the_method_is_finished() {
    let project = configure("keyFile: ./key");
    run_checked(&project, "apply --simulate --yes");
    edit_configuration(&project, "keyFile: ./key", "keyFile: ./key, unlock: ssh");
    kill_at_each_moment(&project, "apply --simulate --yes", 97, |copy| {
        run_checked(copy, "apply --simulate --yes");
        assert_converged(copy);
        assert!(!run_checked(copy, "reboot --all --dry-run --simulate").contains("passphrase"));
    });
}

#[test]
fn disk_keys_are_generated_and_read_again_and_never_rotated() {
    let project = configure("unlock: ssh");
    let run = |line: &str| {
        Ran::from(
            project
                .command(&line.split(' ').collect::<Vec<_>>())
                .env("HOME", project.path().join(".home"))
                .output()
                .unwrap(),
        )
    };
    run("secrets generate");
    let reveal = || run("secrets show --reveal --only recovery-key/prod-w1 --only initrd-key/prod-w1").stdout;
    let before = reveal();
    assert!(before.contains("recovery-key/prod-w1") && before.contains("OPENSSH PRIVATE KEY"), "{before}");
    assert_eq!(run("secrets rotate --all").code, 0);
    assert_eq!(reveal(), before);
    assert!(run("secrets rotate --only recovery-key/prod-w1").stderr.contains("cannot be rotated"));
    let recovery = before.split_whitespace().nth(1).unwrap();
    assert!(run("-o json secrets files prod prod-w1 --unlock").stdout.contains(recovery));
    assert!(
        !run("-o json secrets files prod prod-w1").stdout.contains(recovery),
        "it must not be stored on the machine"
    );
}

#[test]
fn incomplete_methods_are_refused() {
    for (encryption, expected) in [
        ("unlock: console", "keyFile"),
        ("unlock: tang", "tang"),
        ("unlock: tang, tang: { url: 'http://10.0.0.5' }", "thumbprint"),
        ("unlock: tang, tang: { url: 'http://a:b@10.0.0.5', thumbprint: short }", "tang-show-keys"),
    ] {
        let ran = run(&configure(encryption), "validate");
        assert!(ran.code != 0 && ran.all().contains(expected), "{}", ran.all());
    }
}

#[test]
fn a_tang_server_that_the_initrd_cannot_reach_is_refused() {
    for (url, expected) in
        [("https://10.0.9.1", "cannot use HTTPS"), ("http://10.0.0.21:7500", "only after Tang")]
    {
        let encryption = format!(
            "/dev/sda, encryption: {{ unlock: tang, tang: {{ url: '{url}', thumbprint: l3fZGUCmnvKQF_OA6VZF9jf8z2s }} }}"
        );
        let output = run(&Project::new(&SMALL.replace("/dev/sda", &encryption)), "validate").all();
        assert!(output.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected), "{output}");
    }
}
