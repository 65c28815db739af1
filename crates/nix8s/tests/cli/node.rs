//! `status`, `events` and `node`.

use crate::project::Project;
use crate::project::SMALL;
use crate::project::two;
use crate::recover::run_checked;
use crate::workloads::list_wait_kinds;

fn applied() -> Project {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    project
}

#[test]
fn nothing_is_known_before_the_first_apply() {
    let project = Project::new(SMALL);
    for args in [&["status"][..], &["events"], &["node", "list"]] {
        let ran = project.run(&[args, &["--simulate"]].concat());
        assert_eq!((ran.code, ran.stdout.as_str()), (0, ""), "{}", ran.all());
        assert!(ran.stderr.contains("run `nix8s apply --simulate` first"), "{}", ran.all());
    }
    let status = project.run(&["status", "--simulate", "-o", "json"]).json();
    assert_eq!(status["clusters"].as_array().map(Vec::len), Some(0));
    assert_eq!(project.run(&["status", "prod", "--simulate"]).code, 64);
}

#[test]
fn status_and_node_show_where_machines_are_in_their_lives() {
    let project = applied();
    insta::assert_snapshot!(project.run(&["status", "--simulate"]).steady());
    insta::assert_snapshot!(project.run(&["node", "list", "--simulate"]).steady());
    insta::assert_snapshot!(project.run(&["node", "show", "w1", "--simulate"]).steady());
    let shown = project.run(&["node", "show", "prod-w1", "--simulate", "-o", "json"]).json();
    assert_eq!(shown["is"]["stage"], "ready");
    assert_eq!(shown["configured"]["ip"], "10.0.0.21");
}

#[test]
fn real_and_simulated_clusters_are_distinguished() {
    let project = applied();
    let real = project.run(&["status"]);
    assert_eq!((real.code, real.stdout.as_str()), (0, ""), "{}", real.all());
    assert!(real.stderr.contains("--simulate"), "{}", real.all());
}

#[test]
fn events_can_be_filtered() {
    let project = applied();
    let all = project.run(&["events", "--simulate"]);
    assert!(all.stdout.lines().next().unwrap().contains("run      apply"), "{}", all.all());
    assert!(all.stdout.lines().last().unwrap().contains("ended    converged"), "{}", all.all());
    let of_w1 = project.run(&["events", "--simulate", "--node", "w1"]);
    assert!(of_w1.stdout.lines().count() > 3);
    assert!(of_w1.stdout.lines().all(|line| line.contains("prod-w1")), "{}", of_w1.all());
    assert_eq!(project.run(&["events", "--simulate", "--last", "2"]).stdout.lines().count(), 2);
    let json = project.run(&["events", "prod", "--simulate", "-o", "json"]);
    for (number, line) in json.stdout.lines().enumerate() {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(
            (event["cluster"].as_str(), event["seq"].as_u64()),
            (Some("prod"), Some(number as u64 + 1))
        );
    }
    assert_eq!(project.run(&["events", "--simulate", "--node", "w9"]).code, 64);
}

#[test]
fn a_deleted_machine_is_removed_stays_away_and_can_join_again() {
    let project = applied();
    project.write("nix8s.yaml", format!("{SMALL}policy: {{ remove: true }}\n").as_bytes());
    let ran = project.run(&["node", "delete", "w2", "--simulate"]);
    insta::assert_snapshot!(ran.all());
    assert!(
        project.run(&["node", "show", "w2", "--simulate"]).stdout.contains("node delete prod-w2 --cancel")
    );
    assert!(project.run(&["plan", "--simulate"]).stdout.contains("delete-node:prod-w2"));
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let stage = |project: &Project| {
        let shown = project.run(&["node", "show", "w2", "--simulate", "-o", "json"]).json();
        shown["is"]["stage"].as_str().unwrap().to_owned()
    };
    assert_eq!(stage(&project), "gone");
    assert!(!project.run(&["plan", "--simulate"]).stdout.contains("join"), "it stays away");
    assert_eq!(project.run(&["node", "undelete", "w2", "--simulate"]).code, 0);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(stage(&project), "ready");
}

