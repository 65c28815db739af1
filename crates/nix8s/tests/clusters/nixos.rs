//! The real NixOS: systems that nixpkgs's own modules build from a YAML project, installed, changed and rolled back.
//! Needs the sources in `NIX8S_NIXPKGS` and `NIX8S_DISKO` (development/lab.md).

use std::fs;

use nix8s_lab::Lab;

use crate::health::repair_as_advised;
use crate::health::run_advised_command;
use crate::health::wait_for_problems;
use crate::health::wait_until_healthy;
use crate::place;
use crate::real;

/// Runs nix8s in the project. It must exit with this code.
#[track_caller]
fn nix8s(lab: &Lab, args: &[&str], code: i32) -> String {
    let ran = place::nix8s(lab, &[&["--config", "project/nix8s.yaml"], args].concat());
    let output = ran.stdout + &ran.stderr;
    assert_eq!(ran.code, code, "{args:?}: {output}");
    output
}

/// Adds NixOS options for every machine.
fn say(lab: &Lab, options: &str) {
    let file = lab.home().join("project/nix8s.yaml");
    let text = fs::read_to_string(&file).unwrap();
    let kept = text.lines().filter(|line| !line.starts_with("    nixos: "));
    let text: String = kept.map(|line| format!("{line}\n")).collect();
    let text = text.replace("    nixosModules:", &format!("    nixos: {{ {options} }}\n    nixosModules:"));
    fs::write(file, text).unwrap();
}

/// Installs a version of a small package on every machine.
fn install_tool(lab: &Lab, version: &str) {
    let [module, file] = ["tool.nix", "nix8s.yaml"].map(|name| lab.home().join("project").join(name));
    let package = format!("pkgs.writeShellScriptBin \"tool-{version}\" \"\"");
    fs::write(module, format!("{{ pkgs, ... }}: {{ environment.systemPackages = [ ({package}) ]; }}"))
        .unwrap();
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace("[./host.nix]", "[./host.nix, ./tool.nix]")).unwrap();
}

