//! Defines the allowed dependencies of each crate. The workspace is split into crates in order to forbid dependencies.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

use crate::repository::Repository;

/// The exact dependencies of a crate. The list is exact so that entries which are no longer needed get removed.
struct Allowed {
    package: &'static str,
    managed: &'static [&'static str],
    others: &'static [&'static str],
    /// Crates of this workspace that only its tests may use.
    tests: &'static [&'static str],
}

/// All crates, in the order of their dependencies: core ← engine ← sim ← nix8s, core ← boot ← nix8s, and core ← node ← nix8s.
const ALLOWED: &[Allowed] = &[
    Allowed {
        package: "nix8s-core",
        managed: &[],
        others: &[
            "clap",
            "granit-parser",
            "ipnet",
            "jiff",
            "base64",
            "percent-encoding",
            "regex-lite",
            "schemars",
            "serde",
            "serde_json",
            "sha2",
            "strsim",
            "thiserror",
            "x509-cert",
            "zeroize",
        ],
        tests: &[],
    },
    Allowed {
        package: "nix8s-engine",
        managed: &["nix8s-core"],
        others: &[
            "async-trait",
            "base64",
            "bcrypt",
            "flate2",
            "futures-util",
            "getrandom",
            "http",
            "http-body-util",
            "hyper",
            "hyper-util",
            "jiff",
            "k8s-openapi",
            "kube",
            "kube-runtime",
            "pem",
            "rcgen",
            "rustix",
            "rustls",
            "schemars",
            "serde",
            "serde-saphyr",
            "serde_json",
            "thiserror",
            "tokio",
            "tokio-rustls",
            "tower",
            "tracing",
        ],
        tests: &["nix8s-lab"],
    },
    Allowed {
        package: "nix8s-sim",
        managed: &["nix8s-core", "nix8s-engine"],
        others: &["async-trait", "ipnet", "jiff", "rustix", "schemars", "serde", "serde_json", "tokio"],
        tests: &[],
    },
    // Every machine gets this crate, so it has no async runtime, Kubernetes client or simulator.
    Allowed {
        package: "nix8s-node",
        managed: &["nix8s-core"],
        others: &[
            "age",
            "base64",
            "clap",
            "flate2",
            "jiff",
            "ring",
            "rustix",
            "rustls",
            "serde",
            "serde_json",
            "sha2",
            "socket2",
            "tar",
            "tempfile",
            "thiserror",
            "x509-cert",
        ],
        tests: &["nix8s-lab"],
    },
    Allowed {
        package: "nix8s-boot",
        managed: &["nix8s-core"],
        others: &[
            "axum",
            "futures-util",
            "getrandom",
            "hyper",
            "hyper-util",
            "ipnet",
            "jiff",
            "lru",
            "nix",
            "rustix",
            "rustls",
            "schemars",
            "serde",
            "serde_json",
            "socket2",
            "thiserror",
            "tokio",
            "tokio-rustls",
        ],
        tests: &["nix8s-node"],
    },
    Allowed {
        package: "nix8s",
        managed: &["nix8s-boot", "nix8s-core", "nix8s-engine", "nix8s-node", "nix8s-sim"],
        others: &[
            "age",
            "async-trait",
            "axum",
            "axum-extra",
            "hyper",
            "hyper-util",
            "base64",
            "clap",
            "clap_complete",
            "clap_mangen",
            "flate2",
            "futures-util",
            "getrandom",
            "include_dir",
            "indicatif",
            "ipnet",
            "jiff",
            "lru",
            "maud",
            "md-5",
            "mimalloc",
            "notify",
            "prometheus-client",
            "rnix",
            "rustix",
            "rusty-s3",
            "sd-notify",
            "schemars",
            "serde",
            "serde_json",
            "signal-hook",
            "simple-dns",
            "socket2",
            "ssh-key",
            "strsim",
            "tar",
            "tempfile",
            "thiserror",
            "textwrap",
            "tokio",
            "tracing",
            "tracing-subscriber",
            "unicode-width",
        ],
        tests: &["nix8s-lab"],
    },
    // For tests and experiments: no release depends on it.
    Allowed {
        package: "nix8s-lab",
        managed: &[],
        others: &["include_dir", "rustix", "serde_json", "sha2", "tempfile", "thiserror"],
        tests: &[],
    },
    Allowed { package: "xtask", managed: &[], others: &["nix", "serde_json"], tests: &[] },
];