#[test]
fn a_machine_that_could_not_be_cordoned_is_not_reported_as_cordoned() {
    let ran = Project::new(SMALL).run(&["node", "drain", "w1", "--simulate"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.stderr.contains("No pod was evicted."), "{}", ran.all());
    assert!(!ran.stderr.contains("stays cordoned"), "{}", ran.all());
}

#[test]
fn a_withdrawn_removal_is_not_carried_out() {
    let project = applied();
    project.run(&["node", "delete", "w2", "--simulate"]);
    project.run(&["node", "undelete", "w2", "--simulate"]);
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
}

#[test]
fn a_machine_that_answers_is_not_removed_as_lost() {
    let project = applied();
    project.write("nix8s.yaml", format!("{SMALL}policy: {{ remove: true }}\n").as_bytes());
    let ran = project.run(&["node", "delete", "w2", "--lost", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let plan = project.run(&["plan", "--simulate"]);
    assert!(
        plan.stdout.contains("was declared lost") && !plan.stdout.contains("delete-node"),
        "{}",
        plan.all()
    );
}

#[test]
fn retry_is_recorded_for_the_next_apply() {
    let project = applied();
    let ran = project.run(&["node", "retry", "w1", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let events = project.run(&["events", "--simulate", "--last", "1"]);
    assert!(events.stdout.contains("prod-w1: retry the failed steps"), "{}", events.all());
}

#[test]
fn a_similar_name_is_suggested_for_an_unknown_machine() {
    let project = applied();
    for verb in ["show", "delete", "undelete", "rebuild", "reinstall", "retry"] {
        let ran = project.run(&["node", verb, "prod-w9", "--simulate"]);
        assert_eq!(ran.code, 64, "{}", ran.all());
        assert!(ran.stderr.contains("Did you mean prod-w"), "{}", ran.all());
    }
    let meant = [
        (&["node", "show", "cp11", "--simulate"][..], "cp1"),
        (&["status", "prdo", "--simulate"], "prod"),
        (&["report", "prdo", "--simulate"], "prod"),
        (&["plan", "--simulate", "--node", "prod-w11"], "prod-w1"),
        (&["plan", "--simulate", "--erase", "w1:foriegn"], "w1:foreign"),
        (&["events", "--simulate", "--node", "prod-cp"], "prod-cp1"),
    ];
    for (args, near) in meant {
        let ran = project.run(args);
        assert_eq!(ran.code, 64, "{args:?}: {}", ran.all());
        assert!(ran.stderr.contains(&format!("Did you mean {near}?")), "{args:?}: {}", ran.all());
    }
}

#[test]
fn a_rebuilt_machine_runs_its_system_once_more_and_only_once() {
    let project = applied();
    let ran = project.run(&["node", "rebuild", "w1", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(project.run(&["node", "show", "w1", "--simulate"]).stdout.contains("deploy the system again"));
    let plan = project.run(&["plan", "--simulate"]);
    assert!(plan.stdout.contains("switch:prod-w1"), "{}", plan.all());
    assert!(!plan.stdout.contains("prod-w2"), "{}", plan.all());
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
    let ran = project.run(&["node", "rebuild", "--all", "--simulate"]);
    assert_eq!((ran.code, ran.stdout.lines().count()), (0, 3), "{}", ran.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(ran.stdout.matches(": switch to the new system").count(), 3, "{}", ran.all());
    assert_eq!(project.run(&["node", "rebuild", "--simulate"]).code, 64, "a machine or --all");
    let ran = Project::new(SMALL).run(&["node", "rebuild", "--all", "--simulate"]);
    assert!(
        ran.code == 64 && ran.stderr.contains("this computer has no state for any cluster yet"),
        "{}",
        ran.all()
    );
}

#[test]
fn a_system_for_the_next_reboot_is_shown_as_such() {
    let project = applied();
    project.write(
        "nix8s.yaml",
        SMALL.replace("w1: { node: metal,", "w1: { node: metal, boot: { kernelParams: [quiet] },").as_bytes(),
    );
    let ran = project.run(&["node", "rebuild", "w1", "--action", "boot", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stdout.contains("prod-w1: select the new system for the next boot"), "{}", ran.all());
    let shown = project.run(&["node", "show", "w1", "--simulate"]);
    assert!(shown.stdout.contains("boots "), "{}", shown.all());
    assert!(shown.stdout.contains("at its next restart, as requested"), "{}", shown.all());
    let shown = project.run(&["node", "show", "w1", "--simulate", "-o", "json"]).json();
    assert_eq!(shown["is"]["boots"], shown["is"]["wanted"]);
    assert_ne!(shown["is"]["system"], shown["is"]["wanted"]);
    let ran = project.run(&["node", "rebuild", "w1", "--action", "reboot", "--simulate"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
}

#[test]
fn a_reinstalled_machine_is_removed_erased_and_joins_again_once() {
    let project = applied();
    project.write("nix8s.yaml", format!("{SMALL}policy: {{ remove: true }}\n").as_bytes());
    let ran = project.run(&["node", "reinstall", "w2", "--simulate"]);
    insta::assert_snapshot!(ran.all());
    let plan = project.run(&["plan", "--simulate"]);
    assert!(plan.stdout.contains("! prod-w2: install NixOS"), "{}", plan.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let events = project.run(&["events", "--simulate", "--node", "w2"]);
    assert_eq!(events.stdout.matches("done     prod-w2: install NixOS").count(), 2, "{}", events.all());
    assert_eq!(events.stdout.matches("done     prod-w2: join as worker").count(), 2, "{}", events.all());
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n", "it is good for once");
}

#[test]
fn a_withdrawn_reinstallation_is_not_carried_out() {
    let project = applied();
    project.run(&["node", "reinstall", "w2", "--erase", "all", "--simulate"]);
    let shown = project.run(&["node", "show", "w2", "--simulate", "-o", "json"]).json();
    assert_eq!(shown["reinstall"], "all");
    let ran = project.run(&["node", "reinstall", "w2", "--undo", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
}

#[test]
fn a_paused_machine_is_left_alone_until_that_ends() {
    let project = applied();
    let ran = project.run(&["node", "drain", "w1", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(
        ran.stdout.contains("until you run `nix8s node drain prod-w1 --cancel --simulate`"),
        "{}",
        ran.all()
    );
    let status = project.run(&["status", "--simulate"]);
    assert!(status.stdout.contains("prod-w1 is paused"), "{}", status.all());
    let plan = project.run(&["plan", "--simulate", "--detailed-exitcode"]);
    assert_eq!(plan.code, 0, "a pause is no difference: {}", plan.all());
    assert!(plan.stdout.contains("prod-w1 is paused"), "{}", plan.all());
    // The machine is off, and a new system is waiting for it: nothing is done to it.
    assert_eq!(project.run(&["simulate", "power-off", "w1"]).code, 0);
    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'1.35'").as_bytes());
    let plan = project.run(&["plan", "--simulate", "-v"]);
    assert!(!plan.stdout.contains("until prod-w1"), "nothing waits for it: {}", plan.all());
    assert!(plan.stdout.contains(":prod-cp1") && !plan.stdout.contains(":prod-w1"), "{}", plan.all());
    project.write("nix8s.yaml", SMALL.as_bytes());
    assert_eq!(project.run(&["simulate", "power-on", "w1"]).code, 0);
    assert!(
        project.run(&["plan", "--simulate"]).stdout.contains("prod-w1 is paused"),
        "it survives a restart"
    );
    assert_eq!(project.run(&["node", "undrain", "w1", "--simulate"]).code, 0);
    let status = project.run(&["status", "--simulate"]);
    assert!(!status.stdout.contains("is paused"), "{}", status.all());
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
}

#[test]
fn replacing_the_only_control_plane_prints_a_warning() {
    let project = applied();
    for order in ["reinstall", "replace"] {
        let ran = project.run(&["node", order, "cp1", "--simulate"]);
        let says = "prod-cp1 is the only control plane and holds the only copy of the cluster's data";
        assert!(ran.code == 0 && ran.stderr.contains(says), "{}", ran.all());
    }
    let ran = applied().run(&["node", "reinstall", "w1", "--simulate"]);
    assert_eq!(ran.stderr, "", "{}", ran.all());
}

#[test]
fn a_pause_reports_an_outage_of_the_api() {
    let project = applied();
    let ran = project.run(&["node", "drain", "cp1", "--simulate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stderr.contains("the API is unavailable"), "{}", ran.all());
}

#[test]
fn another_machine_takes_the_place_of_one_that_died() {
    let project = applied();
    assert_eq!(project.run(&["simulate", "replace", "w1"]).code, 0);
    let plan = project.run(&["plan", "--simulate"]);
    assert!(
        plan.stdout.contains("If it was replaced: `nix8s node replace prod-w1 --simulate`"),
        "{}",
        plan.all()
    );
    assert_eq!(project.run(&["node", "replace", "w1", "--simulate"]).code, 0);
    project.write("nix8s.yaml", format!("{SMALL}policy: {{ remove: true }}\n").as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
    let shown = project.run(&["node", "show", "w1", "--simulate", "-o", "json"]).json();
    assert_eq!(
        (shown["is"]["stage"].as_str(), shown["marked_for_removal"].as_bool()),
        (Some("ready"), Some(false))
    );
}

#[test]
fn simulated_machines_can_fail_and_return() {
    let project = Project::new(SMALL);
    let early = project.run(&["simulate", "power-off", "w1"]);
    assert_eq!(early.code, 1, "{}", early.all());
    assert!(early.stderr.contains("run `nix8s apply prod --simulate`"), "{}", early.all());
    let project = applied();
    for (off, on) in [("power-off", "power-on"), ("cut", "reconnect")] {
        assert_eq!(project.run(&["simulate", off, "w1"]).code, 0);
        let plan = project.run(&["plan", "--simulate"]);
        assert!(plan.stdout.contains("prod-w1 does not answer"), "{off}: {}", plan.all());
        assert_eq!(project.run(&["simulate", on, "w1"]).code, 0);
        let plan = project.run(&["plan", "--simulate"]);
        assert_eq!(plan.stdout, "prod: nothing to do.\n", "{on}");
    }
}

/// A removed machine stays removed, so a request for it would never be carried out.
#[test]
fn requests_for_a_removed_machine_are_refused() {
    let project = applied();
    project.write("nix8s.yaml", format!("{SMALL}policy: {{ remove: true }}\n").as_bytes());
    assert_eq!(project.run(&["node", "delete", "w2", "--simulate"]).code, 0);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    for verb in ["replace", "retry", "rebuild", "reinstall"] {
        let ran = project.run(&["node", verb, "w2", "--simulate"]);
        assert_eq!(ran.code, 64, "{}", ran.all());
        assert!(ran.stderr.contains("prod-w2 was removed from its cluster"), "{}", ran.all());
        assert!(ran.stderr.contains("`nix8s node undelete prod-w2 --simulate`"), "{}", ran.all());
    }
    let again = project.run(&["node", "delete", "w2", "--simulate"]);
    assert!(again.code == 0 && again.stdout.contains("was already removed"), "{}", again.all());

    // The recommended command solves the problem.
    assert_eq!(project.run(&["simulate", "replace", "w2"]).code, 0);
    assert_eq!(project.run(&["node", "undelete", "w2", "--simulate"]).code, 0);

    let other = project.run(&["apply", "--simulate", "--yes"]);
    assert!(other.all().contains("`nix8s node replace prod-w2 --simulate`"), "{}", other.all());
    assert_eq!(project.run(&["node", "replace", "w2", "--simulate"]).code, 0);
    let ran = project.run(&["apply", "--simulate", "--yes", "--erase", "w2"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(project.run(&["node", "show", "w2", "--simulate"]).stdout.contains("ready"));
}

#[test]
fn a_member_name_of_several_clusters_is_refused_even_if_one_is_installed() {
    let project = Project::new(&two());
    let ran = project.run(&["apply", "prod", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    for verb in ["delete", "replace", "show", "retry"] {
        let ran = project.run(&["node", verb, "w1", "--simulate"]);
        assert_eq!(ran.code, 64, "{}", ran.all());
        assert!(ran.stderr.contains("dev-w1 and prod-w1"), "{}", ran.all());
    }
    assert_eq!(project.run(&["node", "show", "prod-w1", "--simulate"]).code, 0);
    let never = project.run(&["node", "show", "dev-w1", "--simulate"]);
    assert!(never.code == 64 && never.stderr.contains("dev-w1 is configured, but"), "{}", never.all());
}

#[test]
fn a_request_for_several_machines_names_exactly_the_machines_that_get_it() {
    let project = Project::new(&two());
    for cluster in ["prod", "dev"] {
        assert_eq!(project.run(&["apply", cluster, "--simulate", "--yes"]).code, 0);
    }
    let request = |line: &str| {
        let ran = project.run(&format!("{line} --simulate -o json").split(' ').collect::<Vec<_>>());
        let answers = serde_json::Deserializer::from_str(&ran.stdout).into_iter::<serde_json::Value>();
        let machines: Vec<String> =
            answers.filter_map(|answer| Some(answer.ok()?["machine"].as_str()?.to_owned())).collect();
        (ran.code, machines.join(" "))
    };
    for _ in 0..2 {
        assert_eq!(request("reboot --all --later --cluster dev"), (0, "dev-cp1 dev-w1".to_owned()));
    }
    assert_eq!(request("node rebuild role:worker --cluster prod"), (0, "prod-w1 prod-w2".to_owned()));
    project.write("nix8s.yaml", two().replace("      w2:", "      # w2:").as_bytes());
    assert_eq!(request("node rebuild --all --cluster prod"), (0, "prod-cp1 prod-w1".to_owned()));
    assert_eq!(request("node rebuild prod-w2"), (64, String::new()));
}

#[test]
fn every_request_for_a_machine_is_cancelled_with_the_same_flag() {
    let project = Project::new(SMALL);
    run_checked(&project, "apply --simulate --yes");
    for verb in ["delete", "replace", "reinstall", "drain"] {
        run_checked(&project, &format!("node {verb} w1 --simulate"));
        run_checked(&project, &format!("node {verb} w1 --cancel --simulate"));
        let plans = project.run(&["plan", "--simulate", "-o", "json"]).json();
        assert_eq!(plans["plans"][0]["steps"], serde_json::json!([]), "{verb}");
        assert_eq!(list_wait_kinds(&project), [""; 0], "{verb}");
    }
    run_checked(&project, "node reinstall w1 --simulate");
    assert_ne!(project.run(&["node", "replace", "w1", "--cancel", "--simulate"]).code, 0);
}

#[test]
fn a_script_approves_the_removal_of_one_machine() {
    let project = Project::new(SMALL);
    for line in ["apply --yes", "node delete w1", "node delete w2"] {
        run_checked(&project, &format!("{line} --simulate"));
    }
    assert_eq!(project.run(&["apply", "--simulate", "--yes", "--remove", "w2"]).code, 4);
    let status = project.run(&["status", "--simulate", "-o", "json"]).json();
    let is_removed = |name: &str| status["clusters"][0]["machines"][name]["stage"] == "gone";
    assert_eq!(["prod-w1", "prod-w2"].map(is_removed), [false, true], "{status}");
}

fn read_exit_code(project: &Project, line: &str) -> i32 {
    project.run(&line.split(' ').chain(["--simulate"]).collect::<Vec<_>>()).code
}

#[test]
fn naming_a_removal_approves_nothing_else() {
    let project = applied();
    insta::assert_snapshot!(project.run(&["apply", "--simulate", "--yes", "--remove", "w1"]).stderr);

    let other_role = SMALL.replace("w1: { node: metal, role: worker", "w1: { node: metal, role: none");
    project.write("nix8s.yaml", other_role.as_bytes());
    assert_eq!(read_exit_code(&project, "apply --yes --remove w1"), 4);

    project.write("nix8s.yaml", format!("{SMALL}policy: {{ interrupt: false }}\n").as_bytes());
    run_checked(&project, "node delete role:worker --simulate");
    assert_eq!(read_exit_code(&project, "apply --yes --remove w1 --remove w2 --max-affected 1"), 4);
    assert_eq!(read_exit_code(&project, "status --check"), 0);
    assert_eq!(read_exit_code(&project, "apply --yes --remove w1 --remove w2"), 0);
}

#[test]
fn cancelling_succeeds_exactly_if_it_keeps_a_machine() {
    let project = applied();
    run_checked(&project, "node delete w2 --simulate");
    let (without_w2, _) = SMALL.split_once("      w2:").unwrap();
    project.write("nix8s.yaml", without_w2.as_bytes());
    assert_eq!(read_exit_code(&project, "node delete w2 --cancel"), 64);

    project.write("nix8s.yaml", SMALL.as_bytes());
    assert_eq!(read_exit_code(&project, "node delete role:worker --cancel"), 0);
    assert_eq!(read_exit_code(&project, "node delete role:worker --cancel"), 1);

    project.write("nix8s.yaml", b"clusters: [");
    run_checked(&project, "node delete w1 --simulate");
    run_checked(&project, "node delete w1 --cancel --simulate");
    project.write("nix8s.yaml", SMALL.as_bytes());
    assert_eq!(read_exit_code(&project, "plan --detailed-exitcode"), 0);
}
