//! The test matrix of rule 12: after any failure during a switch, the machine runs a system that answers, and reports
//! what happened.

mod boots;
mod new_program;

use std::process::Command;
use std::process::Output;

use nix8s_core::tool::on_node;
use nix8s_lab::Host;
use nix8s_lab::Lab;

/// The path of nix8s on the machine.
const PROGRAM: &str = "/var/lib/nix8s/bin/nix8s-test";

/// A machine that runs an old system and has a copy of a new one.
struct Case<'lab> {
    lab: &'lab Lab,
    host: Host<'lab>,
    old: String,
    new: String,
}

fn operator(lab: &Lab, script: &str) -> Output {
    lab.operator(Command::new("bash").args(["-euc", script])).output().unwrap()
}

#[track_caller]
fn done(lab: &Lab, script: &str) -> String {
    let output = operator(lab, script);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    assert!(output.status.success(), "{script}\n{}\n{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn built(lab: &Lab, machine: &str) -> String {
    lab.write_flake(&format!(
        r#"{{ "prod": {{ "versions": ["1.34.2"], "machines": {{ "w1": {machine} }} }} }}"#
    ));
    done(
        lab,
        "nix build --no-link --print-out-paths ./flake#nixosConfigurations.w1.config.system.build.toplevel",
    )
}

/// The activation script of the old system, which repairs everything that a new one may have broken.
const OLD: &str = r#"{ "inhibitors": { "dbus-implementation": "dbus" }, "activation": "systemctl start ssh; ip link set eth0 up; nft flush ruleset; ip route del blackhole 10.80.0.2 2>/dev/null || true" }"#;

impl<'lab> Case<'lab> {
    /// `new` is the entry of the new system in the flake.
    fn new(lab: &'lab Lab, name: &str, new: &str) -> Self {
        Self::between(lab, name, OLD, new)
    }

    fn between(lab: &'lab Lab, name: &str, old: &str, new: &str) -> Self {
        let host = lab.host(name);
        let old = built(lab, old);
        let new = built(lab, new);
        done(lab, &format!("nix copy --no-check-sigs --to ssh-ng://{name} {old} {new}"));
        host.sh("mkdir -p /var/lib/nix8s/bin");
        let nix8s = env!("CARGO_BIN_EXE_nix8s-node");
        done(lab, &format!("scp -q {nix8s} {name}:{PROGRAM}"));
        host.sh(&format!(
            "nix-env -p /nix/var/nix/profiles/system --set {old}; {old}/bin/switch-to-configuration switch
            ln -sfn {old} /run/booted-system"
        ));
        Self { lab, host, old, new }
    }

    /// Starts a switch as nix8s does, over SSH; the switch waits `window` seconds for its confirmation.
    fn switch(&self, nonce: &str, window: u32) -> Output {
        operator(self.lab, &self.line(&format!("--nonce {nonce} --window {window}")))
    }

    fn line(&self, options: &str) -> String {
        format!("ssh -n {} {PROGRAM} on-node switch --reboot auto {options} {}", self.host.name(), self.new)
    }

    fn confirm(&self, nonce: &str) -> Output {
        operator(self.lab, &format!("ssh -n {} {PROGRAM} on-node confirm-switch {nonce}", self.host.name()))
    }

    /// The machine's own report.
    fn probe(&self) -> serde_json::Value {
        serde_json::from_str(&self.host.sh(&format!("{PROGRAM} on-node probe"))).unwrap()
    }

    fn running(&self) -> String {
        self.host.sh("readlink -f /run/current-system")
    }

    /// The system that boots by default, according to the profile and to the boot loader.
    fn default(&self) -> (String, String) {
        let profile = self.host.sh("readlink -f /nix/var/nix/profiles/system");
        (profile, self.host.sh("cat /boot/entry"))
    }

    /// Waits until the switch has ended, on the machine itself, and returns the reason for a rollback.
    fn ended(&self, nonce: &str) -> Option<String> {
        let ended = self.host.sh(&format!(
            "until grep -qs '\"nonce\":\"{nonce}\"' /var/lib/nix8s/switch/ended.json; do sleep 0.1; done; \
             cat /var/lib/nix8s/switch/ended.json"
        ));
        let ended: serde_json::Value = serde_json::from_str(&ended).unwrap();
        ended["back"].as_str().map(str::to_owned)
    }

    /// Checks that the old system is running and is the default, and that nothing of the switch is left.
    #[track_caller]
    fn is_back(&self) {
        assert_eq!(self.running(), self.old);
        assert_eq!(self.default(), (self.old.clone(), self.old.clone()));
        self.is_over();
        // The machine answers over SSH.
        assert_eq!(done(self.lab, &format!("ssh -n {} echo here", self.host.name())), "here");
    }

    #[track_caller]
    fn is_kept(&self) {
        assert_eq!(self.running(), self.new);
        assert_eq!(self.default(), (self.new.clone(), self.new.clone()));
        self.is_over();
    }

    #[track_caller]
    fn is_over(&self) {
        assert_eq!(self.host.read("/var/lib/nix8s/switch/armed.json"), None);
        let left = "systemctl list-timers --all --no-legend 'nix8s-*'; systemctl list-units --no-legend 'nix8s-activate*'";
        assert_eq!(self.host.sh(left), "");
    }
}

#[track_caller]
fn exits(output: &Output, code: i32) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    stderr
}

