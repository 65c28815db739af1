//! The checks that NixOS runs before a switch, in the same shell.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::evaluate;
use super::report_skipped;

/// The checks of a machine with each layout, and of machines with a Linux that cannot read mirrors created by a newer
/// one.
const CHECKS: &str = r#"
  let
    t = import (root + "/nix/tests/harness.nix") { inherit nixpkgs disko lib; };
    mirror = { profile = "raid"; disks.data = [ "/dev/disk/by-id/ata-other" ]; };
    packages = nixpkgs.legacyPackages.x86_64-linux.linuxPackages;
    kernel = packages.kernel // { version = "6.12.1"; override = _: kernel; };
    older = packages // { inherit kernel; extend = _: older; };
  in {
    each = lib.mapAttrs (_: install: t.preSwitchChecks { inherit install; }) {
      simple.profile = "simple";
      lvm.profile = "lvm";
      thin.profile = "thin";
      zfs.profile = "zfs";
      raid = mirror;
      encrypted = { profile = "simple"; encryption = { enable = true; keyFile = "./key"; }; };
    };
    mirror = t.preSwitchChecks { install = mirror; nixos.boot.kernelPackages = lib.mkForce older; };
  }
"#;

/// The check as nixpkgs inserts it into its script (`pre-switch-check.nix` of 25.05 to 26.05).
fn script(check: &str) -> String {
    format!("set -o errexit -o nounset -o pipefail\nif ! (\n  {check}\n) >&2 ; then\n  exit 1\nfi\n")
}

#[test]
fn checks_before_a_switch_are_shell_and_need_no_programs() {
    let Some(checks) = evaluate(&json!(null), CHECKS) else { return };
    let each = checks["each"].as_object().expect("a map");
    let found: Vec<_> = each.iter().filter_map(|(name, all)| Some((name, all["nix8s"].as_str()?))).collect();
    assert_eq!(found.len(), 5, "all but ZFS, whose root is below no path: {found:?}");
    for (name, check) in found {
        let read = Command::new("bash").args(["-n", "-c", &script(check)]).output().expect("bash is there");
        assert!(read.status.success(), "{name}: {read:?}");
    }

    let check = checks["mirror"]["nix8s"].as_str().expect("a string");
    let running = "/proc/sys/kernel/osrelease";
    assert!(check.contains(running), "{check}");
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name).display().to_string();
    // The environment has only the programs of systemd.
    let passes = |linux: &str| {
        std::fs::write(at("osrelease"), format!("{linux}\n")).expect("it can be written");
        std::fs::write(at("root"), "").expect("it can be written");
        let text =
            script(check).replace(running, &at("osrelease")).replace("/dev/md/nix8s-root", &at("root"));
        let bash = ["/bin/bash", "/usr/bin/bash"].into_iter().find(|path| Path::new(path).exists())?;
        let ran = Command::new(bash).args(["-c", &text]).env_clear().env("PATH", "/nowhere").output();
        let ran = ran.expect("it can be started");
        Some((ran.status.success(), String::from_utf8_lossy(&ran.stderr).into_owned()))
    };
    let Some((is_well, output)) = passes("6.18.9") else { return report_skipped("there is no bash in /bin") };
    assert!(is_well && output.is_empty(), "{output}");
    for linux in ["6.19.0", "6.19-rc1", "6.20.1-hardened", "7.0.0"] {
        let (is_well, output) = passes(linux).expect("it was there");
        assert!(
            !is_well && output.starts_with(&format!("This is Linux {linux}, and the machine's")),
            "{linux}: {output}"
        );
    }
    assert!(passes("5.19.0").is_some_and(|(is_well, _)| is_well));
}
