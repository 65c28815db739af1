//! A command uses the same complete configuration from any directory, and however the configuration is named.

use std::process::Command;

use crate::desk::Desk;
use crate::flake::DOCUMENT;
use crate::flake::FLAKE;
use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;
use crate::project::two;

const MANIFEST: &[u8] = b"apiVersion: v1\nkind: Namespace\nmetadata: { name: x }\n";

/// A nix that records its arguments and evaluates every flake to this document.
fn nix(document: &str) -> String {
    format!(
        r##"#!/bin/sh
echo "$*" >> "$0.asked"
case "$*" in
  *"flake metadata"*) echo '{{"locked":{{"narHash":"sha256-x"}},"locks":{{"nodes":{{}}}}}}' ;;
  *"#.nix8s") echo '{document}' ;;
  *) echo '{{}}' ;;
esac
"##
    )
}

#[test]
fn commands_in_a_subdirectory_of_a_flake_use_its_systems_and_secrets() {
    let desk = Desk::new("provider: age");
    std::fs::remove_file(desk.project.path().join("nix8s.yaml")).unwrap();
    desk.project.write("flake.nix", FLAKE.as_bytes());
    desk.project.write("modules/disks.nix", b"{ }");
    let document = DOCUMENT.replace(r#""provisioner""#, r#""secrets":{"provider":"age"},"provisioner""#);
    let nix = desk.program("nix", &nix(&document));
    desk.well(&["secrets", "generate"]);
    let below = |args: &[&str], path: &str| {
        let mut command = desk.command(args);
        command.env("PATH", path).current_dir(desk.project.path().join("modules"));
        Ran::from(command.output().unwrap())
    };
    let bin = desk.home.path().join("bin").display().to_string();
    for args in [&["secrets", "check", "--detailed-exitcode"][..], &["secrets", "generate"]] {
        let ran = below(args, &format!("{bin}:/usr/bin:/bin"));
        assert_eq!((ran.code, ran.all().contains("Generated ")), (0, false), "{}", ran.all());
    }
    // Without ssh on the PATH, no machine is contacted.
    let plan = below(&["plan"], &bin);
    assert_eq!(plan.code, 0, "{}", plan.all());
    let asked = std::fs::read_to_string(nix.with_extension("asked")).unwrap();
    assert!(asked.contains("#nix8sSystems") && !asked.contains("path:"), "{asked}");
    let left = std::fs::read_dir(desk.project.path().join("modules")).unwrap();
    assert_eq!(left.map(|entry| entry.unwrap().file_name()).collect::<Vec<_>>(), ["disks.nix"]);
}

#[test]
fn directories_of_manifests_in_a_project_are_not_another_project() {
    let project = Project::new(SMALL);
    for name in ["gitops/nodes/a.yaml", "gitops/clusters/b.yaml"] {
        project.write(name, MANIFEST);
    }
    let run = |args: &[&str], directory: &str| {
        let mut command: Command = project.command(args);
        command.env_remove("NIX8S_STATE_DIR").env("XDG_STATE_HOME", project.path().join("state"));
        Ran::from(command.current_dir(project.path().join(directory)).output().unwrap())
    };
    assert_eq!(run(&["apply", "--simulate", "--yes"], ".").code, 0);
    for args in [&["status", "--simulate"][..], &["plan", "--simulate"]] {
        let (there, below) = (run(args, "."), run(args, "gitops"));
        assert!(there.stdout.contains("prod"), "{}", there.all());
        assert_eq!(below.steady(), there.steady());
    }
}

#[test]
fn a_file_with_an_api_version_is_no_manifest_if_it_has_settings() {
    let project = Project::new(SMALL);
    project.write("clusters/flux.yaml", MANIFEST);
    let ran = project.run(&["validate"]);
    insta::assert_snapshot!(ran.all(), @r"
    exit 0
    --- stdout
    The configuration is valid: 1 cluster, 3 machines.
    --- stderr
    clusters/flux.yaml is ignored: it is a Kubernetes manifest.
    Not checked: NixOS systems, charts and manifests. Run `nix8s validate --full`.
    ");
    assert_eq!(project.run(&["validate", "-q"]).all(), "exit 0\n");

    let dev = "apiVersion: v1\nversion: '1.34'\nmembers: { cp1: { node: metal, role: control-plane, ip: 10.0.1.11 } }\n";
    project.write("clusters/dev.yaml", dev.as_bytes());
    project.write("policy.yaml", b"apiVersion: nix8s/v1\nkind: Policy\ninterrupt: false\n");
    insta::assert_snapshot!(project.run(&["validate", "-q"]).all());
}

#[test]
fn standard_input_is_read_once_and_used_for_the_whole_command() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let changed = SMALL.replace("ip: 10.0.0.22 }", "ip: 10.0.0.22, kubernetes: { labels: { a: b } } }");
    let plan = project.run_reading(&["plan", "--simulate", "--config", "-"], changed.as_bytes());
    assert_eq!(plan.code, 0, "{}", plan.all());
    assert!(plan.stdout.contains("changed in the configuration"), "{}", plan.all());
}

/// The default configuration file is the same project if it is named explicitly. Another file next to it is another
/// project.
#[test]
fn files_in_the_same_directory_are_separate_projects() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let renamed = SMALL.replace("  prod:", "  shop:");
    project.write("nix8s.yaml", renamed.as_bytes());
    for config in [&[][..], &["--config", "nix8s.yaml"], &["--config", "."]] {
        let ran = project.run(&[&["plan", "--simulate"], config].concat());
        assert_eq!(ran.code, 4, "{config:?}: {}", ran.all());
        assert!(ran.stderr.contains("Clusters cannot be renamed"), "{}", ran.all());
    }
    project.write("nix8s.yaml", SMALL.as_bytes());

    let dev = two().replace("  prod:", "  test:").replace("10.0.0.", "10.0.2.");
    project.write("dev.yaml", dev.as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes", "--config", "dev.yaml"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    for config in ["nix8s.yaml", "dev.yaml"] {
        let plan = project.run(&["plan", "--simulate", "--config", config]);
        assert!(!plan.stdout.contains("nix8s destroy"), "{config}: {}", plan.all());
    }
    // A cluster in its own configuration file keeps its name too, and is reported if it is missing.
    project.write("dev.yaml", dev.replace("  dev:", "  try:").as_bytes());
    let ran = project.run(&["plan", "--simulate", "--config", "dev.yaml"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    project.write("dev.yaml", SMALL.replace("  prod:", "  test:").replace("10.0.0.", "10.0.2.").as_bytes());
    let plan = project.run(&["plan", "--simulate", "--config", "dev.yaml"]);
    assert!(plan.stdout.contains("`nix8s destroy dev --simulate`"), "{}", plan.all());
}
