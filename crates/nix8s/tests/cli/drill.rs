//! `nix8s rehearse --lose`: the fire drill.

use crate::recover::install_cluster;
use crate::recover::run;
use crate::recover::run_checked;

#[test]
fn the_commands_of_a_drill_follow_from_the_damage_and_the_drill_changes_nothing() {
    for distribution in ["k3s", "kubeadm", "k0s"] {
        let project = install_cluster(distribution, 3);
        run_checked(&project, "backup now --simulate");
        let before = project.state("prod.sim");
        for (lost, api_survives, verbs) in [
            ("cp1,w1", true, "node node apply"),
            ("cp1,cp3,w1", false, "recover node node node apply"),
            ("cp1,cp2,cp3", false, "node node node apply restore apply"),
            ("cp1,cp2,cp3,w1", false, "node node node node apply restore apply"),
        ] {
            let ran = run(&project, &format!("rehearse --lose {lost} --simulate -o json"));
            assert_eq!(ran.code, 0, "{distribution}, {lost}: {}", ran.all());
            let drill = ran.json();
            let steps = drill["steps"].as_array().unwrap().iter();
            let found: Vec<&str> =
                steps.filter_map(|step| step["command"].as_str()?.split(' ').nth(1)).collect();
            assert_eq!((found.join(" ").as_str(), &drill["apiSurvives"]), (verbs, &api_survives.into()));
        }
        assert_eq!(project.state("prod.sim"), before);
    }
}

#[test]
fn a_drill_fails_without_a_backup_and_its_runbook_replaces_only_a_runbook() {
    let project = install_cluster("k3s", 1);
    let ran = run(&project, "rehearse --lose cp1 --simulate --runbook drill.md");
    assert!(ran.code == 1 && ran.stdout.contains("no known backup"), "{}", ran.all());
    run_checked(&project, "backup now --simulate");
    run_checked(&project, "rehearse --lose cp1 --simulate --runbook drill.md");
    assert!(
        std::fs::read_to_string(project.path().join("drill.md"))
            .unwrap()
            .contains("nix8s restore prod --from prod-")
    );
    project.write("notes.md", b"# Notes");
    assert_ne!(run(&project, "rehearse --lose cp1 --simulate --runbook notes.md").code, 0);
    assert_eq!(std::fs::read(project.path().join("notes.md")).unwrap(), b"# Notes");
    for flags in [
        "--lose cp9",
        "--lose cp1 --runs 5",
        "--lose cp1 --faults many",
        "--lose cp1 --node w1",
        "--runbook drill.md",
    ] {
        assert_eq!(run(&project, &format!("rehearse {flags} --simulate")).code, 64, "{flags}");
    }
}
