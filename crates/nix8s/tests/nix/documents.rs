//! A document has the same meaning in Rust and in Nix: nix8s reads the output of flakes, and both have the same
//! defaults.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::Command;
use std::process::Stdio;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load_resolved_document;
use nix8s_core::config::input::load_written_document;
use nix8s_core::value::syntax::Severity;
use serde_json::Value;
use serde_json::json;

use super::ROOT;
use super::evaluate;

/// The output `nix8s` of each flake.
const OUTPUTS: &str = r#"
  let
    flake = template: inputs: ((import (root + "/templates/${template}/flake.nix")).outputs inputs).nix8s;
    nix8s = {
      lib = nix8sLib;
      flakeModules = import (root + "/nix") { inherit nix8sLib; package = _: null; };
    };
  in
  lib.mapAttrs (name: _: (nix8sLib.fromDocument (import (root + "/nix/tests/examples/${name}")) { }).nix8s)
    (builtins.readDir (root + "/nix/tests/examples"))
  // {
    "templates/flake" = flake "flake" { inherit nixpkgs flake-parts nix8s; self = { }; };
    "templates/nico" = (nix8sLib.fromClusterNix { dir = root + "/templates/nico"; version = "1.32"; }).nix8s;
  }
"#;

/// The meaning of each document, without the document itself.
const MEANINGS: &str = r#"
  let
    meaning = document:
      let inherit (nix8sLib.systems { inherit document; }) fleet; in
      {
        inherit (fleet) nixpkgs users;
        # Without what says nothing about systems.
        clusters = lib.mapAttrs (_: cluster: removeAttrs cluster [ "gates" "upgrade" ]) fleet.clusters;
      };
  in
  lib.mapAttrs (_: lib.mapAttrs (_: meaning)) given
"#;

fn source(name: &str, at: DocumentPart, bytes: Vec<u8>) -> Vec<Source> {
    vec![Source { name: name.to_owned(), at, bytes }]
}

#[test]
fn outputs_of_flakes_are_valid_configurations() {
    let Some(outputs) = evaluate(&json!({}), OUTPUTS) else { return };
    let outputs = outputs.as_object().expect("a map");
    assert!(outputs.len() >= 5, "{outputs:?}");
    for (flake, document) in outputs {
        let mut nix8s = Command::new(env!("CARGO_BIN_EXE_nix8s"));
        nix8s.args(["--config", "-", "validate"]).env_clear().stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut nix8s = nix8s.stderr(Stdio::piped()).spawn().expect("it can be started");
        let mut stdin = nix8s.stdin.take().expect("it has one");
        stdin.write_all(document.to_string().as_bytes()).expect("it reads");
        drop(stdin);
        let output = nix8s.wait_with_output().expect("it ends");
        let transcript =
            String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{flake}: {transcript}");
    }
}

#[test]
fn rust_and_nix_have_the_same_defaults() {
    let mut all = BTreeMap::new();
    let mut add = |name: String, sources: &[Source]| {
        let (written, mut problems) = load_written_document(sources);
        problems.retain(|problem| problem.severity == Severity::Error);
        let Some(written) = written else { panic!("{name}: {problems:?}") };
        let Some(resolved) = load_resolved_document(sources).0 else { panic!("{name}") };
        all.insert(name, json!({ "written": written.document, "resolved": without_redacted(resolved) }));
    };
    for entry in std::fs::read_dir(format!("{ROOT}/examples")).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        if path.is_dir() {
            continue;
        }
        let name = path.file_name().expect("it has one").to_string_lossy().into_owned();
        add(
            name.clone(),
            &source(&name, DocumentPart::Document, std::fs::read(&path).expect("it can be read")),
        );
    }
    let Some(outputs) = evaluate(&json!({}), OUTPUTS) else { return };
    for (flake, document) in outputs.as_object().expect("a map") {
        add(flake.clone(), &source(flake, DocumentPart::Flake, document.to_string().into_bytes()));
    }
    // Documents with few settings, and those of other tools, read by Rust first, and by Nix alone.
    for (name, document) in little() {
        add(name.to_owned(), &source(name, DocumentPart::Document, document.to_string().into_bytes()));
    }
    let Some(meanings) = evaluate(&serde_json::to_value(&all).expect("it is JSON"), MEANINGS) else { return };
    let mut differs = Vec::new();
    for (name, of) in meanings.as_object().expect("a map") {
        difference(name, &of["written"], &of["resolved"], &mut differs);
    }
    assert!(differs.is_empty(), "as it is written, and with what Rust adds:\n{}", differs.join("\n"));
}

