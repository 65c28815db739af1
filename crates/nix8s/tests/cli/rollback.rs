//! `nix8s rollback` on simulated machines.

use crate::power::kill_at_each_moment;
use crate::power::list_done;
use crate::project::Project;
use crate::project::SMALL;
use crate::recover::install_cluster;
use crate::recover::run;
use crate::recover::run_checked;

const ROLLBACK: &str = "rollback --yes --simulate";

pub fn edit_configuration(project: &Project, from: &str, to: &str) {
    let text = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
    assert!(text.contains(from), "{text}");
    project.write("nix8s.yaml", text.replacen(from, to, 1).as_bytes());
}

fn list_systems(project: &Project) -> Vec<String> {
    let status = run(project, "node list --simulate -o json").json();
    status["machines"].as_array().unwrap().iter().map(|machine| machine["system"].to_string()).collect()
}

/// A cluster after its second run, and the systems of its first run.
fn update_cluster(distribution: &str) -> (Project, Vec<String>) {
    let project = install_cluster(distribution, 3);
    let first = list_systems(&project);
    edit_configuration(&project, "server: { ", "server: { boot: { kernelParams: [one] }, ");
    run_checked(&project, "apply --yes --simulate");
    assert_ne!(list_systems(&project), first);
    (project, first)
}

#[test]
fn a_rollback_names_a_machine_that_the_earlier_run_did_not_have() {
    let project = install_cluster("k3s", 1);
    edit_configuration(&project, "server: { ", "server: { boot: { kernelParams: [one] }, ");
    edit_configuration(&project, "w1:", "w2: { node: server, role: worker, ip: 10.0.0.22 }\n      w1:");
    run_checked(&project, "apply --yes --simulate");
    let ran = run(&project, ROLLBACK);
    assert!(ran.stdout.lines().last().unwrap().contains("prod-w2"), "{}", ran.stdout);
}

#[test]
fn a_rollback_does_not_name_a_removed_machine() {
    let project = install_cluster("k3s", 1);
    edit_configuration(&project, "server: { ", "server: { boot: { kernelParams: [one] }, ");
    run_checked(&project, "node delete w1 --simulate");
    run_checked(&project, "apply --yes --remove w1 --simulate");
    let ran = run(&project, ROLLBACK);
    assert!(ran.code == 0 && !ran.stdout.lines().last().unwrap().contains("prod-w1"), "{}", ran.all());
}

#[test]
fn a_rollback_builds_nothing_and_holds_until_the_configuration_changes() {
    for distribution in ["k3s", "kubeadm"] {
        let (project, first) = update_cluster(distribution);
        let builds = list_done(&project, "build").len();
        run_checked(&project, ROLLBACK);
        let applied = run_checked(&project, "apply --yes --simulate");
        assert!(applied.contains("is held at an earlier run"), "{applied}");
        assert!(
            run_checked(&project, "plan --simulate").contains("held at the systems of run 1"),
            "{applied}"
        );
        assert_eq!((list_systems(&project), list_done(&project, "build").len()), (first.clone(), builds));

        edit_configuration(&project, "[one]", "[two]");
        assert!(run(&project, "plan --simulate").stderr.contains("ends the hold at run 1"));
        run_checked(&project, "apply --yes --simulate");
        assert!(!run_checked(&project, "plan --simulate").contains("held"));
        assert_ne!(list_systems(&project), first);
    }
}

#[test]
fn a_killed_rollback_is_finished_by_the_same_command() {
    let (project, first) = update_cluster("k3s");
    let switches = list_done(&project, "switch").len();
    kill_at_each_moment(&project, ROLLBACK, 53, |copy| {
        run_checked(copy, ROLLBACK);
        assert_eq!(list_systems(copy), first);
        assert!(list_done(copy, "switch").len() <= switches + 4);
    });
}

#[test]
fn a_released_cluster_returns_to_the_configured_systems() {
    let (project, _) = update_cluster("k3s");
    let second = list_systems(&project);
    run_checked(&project, ROLLBACK);
    assert!(run(&project, ROLLBACK).stderr.contains("is already held at run 1"));
    run_checked(&project, "rollback --release --simulate");
    assert!(!run_checked(&project, "status --simulate").contains("is held"));
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_systems(&project), second);
}

#[test]
fn a_rollback_does_not_downgrade_kubernetes() {
    let project = install_cluster("k3s", 1);
    edit_configuration(&project, "'1.35'", "'1.36'");
    run_checked(&project, "apply --yes --simulate");
    let refused = run(&project, ROLLBACK);
    assert!(refused.code == 4 && refused.stderr.contains("would change from v1.36"), "{}", refused.all());
    assert!(!run_checked(&project, "plan --simulate").contains("held"));
}

#[test]
fn a_machine_that_was_down_follows_the_rollback_when_it_answers_again() {
    let (project, first) = update_cluster("k3s");
    run_checked(&project, "simulate power-off w1");
    assert_eq!(run(&project, ROLLBACK).code, 1);
    run_checked(&project, "simulate power-on w1");
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_systems(&project), first);
}

#[test]
fn a_control_plane_that_was_silent_during_the_rollback_is_not_downgraded() {
    let project = install_cluster("k3s", 3);
    edit_configuration(&project, "'1.35'", "'1.36'");
    run_checked(&project, "apply --yes --simulate --node cp1");
    run_checked(&project, "simulate cut cp1");
    let refused = run(&project, ROLLBACK);
    assert!(refused.code != 0 && refused.stderr.contains("prod-cp1"), "{}", refused.all());
    run_checked(&project, "simulate reconnect cp1");
    assert!(!run_checked(&project, "plan --simulate").contains("is held"));
}

#[test]
fn a_rollback_does_not_cross_a_change_of_the_unlock_method() {
    let project = Project::new(&SMALL.replace("/dev/sda", "/dev/sda, encryption: { unlock: ssh }"));
    run_checked(&project, "apply --yes --simulate");
    edit_configuration(&project, "unlock: ssh", "unlock: tpm");
    run_checked(&project, "apply --yes --simulate");
    assert!(run(&project, ROLLBACK).stderr.contains("disk unlock method"));
}

#[test]
fn a_rollback_warns_that_it_undoes_the_run_of_a_colleague() {
    let project = install_cluster("k3s", 1);
    let colleague = crate::recover::copy_project(&project);
    crate::team::change_computer(&colleague);
    edit_configuration(&colleague, "server: { ", "server: { boot: { kernelParams: [one] }, ");
    run_checked(&colleague, "apply --yes --simulate");
    let world = "state/prod.sim/world.jsonl";
    std::fs::copy(colleague.path().join(world), project.path().join(world)).unwrap();
    let ran = run(&project, ROLLBACK);
    assert!(ran.stderr.contains("another computer has changed systems"), "{}", ran.all());
}