/// Starts the timer's unit by hand.
const GOES_BACK: [&str; 3] = ["systemctl", "start", "nix8s-roll-back-n1.service"];

/// Longer than any of these tests.
const LONG: u32 = 600;

#[test]
fn rule_12_a_switch_that_is_confirmed_stays() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2", "w3", "w4", "w5"]) else { return };

    let case = Case::new(&lab, "w1", r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", LONG), 0);
    assert_eq!(case.running(), case.new);
    // After the activation, the window for the confirmation is shorter.
    let left = case
        .host
        .sh("systemctl show --property=NextElapseUSecMonotonic --value nix8s-roll-back-n1-soon.timer");
    assert!(left.starts_with(|c: char| c.is_ascii_digit()), "{left}");
    assert_eq!(case.default().1, case.old, "what is booted changes with the confirmation");
    // A wrong nonce, and a second switch at the same time.
    exits(&case.confirm("n2"), 4);
    let stderr = exits(&case.switch("n3", LONG), 4);
    assert!(stderr.contains("is still waiting for confirmation"), "{stderr}");
    exits(&case.confirm("n1"), 0);
    case.is_kept();
    // A confirmation is repeated.
    exits(&case.confirm("n1"), 0);
    case.is_kept();
    // If the process that confirmed it was killed before it cancelled the rollback, the next health check cancels it.
    case.host.sh("systemd-run --quiet --on-active=600 --unit=nix8s-roll-back-n1 true");
    let gates =
        format!(r#"echo '{{"units":[],"http":[]}}' | ssh {} {PROGRAM} on-node gates"#, case.host.name());
    exits(&operator(&lab, &gates), 0);
    case.is_kept();
    case.host.reboot();
    case.is_kept();

    // A unit fails to start: health checks decide whether that matters. At the same time, systemd restarts itself,
    // which must not end the wait for the activation.
    let reexec = r#""activation": "systemctl daemon-reexec; sleep 1; touch /run/activated""#;
    let case = Case::new(&lab, "w2", &format!(r#"{{ "exit": "4", {reexec} }}"#));
    exits(&case.switch("n1", LONG), 0);
    let record = case.host.read("/var/lib/nix8s/switch/activation.json").unwrap();
    assert_eq!(serde_json::from_str::<serde_json::Value>(&record).unwrap()["status"], 4);
    assert!(case.host.read("/run/activated").is_some());
    exits(&case.confirm("n1"), 0);
    case.is_kept();

    // Another kernel needs a reboot, and a report from before the reboot confirms nothing.
    let case = Case::new(&lab, "w3", r#"{ "kernel": "6.13" }"#);
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    assert_eq!(case.running(), case.new);
    exits(&case.confirm("n1"), 0);
    case.is_kept();

    // A system that cannot be activated without a reboot is booted. /tmp may be noexec.
    let case = Case::new(&lab, "w4", r#"{ "exit": "100" }"#);
    case.host.sh("mount -t tmpfs -o noexec tmpfs /tmp");
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    exits(&case.confirm("n1"), 0);
    case.is_kept();

    // A system that NixOS refuses to activate without a reboot is booted, and does not count as failed.
    let case = Case::new(&lab, "w5", r#"{ "inhibitors": { "dbus-implementation": "broker" } }"#);
    exits(&case.switch("n1", LONG), 0);
    case.host.wait_for_boot();
    exits(&case.confirm("n1"), 0);
    case.is_kept();
}

#[test]
fn a_system_that_is_only_tried_is_not_booted_and_one_that_is_only_booted_does_not_run() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "release": "26.11" }"#);
    exits(&operator(&lab, &case.line(&format!("--nonce n1 --window {LONG} --test"))), 0);
    exits(&case.confirm("n1"), 0);
    assert_eq!(case.running(), case.new);
    case.is_over();
    case.host.crash();
    case.is_back();

    let case = Case::new(&lab, "w2", r#"{ "release": "26.11" }"#);
    exits(&operator(&lab, &case.line("--boot-only")), 0);
    assert_eq!(case.running(), case.old);
    case.host.reboot();
    case.is_kept();
}

#[test]
fn rule_12_a_system_that_cuts_nix8s_off_is_undone() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2", "w3", "w4", "w5"]) else { return };
    let faults = [
        ("w1", "systemctl stop ssh", "sshd dead"),
        ("w2", "ip link set eth0 down", "link down"),
        ("w3", "ip route add blackhole 10.80.0.2", "route lost"),
        (
            "w4",
            "nft 'add table inet lab; add chain inet lab in { type filter hook input priority 0; policy drop; }'",
            "firewall closed",
        ),
    ];
    for (name, activation, what) in faults {
        let new = format!(r#"{{ "activation": "{activation}" }}"#);
        let case = Case::new(&lab, name, &new);
        // The output of ssh does not matter: its connection may break at any point.
        let mut switch = lab
            .operator(Command::new("bash").args(["-c", &case.line("--nonce n1 --window 3")]))
            .spawn()
            .unwrap();
        let why = case.ended("n1");
        assert_eq!(why.as_deref(), Some("it was not confirmed over a new connection"), "{what}");
        let _ = switch.kill();
        let _ = switch.wait();
        case.is_back();
        // The confirmation is too late.
        exits(&case.confirm("n1"), 6);
        case.is_back();
    }

    // No confirmation arrives, although the machine is reachable.
    let case = Case::new(&lab, "w5", r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", 1), 0);
    assert!(case.ended("n1").is_some());
    exits(&case.confirm("n1"), 6);
    case.is_back();
}

#[test]
fn rule_12_an_activation_that_fails_or_hangs_is_undone() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2", "w3"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "activation": "echo it fails >&2; exit 1" }"#);
    let stderr = exits(&case.switch("n1", LONG), 6);
    // The reason ends with the script's own message; the messages of the rollback are before it.
    assert!(on_node::parse_rollback_reason(&stderr).starts_with("its activation script failed"), "{stderr}");
    assert!(on_node::parse_rollback_reason(&stderr).contains("it fails"), "{stderr}");
    case.is_back();

    let case = Case::new(&lab, "w2", r#"{ "exit": "1" }"#);
    exits(&case.switch("n1", LONG), 6);
    case.is_back();

    let case = Case::new(&lab, "w3", r#"{ "exit": "hang" }"#);
    let stderr = exits(&case.switch("n1", 3), 6);
    assert!(stderr.contains("it was not confirmed"), "{stderr}");
    case.is_back();
}

/// The states of a switch when a failure happens: unconfirmed; activating; activated.
const HANGS: &str = r#"{ "exit": "hang" }"#;

#[test]
fn rule_12_a_switch_survives_whatever_is_killed() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2", "w3", "w4", "w5"]) else { return };
    // Failures during the activation: nix8s dies, its process on the machine is killed, the power fails, the cable is
    // pulled.
    let begun = |case: &Case<'_>, window: u32| {
        let line = case.line(&format!("--nonce n1 --window {window}"));
        let switch = lab.operator(Command::new("bash").args(["-c", &line])).spawn().unwrap();
        let new = &case.new;
        case.host
            .sh(&format!("until [ \"$(readlink -f /run/current-system)\" = {new} ]; do sleep 0.1; done"));
        switch
    };

    let case = Case::new(&lab, "w1", HANGS);
    let mut switch = begun(&case, 4);
    switch.kill().unwrap();
    switch.wait().unwrap();
    assert!(case.ended("n1").is_some());
    case.is_back();

    let case = Case::new(&lab, "w2", HANGS);
    let mut switch = begun(&case, 4);
    case.host.sh("pkill -KILL -f '[o]n-node switch'");
    assert_ne!(switch.wait().unwrap().code(), Some(0));
    assert!(case.ended("n1").is_some());
    case.is_back();

    let case = Case::new(&lab, "w3", HANGS);
    let mut switch = begun(&case, LONG);
    case.host.crash();
    let why = case.ended("n1");
    assert_eq!(why.as_deref(), Some("the machine rebooted before the new system was confirmed (first time)"));
    let _ = switch.kill();
    let _ = switch.wait();
    case.is_back();
    exits(&case.confirm("n1"), 4);

    let case = Case::new(&lab, "w4", HANGS);
    let mut switch = begun(&case, 4);
    case.host.disconnect();
    assert!(case.ended("n1").is_some());
    case.host.reconnect();
    let _ = switch.kill();
    let _ = switch.wait();
    case.is_back();

    // An activation with much output completes even if its reader is gone.
    let talks = "until [ -e /run/alone ]; do sleep 0.1; done; for i in 1 2 3 4 5; do echo still here; sleep 0.1; done; touch /run/activated";
    let case = Case::new(&lab, "w5", &format!(r#"{{ "activation": "{talks}" }}"#));
    let line = case.line(&format!("--nonce n1 --window {LONG}"));
    let mut switch = lab.operator(Command::new("bash").args(["-c", &line])).spawn().unwrap();
    case.host.sh("until systemctl --quiet is-active nix8s-activate-n1.service; do sleep 0.1; done");
    switch.kill().unwrap();
    switch.wait().unwrap();
    case.host.sh("while pgrep -f '[o]n-node switch' > /dev/null && pgrep sshd-session > /dev/null; do pkill sshd-session || true; sleep 0.1; done; touch /run/alone");
    case.host.sh("until [ -e /run/activated ]; do sleep 0.1; done");
    case.host.sh("while systemctl --quiet is-active nix8s-activate-n1.service; do sleep 0.1; done");
    // Without the nonce, nix8s can see that a switch is unconfirmed, and confirm it.
    assert_eq!(case.probe()["unconfirmed"], true);
    case.host.sh(&format!("{PROGRAM} on-node confirm-boot {}", case.new));
    case.is_kept();
}

/// Otherwise the new system would be rebooted before it was confirmed, and would count as failed.
#[test]
fn rule_12_nothing_is_begun_on_a_machine_that_is_about_to_boot() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "kernel": "6.13" }"#);
    // The reboot is delayed until the test requests it, so that the state before it can be checked.
    case.host.sh("systemctl mask --runtime --now reboot.target 2> /dev/null");
    exits(&case.switch("n1", LONG), 0);
    case.host.sh(&format!("{PROGRAM} on-node roll-back n1"));
    assert!(case.ended("n1").is_some());
    let probe = case.probe();
    assert_eq!(probe["armed"], true, "{probe}");
    let stderr = exits(&case.switch("n2", LONG), 4);
    assert!(stderr.contains("about to reboot"), "{stderr}");
    case.host.crash();
    case.is_back();
    exits(&case.switch("n2", LONG), 0);
    case.host.wait_for_boot();
    exits(&case.confirm("n2"), 0);
    case.is_kept();
}

/// The middle of an activation is tested above.
#[test]
fn rule_12_a_cable_may_be_pulled_at_each_stage() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2"]) else { return };
    // The system is activated, and not confirmed yet.
    let case = Case::new(&lab, "w1", r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", 4), 0);
    case.host.disconnect();
    assert_eq!(case.ended("n1").as_deref(), Some("it was not confirmed over a new connection"));
    case.host.reconnect();
    case.is_back();
    exits(&case.confirm("n1"), 6);
    case.is_back();

    // The machine is rebooting.
    let case = Case::new(&lab, "w2", r#"{ "kernel": "6.13" }"#);
    exits(&case.switch("n1", 3), 0);
    case.host.disconnect();
    case.host.wait_for_boot();
    case.host.wait_for_boot();
    assert_eq!(case.ended("n1").as_deref(), Some("it was not confirmed over a new connection"));
    case.host.reconnect();
    case.is_back();
    exits(&case.confirm("n1"), 6);
    case.is_back();
}

#[test]
fn rule_12_a_switch_on_a_full_disk_is_refused_or_rolled_back() {
    let Some(lab) = Lab::start_or_skip(&["w1", "w2", "w3", "w4"]) else { return };
    let case = Case::new(&lab, "w1", r#"{ "release": "26.11" }"#);
    case.host.fill_disk();
    let stderr = exits(&case.switch("n1", LONG), 1);
    assert!(stderr.contains("could not"), "{stderr}");
    assert_eq!(case.running(), case.old);
    case.host.free_disk();
    case.is_back();

    // The disk is full before the confirmation can make the system the default, so it is not confirmed.
    let case = Case::new(&lab, "w2", r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", LONG), 0);
    // The rollback deletes this file, which would free a block.
    case.host.sh("rm /var/lib/nix8s/switch/activation.json");
    case.host.fill_disk();
    exits(&case.confirm("n1"), 1);
    // The timer's unit. It cannot record its result, and reports that.
    assert_ne!(case.host.run(&GOES_BACK).code, 0);
    assert_eq!(case.running(), case.old);
    case.host.free_disk();
    assert!(case.ended("n1").is_some());
    case.is_back();

    // Neither a confirmation nor the first rollback can write the boot loader: in the end, nothing of the switch is
    // left.
    let case = Case::new(&lab, "w4", r#"{ "release": "26.11" }"#);
    exits(&case.switch("n1", LONG), 0);
    case.host.sh("mkdir /boot/entry.new");
    exits(&case.confirm("n1"), 1);
    assert_eq!(case.default(), (case.new.clone(), case.old.clone()));
    assert_ne!(case.host.run(&GOES_BACK).code, 0);
    assert_eq!(
        case.default(),
        (case.old.clone(), case.old.clone()),
        "its profile is back, its boot loader not written"
    );
    // A second rollback completes what the first one could not.
    assert_ne!(case.host.run(&GOES_BACK).code, 0);
    assert_eq!(case.host.read("/var/lib/nix8s/switch/ended.json"), None);
    case.host.sh("rmdir /boot/entry.new; echo half > /boot/entry");
    assert!(case.ended("n1").is_some(), "systemd tries again");
    case.is_back();

    // The running system was not that of the profile: it was deployed with another tool.
    let case = Case::new(&lab, "w3", r#"{ "exit": "1" }"#);
    case.host.sh("rm -r /nix/var/nix/profiles/system*");
    exits(&case.switch("n1", LONG), 6);
    assert_eq!(case.running(), case.old);
    let copied = case.host.sh("readlink -f /nix/var/nix/gcroots/nix8s/from");
    assert_eq!(copied, case.old, "what may still be needed is not garbage");
}
