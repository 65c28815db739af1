//! The lab's hosts run Kubernetes with the units of NixOS: these are stored, and compared with the evaluated ones.
//!
//! `SNAPSHOTS=overwrite cargo test -p nix8s --test nix lab` writes them.

use serde_json::Value;

use super::ROOT;
use super::evaluate;
use super::examples::difference;

/// A control plane and a worker of each distribution, as in the lab's configuration.
const EXPRESSION: &str = r#"
  let
    record = import (root + "/nix/tests/lab.nix") { inherit lib; };
    version = "1.35.12";
    package = {
      type = "derivation";
      name = "kubernetes";
      outPath = "/nix/store/00000000000000000000000000000000-kubernetes";
      inherit version;
    };
    machines = distribution: settings:
      let
        cluster = {
          inherit distribution;
          version = lib.versions.majorMinor version;
          provisioner = "nixos-anywhere";
          ${distribution} = { inherit package; };
          members = {
            server = { role = "control-plane"; ip = "10.80.0.211"; install.disk = "/dev/sda"; };
            agent = { role = "worker"; ip = "10.80.0.212"; install.disk = "/dev/sda"; };
          };
        };
        made = nix8sLib.fromDocument { clusters.c = lib.recursiveUpdate cluster settings; } { };
      in
      record { control-plane = made.nixosConfigurations.c-server; worker = made.nixosConfigurations.c-agent; };
  in
  builtins.mapAttrs machines given
"#;

#[test]
fn hosts_of_the_lab_run_the_units_of_nixos() {
    let settings: Value = serde_json::from_str(nix8s_lab::SETTINGS).expect("it is JSON");
    let Some(texts) = evaluate(&settings, EXPRESSION) else { return };
    let overwrite = std::env::var("SNAPSHOTS").is_ok_and(|value| value == "overwrite");
    for (distribution, text) in texts.as_object().expect("a map") {
        let text = text.as_str().expect("a string");
        let file = format!("{ROOT}/crates/nix8s-lab/src/toy/{distribution}.txt");
        if overwrite {
            std::fs::write(&file, text).expect("it can be written");
            continue;
        }
        let kept = std::fs::read_to_string(&file).expect("it is kept");
        assert!(kept == text, "{file}\n{}", difference(&kept, text));
    }
}
