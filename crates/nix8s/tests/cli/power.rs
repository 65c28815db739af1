//! Reboots and shutdowns of simulated machines. The simulated world checks the safety rules meanwhile.

use serde_json::Value;

use crate::project::Project;
use crate::project::SMALL;
use crate::recover::copy_project;
use crate::recover::install_cluster;
use crate::recover::run;
use crate::recover::run_checked;

/// The machines of the steps of this kind that have succeeded, in order.
pub fn list_done(project: &Project, kind: &str) -> Vec<String> {
    let events = run(project, "events --simulate -o json").stdout;
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    events
        .filter_map(|event| Some(event["what"]["done"]["effect"][kind]["machine"].as_str()?.to_owned()))
        .collect()
}

/// Runs a command in copies of the project, and kills the command at ever later moments until the command ends by itself.
pub fn kill_at_each_moment(project: &Project, line: &str, stride: usize, check: impl Fn(&Project)) {
    let arguments: Vec<&str> = line.split(' ').collect();
    let mut kills = 0;
    for moment in (1..).step_by(stride) {
        let copy = copy_project(project);
        let output = copy.command(&arguments).env("NIX8S_SIM_KILL_AT", moment.to_string()).output().unwrap();
        if output.status.code().is_some() {
            break;
        }
        kills += 1;
        check(&copy);
    }
    assert!(kills > 5, "{kills}");
}

#[track_caller]
pub fn assert_converged(project: &Project) {
    let plan = run(project, "plan --simulate --detailed-exitcode");
    assert_eq!(plan.code, 0, "{}", plan.all());
}

#[test]
fn all_machines_reboot_workers_first_and_the_first_server_last() {
    for distribution in ["k3s", "kubeadm", "k0s"] {
        let project = install_cluster(distribution, 3);
        run_checked(&project, "reboot --all --yes --simulate");
        assert_eq!(list_done(&project, "reboot"), ["prod-w1", "prod-cp2", "prod-cp3", "prod-cp1"]);
        assert_converged(&project);
    }
}

#[test]
fn a_killed_reboot_continues_and_reboots_no_machine_twice() {
    const REBOOT: &str = "reboot --all --yes --simulate";
    let project = install_cluster("k3s", 3);
    let count_boots = |project: &Project| {
        run_checked(project, "apply --yes --simulate");
        let files = project.state("prod.sim");
        let (_, seen) = files.iter().find(|(path, _)| path.ends_with("last-look.json")).unwrap();
        let seen: Value = serde_json::from_slice(seen).unwrap();
        let machines = seen["machines"].as_object().unwrap().values();
        machines
            .map(|machine| machine["probe"]["boot_id"].as_str().unwrap().parse::<u32>().unwrap())
            .collect::<Vec<_>>()
    };
    let expected: Vec<u32> = count_boots(&project).iter().map(|boots| boots + 1).collect();
    kill_at_each_moment(&project, REBOOT, 37, |copy| {
        // After the last health check, the same command would be a new request.
        if list_done(copy, "reboot").len() < 4 {
            run_checked(copy, REBOOT);
        }
        assert_eq!(count_boots(copy), expected);
        assert_converged(copy);
    });
}

#[test]
fn a_control_plane_is_not_rebooted_while_another_control_plane_is_down() {
    let project = install_cluster("k3s", 3);
    run_checked(&project, "simulate power-off cp2");
    let refused = run(&project, "reboot cp3 --yes --simulate");
    assert!(
        refused.code == 1 && refused.all().contains("quorum") && refused.stderr.contains("--cancel"),
        "{}",
        refused.all()
    );
    run_checked(&project, "reboot cp3 --cancel --simulate");
    run_checked(&project, "simulate power-on cp2");
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_done(&project, "reboot"), [""; 0]);
}

#[test]
fn a_reboot_that_is_not_confirmed_leaves_no_request() {
    let project = install_cluster("k3s", 1);
    assert_eq!(run(&project, "reboot w1 --simulate").code, 4);
    run_checked(&project, "reboot w1 --simulate --dry-run");
    assert_converged(&project);
    run_checked(&project, "reboot role:worker --later --simulate");
    assert!(run_checked(&project, "status --simulate").contains("prod-w1: reboot"));
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_done(&project, "reboot"), ["prod-w1"]);
}

