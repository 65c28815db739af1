//! Commands on machines, and machines with an unexpected identity.

use nix8s_lab::Lab;

use crate::place::done;
use crate::place::nix8s;
use crate::project::configure;

#[test]
fn commands_run_on_hosts_whose_keys_are_known_and_on_no_other() {
    let Some(lab) = Lab::start_or_skip(&["cp1", "w1"]) else { return };
    configure(&lab);
    // Only the configuration has their host keys.
    std::fs::remove_file(lab.home().join(".ssh/known_hosts")).unwrap();
    let ran = nix8s(&lab, &["exec", "prod", "--", "hostname"]);
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    // Each answer is printed when it arrives.
    let (first, second) = ("prod-cp1\n  cp1\n", "prod-w1\n  w1\n");
    assert!([format!("{first}{second}"), format!("{second}{first}")].contains(&ran.stdout), "{}", ran.stdout);

    lab.host("w1").replace_host_key();
    // A connection that is still shared leads to the original host.
    let _ = nix8s(&lab, &["ssh", "prod-cp1", "--", "true"]);
    for socket in std::fs::read_dir(lab.home().join("nix8s")).unwrap() {
        std::fs::remove_file(socket.unwrap().path()).unwrap();
    }
    let ran = nix8s(&lab, &["ssh", "prod-w1", "--", "hostname"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (4, ""), "{}", ran.stderr);
    assert!(ran.stderr.contains("the SSH host key of prod-w1 has changed"), "{}", ran.stderr);
    assert!(ran.stderr.contains("nix8s apply --accept-host-key prod-w1=SHA256:"), "{}", ran.stderr);
    assert_eq!(nix8s(&lab, &["ssh", "prod-cp1", "--", "hostname"]).stdout, "cp1\n");
}

/// OpenSSH falls back to an address without its port only while it knows no key for the address with the port.
#[test]
fn an_installer_at_another_port_is_still_reached_when_its_machine_has_got_a_host_key() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    configure(&lab);
    let (file, host) = (lab.home().join("nix8s.yaml"), lab.host("cp1"));
    let text = std::fs::read_to_string(&file).unwrap();
    let key = host.public_key();
    std::fs::write(&file, text.replace(&format!("hostKey: '{key}'"), "port: 2222")).unwrap();
    host.sh("echo 'Port 2222' > /etc/ssh/sshd_config.d/port.conf; systemctl restart ssh");
    let is_reached_after = |script: &str| {
        done(&lab, &format!("{script}; rm -rf ./nix8s"));
        nix8s(&lab, &["ssh", "cp1", "--", "hostname"]).stdout == "cp1\n"
    };
    assert!(is_reached_after("nix8s init other >&2; nix8s secrets generate >&2"));
    let files = "nix8s -o json secrets files prod prod-cp1 > /dev/null";
    assert!(is_reached_after(&format!("{files} --installer-key '{key}'")));
    assert!(!is_reached_after("nix8s secrets settled prod prod-cp1"), "only the new key is valid now");
}

/// A jump host that accepts two connections at a time: refused ones are retried.
#[test]
fn machines_behind_a_busy_jump_host_are_reached() {
    let Some(lab) = Lab::start_or_skip(&["cp1", "w1", "w2", "w3"]) else { return };
    configure(&lab);
    let file = lab.home().join("nix8s.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.lines().map(|line| match line.trim_start().starts_with('w') {
        true => format!("{}\n", line.replace("ssh: { ", "ssh: { jump: root@cp1, ")),
        false => format!("{line}\n"),
    });
    std::fs::write(&file, text.collect::<String>()).unwrap();
    let gate = lab.host("cp1");
    gate.sh("echo 'MaxStartups 2:100:2' > /etc/ssh/sshd_config.d/narrow.conf; systemctl restart ssh");
    let ran = nix8s(&lab, &["exec", "prod", "-o", "json", "--", "hostname"]);
    assert_eq!(ran.code, 0, "{}{}", ran.stdout, ran.stderr);
    // The connections do use the jump host.
    for host in ["w1", "w2", "w3"] {
        let from =
            lab.host(host).sh("journalctl --quiet --unit ssh --output cat | grep Accepted | tail -n 1");
        assert!(from.contains(&format!("from {} ", gate.address())), "{from}");
    }
}

/// Stopping a command here also stops it on the machine.
#[test]
fn a_command_does_not_outlive_the_nix8s_that_started_it() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    configure(&lab);
    let ran = nix8s(&lab, &["exec", "prod", "--timeout", "2", "--", "sleep", "1234"]);
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    lab.host("cp1").sh("while pgrep -f '[s]leep 1234' > /dev/null; do sleep 0.1; done");
}

