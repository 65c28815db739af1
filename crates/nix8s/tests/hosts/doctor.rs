//! `doctor` and `support` with a real sshd, Nix and journal.

use std::collections::BTreeMap;
use std::io::Read;

use age::secrecy::ExposeSecret;
use age::x25519::Identity;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::place::done;
use crate::place::nix8s;
use crate::project::configure;

/// The findings about each machine and about this computer, by check.
fn findings(lab: &Lab, code: i32) -> BTreeMap<String, Vec<(String, String)>> {
    let ran = nix8s(lab, &["doctor", "-o", "json"]);
    assert_eq!(ran.code, code, "{}\n{}", ran.stdout, ran.stderr);
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    let mut all: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
    for finding in document["clusters"][0]["findings"].as_array().unwrap() {
        let text = |key: &str| finding[key].as_str().unwrap_or_default().to_owned();
        let about = format!("{} {}", text("machine"), text("check"));
        all.entry(about).or_default().push((text("verdict"), text("text")));
    }
    all
}

#[test]
fn doctor_finds_what_is_in_the_way_of_real_hosts() {
    let Some(lab) = Lab::start_or_skip(&["cp1", "w1"]) else { return };
    configure(&lab);
    lab.write_flake(r#"{ "prod": { "versions": ["1.34.2"], "machines": { "cp1": {}, "w1": {} } } }"#);
    done(&lab, "cp -r flake/. .");
    let found = findings(&lab, 0);
    // The lab's hosts have the libraries of this computer, which NixOS does not have.
    let is_well = |(verdict, text): &(String, String)| {
        verdict == "ok" || text.contains("cannot run on the NixOS machines")
    };
    assert!(found[" program"].iter().all(is_well), "{found:#?}");
    assert!(found[" program"].iter().any(|(_, text)| text.starts_with("nix 2.")), "{found:#?}");
    // The operator's disk has two gigabytes.
    let (verdict, text) = &found[" space"][0];
    assert!(verdict == "warning" && text.starts_with("/nix has 1."), "{found:#?}");
    for machine in ["prod-cp1", "prod-w1"] {
        let ssh = &found[&format!("{machine} ssh")][0];
        assert!(ssh.0 == "ok" && ssh.1.ends_with("(an installer)"), "{found:#?}");
        assert_eq!(found[&format!("{machine} clock")][0].0, "ok", "{found:#?}");
        assert!(!found.contains_key(&format!("{machine} space")), "an installer is in memory: {found:#?}");
    }
    assert_eq!(found[" port"][0].1, "not checked: the cluster does not exist yet");

    // One host is installed, on a disk that is too small; the other has another host key.
    done(&lab, "nixos-anywhere --flake ./flake#cp1 --target-host root@cp1 --copy-host-keys");
    lab.host("cp1").wait_for_boot();
    lab.host("w1").replace_host_key();
    for socket in std::fs::read_dir(lab.home().join("nix8s")).into_iter().flatten() {
        std::fs::remove_file(socket.unwrap().path()).unwrap();
    }
    let found = findings(&lab, 1);
    assert!(found["prod-cp1 ssh"][0].1.ends_with("(NixOS 26.05)"), "{found:#?}");
    let nix =
        found["prod-cp1 space"].iter().find(|(_, text)| text.starts_with("prod-cp1: /nix has ")).unwrap();
    assert_eq!(nix.0, "problem", "its disk has half a gigabyte: {found:#?}");
    let (verdict, text) = &found["prod-w1 ssh"][0];
    let other = "the SSH host key of prod-w1 has changed to SHA256:";
    assert!(verdict == "problem" && text.starts_with(other), "{found:#?}");

    // Health checks only run on installed machines.
    let ran = nix8s(&lab, &["status", "--probe", "-o", "json"]);
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    let gates: Value = serde_json::from_str(&ran.stdout).unwrap();
    let says = |machine: &str| -> Vec<String> {
        let gates = gates["gates"][0]["machines"][machine].as_array().unwrap().iter();
        gates
            .map(|gate| format!("{} {}", gate["gate"].as_str().unwrap(), gate["says"].as_str().unwrap()))
            .collect()
    };
    assert_eq!(says("prod-cp1"), ["installed yes", "Ready not-asked", "etcd no"]);
    assert_eq!(says("prod-w1"), ["installed not-asked"]);

    lab.host("w1").disconnect();
    let text = &findings(&lab, 1)["prod-w1 ssh"][0].1;
    assert!(text.starts_with("prod-w1 does not answer at "), "{text}");
}

#[test]
fn a_bundle_has_the_ends_of_journals_and_no_secret_in_them() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    configure(&lab);
    let identity = Identity::generate();
    std::fs::write(lab.home().join("keys.txt"), identity.to_string().expose_secret()).unwrap();
    let secret_line = "joining with K10abcdef0123456789::server:hunter2 as https://me:hunter2@cp1";
    lab.host("cp1").sh(&format!(
        "systemd-run --quiet --wait --unit nix8s-said sh -c 'echo a harmless line; echo {secret_line}'
         systemd-run --quiet --wait --unit other-said sh -c 'echo a line of somebody else'"
    ));
    let recipient = identity.to_public().to_string();
    let ran = nix8s(&lab, &["support", "--out", "b.age", "--recipient", &recipient]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "b.age\n"), "{}", ran.stderr);
    let sealed = std::fs::read(lab.home().join("b.age")).unwrap();
    let reader = age::Decryptor::new(&sealed[..]).unwrap().decrypt(std::iter::once(&identity as _)).unwrap();
    let mut journal = String::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(reader)).entries().unwrap() {
        let mut entry = entry.unwrap();
        if entry.path().unwrap().ends_with("machines/prod-cp1/journal.txt") {
            entry.read_to_string(&mut journal).unwrap();
        }
    }
    assert!(journal.contains("a harmless line") && journal.contains("joining with (removed)"), "{journal}");
    assert!(!journal.contains("hunter2") && !journal.contains("somebody else"), "{journal}");
}
