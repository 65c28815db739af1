//! A request is carried out, cancelled or reported, whatever other commands and computers do meanwhile.

use serde_json::Value;
use serde_json::json;

use crate::project::Project;
use crate::project::SMALL;
use crate::team::run;
use crate::team::run_elsewhere;

fn install_and_run(commands: &str) -> Project {
    let project = Project::new(SMALL);
    ["apply --yes"]
        .into_iter()
        .chain(commands.split_terminator("; "))
        .for_each(|command| drop(run(&project, command, 0)));
    project
}

fn read_status(project: &Project) -> Value {
    project.run(&["status", "--simulate", "-o", "json"]).json()["clusters"][0].take()
}

/// Runs a command, and returns the values at `pointer` in the events that it has recorded.
fn run_and_collect(project: &Project, command: &str, pointer: &str) -> Vec<Value> {
    let read_log =
        || project.state("prod.sim").into_iter().find(|(path, _)| path.ends_with("events.jsonl")).unwrap().1;
    let known = read_log().len();
    run(project, command, 0);
    let log = read_log();
    let events = serde_json::Deserializer::from_slice(&log[known..]).into_iter::<Value>();
    events.filter_map(|event| event.unwrap()["what"].pointer(pointer).cloned()).collect()
}

#[test]
fn a_request_about_a_destroyed_cluster_is_reported_once() {
    let project = install_and_run("node reinstall w1 --erase all");
    run_elsewhere(&project, "destroy prod --confirm prod; apply --yes");
    assert!(!run(&project, "plan -o json", 0).contains(r#""install""#));
    assert_eq!(run_and_collect(&project, "apply --yes", "/request-void/reason"), ["other-cluster"]);
    assert!(run_and_collect(&project, "apply --yes", "/request-void").is_empty());
}

#[test]
fn a_request_that_no_control_plane_has_received_survives_the_next_import() {
    let project = install_and_run("");
    run_elsewhere(
        &project,
        "reboot --all --yes; certs renew; apply --yes; certs renew; certs renew --cancel",
    );
    for command in ["simulate cut cp1", "certs renew", "simulate reconnect cp1"] {
        run(&project, command, 0);
    }
    assert_eq!(run_and_collect(&project, "apply --yes", "/done/effect/restart/renew"), [true]);
}

#[test]
fn a_removal_never_drops_an_erasure_silently_and_is_not_approved_by_it() {
    let project = install_and_run("node reinstall w1 --erase all; node delete w1");
    run(&project, "node reinstall w1", 64);
    assert_eq!(run_and_collect(&project, "apply --yes --node w2", "/request-void/reason"), ["superseded"]);
    assert_ne!(project.run(&["apply", "--yes", "--simulate"]).code, 0);
    assert_eq!(read_status(&project)["requests"][0]["kind"], "remove");
}

#[test]
fn a_rollback_leaves_a_requested_rebuild_to_apply() {
    for action in ["test", "boot"] {
        let project = install_and_run("");
        let good = read_status(&project)["machines"]["prod-w1"]["system"].take();
        project
            .write("nix8s.yaml", SMALL.replace("role: worker", "role: worker, packages: [htop]").as_bytes());
        for command in ["apply --yes", &format!("node rebuild w1 --action {action}"), "rollback --yes"] {
            run(&project, command, 0);
        }
        let status = read_status(&project);
        assert_eq!(status["machines"]["prod-w1"]["boots"], good);
        assert_eq!(status["requests"][0]["action"], action);
    }
}

#[test]
fn every_computer_sees_and_cancels_every_kind_of_request() {
    let project = install_and_run("");
    let commands = [
        "node reinstall w1 --erase all",
        "node delete w2",
        "node rebuild w1",
        "certs renew prod",
        "reboot cp1 --later",
    ];
    run_elsewhere(&project, &commands.join("; "));
    let status = run(&project, "status", 0);
    insta::assert_snapshot!(status.split_once("  requests\n").unwrap().1);
    for command in commands {
        run(&project, &format!("{} --cancel", command.split(" --").next().unwrap()), 0);
    }
    assert_eq!(read_status(&project)["requests"], json!([]));
    run(&project, "plan --detailed-exitcode", 0);
}

#[test]
fn a_cancellation_also_applies_to_the_same_removal_from_another_computer() {
    let project = install_and_run("node delete w1");
    run_elsewhere(&project, "node delete w1");
    for command in ["simulate cut cp1", "node delete w1 --cancel", "simulate reconnect cp1"] {
        run(&project, command, 0);
    }
    assert!(run_and_collect(&project, "apply --yes --remove w1", "/done/effect/forget").is_empty());
}

#[test]
fn only_the_computer_of_the_author_erases_a_machine() {
    let project = install_and_run("node reinstall w1");
    run_elsewhere(&project, "apply --yes");
    assert_eq!(run_and_collect(&project, "apply --yes", "/done/effect/install/machine"), ["prod-w1"]);
    assert_eq!(read_status(&project)["requests"], json!([]));
}

#[test]
fn a_pause_survives_the_restore_of_an_earlier_backup() {
    let project = install_and_run("backup now; node drain w1");
    run_elsewhere(&project, "restore prod --from newest --confirm prod");
    assert!(run_and_collect(&project, "apply --yes", "/request-void").is_empty());
    assert_eq!(read_status(&project)["machines"]["prod-w1"]["cordoned"], true);
    run(&project, "node drain w1 --cancel", 0);
    assert_eq!(read_status(&project)["requests"], json!([]));
}