/// Crates that core may not depend on, even indirectly: for clocks, sockets, other programs, random numbers.
const OUT_OF_REACH_OF_CORE: &[&str] =
    &["getrandom", "hyper", "kube", "mio", "rand", "reqwest", "rustix", "socket2", "tokio", "uuid"];

/// Complains about dependencies that a crate may not have, and about allowed ones that are not used.
pub fn check(repository: &Repository) -> Vec<String> {
    let mut complaints = match read_metadata() {
        Ok(metadata) => check_direct_dependencies(&metadata, ALLOWED),
        Err(why) => vec![format!("cargo metadata: {why}")],
    };
    match repository.file("Cargo.lock") {
        Some(lock) => {
            let reached = find_transitive_dependencies(&lock.text, ALLOWED[0].package, ALLOWED[0].others);
            for name in OUT_OF_REACH_OF_CORE.iter().filter(|name| reached.contains(**name)) {
                complaints.push(format!("nix8s-core reaches {name} through its dependencies"));
            }
        }
        None => complaints.push("there is no Cargo.lock".to_owned()),
    }
    complaints.extend(check_reasons(repository));
    complaints
}

fn read_metadata() -> Result<Value, String> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let arguments = ["metadata", "--format-version", "1", "--no-deps", "--offline"];
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let output = Command::new(cargo)
        .args(arguments)
        .args(["--manifest-path", manifest])
        .output()
        .map_err(|e| e.to_string())?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    serde_json::from_slice(&output.stdout).map_err(|e| e.to_string())
}

/// Compares the direct dependencies of each package with the allowed ones.
fn check_direct_dependencies(metadata: &Value, allowed: &[Allowed]) -> Vec<String> {
    let packages: Vec<&Value> = metadata["packages"].as_array().into_iter().flatten().collect();
    let managed: BTreeSet<&str> = packages.iter().filter_map(|package| package["name"].as_str()).collect();
    let mut complaints = Vec::new();
    for package in &packages {
        let name = package["name"].as_str().unwrap_or_default();
        let Some(row) = allowed.iter().find(|row| row.package == name) else {
            complaints.push(format!("{name} has no row in xtask/src/tidy/dependencies.rs"));
            continue;
        };
        let mut unused: BTreeSet<&str> =
            row.managed.iter().chain(row.others).chain(row.tests).copied().collect();
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let used = dependency["name"].as_str().unwrap_or_default();
            // Tests may use any crate, except those of this workspace that are higher in the order.
            let is_for_tests = dependency["kind"].as_str() == Some("dev");
            if is_for_tests && !managed.contains(used) {
                continue;
            }
            let is_allowed = row.managed.contains(&used)
                || row.others.contains(&used)
                || is_for_tests && row.tests.contains(&used);
            if is_allowed {
                unused.remove(used);
            } else {
                complaints.push(format!("{name} depends on {used}, which it may not"));
            }
        }
        complaints.extend(
            unused.iter().map(|u| format!("{name} may depend on {u} and does not: take it off the list")),
        );
    }
    complaints
}

/// The transitive dependencies of a package through these direct dependencies, according to the lock file. The lock file adds the
/// version to a name that has several versions: ` "digest 0.11.3",`.
fn find_transitive_dependencies<'a>(lock: &'a str, package: &str, roots: &[&str]) -> BTreeSet<&'a str> {
    let mut graph: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for entry in lock.split("[[package]]").skip(1) {
        let value = |key: &str| {
            let line = entry.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(" = \""));
            line.and_then(|value| value.strip_suffix('"')).unwrap_or_default()
        };
        let line = |line: &'a str| line.strip_prefix(" \"")?.strip_suffix("\",");
        let uses: Vec<&str> = entry.lines().filter_map(line).collect();
        let name = value("name");
        graph.insert(format!("{name} {}", value("version")), uses.clone());
        // The name without a version is unique only if there is one version.
        graph.insert(name.to_owned(), uses);
    }
    let name = |dependency: &'a str| dependency.split(' ').next().unwrap_or_default();
    let own = graph.get(package).into_iter().flatten();
    let mut next: Vec<&str> = own.copied().filter(|dependency| roots.contains(&name(dependency))).collect();
    let (mut seen, mut reached) = (BTreeSet::new(), BTreeSet::new());
    while let Some(dependency) = next.pop() {
        // clap measures the terminal only to print help, which core never does.
        if name(dependency) != "terminal_size" && seen.insert(dependency) {
            reached.insert(name(dependency));
            next.extend(graph.get(dependency).into_iter().flatten());
        }
    }
    reached
}