/// A new user has no key of their own on the machines: only the deploy key is accepted.
#[test]
fn the_deploy_key_opens_a_shell() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    configure(&lab);
    let made = "nix8s init other >&2; nix8s secrets generate >&2; nix8s secrets show --public --only deploy-key > key";
    done(&lab, made);
    // From now on, the machine accepts only the key that nix8s generated.
    lab.host("cp1").copy_executable(&lab.home().join("key"), "/root/.ssh/authorized_keys");
    let ran = nix8s(&lab, &["ssh", "cp1", "--", "hostname"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "cp1\n"), "{}", ran.stderr);
    assert_eq!(nix8s(&lab, &["logs", "cp1", "--unit", "ssh", "--lines", "1"]).code, 0);
}

/// A rented server: it has a password for root, and no key.
#[test]
fn a_password_opens_a_machine_without_keys_and_a_wrong_one_is_tried_once() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    configure(&lab);
    let (file, host) = (lab.home().join("nix8s.yaml"), lab.host("cp1"));
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("ssh: { ", "ssh: { passwordFile: ./password, ")).unwrap();
    host.sh("echo 'root:correct horse' | chpasswd; rm /root/.ssh/authorized_keys
        printf 'PermitRootLogin yes\nPasswordAuthentication yes\n' > /etc/ssh/sshd_config.d/00-rented.conf; systemctl restart ssh");
    let exec = |password: &str| {
        std::fs::write(lab.home().join("password"), password).unwrap();
        nix8s(&lab, &["exec", "prod", "--", "hostname"])
    };
    let ran = exec("battery staple\n");
    assert_ne!(ran.code, 0, "{}{}", ran.stdout, ran.stderr);
    assert!(ran.stdout.contains("the password in ./password was refused"), "{}{}", ran.stdout, ran.stderr);
    assert_ne!(exec("battery staple\n").code, 0);
    let failed = "journalctl --quiet --unit ssh --output cat | grep -c 'Failed password'";
    assert_eq!(host.sh(failed).trim(), "1");
    let ran = exec("correct horse\n");
    assert_eq!((ran.code, ran.stdout.contains("cp1")), (0, true), "{}{}", ran.stdout, ran.stderr);
}

/// Like OpenSSH 10.5 and later, this `ssh` exports its `IdentityAgent` before it starts the ssh for a jump host.
const NEWER_SSH: &str = r#"#!/bin/bash
agent=$(/usr/bin/ssh -G "$@" 2>/dev/null </dev/null | sed -n 's#^identityagent /#/#p')
[ -z "$agent" ] || export SSH_AUTH_SOCK=$agent
exec /usr/bin/ssh "$@"
"#;

/// The jump host accepts only a key in the user's agent, and the machine only the deploy key.
#[test]
fn commands_and_copies_work_with_an_opinionated_configuration_and_the_deploy_key_stays_here() {
    let Some(lab) = crate::health::install(&["w1", "w2"]) else { return };
    let (gate, w2) = (lab.host("w1"), lab.host("w2"));
    done(&lab, "ssh-keygen -q -t ed25519 -N '' -f gate-key; rm ~/.ssh/id_*");
    gate.sh("mkdir -p /root/.ssh");
    gate.copy_executable(&lab.home().join("gate-key.pub"), "/root/.ssh/authorized_keys");
    w2.sh("cp /etc/ssh/nix8s_authorized_keys /root/.ssh/authorized_keys");
    let file = lab.home().join("flake/nix8s.yaml");
    crate::health::configure(&lab, &serde_json::json!({ "release": "26.11" }), &[]);
    let mut document: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    document["clusters"]["prod"]["members"]["w1"]["skip"] = true.into();
    std::fs::write(&file, document.to_string()).unwrap();
    let home = lab.home().display();
    let config = format!(
        "Host gate\n HostName {}\n StrictHostKeyChecking accept-new\n IdentityFile {home}/gate-key.pub\n RemoteCommand none\n\
         Host {}\n ProxyJump gate\n IdentityAgent {home}/agent\n\
         Host *\n ForwardAgent yes\n IdentitiesOnly yes\n RemoteCommand tmux new -A\n RequestTTY force\n",
        gate.address(),
        w2.address()
    );
    std::fs::write(lab.home().join("config"), config).unwrap();
    std::fs::write(lab.home().join("ssh"), NEWER_SSH).unwrap();
    let script = r#"cp config /etc/ssh/ssh_config; install ssh /usr/local/bin/ssh; export XDG_RUNTIME_DIR=$(mktemp -d)
        eval "$(ssh-agent -s -a ~/agent)" >/dev/null; trap 'kill $SSH_AGENT_PID' EXIT; ssh-add -q gate-key; rm gate-key
        timeout 100 nix8s --config flake apply --yes >&2
        nix8s --config flake exec prod --node w2 -- 'echo "agent: ${SSH_AUTH_SOCK-none}"'"#;
    let output = done(&lab, script);
    assert!(output.contains("agent: none"), "{output}");
    assert_eq!(w2.sh("cat /run/current-system/nixos-version"), "26.11");
}
