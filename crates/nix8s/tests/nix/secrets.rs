//! No secret is in a system, in an image, or in any of their sources.
//!
//! The evaluation has its own store: afterwards it contains every derivation that the systems need, and every file that
//! was copied. The contents of units, files and scripts are searched too, because a nixpkgs whose packages are never
//! built need not refer to them.

use std::path::Path;

use serde_json::Value;
use serde_json::json;

use super::command;
use super::evaluated;

const SECRET: &str = "hunter2-7c1f0e5b9a";

/// Files that contain the secret. Their paths may be in a system, but not their contents.
const FILES: [&str; 3] = ["key-of-disks", "key-of-deployer", "password-of-alice"];

const MACHINES: [&str; 9] = [
    "haproxy-first",
    "keepalived-first",
    "keepalived-first-installer",
    "keepalived-first-iso",
    "keepalived-iso",
    "keepalived-first-minimal",
    "keepalived-worker",
    "kubeadm-first",
    "kubeadm-worker",
];

const EXPRESSION: &str = r#"
  import (root + "/nix/tests/secrets.nix") {
    inherit lib nix8sLib;
    inherit (given) secret machines;
    kubernetes = lib.versions.majorMinor nixpkgs.legacyPackages.x86_64-linux.kubernetes.version;
    files = /. + given.files;
  }
"#;

/// The places where the secret was found; `None` if nothing can be evaluated.
fn leaks(machines: &[&str]) -> Option<Vec<String>> {
    let directory = tempfile::tempdir().expect("a directory");
    for file in FILES {
        std::fs::write(directory.path().join(file), SECRET).expect("it can be written");
    }
    let inputs = json!({ "secret": SECRET, "files": directory.path(), "machines": machines });
    let (mut nix, _said) = command(&inputs, EXPRESSION)?;
    let root = tempfile::tempdir().expect("a directory");
    nix.args(["--store", &format!("local?root={}", root.path().display())]);
    let all = evaluated(nix);

    let mut found = Vec::new();
    for (machine, of) in all.as_object().expect("a map") {
        let texts = of["texts"].as_array().expect("a list");
        assert!(texts.len() > 100, "{machine}: {}", texts.len());
        let texts = texts.iter().filter_map(Value::as_str).filter(|text| text.contains(SECRET));
        found.extend(texts.map(|text| format!("{machine}: {text}")));
    }
    let mut derivations = 0;
    for entry in std::fs::read_dir(root.path().join("nix/store")).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        let name = path.file_name().expect("it has one").to_string_lossy().into_owned();
        // The directories are those of the flakes.
        if path.is_file() {
            derivations += usize::from(is_derivation(&path));
            let bytes = std::fs::read(&path).expect("it can be read");
            if String::from_utf8_lossy(&bytes).contains(SECRET) {
                found.push(name.clone());
            }
        }
        if FILES.iter().any(|file| name.ends_with(file)) {
            found.push(name);
        }
    }
    assert!(derivations > 100, "{derivations}");
    Some(found)
}

fn is_derivation(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "drv")
}

#[test]
fn no_secret_is_in_a_system_or_an_image() {
    let Some(found) = leaks(&MACHINES) else { return };
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn a_planted_secret_is_found() {
    let Some(found) = leaks(&["planted-first"]) else { return };
    assert!(found.iter().any(|place| place.starts_with("planted-first: ")), "{found:#?}");
    assert!(found.iter().any(|place| place.ends_with(".drv")), "{found:#?}");
}

#[test]
fn the_configuration_in_the_store_has_no_credentials() {
    let document = json!({
        "provisioning": { "terraform": { "backend": { "type": "s3", "secret_key": "MARKER" } } },
        "clusters": { "prod": {
            "secrets": { "token": "MARKER", "agentToken": "MARKER", "provider": "age" },
            "manifests": { "resources": { "db": { "content": { "kind": "Secret", "stringData": { "a": "MARKER" } } } } },
            "helm": {
                "repos": { "own": "https://me:MARKER@example.com" },
                "charts": { "web": { "values": { "password": "${secret:db}", "env": [{ "name": "DB_PASSWORD", "value": "MARKER" }] } } },
            },
        } },
    });
    let expression = r#"import (root + "/nix/lib/without-credentials.nix") { inherit lib; } given"#;
    let Some(stored) = super::evaluate(&document, expression) else { return };
    assert!(
        !stored.to_string().contains("MARKER") && stored.to_string().contains("${secret:db}"),
        "{stored}"
    );
    assert_eq!(stored["clusters"]["prod"]["secrets"], json!({ "provider": "age" }));
}