/// Requires that third-party dependencies of the workspace have a reason.
fn check_reasons(repository: &Repository) -> Vec<String> {
    /// Crates that every Rust programmer knows.
    const OBVIOUS: &[&str] = &["proptest", "serde", "serde_json", "thiserror", "tokio", "futures-util"];
    let Some(manifest) = repository.file("Cargo.toml") else {
        return vec!["there is no Cargo.toml".to_owned()];
    };
    let table = manifest.text.split("[workspace.dependencies]").nth(1).unwrap_or_default();
    let table = table.split("\n[").next().unwrap_or_default();
    let rows =
        table.lines().filter_map(|line| line.split_once(" = ").map(|(name, rest)| (name.trim(), rest)));
    rows.filter(|(name, rest)| !rest.contains('#') && !rest.contains("path = ") && !OBVIOUS.contains(name))
        .map(|(name, _)| format!("Cargo.toml: {name} does not say why it is here"))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::with;
    use super::*;

    const ONLY: &[Allowed] = &[Allowed { package: "a", managed: &["b"], others: &["serde"], tests: &[] }];

    fn complaints(dependencies: &Value) -> Vec<String> {
        let packages = json!([{ "name": "a", "dependencies": dependencies }]);
        check_direct_dependencies(&json!({ "packages": packages }), ONLY)
    }

    #[test]
    fn a_dependency_that_is_not_allowed_is_found() {
        let fine = json!([{ "name": "b", "kind": null }, { "name": "serde", "kind": null }]);
        assert_eq!(complaints(&fine), Vec::<String>::new());
        let kube = json!([{ "name": "b", "kind": null }, { "name": "serde", "kind": null }, { "name": "kube", "kind": null }]);
        assert_eq!(complaints(&kube), ["a depends on kube, which it may not"]);
    }

    #[test]
    fn a_crate_for_tests_is_not_a_normal_dependency() {
        let row = |package, tests| Allowed { package, managed: &[], others: &[], tests };
        let allowed = [row("a", &["lab"]), row("lab", &[])];
        let with = |kind: Value| {
            let a = json!({ "name": "a", "dependencies": [{ "name": "lab", "kind": kind }] });
            check_direct_dependencies(
                &json!({ "packages": [a, { "name": "lab", "dependencies": [] }] }),
                &allowed,
            )
        };
        assert_eq!(with(json!("dev")), Vec::<String>::new());
        assert_eq!(with(Value::Null)[0], "a depends on lab, which it may not");
    }

    #[test]
    fn an_unused_allowance_is_found() {
        let less = json!([{ "name": "b", "kind": null }]);
        assert_eq!(complaints(&less), ["a may depend on serde and does not: take it off the list"]);
    }

    #[test]
    fn indirect_dependencies_are_found() {
        let lock = r#"
[[package]]
name = "core"
version = "0.1.0"
dependencies = [
 "b",
 "c 1.0.0",
 "mio",
]

[[package]]
name = "c"
version = "1.0.0"
dependencies = [
 "tokio",
]

[[package]]
name = "c"
version = "2.0.0"
dependencies = [
 "hyper",
]
"#;
        // Dependencies of its tests do not count, nor do those of another version of a package.
        assert_eq!(
            find_transitive_dependencies(lock, "core", &["b", "c"]),
            BTreeSet::from(["b", "c", "tokio"])
        );
    }

    #[test]
    fn a_dependency_without_a_reason_is_found() {
        let manifest =
            "[workspace.dependencies]\nclap = \"4\" # the command line\nmio = \"1\"\n\n[profile.dev]\n";
        assert_eq!(
            check_reasons(&with(&[("Cargo.toml", manifest)])),
            ["Cargo.toml: mio does not say why it is here"]
        );
    }
}
