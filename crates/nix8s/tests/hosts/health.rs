//! `status`, `logs` and the check of a switch, with a real systemd and machines that answer badly.

use std::process::Command;
use std::time::Instant;

use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::place::Ran;
use crate::place::nix8s;

/// Writes a project in which every host has this system, and no Kubernetes.
pub fn configure(lab: &Lab, system: &Value, ignored_units: &[&str]) {
    let systems: Value = lab.hosts().map(|host| (host.name().to_owned(), system.clone())).collect();
    let describe = |host: nix8s_lab::Host<'_>| {
        let ssh = json!({ "hostKey": host.public_key() });
        (
            host.name().to_owned(),
            json!({ "node": "metal", "name": host.name(), "role": "none", "ip": host.address(), "ssh": ssh }),
        )
    };
    let document = json!({
        "nodes": { "metal": { "install": { "disk": "/dev/sda" }, "system": format!("{}-linux", std::env::consts::ARCH) } },
        "provisioning": { "nixos-anywhere": {} },
        "policy": { "maxAffected": 100 },
        "clusters": { "prod": {
            "version": "1.36",
            "gates": { "soak": "0s", "ignoreUnits": ignored_units },
            "upgrade": { "pause": "0s" },
            "members": lab.hosts().map(describe).collect::<Value>(),
        } },
    });
    let flake =
        lab.write_flake(&json!({ "prod": { "versions": ["1.36"], "machines": systems } }).to_string());
    std::fs::write(flake.join("nix8s.yaml"), document.to_string()).unwrap();
}

/// Runs nix8s in the project, which must exit with this code.
#[track_caller]
fn run(lab: &Lab, args: &[&str], code: i32) -> Ran {
    let ran = nix8s(lab, &[&["--config", "flake"], args].concat());
    assert_eq!(ran.code, code, "{args:?}: {}{}", ran.stdout, ran.stderr);
    ran
}

pub fn install(names: &[&str]) -> Option<Lab> {
    let lab = Lab::start_or_skip(names)?;
    configure(&lab, &json!({}), &[]);
    assert_eq!(nix8s(&lab, &["init", "other"]).code, 0);
    run(&lab, &["apply", "--yes"], 0);
    Some(lab)
}