#[test]
fn a_killed_shutdown_is_finished_and_only_start_ends_it() {
    const SHUTDOWN: &str = "shutdown --yes --simulate";
    let project = install_cluster("k3s", 3);
    kill_at_each_moment(&project, SHUTDOWN, 17, |copy| {
        run_checked(copy, SHUTDOWN);
        for machine in ["w1", "cp1", "cp2", "cp3"] {
            run_checked(copy, &format!("simulate power-on {machine}"));
        }
        let blocked = run(copy, "apply --yes --simulate");
        assert!(blocked.code == 1 && blocked.all().contains("nix8s start prod"), "{}", blocked.all());
        run_checked(copy, "start --simulate");
        assert_converged(copy);
    });
}

#[test]
fn a_shutdown_names_the_machine_that_it_could_not_reach() {
    let project = install_cluster("k3s", 3);
    run_checked(&project, "simulate cut w1");
    let shutdown = run(&project, "shutdown --yes --simulate");
    assert!(
        shutdown.code == 1 && shutdown.all().contains("prod-w1 may still be running"),
        "{}",
        shutdown.all()
    );
    assert_eq!(list_done(&project, "power-off").len(), 3);
}

#[test]
fn a_selector_must_match_and_may_not_approve_several_erasures() {
    let project = install_cluster("k3s", 3);
    for (line, error) in [
        ("reboot label:zone=a", "matches no machine"),
        ("node retry zone=a", "is not a selector"),
        ("node reinstall role:control-plane", "matches several machines"),
        ("node delete --lost role:control-plane", "matches several machines"),
    ] {
        let ran = run(&project, &format!("{line} --simulate"));
        assert!(ran.code == 64 && ran.stderr.contains(error), "{line}: {}", ran.all());
    }
    let events = run_checked(&project, "events --node role:control-plane --simulate");
    assert!(
        events.contains("prod-cp2") && events.contains("prod-cp3") && !events.contains("prod-w1:"),
        "{events}"
    );
    assert_eq!(
        run_checked(&project, "node retry role:control-plane --simulate").matches("retried").count(),
        3
    );
}

#[test]
fn a_cluster_that_is_shut_down_says_so_and_takes_no_request() {
    let project = install_cluster("k3s", 1);
    run_checked(&project, "shutdown --yes --simulate");
    for line in ["status", "reboot --all --yes", "rollback --yes"] {
        let output = run(&project, &format!("{line} --simulate")).all();
        assert!(output.contains("prod is shut down") && output.contains("nix8s start prod"), "{output}");
    }
}

#[test]
fn the_cordon_of_a_shutdown_does_not_let_a_worker_reboot_while_another_worker_is_down() {
    let project = Project::new(SMALL);
    for line in ["apply --yes", "reboot w1 --later", "shutdown --yes"] {
        run_checked(&project, &format!("{line} --simulate"));
    }
    assert_eq!(run(&project, "start --simulate").code, 1);
    run_checked(&project, "simulate power-on cp1");
    run_checked(&project, "simulate power-on w1");
    let applied = run(&project, "apply --yes --simulate");
    assert_eq!((applied.code, list_done(&project, "drain").len()), (1, 0), "{}", applied.all());
    run_checked(&project, "simulate power-on w2");
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_done(&project, "reboot"), ["prod-w1"]);
}

#[test]
fn the_cordon_of_a_shutdown_does_not_let_a_worker_leave_while_another_worker_is_down() {
    let project = Project::new(&format!("{SMALL}policy: {{ remove: true }}\n"));
    run_checked(&project, "apply --yes --simulate");
    run_checked(&project, "shutdown --yes --simulate");
    assert_eq!(run(&project, "start --simulate").code, 1);
    for line in ["simulate power-on cp1", "simulate power-on w1", "node delete w1 --simulate"] {
        run_checked(&project, line);
    }
    let applied = run(&project, "apply --yes --simulate");
    assert_eq!((applied.code, list_done(&project, "drain").len()), (1, 0), "{}", applied.all());
    run_checked(&project, "simulate power-on w2");
    run_checked(&project, "apply --yes --simulate");
    assert_eq!(list_done(&project, "drain"), ["prod-w1"]);
}

#[test]
fn the_reboot_of_a_paused_machine_is_no_success() {
    let project = install_cluster("k3s", 3);
    run_checked(&project, "node drain cp2 --simulate");
    let reboot = run(&project, "reboot cp2 --yes --simulate");
    assert!(reboot.code == 1 && !reboot.stdout.contains("has finished"), "{}", reboot.all());
}
