//! A computer without state learns the decisions of other computers from the cluster.

use crate::project::Project;
use crate::project::SMALL;

/// Runs a simulated command that must end with this exit code, and returns its output.
#[track_caller]
pub fn run(project: &Project, command: &str, code: i32) -> String {
    let ran = project.run(&command.split(' ').chain(["--simulate"]).collect::<Vec<_>>());
    assert_eq!(ran.code, code, "{command}: {}", ran.all());
    ran.all()
}

/// Deletes all state but the simulated machines.
pub fn change_computer(project: &Project) {
    let files = project.state("prod.sim").into_keys();
    files
        .filter(|path| !path.ends_with("world.jsonl") && !path.ends_with("kind"))
        .for_each(|path| std::fs::remove_file(path).unwrap());
}

#[test]
fn each_command_of_a_removal_and_a_pause_can_run_on_a_new_computer() {
    let project = Project::new(&format!("{SMALL}policy: {{ remove: true }}\n"));
    for command in ["apply --yes", "node delete w2", "apply --yes", "node drain w1", "apply --yes"] {
        run(&project, command, 0);
        change_computer(&project);
    }
    let plan = run(&project, "plan --detailed-exitcode", 0);
    assert!(plan.contains("undelete prod-w2") && plan.contains("drain prod-w1 --cancel"), "{plan}");
    change_computer(&project);
    let status = run(&project, "status", 0);
    assert!(status.lines().any(|line| line.contains("prod-w1") && line.contains("cordoned")), "{status}");
}

#[test]
fn a_cluster_whose_only_disk_has_died_is_not_initialised_again() {
    let alone: Vec<&str> = SMALL.lines().filter(|line| !line.contains("role: worker")).collect();
    let project = Project::new(
        &alone.join("\n").replace("    members:", "    backup: { schedule: 24h }\n    members:"),
    );
    for command in ["apply --yes", "simulate new-disk cp1", "node reinstall cp1"] {
        run(&project, command, 0);
    }
    for _ in ["this computer", "a new computer"] {
        let stopped = run(&project, "apply --yes", 1);
        assert!(
            stopped.contains("nix8s restore prod") && !stopped.contains("initialise the cluster"),
            "{stopped}"
        );
        change_computer(&project);
    }
    run(&project, "restore prod --from newest --confirm prod", 0);
    run(&project, "apply --yes", 0);
}

#[test]
fn a_computer_that_has_only_planned_can_reach_a_machine_that_leaves_the_configuration() {
    let project = Project::new(SMALL);
    run(&project, "apply --yes", 0);
    change_computer(&project);
    run(&project, "plan", 0);
    project.write("nix8s.yaml", SMALL.replace("      w2:", "      # w2:").as_bytes());
    assert!(!run(&project, "plan", 0).contains("does not answer"));
}

/// Runs commands as another computer would: the machines change, and this computer's state does not.
pub fn run_elsewhere(project: &Project, commands: &str) {
    let before = project.state("prod.sim");
    change_computer(project);
    commands.split("; ").for_each(|command| drop(run(project, command, 0)));
    change_computer(project);
    for (path, content) in before.iter().filter(|(path, _)| !path.ends_with("world.jsonl")) {
        std::fs::write(path, content).unwrap();
    }
}

#[test]
fn a_removal_that_another_computer_requested_is_cancelled_or_approved() {
    for (command, stage) in [("node delete w1 --cancel", "ready"), ("apply --yes --remove w1", "gone")] {
        let project = Project::new(SMALL);
        run(&project, "apply --yes", 0);
        run_elsewhere(&project, "node delete w1");
        run(&project, command, 0);
        run(&project, "apply --yes", 0);
        let status = project.run(&["status", "--simulate", "-o", "json"]).json();
        assert_eq!(status["clusters"][0]["machines"]["prod-w1"]["stage"], stage, "{command}");
    }
}
