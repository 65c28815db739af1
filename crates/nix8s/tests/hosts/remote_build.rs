//! Updates that the machine builds itself, with the real Nix on both sides and a real sshd.

use std::process::Command;

use nix8s_lab::Lab;

use crate::place::NIX8S;
use crate::place::Ran;
use crate::place::done;
use crate::place::operator;

/// The settings of a Nix that can build for no machine.
const MAC: &str = "system = aarch64-darwin\nextra-platforms =";

/// Writes a project with one machine outside Kubernetes. `settings` are added to its cluster.
pub fn configure(lab: &Lab, release: &str, settings: &str, policy: &str) {
    let systems = format!(
        r#"{{ "prod": {{ "versions": ["1.36"], "machines": {{ "prod-w1": {{ "release": "{release}" }} }} }} }}"#
    );
    let host = lab.host("prod-w1");
    let yaml = format!(
        "nodes: {{ metal: {{ install: {{ disk: /dev/sda }}, system: {}-linux }} }}
provisioning: {{ nixos-anywhere: {{}} }}
policy: {{ {policy} }}
clusters:
  prod:
    version: '1.36'
    gates: {{ soak: 0s }}
    {settings}
    members:
      w1: {{ node: metal, role: none, ip: {}, ssh: {{ hostKey: '{}' }} }}
",
        std::env::consts::ARCH,
        host.address(),
        host.public_key()
    );
    std::fs::write(lab.write_flake(&systems).join("nix8s.yaml"), yaml).unwrap();
}

#[track_caller]
pub fn run(lab: &Lab, nix_config: &str, args: &[&str], code: i32) -> String {
    let mut command = Command::new(NIX8S);
    command
        .args(args)
        .current_dir(lab.home().join("flake"))
        .env("NIX_CONFIG", nix_config)
        .env("NO_COLOR", "1");
    let Ran { code: ended, stdout, stderr } = operator(lab, &mut command);
    assert_eq!(ended, code, "{args:?}: {stdout}{stderr}");
    stdout + &stderr
}

#[test]
fn a_machine_builds_its_updates_and_keeps_them_until_the_switch() {
    let Some(lab) = Lab::start_or_skip(&["prod-w1"]) else { return };
    let host = lab.host("prod-w1");
    configure(&lab, "26.05", "", "");
    run(&lab, "", &["init", "../other"], 0);
    run(&lab, "", &["apply", "--yes"], 0);

    // The policy allows the build, but not the switch.
    configure(&lab, "26.11", "build: remote", "interrupt: false");
    let output = run(&lab, "", &["apply", "--yes"], 4);
    assert!(
        output.contains("done    prod-w1: build the system with Kubernetes 1.36 on the machine"),
        "{output}"
    );
    let system = done(&lab, r#"nix eval --raw './flake#nix8sSystems.prod."1.36".prod-w1.path'"#);
    done(&lab, &format!("test ! -e {system}"));
    host.sh(&format!("nix-store --gc; nix-store --check-validity {system}"));
    assert_eq!(host.sh("cat /run/current-system/nixos-version"), "26.05");

    configure(&lab, "26.11", "build: remote", "");
    let output = run(&lab, "", &["apply", "--yes"], 0);
    assert!(!output.contains("build the system"), "{output}");
    assert_eq!(host.sh("readlink -f /run/current-system"), system);

    // `auto` asks Nix.
    configure(&lab, "27.05", "", "");
    assert!(run(&lab, "", &["plan"], 0).contains("on this computer"));
    let platform = format!("{}-linux", std::env::consts::ARCH);
    let builders = lab.home().join("builders");
    std::fs::write(&builders, format!("ssh-ng://builder {platform}\n")).unwrap();
    let with_builder = format!("{MAC}\nbuilders = @{}", builders.display());
    assert!(run(&lab, &with_builder, &["plan"], 0).contains("on this computer"));
    // The machine's small disk is a problem for `doctor`.
    let findings = run(&lab, MAC, &["doctor"], 1);
    assert!(findings.contains(&format!("this computer cannot build for {platform} (prod-w1)")), "{findings}");
    assert!(run(&lab, MAC, &["apply", "--yes"], 0).contains("on the machine"));
    assert_eq!(host.sh("cat /run/current-system/nixos-version"), "27.05");

    configure(&lab, "27.11", "build: local", "");
    let output = run(&lab, MAC, &["apply", "--yes"], 1);
    assert!(output.contains("set `build: remote`"), "{output}");
}