fn read_statuses(lab: &Lab, args: &[&str]) -> Vec<String> {
    let output: Value =
        serde_json::from_str(&run(lab, &[&["status", "-o", "json"], args].concat(), 0).stdout).unwrap();
    let machines = output["clusters"][0]["health"]["machines"].as_object().unwrap();
    machines.values().map(|machine| machine["status"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_machine_that_answers_slowly_partly_or_with_nonsense_is_not_ready() {
    let Some(lab) = install(&["w1", "w2"]) else { return };
    let w2 = lab.host("w2");
    run(&lab, &["status", "--check", "--timeout", "1m"], 0);
    let answers = [
        ("df", "exec /bin/sleep 600"),
        ("df", r#"printf "\033]0;title\007 nonsense\n\377\n""#),
        ("df", "exec /usr/bin/yes"),
        ("systemctl", "exit 1"),
    ];
    for (program, script) in answers {
        w2.sh(&format!("printf '%s\\n' '#!/bin/sh' '{script}' >/run/fake; chmod +x /run/fake; mount --bind /run/fake /usr/bin/{program}"));
        assert_eq!(read_statuses(&lab, &["--timeout", "8s"]), ["Ready", "Unknown"], "{script}");
        let text = run(&lab, &["status", "--check"], 1).stdout;
        assert!(!text.contains('\x1b'), "{text}");
        w2.sh(&format!("umount --lazy /usr/bin/{program}"));
    }
    w2.freeze();
    assert_eq!(read_statuses(&lab, &["--timeout", "8s"]), ["Ready", "Unreachable"]);
    assert_eq!(read_statuses(&lab, &["--offline"]), ["Ready", "Ready"]);
    w2.thaw();
    run(&lab, &["status", "--check", "--timeout", "1m"], 0);
}

#[test]
fn logs_are_selected_by_unit_time_and_boot() {
    let Some(lab) = install(&["w1"]) else { return };
    let w1 = lab.host("w1");
    let log = |unit: &str, text: &str| {
        w1.sh(&format!(
            "systemd-run --wait --unit={unit} /bin/sh -c 'echo {text}; /bin/sleep 0.2'; journalctl --sync"
        ))
    };
    w1.sh("mkdir -p /var/log/journal; journalctl --flush");
    log("one", "before-reboot");
    // The lab has not counted the boot after the installation yet.
    w1.wait_for_boot();
    w1.reboot();
    log("one", "after-reboot");
    log("two", "other-unit");
    let find_words = |args: &[&str]| {
        let text = run(&lab, &[&["logs", "w1"], args].concat(), 0).stdout;
        ["before-reboot", "after-reboot", "other-unit"].map(|word| text.contains(word))
    };
    assert_eq!(find_words(&["--unit", "one", "--since", "1h"]), [true, true, false]);
    assert_eq!(find_words(&["-u", "one", "-u", "two", "--boot"]), [false, true, true]);
    assert_eq!(find_words(&["-u", "one", "--boot", "-1"]), [true, false, false]);
    assert_eq!(find_words(&["--all", "--since", "2099-01-01 00:00"]), [false; 3]);
    assert_eq!(find_words(&["--kernel"]), [false; 3]);
}

#[test]
fn a_switch_that_breaks_a_unit_is_rolled_back_on_the_first_machine() {
    let Some(lab) = install(&["w1", "w2"]) else { return };
    let list_systems = || lab.hosts().map(|host| host.sh("readlink /run/current-system")).collect::<Vec<_>>();
    let unit = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo no such pool; /bin/sleep 0.2; exit 1'\n[Install]\nWantedBy=multi-user.target\n";
    let before = list_systems();
    configure(&lab, &json!({ "units": { "pool.service": unit } }), &[]);
    let ran = run(&lab, &["apply", "--yes"], 6);
    let output = ran.stdout + &ran.stderr;
    assert!(output.contains("pool.service") && output.contains("no such pool"), "{output}");
    assert_eq!(list_systems(), before);
    assert_eq!(lab.host("w2").sh("journalctl --quiet --unit=pool.service"), "");
    run(&lab, &["status", "--check", "--timeout", "1m"], 0);

    configure(&lab, &json!({ "units": { "pool.service": unit }, "release": "26.11" }), &["po*"]);
    run(&lab, &["apply", "--yes"], 0);
    run(&lab, &["status", "--check", "--timeout", "1m"], 0);

    // The unit has failed before this switch, which may be its repair.
    configure(&lab, &json!({ "units": { "pool.service": unit }, "release": "27.05" }), &[]);
    run(&lab, &["apply", "--yes"], 0);
    assert_eq!(lab.host("w2").sh("cat /run/current-system/nixos-version"), "27.05");
    run(&lab, &["status", "--check", "--timeout", "1m"], 1);

    // A damaged record of a switch excuses nothing.
    run(&lab, &["status", "--probe"], 0);
    lab.host("w2").sh("echo '{' >/var/lib/nix8s/switch/activation.json");
    run(&lab, &["status", "--probe"], 1);
}

/// Prints rows for `cargo xtask bench status`.
#[test]
#[ignore = "takes minutes: make bench"]
fn status_of_fifty_machines_is_compared_with_parallel_ssh() {
    if Command::new("parallel-ssh").arg("--version").output().is_err() {
        return nix8s_lab::report_skipped("parallel-ssh is not installed");
    }
    let names: Vec<String> = (1..=50).map(|number| format!("w{number:02}")).collect();
    let Some(lab) = install(&names.iter().map(String::as_str).collect::<Vec<_>>()) else { return };
    let binary = crate::place::choose_binary(&lab);
    let measure = |mut command: Command| {
        let began = Instant::now();
        let output = command.output().unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
        began.elapsed().as_secs_f64()
    };
    // Each run gets a new directory for its sockets, so that it opens new connections, as parallel-ssh does.
    let status = |flags: &str| {
        let script =
            format!("XDG_RUNTIME_DIR=$(mktemp -d) {} --config flake status {flags}", binary.display());
        measure(lab.operator(Command::new("bash").args(["-c", &script])))
    };
    // The operator's root has no Python, so parallel-ssh only joins the operator's network.
    let run_peer = || {
        let (init, home) = (lab.init_pid().to_string(), lab.home().display());
        let options = format!(
            "-F none -i {home}/.ssh/id_ed25519 -o UserKnownHostsFile={home}/peer_hosts -o StrictHostKeyChecking=accept-new"
        );
        let addresses: Vec<String> = lab.hosts().map(|host| host.address().to_owned()).collect();
        let mut peer = Command::new("nsenter");
        peer.args([
            "--target",
            &init,
            "--mount",
            "--pid",
            "--",
            "nsenter",
            "--net=/run/netns/operator",
            "parallel-ssh",
        ]);
        peer.args(["-p", "50", "-t", "60", "-l", "root", "-x", &options, "-H", &addresses.join(" "), "true"]);
        measure(peer)
    };
    let median = |mut figures: [f64; 3]| {
        figures.sort_by(f64::total_cmp);
        figures[1]
    };
    let rounds = [(); 3].map(|()| [status("--check"), run_peer()]);
    let usual = median(rounds.map(|[own, _]| own));
    println!("status of 50 machines\tseconds\t{usual}\t");
    println!(
        "status of 50 machines, relative to parallel-ssh\tratio\t{}\t1.5",
        median(rounds.map(|[own, peer]| own / peer))
    );
    lab.host("w25").freeze();
    println!(
        "delay of status by a dead machine\tseconds\t{}\t3",
        median([(); 3].map(|()| status(""))) - usual
    );
}