#[test]
fn a_project_in_yaml_becomes_a_cluster_of_nixos() {
    let Some(lab) = Lab::with_nixos_or_skip(&["cp1", "w1"]) else { return };
    let kubernetes = lab.kubernetes();
    nix8s(&lab, &["init", "other"], 0);
    install_tool(&lab, "1.0");
    nix8s(&lab, &["secrets", "generate"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    const READY: &str =
        r#"[.items[].status.conditions[] | select(.type == "Ready") | .status] == ["True", "True"]"#;
    kubernetes.wait_until("/api/v1/nodes", READY);
    let again = nix8s(&lab, &["apply", "--yes"], 0);
    assert!(again.contains("nothing was done"), "{again}");

    // A label is in no system, and another computer learns from the machines that their systems are current.
    let file = lab.home().join("project/nix8s.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("labels: { ", "labels: { rack: r1, "))
        .unwrap();
    for state in [&[][..], &["--state-dir", "elsewhere"]] {
        let plan = nix8s(&lab, &[&["plan"], state].concat(), 0);
        assert!(!plan.contains("evaluating") && !plan.contains("build"), "{plan}");
    }
    assert!(
        !lab.host("w1").read("/var/lib/nix8s/k3s.yaml").unwrap().contains("label"),
        "k3s would restore old labels"
    );

    // The plan names the source of the change, the packages, and the services that restart.
    install_tool(&lab, "1.1");
    say(&lab, "services: { openssh: { settings: { MaxSessions: 20 } } }");
    let plan = nix8s(&lab, &["plan"], 0);
    assert!(
        plan.contains("changed by the configuration\n      tool  1.0 -> 1.1\n      restarts or reloads "),
        "{plan}"
    );
    assert!(plan.contains("sshd.service") && !plan.contains("k3s.service"), "{plan}");
    assert_eq!(plan.matches("changed by").count(), 1, "machines with the same change are shown once: {plan}");

    // An error from Nix is reported immediately, and nothing changes.
    let w1 = lab.host("w1");
    let before = w1.sh("readlink /run/current-system");
    say(&lab, "services: { smartdd: { enable: true } }");
    let refused = nix8s(&lab, &["apply", "--yes"], 1);
    assert!(refused.contains("The option `services.smartdd' does not exist"), "{refused}");
    assert_eq!(w1.sh("readlink /run/current-system"), before);

    // A change without a reboot, and one with another kernel.
    say(&lab, "environment: { etc: { hello: { text: one } } }");
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(w1.sh("cat /etc/hello"), "one");
    let boot = w1.sh("cat /proc/sys/kernel/random/boot_id");
    say(&lab, "environment: { etc: { hello: { text: one } } }, boot: { kernelParams: [quiet] }");
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_ne!(w1.sh("cat /proc/sys/kernel/random/boot_id"), boot);
    assert_eq!(w1.sh("systemctl list-units --failed --no-legend"), "");

    // A firewall that blocks every connection. The kernel stays the same, because nix8s waits longer for a machine that
    // reboots.
    let before = w1.sh("readlink /run/current-system");
    say(
        &lab,
        "boot: { kernelParams: [quiet] }, networking: { firewall: { extraCommands: 'iptables -I nixos-fw -p tcp --dport 22 -j DROP' } }",
    );
    let back = nix8s(&lab, &["apply", "--yes"], 6);
    assert!(back.contains("Rolled back: prod-w1."), "{back}");
    assert_eq!(w1.sh("readlink /run/current-system"), before);
    kubernetes.wait_until("/api/v1/nodes", READY);
}

/// Installs a cluster, and makes the project the one that the functions of `real.rs` work in.
fn install_cluster(names: &[&str]) -> Option<Lab> {
    let lab = Lab::with_nixos_or_skip(names)?;
    place::done(&lab, "rm -rf flake; ln -s project flake");
    real::secrets(&lab);
    nix8s(&lab, &["apply", "--yes"], 0);
    wait_until_healthy(&lab);
    Some(lab)
}

#[test]
fn a_typing_error_in_a_firewall_rule_is_rolled_back_and_the_firewall_returns() {
    let Some(lab) = install_cluster(&["cp1", "w1"]) else { return };
    let list_rules = || {
        lab.hosts()
            .map(|host| host.sh("iptables --list-rules | grep -e nixos-fw -e 'j nixos-drop' | sort"))
            .collect::<Vec<_>>()
    };
    let before = list_rules();
    say(
        &lab,
        "networking: { firewall: { extraCommands: 'iptables -A nixos-fw -s 10.9.0.0/33 -j nixos-fw-accept' } }",
    );
    let output = nix8s(&lab, &["apply", "--yes"], 6);
    println!("{output}");
    assert!(output.contains("firewall.service") && output.contains("invalid mask"), "{output}");
    assert_eq!(list_rules(), before);
    assert!(
        !lab.host("cp1").sh("journalctl --unit=firewall").contains("invalid mask"),
        "the rollout went on"
    );

    // The exempt unit makes the switch exit with 4, which hides the status of the script.
    let unit = "systemd: { services: { flaky: { wantedBy: [multi-user.target], serviceConfig: { Type: oneshot }, script: 'false' } } }";
    real::set(&lab, "gates", "{ soak: 2s, ignoreUnits: [flaky] }");
    say(&lab, &format!("{unit}, system: {{ activationScripts: {{ pool: 'echo no such pool; false' }} }}"));
    let output = nix8s(&lab, &["apply", "--yes"], 6);
    assert!(output.contains("no such pool"), "{output}");

    say(
        &lab,
        "systemd: { services: { pool: { wantedBy: [multi-user.target], serviceConfig: { ExecStart: bin/pool } } } }",
    );
    let output = nix8s(&lab, &["apply", "--yes"], 6);
    assert!(output.contains("pool.service failed"), "{output}");

    say(&lab, "warnings: [the pool is deprecated]");
    for command in [&["validate", "--full"][..], &["plan"], &["plan"]] {
        let output = nix8s(&lab, command, 0);
        assert_eq!(output.matches("the pool is deprecated").count(), 1, "{output}");
    }
    say(&lab, "");
    nix8s(&lab, &["apply", "--yes"], 0);
    wait_until_healthy(&lab);
    lab.host("w1").sh("systemctl stop firewall");
    repair_as_advised(&lab, "firewall-not-loaded prod-w1", "systemctl restart");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn features_are_switched_on_and_off_on_running_machines() {
    let Some(lab) = install_cluster(&["cp1", "cp2", "cp3"]) else { return };
    let apply = || {
        println!("{}", nix8s(&lab, &["apply", "--yes"], 0));
        wait_until_healthy(&lab);
        lab.hosts().for_each(|host| {
            drop(host.sh("systemctl reload firewall.service || systemctl reload nftables.service"));
        });
    };
    let features = [
        ("ha", "{ mode: keepalived, vip: 10.80.0.6, interface: eth0 }"),
        ("etcd", "{ snapshot: { interval: 6h } }"),
        ("audit", "{ level: Metadata }"),
    ];
    for (key, value) in features {
        real::set(&lab, key, value);
    }
    real::edit(&lab, |text| text + "users: { ann: { groups: [video] } }\n");
    apply();

    lab.hosts().for_each(|host| drop(host.sh("systemctl stop keepalived")));
    let advice = wait_for_problems(&lab, &["address-unheld"]);
    run_advised_command(&lab, &advice, "systemctl restart");
    wait_for_problems(&lab, &["unit-failed prod-cp2", "unit-failed prod-cp3"]);
    lab.hosts().for_each(|host| drop(host.sh("systemctl start keepalived")));
    wait_until_healthy(&lab);

    let drop_vrrp = |verb: &str| {
        lab.hosts().for_each(|host| drop(host.sh(&format!("iptables {verb} INPUT -p 112 -j DROP"))));
    };
    drop_vrrp("-I");
    wait_for_problems(&lab, &["address-conflict"]);
    drop_vrrp("-D");
    wait_until_healthy(&lab);

    real::set(&lab, "ha", "{ mode: haproxy, vip: 10.80.0.6, interface: eth0 }");
    // The check of the rules needs a package that the lab does not have.
    say(&lab, "networking: { nftables: { enable: true, checkRuleset: false } }");
    apply();
    lab.host("cp1").sh("nft delete table inet nixos-fw");
    repair_as_advised(&lab, "firewall-not-loaded prod-cp1", "systemctl restart");

    for (key, _) in features {
        real::set(&lab, key, "");
    }
    real::edit(&lab, |text| text.replace("users: { ann: { groups: [video] } }\n", ""));
    say(&lab, "");
    apply();
}

/// The user has no key of their own on the machine, and does not know its host key: colmena gets both from nix8s.
#[test]
fn colmena_manages_a_cluster_for_a_while_and_nix8s_goes_on() {
    let Some(lab) = Lab::with_nixos_or_skip(&["cp1"]) else { return };
    if !lab.provide_program_or_skip("colmena") {
        return;
    }
    nix8s(&lab, &["init", "other"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    place::done(&lab, "rm -f ~/.ssh/id_* ~/.ssh/known_hosts");
    let cp1 = lab.host("cp1");
    say(&lab, "environment: { etc: { hello: { text: colmena } } }");
    nix8s(&lab, &["hive", "build"], 0);
    assert_eq!(cp1.read("/etc/hello"), None);
    nix8s(&lab, &["hive", "deploy"], 0);
    assert_eq!(cp1.sh("cat /etc/hello"), "colmena");
    let system = cp1.sh("readlink /run/current-system");
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(cp1.sh("readlink /run/current-system"), system, "both make the same system");
    say(&lab, "environment: { etc: { hello: { text: nix8s } } }");
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(cp1.sh("cat /etc/hello"), "nix8s");
}
