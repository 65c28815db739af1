//! `init`, `node add` and the questions of a first `apply`, with real SSH servers. Nothing is written or erased by mistake.

use nix8s_lab::Host;
use nix8s_lab::Lab;

use crate::place::NIX8S;
use crate::place::done;
use crate::place::nix8s;

const KEYS: &str = "screen? [y/N] ";
const DISK: &str = "system disk? [1] ";
const CTRL_C: &str = "\x03";

const STICK: &str =
    r#"{"path":"/dev/sdb","type":"disk","size":31000000000,"serial":"U1","model":"Cruzer","tran":"usb"}"#;
const WINDOWS: &str = r#"{"path":"/dev/sda","type":"disk","size":512110190592,"serial":"S1","model":"Samsung 870","tran":"sata","rota":false,
    "pttype":"gpt","children":[{"path":"/dev/sda3","type":"part","size":1,"fstype":"ntfs"}]}"#;
const EMPTY: &str = r#"{"path":"/dev/sdc","type":"disk","size":1000204886016,"serial":"W1","model":"WDC","tran":"sata","rota":true}"#;

fn set_disks(host: &Host<'_>, disks: &[&str]) {
    host.sh(&format!("echo '{{\"blockdevices\": [{}]}}' > /etc/lab/disks.json", disks.join(",")));
}

fn read_fingerprint(host: &Host<'_>) -> String {
    host.sh("ssh-keygen -l -f /etc/ssh/ssh_host_ed25519_key.pub | cut -d ' ' -f 2")
}

fn type_command(lab: &Lab, arguments: &str, answers: &[(&str, &str)]) -> (String, i32) {
    lab.run_at_terminal(&format!("exec {NIX8S} {arguments}"), answers)
}

/// Checks that a command has failed with these words, and has left neither a project nor a host key.
#[track_caller]
fn assert_refused(lab: &Lab, (output, code): (String, i32), words: &str) {
    assert!(code != 0 && output.contains(words), "{output}");
    assert_eq!(done(lab, "ls -d new .local/state/nix8s/*/known_hosts 2> /dev/null || true"), "");
}

