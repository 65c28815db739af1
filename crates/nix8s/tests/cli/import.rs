//! `config import`: configurations of other tools, and the result of importing them.

use std::path::PathBuf;

use crate::project::Project;
use crate::project::Ran;

fn fixture(name: &str) -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../nix8s-core/tests/import")).join(name)
}

/// An empty directory with a fixture in it.
pub fn project(name: &str) -> (Project, String) {
    let project = Project::new("");
    std::fs::remove_file(project.path().join("nix8s.yaml")).unwrap();
    let file = name.rsplit('/').next().unwrap().to_owned();
    project.write(&file, &std::fs::read(fixture(name)).unwrap());
    (project, file)
}

pub fn import(project: &Project, design: &str, file: &str) -> Ran {
    project.run(&["config", "import", "--from", design, file, "--write", "nix8s.yaml"])
}

#[test]
fn an_imported_configuration_is_printed_and_what_is_lost_is_listed() {
    let (project, file) = project("cluster-nix/function.json");
    let ran = project.run(&["config", "import", "--from", "cluster-nix", &file]);
    insta::assert_snapshot!(ran.all());
}

#[test]
fn the_full_example_of_cozystack_bootstrap_becomes_a_configuration_of_today() {
    let (project, file) = project("cluster-config/full.json");
    insta::assert_snapshot!(project.run(&["config", "import", "--from", "cluster-config", &file]).all());
}

#[test]
fn a_hive_becomes_a_configuration_of_today() {
    let (project, file) = project("hive/hive.json");
    insta::assert_snapshot!(project.run(&["config", "import", "--from", "hive", &file]).all());
}

#[test]
fn a_configuration_of_today_needs_no_import() {
    for design in ["cluster-config", "cluster-nix", "hive"] {
        let ran = import(&Project::new(crate::project::SMALL), design, "nix8s.yaml");
        let message = "this is already a nix8s configuration, and needs no import";
        assert!(ran.code == 3 && ran.stderr.contains(message), "{design}: {}", ran.all());
    }
}

#[test]
fn nothing_is_overwritten() {
    let (project, file) = project("cluster-nix/ha.json");
    project.write("nix8s.yaml", b"mine");
    let ran = import(&project, "cluster-nix", &file);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert_eq!(std::fs::read(project.path().join("nix8s.yaml")).unwrap(), b"mine");
}

#[test]
fn the_list_is_also_printed_as_json() {
    let (project, file) = project("cluster-nix/function.json");
    let ran = project.run(&["config", "import", "--from", "cluster-nix", &file, "-o", "json"]);
    assert_eq!((ran.code, ran.stderr.as_str()), (0, ""), "{}", ran.all());
    let document = ran.json();
    assert_eq!(document["config"]["clusters"]["home"]["distribution"], "k3s");
    let paths: Vec<&str> =
        document["notes"].as_array().unwrap().iter().map(|note| note["path"].as_str().unwrap()).collect();
    assert_eq!(paths, ["clusterToken", "machine-ssh-private-key", "nodes", "vip"]);
}

#[test]
fn hostile_names_are_errors_of_the_result_and_stay_strings() {
    let (project, _) = project("cluster-nix/ha.json");
    let hostile =
        br#"{"name": "x", "vip": "$(id)", "controlPlane": [{"name": "a\"; b = ${x}", "ip": "10.0.0.1"}]}"#;
    let ran = project.run_reading(&["config", "import", "--from", "cluster-nix", "-"], hostile);
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(ran.stdout.contains(r#""a\"; b = ${x}":"#), "{}", ran.all());
    assert!(ran.stderr.contains("is not a DNS label"), "{}", ran.all());
}

#[test]
fn a_nix_file_without_nix_is_refused_with_advice() {
    let (project, file) = project("cluster-nix/ha.nix");
    let ran = project.run(&["config", "import", "--from", "cluster-nix", &file]);
    assert_eq!(ran.code, 5, "{}", ran.all());
    assert!(ran.stderr.contains("could not run nix") && ran.stderr.contains("hint:"), "{}", ran.all());
}

#[test]
fn invalid_json_is_refused_with_its_position() {
    let (project, _) = project("cluster-nix/ha.json");
    let ran = project.run_reading(&["config", "import", "--from", "hive", "-"], b"{\"a\": [}");
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(ran.stderr.contains("<stdin>:1:"), "{}", ran.all());
}

/// A program called nix that records its arguments and prints a recorded answer.
fn recorded_nix(project: &Project, answer: &str) {
    use std::os::unix::fs::PermissionsExt;
    project.write("answer.json", answer.as_bytes());
    project.write("bin/nix", b"#!/bin/sh\nfor argument; do echo \"$argument\"; done > arguments\nread -r line < answer.json\necho \"$line\"\n");
    let nix = project.path().join("bin/nix");
    std::fs::set_permissions(nix, std::fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn nix_files_are_read_through_nix_and_their_paths_are_those_of_the_directory() {
    let (project, file) = project("hive/hive.nix");
    let here = project.path().canonicalize().unwrap();
    let alpha = format!(
        r#"{{"alpha": {{"imports": ["{0}/alpha.nix", "/elsewhere/x.nix"], "deployment": {{"targetHost": "10.0.0.1"}}}}}}"#,
        here.display()
    );
    recorded_nix(&project, &alpha);
    let mut command = project.command(&["config", "import", "--from", "hive", &file]);
    let output = command.env("PATH", project.path().join("bin")).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(3), "a module outside of the project makes the result invalid");
    assert!(stdout.contains("- ./alpha.nix") && stdout.contains("- /elsewhere/x.nix"), "{stdout}");
    let arguments = std::fs::read_to_string(project.path().join("arguments")).unwrap();
    assert!(arguments.contains(&format!("--file\n{}/hive.nix\n--apply\n", here.display())), "{arguments}");
}
