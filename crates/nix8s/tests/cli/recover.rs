//! `nix8s recover` on simulated machines, killed at every moment.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;

use crate::project::Project;
use crate::project::Ran;

const RECOVER: &str = "recover prod --lost cp3 --lost cp4 --lost cp5 --confirm prod --simulate";
const ADVICE: &str = "`nix8s recover prod --lost prod-cp3 --lost prod-cp4 --lost prod-cp5 --simulate`";

pub fn run(project: &Project, line: &str) -> Ran {
    project.run(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
pub fn run_checked(project: &Project, line: &str) -> String {
    let ran = run(project, line);
    assert_eq!(ran.code, 0, "{line}: {}", ran.all());
    ran.all()
}

/// A simulated cluster with one worker.
pub fn install_cluster(distribution: &str, control_planes: u32) -> Project {
    let member = |n| format!("      cp{n}: {{ node: server, role: control-plane, ip: 10.0.0.1{n} }}\n");
    let project = Project::new(&format!(
        "nodes: {{ server: {{ install: {{ disk: /dev/sda }} }} }}\nprovisioning: {{ nixos-anywhere: {{}} }}\n\
         clusters:\n  prod:\n    distribution: {distribution}\n    version: '1.35'\n    ha: {{ vip: 10.0.0.9 }}\n    members:\n{}\
         \x20     w1: {{ node: server, role: worker, ip: 10.0.0.21 }}\n",
        (1..=control_planes).map(member).collect::<String>()
    ));
    run_checked(&project, "apply --simulate --yes -q");
    project
}

/// Five control planes, of which only `cp1` and `cp2` are left.
fn lose_quorum(distribution: &str) -> Project {
    let project = install_cluster(distribution, 5);
    for machine in ["cp3", "cp4", "cp5"] {
        run_checked(&project, &format!("simulate power-off {machine}"));
    }
    project
}

pub fn copy_project(project: &Project) -> Project {
    let copy = Project::new("");
    assert!(Command::new("cp").arg("-aT").args([project.path(), copy.path()]).status().unwrap().success());
    copy
}

fn kill_recovery_at(project: &Project, moment: u32) {
    let mut command = project.command(&RECOVER.split(' ').collect::<Vec<_>>());
    let output = command.env("NIX8S_SIM_KILL_AT", moment.to_string()).output().unwrap();
    assert_eq!(output.status.signal(), Some(9), "moment {moment}: {}", Ran::from(output).all());
}

#[test]
fn every_distribution_recovers_and_the_lost_machines_join_again() {
    for distribution in ["k3s", "kubeadm", "k0s"] {
        let project = lose_quorum(distribution);
        run_checked(&project, RECOVER);
        assert!(
            run_checked(&project, "events --simulate").contains("restart etcd as a single-member cluster")
        );
        let again = run(&project, RECOVER);
        assert!(again.code == 4 && again.stderr.contains("there is nothing to recover"), "{}", again.all());
        for machine in ["cp3", "cp4", "cp5"] {
            run_checked(&project, &format!("simulate power-on {machine}"));
        }
        run_checked(&project, "apply --simulate --yes -q");
        assert!(run_checked(&project, "status --simulate -q").contains("6 Ready"), "{distribution}");
    }
}

#[test]
fn a_recovery_that_is_killed_at_any_moment_is_reported_and_finished() {
    let broken = lose_quorum("k3s");
    let mut unfinished_moments = 0;
    for moment in 1.. {
        let project = copy_project(&broken);
        kill_recovery_at(&project, moment);
        let is_unfinished = run(&project, "plan --simulate").all().contains(ADVICE);
        if !is_unfinished && unfinished_moments > 0 {
            break;
        }
        unfinished_moments += u32::from(is_unfinished);
        assert!(run_checked(&project, RECOVER).contains("prod-cp2"), "moment {moment}");
        assert!(!run_checked(&project, "status --simulate").contains("unfinished"), "moment {moment}");
    }
    assert!(unfinished_moments >= 12, "{unfinished_moments}");
}

#[test]
fn every_command_names_an_unfinished_recovery_and_apply_changes_nothing() {
    let broken = lose_quorum("kubeadm");
    let has_stopped_etcd =
        |project: &Project| run_checked(project, "events --simulate").contains("stop etcd");
    let kill = |moment| {
        let project = copy_project(&broken);
        kill_recovery_at(&project, moment);
        project
    };
    let project = (1..).map(kill).find(has_stopped_etcd).unwrap();
    assert!(
        run_checked(&project, "status --simulate -q")
            .contains("A restore, recovery or rotation is unfinished.")
    );
    for (command, code) in [("status", 0), ("status --probe", 1), ("doctor", 1), ("apply --yes", 1)] {
        let ran = run(&project, &format!("{command} --simulate"));
        assert!(ran.code == code && ran.all().contains(ADVICE), "{command}: {}", ran.all());
    }
    let plan = run(&project, "plan --simulate -o json").stdout;
    assert!(plan.contains("\"unfinished\"") && !plan.contains("\"restart:"), "{plan}");
}

#[test]
fn contradictory_or_unknown_machines_are_refused_before_anything_changes() {
    let project = lose_quorum("k3s");
    for (flags, code, message) in [
        ("--lost cp3", 1, "nix8s recover prod --lost prod-cp3 --lost prod-cp4 --lost prod-cp5"),
        ("--lost cp3 --on cp3", 64, "prod-cp3 is listed in both --on and --lost"),
        ("--lost w1", 64, "control plane"),
        ("--lost cp2", 4, "prod-cp2 was declared lost, but it answers"),
    ] {
        let ran = run(&project, &format!("recover prod --confirm prod --simulate {flags}"));
        assert!(ran.code == code && ran.stderr.contains(message), "{flags}: {}", ran.all());
    }
    assert!(!run(&project, "plan --simulate").all().contains("unfinished"));
}

#[test]
fn no_backup_is_made_from_a_control_plane_that_was_declared_lost() {
    let project = lose_quorum("k3s");
    run_checked(&project, RECOVER);
    run_checked(&project, "simulate power-on cp3");
    assert_eq!(
        run(&project, "backup now --from cp3 --simulate").code,
        run(&project, "backup now --from w1 --simulate").code
    );
    assert_ne!(run(&project, "backup now --from cp3 --simulate").code, 0);
    run_checked(&project, "backup now --simulate");
}

#[test]
fn the_previous_deploy_key_is_kept_for_control_planes_that_were_left_behind() {
    let project = lose_quorum("k3s");
    run_checked(&project, RECOVER);
    run_checked(&project, "secrets rotate --only deploy-key --simulate");
    assert_ne!(run(&project, "secrets deliver --yes --simulate").code, 0);
    for machine in ["cp3", "cp4", "cp5"] {
        run_checked(&project, &format!("node delete --lost {machine} --simulate"));
    }
    run_checked(&project, "secrets deliver --yes --simulate");
}