#[test]
fn init_refuses_bad_machines_and_stops_at_every_question() {
    let Some(lab) = Lab::start_or_skip(&["a", "b"]) else { return };
    let (a, b) = (lab.host("a"), lab.host("b"));
    let init = |addresses: &str, answers: &[(&str, &str)]| {
        type_command(&lab, &format!("init new {addresses}"), answers)
    };
    let agree = [(KEYS, "y\n")];

    b.sh("systemctl stop ssh");
    assert_refused(
        &lab,
        init(&format!("{} {}", a.address(), b.address()), &[]),
        "does not answer on the SSH port",
    );
    b.sh("systemctl start ssh");
    assert_refused(&lab, init("10.0.0.1111", &[]), "is not an IP address");
    let second = format!("{}.200", a.address().rsplit_once('.').unwrap().0);
    a.sh(&format!("ip address add {second}/24 dev eth0"));
    assert_refused(&lab, init(&format!("{} {second}", a.address()), &agree), "are the same machine");

    let unattended = |flags: &[&str]| {
        let ran = nix8s(&lab, &[&["init", "new", a.address()], flags].concat());
        (ran.stderr, ran.code)
    };
    assert_refused(&lab, unattended(&["--yes"]), "there is no terminal to confirm the host keys");
    assert_refused(
        &lab,
        unattended(&["--accept-host-key", &read_fingerprint(&b)]),
        "no machine shows the host key",
    );
    assert_refused(&lab, init(a.address(), &[(KEYS, "\n")]), "you did not confirm the host keys");
    assert_refused(&lab, init(a.address(), &[(KEYS, CTRL_C)]), KEYS);
    assert_refused(&lab, init(&format!("{} --vip {}", a.address(), b.address()), &agree), "is in use");

    set_disks(&a, &[STICK]);
    assert_refused(&lab, init(a.address(), &agree), "has no suitable disk, only Cruzer (31 GB USB");
    set_disks(&a, &[WINDOWS, EMPTY]);
    assert_refused(
        &lab,
        unattended(&["--accept-host-key", &read_fingerprint(&a)]),
        "Samsung 870 (512 GB SSD, serial S1), which contains Windows data",
    );
    assert_refused(&lab, init(a.address(), &[agree[0], (DISK, CTRL_C)]), DISK);
    assert_refused(&lab, init(a.address(), &[agree[0], (DISK, "\x04")]), "you did not answer");

    b.sh(r#"sed -i /VARIANT_ID/d /etc/os-release; mkdir -p /var/lib/nix8s; echo '{"cluster":"prod","machine":"prod-w1","installation":"a"}' > /var/lib/nix8s/identity.json"#);
    assert_refused(&lab, init(b.address(), &agree), "is the machine prod-w1 of the cluster prod");
}

#[test]
fn a_forged_announcement_is_not_trusted() {
    const ANSWER: &str =
        r"\0\0\x84\0\0\0\0\x01\0\0\0\0\x06_nix8s\x04_tcp\x05local\0\0\x0c\0\x01\0\0\0\x78\0\x04\x01a\xc0\x0c";
    let Some(lab) = Lab::start_or_skip(&["mine", "forger", "closed"]) else { return };
    let search =
        |flags: &str, answers: &[(&str, &str)]| type_command(&lab, &format!("init new {flags}"), answers);
    assert_refused(&lab, search("--discover", &[]), "found no machine");
    for host in lab.hosts() {
        host.sh(&format!(
            r#"ip route add 224.0.0.0/4 dev eth0; bash -c "printf '{ANSWER}'" > /run/answer
            systemd-run --quiet --setenv=PATH=/usr/bin bash -c 'while :; do cat /run/answer > /dev/udp/224.0.0.251/5353; sleep 0.2; done'"#
        ));
    }
    lab.host("closed").sh("systemctl stop ssh");
    let (mine, forger) = (lab.host("mine"), lab.host("forger"));

    let refused = search("", &[(KEYS, "n\n")]);
    assert!(
        refused.0.contains(&read_fingerprint(&forger)) && refused.0.contains("has no SSH server"),
        "{}",
        refused.0
    );
    assert_refused(&lab, refused, "you did not confirm the host keys");
    assert_eq!(search(&format!("--accept-host-key {}", read_fingerprint(&mine)), &[]).1, 0);
    let configuration = done(&lab, "cat new/nix8s.yaml");
    assert!(
        configuration.contains(mine.address()) && !configuration.contains(forger.address()),
        "{configuration}"
    );
    assert_eq!(forger.sh("journalctl --quiet --unit=ssh --grep=Accepted || true"), "", "nix8s has logged in");
}

#[test]
fn apply_asks_once_for_the_host_keys_and_once_for_the_disks() {
    let Some(lab) = Lab::start_or_skip(&["cp1", "w1"]) else { return };
    let (first, second) = (lab.host("cp1"), lab.host("w1"));
    let run = |arguments: &[&str]| nix8s(&lab, &[arguments, &["--config", "project"]].concat());
    set_disks(&first, &[WINDOWS, STICK]);
    let created = nix8s(
        &lab,
        &[
            "init",
            "project",
            first.address(),
            "--name",
            "prod",
            "--accept-host-key",
            &read_fingerprint(&first),
        ],
    );
    assert_eq!(created.code, 0, "{}", created.stderr);
    let known = run(&["node", "add", first.address()]);
    assert!(known.stderr.contains("is already the address of prod-cp1"), "{}", known.stderr);

    done(
        &lab,
        r"sed -i 's|^  machine:|&\n    install: { disk: { minGb: 50 } }|; /^        install:/d' project/nix8s.yaml",
    );
    let added = run(&[
        "node",
        "add",
        second.address(),
        "--accept-host-key",
        &read_fingerprint(&second),
        "-o",
        "json",
    ]);
    assert!(
        added.stdout.contains(r#""machine": "prod-w1""#) && !added.stdout.contains("install"),
        "{}{}",
        added.stdout,
        added.stderr
    );

    lab.write_flake(r#"{ "prod": { "versions": ["1.36"], "machines": { "prod-cp1": {}, "prod-w1": {} } } }"#);
    done(&lab, "cp -r flake/. project; rm .ssh/known_hosts .local/state/nix8s/prod/known_hosts");
    assert_ne!(type_command(&lab, "apply --config project", &[(KEYS, CTRL_C)]).1, 0);
    assert_eq!(done(&lab, "cat .local/state/nix8s/prod/known_hosts 2> /dev/null || true"), "");
    for (keys, code) in [("y\n", 4), (CTRL_C, 130)] {
        let (output, ended) = type_command(
            &lab,
            "apply --config project",
            &[(KEYS, "y\n"), ("to continue: ", keys), ("[y/N] ", "n\n")],
        );
        assert_eq!(output.matches(KEYS).count(), usize::from(code == 4), "the keys are confirmed once");
        assert!(
            output.contains("prod-cp1  Samsung 870 (512 GB SSD, serial S1) contains Windows data (ntfs)")
        );
        assert_eq!(ended, code);
    }
    let unattended = run(&["plan"]).stdout;
    assert!(unattended.contains("erase them with `--erase prod-cp1:foreign`"), "{unattended}");
    assert!(!run(&["events"]).stdout.contains("install NixOS"));
}
