//! `status` and the other views of the health record, with simulated machines.

use insta::assert_snapshot;
use serde_json::Value;

use crate::project::Project;
use crate::project::SMALL;

fn install_and_switch_off(machines: &[&str]) -> Project {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    assert_eq!(project.run(&["status", "--simulate", "--check"]).code, 0);
    for machine in machines {
        assert_eq!(project.run(&["simulate", "power-off", machine]).code, 0);
    }
    project
}

fn read_status(project: &Project, args: &[&str]) -> Value {
    let ran = project.run(&[&["status", "--simulate", "-o", "json"], args].concat());
    assert_eq!(ran.code, 0, "without --check, an unhealthy cluster is no failure");
    serde_json::from_str(&ran.stdout).unwrap()
}

#[test]
fn every_view_reports_a_machine_without_power() {
    let project = install_and_switch_off(&["w1"]);
    let health = &read_status(&project, &[])["clusters"][0]["health"];
    assert_eq!(health["machines"]["prod-w1"]["status"], "Unreachable");
    assert_eq!(health["problems"].as_array().unwrap().len(), 1, "{health}");
    assert_eq!(project.run(&["status", "--simulate", "--check"]).code, 1);
    assert_eq!(project.run(&["doctor", "--simulate"]).code, 1);
    let views = [&["status"][..], &["node", "list"], &["node", "show", "w1"]];
    assert_snapshot!(views.map(|view| project.run(&[view, &["--simulate"]].concat()).stdout).join("\n"));
}

#[test]
fn the_record_is_shown_as_such_when_the_machines_are_not_asked() {
    let project = install_and_switch_off(&["w1"]);
    let recorded = read_status(&project, &["--offline"]);
    assert_eq!(recorded["clusters"][0]["health"]["machines"]["prod-w1"]["status"], "Ready");
    assert!(recorded["not_asked"]["prod"].is_string(), "{recorded}");

    project.write("nix8s.yaml", b"clusters: [");
    assert!(read_status(&project, &[])["not_asked"]["prod"].is_string());
    let ran = project.run(&["status", "--simulate", "--check"]);
    assert_eq!(ran.code, 1, "a record proves nothing");
    assert_snapshot!(ran.stdout.lines().next().unwrap());
}

#[test]
fn a_dead_machine_counts_until_its_replacement_has_joined() {
    let project = install_and_switch_off(&["w1"]);
    assert_eq!(project.run(&["node", "replace", "w1", "--simulate"]).code, 0);
    assert_eq!(
        read_status(&project, &[])["clusters"][0]["health"]["machines"]["prod-w1"]["status"],
        "Unreachable"
    );
    assert_eq!(project.run(&["status", "--simulate", "--check"]).code, 1);
}

#[test]
fn a_cluster_without_a_record_fails_the_check() {
    let project = Project::new(&crate::project::two());
    assert_eq!(project.run(&["apply", "prod", "--simulate", "--yes"]).code, 0);
    assert_eq!(project.run(&["status", "prod", "--simulate", "--check"]).code, 0);
    assert_eq!(project.run(&["status", "--simulate", "--check"]).code, 1);
}

#[test]
fn members_stay_members_while_the_api_is_down() {
    let project = install_and_switch_off(&["cp1"]);
    assert_ne!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let status = project.run(&["status", "--simulate"]).stdout;
    assert!(status.contains("joined") && !status.contains("provisioned"), "{status}");
}

#[test]
fn a_successful_run_names_the_problems_that_remain() {
    let project = install_and_switch_off(&["w1"]);
    let apply = ["apply", "--simulate", "--yes", "--node", "w2"];
    let read_problems = || {
        let ran = project.run(&[&apply[..], &["-o", "json"]].concat());
        assert_eq!(ran.code, 0, "{}", ran.stdout);
        let ended: Value = serde_json::from_str(ran.stdout.lines().last().unwrap()).unwrap();
        ended["problems"].as_array().unwrap().clone()
    };
    let problems = read_problems();
    assert!(matches!(&problems[..], [problem] if problem["severity"] == "critical"), "{problems:?}");
    assert_snapshot!(project.run(&apply).stdout);

    assert_eq!(project.run(&["simulate", "power-on", "w1"]).code, 0);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    assert!(read_problems().is_empty());
}
