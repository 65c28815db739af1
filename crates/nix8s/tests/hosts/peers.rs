//! Machines get the shared files of a new system from each other, through real firewalls and with the real Nix.

use std::process::Command;
use std::process::Stdio;

use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::place::NIX8S;
use crate::place::done;
use crate::place::nix8s;

/// The essential rules of NixOS's firewall, with its default backend and with nftables.
const FIREWALLS: [&str; 2] = [
    "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
     iptables -A INPUT -p tcp --dport 22 -j ACCEPT; iptables -A INPUT -j DROP",
    "nft 'table inet fw { chain input { type filter hook input priority filter; policy drop; iif lo accept;
     ct state vmap { invalid : drop, established : accept, related : accept }; tcp dport 22 accept; }; }'",
];

const APPLY: [&str; 4] = ["--config", "flake", "apply", "--yes"];

/// Lists the sockets of transfers that wait for a peer.
const LISTENERS: &str = "ss -Hltn 'sport >= 28000 and sport < 30000'";

/// Writes a project in which all hosts have this release, and share a file with this many random bytes.
fn configure(lab: &Lab, release: &str, shared_bytes: u64) {
    let systems: Value = lab
        .hosts()
        .map(|host| (host.name().to_owned(), json!({ "release": release, "sharedBytes": shared_bytes })))
        .collect();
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
            "gates": { "soak": "0s" },
            "upgrade": { "strategy": "parallel", "pause": "0s" },
            "members": lab.hosts().map(describe).collect::<Value>(),
        } },
    });
    let flake =
        lab.write_flake(&json!({ "prod": { "versions": ["1.36"], "machines": systems } }).to_string());
    std::fs::write(flake.join("nix8s.yaml"), document.to_string()).unwrap();
}

#[track_caller]
fn apply(lab: &Lab, more: &[&str]) -> String {
    let ran = nix8s(lab, &[&APPLY, more].concat());
    assert_eq!(ran.code, 0, "{}{}", ran.stdout, ran.stderr);
    ran.stdout + &ran.stderr
}

/// Installs the hosts, and turns on the firewalls of all hosts but the last two.
pub fn install(names: &[&str]) -> Option<Lab> {
    let lab = Lab::start_or_skip(names)?;
    configure(&lab, "26.05", 0);
    assert_eq!(nix8s(&lab, &["init", "other"]).code, 0);
    apply(&lab, &[]);
    for (host, rules) in lab.hosts().take(names.len().saturating_sub(2)).zip(FIREWALLS.iter().cycle()) {
        host.sh(rules);
    }
    Some(lab)
}

/// All bytes that this computer has sent to the lab's network.
fn count_sent_bytes(lab: &Lab) -> u64 {
    let interfaces = done(lab, "tail -n +3 /proc/net/dev | grep -v lo:");
    interfaces.lines().map(|line| line.split_whitespace().nth(9).unwrap().parse::<u64>().unwrap()).sum()
}

#[track_caller]
fn assert_updated(lab: &Lab, release: &str) {
    let wanted = done(lab, &format!("cat /nix/store/*-shared-{release} | sha256sum"));
    for host in lab.hosts() {
        assert_eq!(host.sh("sha256sum </run/current-system/shared"), wanted, "{}", host.name());
        assert_eq!(host.sh(&format!("{LISTENERS}; test ! -e /var/lib/nix8s/incoming")), "");
    }
}

/// Updates all hosts, and checks how many times this computer has sent the size of the shared file, including all overhead.
#[expect(clippy::cast_precision_loss, reason = "the sizes are far below 2^52")]
fn measure_update(lab: &Lab, shared_bytes: u64) {
    configure(lab, "26.11", shared_bytes);
    let before = count_sent_bytes(lab);
    let output = apply(lab, &[]);
    let sent = count_sent_bytes(lab) - before;
    assert_updated(lab, "26.11");
    assert_eq!(output.matches("MiB came from").count(), lab.hosts().count() - 1, "{output}");
    let ratio = sent as f64 / shared_bytes as f64;
    println!("this computer sent {sent} bytes for {shared_bytes} shared bytes: {ratio:.2} times as many");
    assert!(ratio <= 2.0, "{output}");
}

#[test]
fn shared_files_are_sent_once_and_a_forged_file_is_refused() {
    let Some(lab) = install(&["w1", "w2", "w3"]) else { return };
    lab.host("w2").sh(FIREWALLS[1]);
    measure_update(&lab, 2 << 20);

    configure(&lab, "27.05", 1 << 20);
    nix8s(&lab, &[&APPLY[..], &["--node", "w1"]].concat());
    let forge = "mount -o remount,rw /nix/store || true; printf forged | dd of=/run/current-system/shared conv=notrunc";
    lab.host("w1").sh(forge);
    let output = apply(&lab, &[]);
    assert_eq!(output.matches("hash mismatch").count(), 2, "{output}");
    for name in ["w2", "w3"] {
        assert_eq!(lab.host(name).sh("grep -c forged /run/current-system/shared || true"), "0");
    }
}

#[test]
fn a_system_that_does_not_fit_is_not_copied_until_there_is_space() {
    let Some(lab) = install(&["w1"]) else { return };
    let w1 = lab.host("w1");
    w1.sh("fallocate --length $(($(df --output=avail --block-size=1 /nix/store | tail -n 1) - (40 << 20))) /var/full");
    configure(&lab, "26.11", 48 << 20);
    // A busy computer may reach the timeout before the copy.
    assert!(["5s", "20s", "80s"].into_iter().any(|timeout| {
        let output = nix8s(&lab, &[&APPLY[..], &["--timeout", timeout]].concat());
        assert_ne!(output.code, 0);
        (output.stdout + &output.stderr).contains("needs 53 MiB")
    }));
    assert_eq!(w1.sh("ls /nix/store | grep -c 26.11 || true"), "0");
    w1.free_disk();
    assert_eq!(nix8s(&lab, &["--config", "flake", "node", "retry", "w1"]).code, 0);
    apply(&lab, &[]);
    assert_updated(&lab, "26.11");
}

#[test]
#[ignore = "waits for a connection to time out: make test-rest"]
fn a_kill_leaves_no_listener_and_machines_that_cannot_connect_get_a_direct_copy() {
    let Some(lab) = install(&["w1", "w2"]) else { return };
    let (w1, w2) = (lab.host("w1"), lab.host("w2"));
    w1.sh(&format!("iptables -A INPUT -s {0} -j DROP; iptables -A OUTPUT -d {0} -j DROP", w2.address()));
    configure(&lab, "26.11", 1 << 20);
    let mut command = Command::new(NIX8S);
    command.args(APPLY).env("XDG_RUNTIME_DIR", lab.home());
    let mut running = lab.operator(&command).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let wait_until = |test: &str| {
        format!("timeout 120 sh -c \"until [ {test} \\\"\\$({LISTENERS})\\\" ]; do sleep 0.1; done\"")
    };
    w2.sh(&wait_until("-n"));
    running.kill().unwrap();
    running.wait().unwrap();
    for host in [&w1, &w2] {
        host.sh(&wait_until("-z"));
    }
    let output = apply(&lab, &[]);
    assert!(output.contains("because the transfer from w1 failed"), "{output}");
    assert_updated(&lab, "26.11");
}

#[test]
#[ignore = "takes minutes: make bench"]
fn twenty_machines_get_the_shared_files_from_each_other() {
    let names: Vec<String> = (1..=20).map(|number| format!("w{number:02}")).collect();
    let Some(lab) = install(&names.iter().map(String::as_str).collect::<Vec<_>>()) else { return };
    measure_update(&lab, 16 << 20);
}