fn little() -> Vec<(&'static str, Value)> {
    let cluster = |more: Value| {
        let mut cluster = json!({ "members": {
            "b": { "role": "control-plane", "ip": "10.0.0.12" },
            "a": { "role": "control-plane", "ip": "10.0.0.11" },
            "w": { "role": "worker", "ip": "10.0.0.21", "ssh": { "host": "w.example.com" } },
        } });
        cluster.as_object_mut().expect("a map").extend(more.as_object().expect("a map").clone());
        let nodes = json!({ "above": { "network": { "mac": "02:00:00:00:00:02" } }, "shared": { "extends": "above" } });
        json!({ "clusters": { "c": cluster }, "nodes": nodes, "provisioning": { "manual": {} } })
    };
    vec![
        ("nothing", cluster(json!({}))),
        ("a vip", cluster(json!({ "ha": { "vip": "10.0.0.5" } }))),
        ("HAProxy", cluster(json!({ "ha": { "vip": "10.0.0.5", "mode": "haproxy" } }))),
        ("kubeadm with a vip", cluster(json!({ "distribution": "kubeadm", "ha": { "vip": "10.0.0.5" } }))),
        ("a first server", cluster(json!({ "ha": { "firstServer": "b" } }))),
        (
            "one MAC address on several machines",
            cluster(json!({ "members": {
                "a": { "role": "control-plane", "ip": "10.0.0.11", "node": { "network": { "mac": "02:00:00:00:00:01" } } },
                "b": { "role": "worker", "ip": "10.0.0.12", "node": "shared" },
                "c": { "role": "worker", "ip": "10.0.0.13", "node": "shared", "network": { "mac": "02:00:00:00:00:03" } },
                "d": { "role": "worker", "ip": "10.0.0.14", "node": "shared" },
            } })),
        ),
        ("a network", cluster(json!({ "network": { "serviceCidr": "10.96.0.0/12" } }))),
        (
            "an IPv6 network",
            cluster(json!({
                "members": { "a": { "role": "control-plane", "ip": "fd00::11" } },
                "network": { "podCidr": "fd00:42::/56", "serviceCidr": "fd00:43::/112" },
            })),
        ),
        (
            "features that are configured and not switched",
            cluster(json!({
                "metallb": { "addresses": ["10.0.0.100-10.0.0.120"] },
                "linstor": { "storage": { "type": "lvm" } },
                "members": { "a": {
                    "role": "control-plane", "ip": "10.0.0.11",
                    "install": { "disk": "/dev/disk/by-id/a", "encryption": { "keyFile": "./key" } },
                    "extensions": {
                        "gpu": { "vendor": "amd" }, "zfs": { "hostId": "8425e349" }, "storage": {},
                        "monitoring": { "nodeExporter": true, "enable": false }, "drbd": { "devices": [] },
                    },
                } },
            })),
        ),
        ("k0s", cluster(json!({ "distribution": "k0s", "version": "1.34" }))),
        ("Cozystack", cluster(json!({ "cozystack": { "host": "example.com" }, "version": "v1.34.2+k3s1" }))),
    ]
}

/// Nix does not get secrets.
fn without_redacted(value: Value) -> Value {
    match value {
        Value::Object(entries) => entries
            .into_iter()
            .filter(|(_, value)| value.as_str() != Some(nix8s_core::value::redacted::MARK))
            .map(|(key, value)| (key, without_redacted(value)))
            .collect(),
        Value::Array(items) => items.into_iter().map(without_redacted).collect(),
        other => other,
    }
}

/// The differences between two values.
fn difference(path: &str, one: &Value, other: &Value, into: &mut Vec<String>) {
    if let (Value::Object(a), Value::Object(b)) = (one, other) {
        let keys = a.keys().chain(b.keys().filter(|key| !a.contains_key(*key)));
        for key in keys {
            let (a, b) = (a.get(key).unwrap_or(&Value::Null), b.get(key).unwrap_or(&Value::Null));
            difference(&format!("{path}.{key}"), a, b, into);
        }
    } else if one != other {
        into.push(format!("{path}: {one} and {other}"));
    }
}

/// Used as by its user: nix itself evaluates the output `nix8s`.
#[test]
fn the_flake_of_the_template_is_read_without_changes() {
    let (Some(nix), Some([nixpkgs, disko, flake_parts])) = (super::nix(), super::inputs()) else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let managed = directory.path().join("nix8s");
    std::fs::create_dir(&managed).expect("it can be made");
    let copied =
        Command::new("cp").arg("-r").args(["flake.nix", "nix"]).arg(&managed).current_dir(ROOT).status();
    assert!(copied.expect("cp can be started").success());
    let template = std::fs::read_to_string(format!("{ROOT}/templates/flake/flake.nix")).expect("it is there");
    let here = |template: &str, url: &str, here: String| {
        assert!(template.contains(url), "{url}");
        template.replacen(url, &here, 1)
    };
    let flake = here(&template, "\"github:NixOS/nixpkgs/nixos-26.11\"", format!("\"path:{nixpkgs}\""));
    let flake = here(&flake, "\"github:hercules-ci/flake-parts\"", format!("\"path:{flake_parts}\""));
    let inputs = format!(
        "\"path:{}\"; disko.url = \"path:{disko}\"; nix8s.inputs.disko.follows = \"disko\"; \
         nix8s.inputs.flake-parts.follows = \"flake-parts\"",
        managed.display()
    );
    let flake = here(&flake, "\"git+file:///path/to/nix8s\"", inputs);
    let project = directory.path().join("project");
    std::fs::create_dir_all(project.join("bin")).expect("it can be made");
    std::fs::write(project.join("flake.nix"), flake).expect("it can be written");
    let program = std::path::absolute(nix.get_program()).expect("there is a directory");
    if program.is_file() {
        std::os::unix::fs::symlink(program, project.join("bin/nix")).expect("it can be made");
    }
    let path = std::env::var("PATH").unwrap_or_default();
    let output = Command::new(env!("CARGO_BIN_EXE_nix8s"))
        .args(["--config", ".", "validate"])
        .current_dir(&project)
        .env("PATH", format!("{}:{path}", project.join("bin").display()))
        .output()
        .expect("it can be started");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
}
