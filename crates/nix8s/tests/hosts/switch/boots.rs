//! The effect of planned and unplanned reboots on a switch.

use super::*;

#[test]
fn rule_12_a_system_that_was_booted_and_not_confirmed_is_undone_by_a_boot() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "kernel": "6.13" }"#);
    exits(&case.switch("n1", 3), 0);
    case.host.wait_for_boot();
    case.host.wait_for_boot();
    assert_eq!(case.ended("n1").as_deref(), Some("it was not confirmed over a new connection"));
    case.is_back();

    // The power fails while the switch is unconfirmed: one boot starts the new system, and all others the previous one.
    let case = Case::new(&lab, "w2", r#"{ "kernel": "6.13" }"#);
    let notes_that_it_is_up =
        "until grep -q '\"came_up\":true' /var/lib/nix8s/switch/armed.json; do sleep 0.1; done";
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    assert_eq!(case.running(), case.new);
    case.host.sh(notes_that_it_is_up);
    case.host.crash();
    assert!(case.ended("n1").is_some());
    case.is_back();
    // One such reboot is not held against the system; a second one is.
    let stderr = exits(&case.confirm("n1"), 4);
    assert!(stderr.contains("(first time)"), "{stderr}");
    exits(&case.switch("n2", LONG), 0);
    case.host.wait_for_boot();
    case.host.sh(notes_that_it_is_up);
    case.host.crash();
    let stderr = exits(&case.confirm("n2"), 6);
    assert!(stderr.contains("(second time)"), "{stderr}");
    case.is_back();
}

#[test]
fn rule_12_a_system_that_does_not_come_up_is_left_by_a_restart() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "kernel": "6.13", "starts": false }"#);
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_power_off();
    case.host.power_on();
    assert_eq!(case.ended("n1").as_deref(), Some("it did not come up"));
    case.is_back();
    exits(&case.confirm("n1"), 6);

    // If the boot loader cannot select a system for one boot only, it starts the new one until the switch is rolled
    // back.
    let case = Case::new(&lab, "w2", r#"{ "kernel": "6.13" }"#);
    case.host.sh("sed -i 's/set-oneshot)/never)/' /usr/bin/bootctl");
    let stderr = exits(&case.switch("n1", 3), 0);
    assert!(stderr.contains("cannot select a system for a single boot"), "{stderr}");
    case.host.wait_for_boot();
    assert_eq!(case.default().1, case.new);
    case.host.wait_for_boot();
    assert!(case.ended("n1").is_some());
    case.is_back();
}

/// A machine that was taken over first runs a system without nix8s's units, so the effect of a reboot on a switch is
/// not recorded at boot, but by the next command of nix8s.
#[test]
fn rule_12_a_switch_that_a_reboot_ended_is_over_on_an_unmanaged_system_too() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let case = Case::between(&lab, "w1", r#"{ "foreign": true }"#, r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", LONG), 0);
    case.host.crash();
    assert_eq!(case.running(), case.old);
    assert!(case.host.read("/var/lib/nix8s/switch/armed.json").is_some(), "it is not recorded");
    let probe = case.probe();
    assert_eq!(probe["armed"], false, "{probe}");
    exits(&case.switch("n2", LONG), 0);
    exits(&case.confirm("n1"), 4);
    case.host.crash();
    exits(&case.confirm("n2"), 6);
    case.is_back();
    exits(&case.switch("n3", LONG), 0);
    exits(&case.confirm("n3"), 0);
    case.is_kept();
}

/// A rollback normally deletes the generations of the failed system, but here these are the only ones that can be
/// booted.
#[test]
fn a_system_that_was_only_rebooted_keeps_its_generations() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "kernel": "6.13" }"#);
    let (old, new) = (&case.old, &case.new);
    case.host.sh(&format!(
        "for it in {new} {old} {new}; do nix-env -p /nix/var/nix/profiles/system --set $it; done
        {new}/bin/switch-to-configuration switch"
    ));
    let generations =
        || case.host.sh(&format!("find /nix/var/nix/profiles -name 'system-*-link' -lname {new} | sort"));
    let before = generations();
    assert_eq!(before.lines().count(), 2, "{before}");

    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    case.host.sh(&format!("{PROGRAM} on-node roll-back n1"));
    assert!(case.ended("n1").is_some());
    assert_eq!(generations(), before);
    case.is_kept();
}

/// The nix8s that requested the reboot was killed while the machine booted.
#[test]
fn rule_12_a_system_that_was_booted_is_confirmed_for_a_nix8s_that_is_gone() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "kernel": "6.13" }"#);
    let confirm = |system: &str| {
        operator(&lab, &format!("ssh -n {} {PROGRAM} on-node confirm-boot {system}", case.host.name()))
    };
    let stderr = exits(&confirm(&case.new), 4);
    assert!(stderr.contains("is not waiting for confirmation"), "{stderr}");
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    assert_eq!(case.probe()["unconfirmed"], true);
    exits(&confirm(&case.old), 4);
    exits(&confirm(&case.new), 0);
    assert_eq!(case.ended("n1"), None);
    assert_eq!(case.probe()["unconfirmed"], false);
    case.is_kept();
}

/// A machine for which the plan expects no reboot has not been drained.
#[test]
fn a_switch_that_needs_an_unplanned_reboot_is_refused_and_changes_nothing() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };
    let (kernel, inhibitor) =
        (r#"{ "kernel": "6.13" }"#, r#"{ "inhibitors": { "dbus-implementation": "broker" } }"#);
    for (host, system) in [("w1", kernel), ("w2", inhibitor)] {
        let case = Case::new(&lab, host, system);
        let default = case.default();
        let refused = operator(&lab, &case.line(&format!("--nonce n1 --window {LONG} --refuse-reboot")));
        exits(&refused, 4);
        assert_eq!(String::from_utf8_lossy(&refused.stdout).trim(), "needs-reboot");
        assert_eq!((case.running(), case.default()), (case.old.clone(), default));
        assert_eq!(case.probe()["armed"], false);
    }
}
