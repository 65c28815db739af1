//! Backups, restores, CA rotations and secret deliveries on simulated machines.

use serde_json::Value;

use crate::project::Project;
use crate::recover::copy_project;
use crate::recover::install_cluster;
use crate::recover::run;
use crate::recover::run_checked;

const RESTORE: &str = "restore prod --from newest --confirm prod --simulate";
const ROTATE: &str = "certs rotate prod --confirm prod --simulate";
const DELIVER: &str = "secrets deliver prod --yes --simulate";

/// A copy of the project in which the command was killed soon after its checkpoint.
fn kill_after_checkpoint(project: &Project, line: &str) -> Project {
    kill_after_line(project, line, &["credentials exist", "has restarted"])
}

/// A copy of the project in which the command was killed soon after it had printed one of these texts.
fn kill_after_line(project: &Project, line: &str, texts: &[&str]) -> Project {
    let kill_at = |moment: u32| {
        let copy = copy_project(project);
        let output = copy
            .command(&line.split(' ').collect::<Vec<_>>())
            .env("NIX8S_SIM_KILL_AT", moment.to_string())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), None, "{output:?}");
        let stdout = String::from_utf8_lossy(&output.stdout);
        texts.iter().any(|text| stdout.contains(text)).then_some(copy)
    };
    (40..).step_by(12).find_map(kill_at).unwrap()
}

#[test]
fn a_backup_from_before_all_rotations_is_restored_with_every_distribution() {
    for distribution in ["k3s", "kubeadm", "k0s"] {
        let project = install_cluster(distribution, 3);
        run_checked(&project, "backup now --simulate");
        run_checked(&project, "secrets rotate --all --simulate");
        let delivered = run(&project, &format!("{DELIVER} -o json")).json();
        assert!(delivered["forgotten"].as_array().unwrap().contains(&"deploy-key".into()), "{delivered}");
        run_checked(&project, ROTATE);
        run_checked(&project, &format!("{ROTATE} --finish"));

        let restored = run(&project, &format!("{RESTORE} -o json"));
        let lines: Vec<Value> =
            restored.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(restored.code == 0 && lines[0]["type"] == "plan", "{}", restored.all());
        assert!(
            lines.iter().any(|line| line["id"] == "procedure:renew-certificates:prod-w1"),
            "{}",
            restored.all()
        );
        assert!(run_checked(&project, "status --simulate -q").contains("4 Ready"), "{distribution}");
        assert!(
            !run_checked(&project, "events --simulate -o json").contains("token@"),
            "events contain no secret"
        );
    }
}

#[test]
fn a_killed_procedure_blocks_apply_and_names_the_command_that_finishes_it() {
    let project = install_cluster("k3s", 3);
    run_checked(&project, "backup now --simulate");
    run_checked(&project, "secrets rotate --only token --simulate");
    for (line, advice) in [
        (RESTORE, "`nix8s restore prod --from prod-"),
        (ROTATE, "`nix8s certs rotate prod"),
        (DELIVER, "`nix8s secrets deliver prod"),
    ] {
        let killed = kill_after_checkpoint(&project, line);
        let backup = (line == RESTORE).then_some("backup now");
        for command in ["status", "doctor", "apply --yes", "node drain w1"].into_iter().chain(backup) {
            let output = run(&killed, &format!("{command} --simulate")).all();
            assert!(output.contains(advice), "{command}: {output}");
        }
        run_checked(&killed, line);
        run_checked(&killed, "plan --simulate --detailed-exitcode");
    }
}

#[test]
fn a_rotation_is_cancelled_to_replace_a_control_plane_and_then_completed() {
    for distribution in ["k3s", "kubeadm"] {
        let project = kill_after_checkpoint(&install_cluster(distribution, 3), ROTATE);
        run_checked(&project, "simulate power-off cp3");
        let refused = run(&project, ROTATE);
        assert!(refused.code == 1 && refused.stderr.contains("--cancel"), "{}", refused.all());
        run_checked(&project, &format!("{ROTATE} --cancel"));
        let yaml = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
        project.write("nix8s.yaml", format!("{yaml}policy: {{ remove: true }}\n").as_bytes());
        for line in ["simulate replace cp3", "node replace cp3 --simulate", "apply --yes --simulate", ROTATE]
        {
            run_checked(&project, line);
        }
        assert!(
            run_checked(&project, &format!("{ROTATE} --finish")).contains("no longer trusts the old CAs")
        );
    }
}

#[test]
fn a_restore_takes_an_upgrade_back() {
    for distribution in ["k3s", "kubeadm"] {
        let project = install_cluster(distribution, 3);
        let yaml = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
        run_checked(&project, "backup now --simulate");
        project.write("nix8s.yaml", yaml.replace("1.35", "1.36").as_bytes());
        run_checked(&project, "apply --yes --simulate");
        project.write("nix8s.yaml", yaml.as_bytes());
        assert!(run_checked(&project, RESTORE).contains("return to the configured Kubernetes 1.35"));
        run_checked(&project, "plan --simulate --detailed-exitcode");
    }
}

#[test]
fn a_rotation_is_reported_until_it_is_finished_also_if_a_worker_was_left_out() {
    const REMINDER: &str = "`nix8s certs rotate prod --finish";
    let project = install_cluster("k3s", 3);
    let list_reminders = || {
        ["status", "plan", "doctor"]
            .map(|command| run(&project, &format!("{command} --simulate")).all().contains(REMINDER))
    };
    run_checked(&project, "simulate power-off w1");
    assert_eq!(run(&project, ROTATE).code, 1);
    assert_eq!(list_reminders(), [true; 3]);
    run_checked(&project, "simulate power-on w1");
    run_checked(&project, ROTATE);
    assert_eq!(list_reminders(), [true; 3]);
    run_checked(&project, "plan --simulate --detailed-exitcode");
    run_checked(&project, &format!("{ROTATE} --finish"));
    assert_eq!(list_reminders(), [false; 3]);
}

#[test]
fn a_restore_that_was_killed_during_the_joins_is_not_carried_out_again() {
    let project = install_cluster("k3s", 3);
    run_checked(&project, "backup now --simulate");
    let killed = kill_after_line(&project, RESTORE, &["join as control plane"]);
    let refused = run(&killed, RESTORE);
    assert!(
        refused.code == 4 && refused.stderr.contains("already restored on prod-cp1"),
        "{}",
        refused.all()
    );
    run_checked(&killed, "apply --yes --simulate");
    assert!(run_checked(&killed, RESTORE).contains("already restored once"));
}
