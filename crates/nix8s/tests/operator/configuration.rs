//! The system of a machine that belongs to no cluster: from a Git repository onto a host with a real systemd, sshd and Nix.

use nix8s_lab::Host;
use nix8s_lab::Lab;

use crate::Management;
use crate::git;
use crate::git::HTTP;

/// A flake that knows nothing of nix8s. Its systems are those of the lab's toy NixOS (development/lab.md).
const FLAKE: &str = r#"{
  outputs = { self }:
    let
      system = name: machine:
        let
          made = import ./system.nix {
            inherit name machine;
            version = "1.34.2";
            inherit (builtins.fromJSON (builtins.readFile ./fleet.json)) system;
          };
        in
        {
          config.system.build = { inherit (made) toplevel; diskoScript = made.toplevel; };
          # The last system keeps the disks as they are.
          config.disko.devices.disk = if name == "web" then { main.device = "/dev/disk/by-id/ata-LAB-m1"; } else { };
          config.nix8s.system = { inherit (made) parts; version = null; layout = null; };
        };
    in
    {
      nixosConfigurations.web = system "web" { release = import ./release.nix; activation = "${import ./note.nix}; test ! -e /etc/not-${import ./release.nix}"; };
      nixosConfigurations.minimal = system "minimal" { };
    };
}
"#;

fn configuration(reference: &str) -> String {
    format!(
        "apiVersion: nio.homystack.com/v1alpha1
kind: NixosConfiguration
metadata: {{ name: web }}
spec:
  gitRepo: {HTTP}
  credentialsRef: {{ name: git-http }}
  ref: {reference}
  flake: '#web'
  onRemoveFlake: '#minimal'
  fullInstall: true
  machineRef: {{ name: m1 }}
  additionalFiles:
  - {{ path: note.nix, valueType: Inline, inline: '\"echo configured > /etc/note\"' }}
"
    )
}

fn follow_the_advice_after_a_rollback(management: &Management<'_>, host: &Host<'_>) {
    management.wait_until(
        "nixosconfigurations/web",
        r#".status.conditions[0].message | contains("nix8s.io/retry")"#,
    );
    assert!(host.read("/etc/os-release").unwrap().contains("26.05"));
    host.sh("rm /etc/not-26.11");
    let message = management.field("nixconf/web", ".status.conditions[0].message");
    management.script(message.split('`').find(|part| part.starts_with("kubectl")).unwrap());
}

/// A new commit must not install the machine again.
#[test]
fn a_machine_gets_the_system_of_its_repository_and_keeps_the_last_one() {
    let Some(lab) = Lab::start_or_skip(&["m1"]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    std::fs::write(lab.write_flake("{}").join("flake.nix"), FLAKE).unwrap();
    let _git = git::serve(&lab);
    for release in ["26.05", "26.11"] {
        std::fs::write(lab.home().join("flake/release.nix"), format!("{release:?}")).unwrap();
        git::tag(&lab, &format!("v{release}"));
    }
    let _operator = management.operator_with("real", &[]);
    let host = lab.host("m1");
    management.add_keys();
    management.apply(&management.machine("m1", &host)).unwrap();
    management.apply(&configuration("v26.05")).unwrap();
    let lacks =
        r#".status.conditions[]? | .message | contains("spec.credentialsRef") and contains("git-http")"#;
    management.wait_until("nixosconfigurations/web", lacks);
    management.script(git::CREDENTIALS);
    let applied = r#".status.conditions[]? | select(.type == "Applied") | .status == "True""#;
    management.wait_until("nixosconfigurations/web", applied);
    assert!(host.read("/etc/os-release").unwrap().contains("26.05"));
    assert_eq!(host.read("/etc/note").as_deref(), Some("configured\n"));
    let first = management.field("nixconf/web", ".status.appliedCommit");

    // Another reference is a change of the running system, not an installation.
    let mark = host.read("/var/lib/nix8s/identity.json").unwrap();
    management.apply(&configuration("v26.11")).unwrap();
    management.wait_until(
        "nixosconfigurations/web",
        r#".status.conditions[]? | .message | contains("interrupt/m1")"#,
    );
    host.sh("touch /etc/not-26.11");
    management.kubectl(&["annotate", "nixconf/web", "nix8s.io/approve=interrupt/m1"]).unwrap();
    follow_the_advice_after_a_rollback(&management, &host);
    management.wait_until(
        "nixosconfigurations/web",
        &format!(r#"({applied}) and .status.appliedCommit != "{first}""#),
    );
    assert!(host.read("/etc/os-release").unwrap().contains("26.11"));
    assert_eq!(host.read("/var/lib/nix8s/identity.json").unwrap(), mark);

    management
        .script("chmod -x git/cgi-bin/git; kubectl annotate --overwrite nixconf/web nix8s.io/retry=again");
    let stays = format!(r#"{applied} and (.message | contains("last commit stays"))"#);
    management.wait_until("nixosconfigurations/web", &stays);
    management.script("chmod +x git/cgi-bin/git");

    // The object must stay while its machine does not answer, or the machine would count as configured for ever.
    host.sh("systemctl stop ssh");
    management.kubectl(&["annotate", "nixconf/web", "nix8s.io/approve-"]).unwrap();
    management.kubectl(&["delete", "nixconf/web", "--wait=false"]).unwrap();
    let is_stuck = r#".status.conditions[]? | select(.type == "Applied") | .status != "True" and (.message | contains("m1"))"#;
    management.wait_until("nixosconfigurations/web", is_stuck);
    host.sh("systemctl start ssh");
    management.kubectl(&["delete", "nixconf/web", "--timeout=400s"]).unwrap();
    let system = host.run(&["readlink", "/run/current-system"]).stdout;
    assert!(system.contains("nixos-system-minimal"), "{system}");
    management
        .wait_until("machines/m1", ".status | .releasedInstallation != null and (.hasConfiguration | not)");
}
