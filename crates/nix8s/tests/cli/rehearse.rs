//! `rehearse`: runs `apply` many times in a simulation, and changes nothing.

use crate::project::Project;
use crate::project::SMALL;

#[test]
fn a_rehearsal_tells_how_it_would_go() {
    let project = Project::new(SMALL);
    insta::assert_snapshot!(project.run(&["rehearse", "--runs", "5"]).steady());
    let details = project.run(&["rehearse", "--runs", "5", "-v"]).stdout;
    insta::assert_snapshot!("details", details[details.find("prod: 5 of 5").unwrap()..]);
    assert!(!project.path().join("state").exists(), "rehearsing wrote something");
}

#[test]
fn a_rehearsal_speaks_json() {
    let project = Project::new(SMALL);
    let ran = project.run(&["rehearse", "--runs", "3", "--faults", "many", "-o", "json"]);
    assert_eq!((ran.code, ran.stderr.as_str()), (0, ""), "{}", ran.all());
    insta::assert_snapshot!(ran.stdout);
}

#[test]
fn rehearsing_leaves_state_and_world_as_they_are() {
    let project = Project::new(SMALL);
    project.run(&["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'1.35'").as_bytes());
    let before = project.state("prod.sim");
    assert!(before.len() > 5, "the world and what is remembered of it");
    let ran = project.run(&["rehearse", "--simulate", "--runs", "4", "--faults", "some"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stdout.contains("from the simulated machines"), "{}", ran.all());
    assert!(ran.stdout.contains("A typical run took"), "the change rolls: {}", ran.all());
    assert_eq!(project.state("prod.sim"), before);
    assert_eq!(project.run(&["rehearse", "--simulate", "--runs", "4", "--faults", "some"]).all(), ran.all());
}

#[test]
fn a_run_can_be_repeated_with_its_seed() {
    let project = Project::new(SMALL);
    let many = project.run(&["rehearse", "--runs", "6", "--seed", "40", "-o", "json"]).json();
    let worst = &many["rehearsals"][0]["worst"];
    let replay = worst["replay"].as_str().unwrap();
    let words: Vec<&str> = replay.strip_prefix("nix8s ").unwrap().split(' ').collect();
    let again = project.run(&[&words[..], &["-o", "json"]].concat()).json();
    let mut same = again["rehearsals"][0]["worst"].clone();
    same["replay"] = worst["replay"].clone();
    assert_eq!(same, *worst);
    let replay = project.run(&words);
    assert!(replay.stdout.contains("done    prod-cp1"), "-v tells the story: {}", replay.all());
}

#[test]
fn a_missing_approval_has_its_own_exit_code() {
    let project = Project::new(SMALL);
    project.run(&["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'1.35'").as_bytes());
    let ran =
        project.run(&["rehearse", "--simulate", "--runs", "2", "--faults", "none", "--max-affected", "1"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("need your approval in 2 runs"), "{}", ran.all());
    assert!(ran.stdout.contains("--max-affected 1 --faults none"), "the replay has the flags: {}", ran.all());
}

#[test]
fn a_rehearsal_without_runs_or_with_a_pace_is_refused() {
    let ran = Project::new(SMALL).run(&["rehearse", "--pace", "1"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert_eq!(Project::new(SMALL).run(&["rehearse", "--runs", "0"]).code, 64);
}

/// A project whose cluster has the recorded state of real machines.
fn recorded() -> Project {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let state = project.path().join("state");
    std::fs::rename(state.join("prod.sim"), state.join("prod")).unwrap();
    std::fs::write(state.join("prod/kind"), "real\n").unwrap();
    for entry in std::fs::read_dir(state.join("prod")).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().unwrap().to_str().unwrap().starts_with("world") {
            std::fs::remove_file(path).unwrap();
        }
    }
    project
}

#[test]
fn a_rehearsal_of_real_machines_begins_with_what_was_recorded_and_names_what_was_not() {
    let project = recorded();
    let before = project.state("prod");
    let rehearse = |faults: &str| project.run(&["rehearse", "--runs", "2", "--faults", faults, "-o", "json"]);
    let ran = rehearse("none");
    assert_eq!(ran.code, 0, "{}", ran.all());
    let rehearsal = &ran.json()["rehearsals"][0];
    assert_eq!(
        (&rehearsal["from"], &rehearsal["converged"]),
        (&"recorded".into(), &2.into()),
        "{rehearsal:#}"
    );
    let assumed = rehearsal["assumed"].to_string();
    assert!(assumed.contains("every secret exists") && assumed.contains("labels"), "{assumed}");
    let busy = rehearsal["worst"]["steps"].to_string();
    assert!(!busy.contains("install") && !busy.contains("join"), "everything exists already: {rehearsal:#}");
    // A change is rolled out in spite of faults; an additional machine is blank.
    let more = "      w3: { node: metal, role: worker, ip: 10.0.0.23 }\nprovisioning:";
    let yaml = SMALL.replace("'1.34'", "'1.35'").replace("provisioning:", more);
    project.write("nix8s.yaml", yaml.as_bytes());
    let ran = rehearse("some");
    assert_eq!(ran.code, 0, "{}", ran.all());
    let rehearsal = &ran.json()["rehearsals"][0];
    assert!(rehearsal["assumed"].to_string().contains("prod-w3: never installed"), "{rehearsal:#}");
    assert!(rehearsal["interrupted"]["workers_taken"] == 1, "{rehearsal:#}");
    assert_eq!(project.state("prod"), before, "nothing is written");
    let ran = project.run(&["rehearse", "--runs", "1", "-v"]);
    assert!(ran.stdout.contains("from the last observation of your machines"), "{}", ran.all());
    assert!(ran.stdout.contains("Assumptions for facts that were not recorded"), "{}", ran.all());
}
