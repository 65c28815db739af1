//! `plan` and `apply` on simulated machines.

use crate::project::Project;
use crate::project::SMALL;
use crate::project::two;

/// A cluster that has converged, and whose configuration has changed since.
fn configured_again(yaml: &str) -> Project {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    project.write("nix8s.yaml", yaml.as_bytes());
    project
}

#[test]
fn a_plan_is_shown_with_its_forecast() {
    let project = Project::new(SMALL);
    insta::assert_snapshot!(project.run(&["plan", "--simulate"]).steady());
}

#[test]
fn planning_leaves_no_trace() {
    let project = Project::new(SMALL);
    let first = project.run(&["plan", "--simulate"]);
    assert!(!project.path().join("state").exists(), "planning wrote something");
    assert_eq!(project.run(&["plan", "--simulate"]).all(), first.all());
    project.run(&["apply", "--simulate", "--yes"]);
    let before = project.state("prod.sim");
    assert_eq!(project.run(&["plan", "--simulate"]).stdout, "prod: nothing to do.\n");
    assert_eq!(project.state("prod.sim"), before);
}

#[test]
fn a_cluster_comes_up_from_nothing_and_stays_as_configured() {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    insta::assert_snapshot!(ran.steady());
    assert!(project.path().join("state/prod.sim/k8s/kubeconfig").is_file());
    let again = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(again.code, 0, "{}", again.all());
    assert!(again.stdout.contains("prod is as configured: nothing was done."), "{}", again.all());
}

#[test]
fn an_upgrade_to_a_version_without_packages_does_not_begin() {
    let project = configured_again(&SMALL.replace("'1.34'", "'1.99'"));
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.stdout.contains("there is no package of k3s 1.99. There are: 1.28"), "{}", ran.all());
    assert!(!ran.stdout.contains("build the system with Kubernetes 1.35"), "{}", ran.all());
}

#[test]
fn the_same_seed_gives_the_same_output() {
    let run = |seed: &str| {
        let project = Project::new(SMALL);
        project.run(&["apply", "--simulate", "--yes", "--seed", seed, "--faults", "some"]).steady()
    };
    assert_eq!(run("7"), run("7"));
    assert_ne!(run("7"), run("8"));
}

#[test]
fn apply_prints_json_lines() {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes", "-o", "json"]);
    assert_eq!((ran.code, ran.stderr.as_str()), (0, ""), "{}", ran.all());
    let lines: Vec<serde_json::Value> =
        ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let of = |kind: &str| lines.iter().filter(|line| line["type"] == kind).count();
    assert_eq!((of("plan"), of("ended")), (1, 1));
    assert_eq!(of("step-started"), of("step-done"), "without faults every step that starts is done");
    let ended = lines.last().unwrap();
    assert_eq!(ended["ending"], "converged");
    assert_eq!(ended["done"].as_u64().unwrap(), of("step-done") as u64);
    assert!(ended["kubeconfig"].as_str().unwrap().ends_with("prod.sim/k8s/kubeconfig"));
    let keys = |kind: &str| {
        let line = lines.iter().find(|line| line["type"] == kind).unwrap();
        line.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ")
    };
    insta::assert_snapshot!(["plan", "round-began", "step-started", "step-done", "ended"].map(keys).join("\n"), @r"
    plan type version
    at round steps type waits
    at step type
    at id kind machine note took_ms type
    cluster done ending failed kubeconfig later problems real_ms rolled_back rounds took_ms type version waits
    ");
}

#[test]
fn a_plan_in_json_is_whole_and_versioned() {
    let project = Project::new(SMALL);
    let document = project.run(&["plan", "--simulate", "-o", "json"]).json();
    assert_eq!(document["version"], 1);
    let plan = &document["plans"][0];
    assert_eq!(plan["cluster"], "prod");
    let ids: Vec<&str> =
        plan["steps"].as_array().unwrap().iter().map(|step| step["id"].as_str().unwrap()).collect();
    for id in ["generate-secrets", "install:prod-cp1", "install:prod-w1", "install:prod-w2"] {
        assert!(ids.contains(&id), "{ids:?}");
    }
    assert!(!plan["forecast"].as_array().unwrap().is_empty());
    assert!(plan["steps"][0].as_object().unwrap().contains_key("reason"));
}

#[test]
fn detailed_exit_codes_tell_whether_there_is_something_to_do() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["plan", "--simulate", "--detailed-exitcode"]).code, 2);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    assert_eq!(project.run(&["plan", "--simulate", "--detailed-exitcode"]).code, 0);
}

#[test]
fn without_a_user_to_ask_nothing_is_done() {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("--yes"), "{}", ran.all());
    assert!(ran.stdout.contains("nothing was done"), "{}", ran.all());
}

#[test]
fn policy_decides_when_there_is_no_user_to_ask() {
    let project = Project::new(SMALL);
    project.run(&["apply", "--simulate", "--yes"]);
    let without_w2: String =
        SMALL.lines().filter(|line| !line.contains("w2:")).map(|line| format!("{line}\n")).collect();
    project.write("nix8s.yaml", without_w2.as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stdout.contains("policy.remove: true"), "{}", ran.all());
    project.write("nix8s.yaml", format!("{without_w2}policy: {{ remove: true }}\n").as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(!project.run(&["status", "--simulate"]).stdout.contains("prod-w2"), "it has left");
}

#[test]
fn a_change_of_version_is_rolled_out_and_too_wide_a_change_needs_approval() {
    let project = Project::new(SMALL);
    project.run(&["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'1.35'").as_bytes());
    insta::assert_snapshot!(project.run(&["plan", "--simulate"]).steady());
    let ran = project.run(&["apply", "--simulate", "--yes", "--max-affected", "1"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stdout.contains("--max-affected"), "{}", ran.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let status = project.run(&["status", "--simulate", "-o", "json"]).json();
    for machine in status["clusters"][0]["machines"].as_object().unwrap().values() {
        assert!(machine["version"].as_str().unwrap().starts_with("v1.35."), "{status:#}");
        assert_eq!(machine["stage"], "ready", "{status:#}");
    }
}

/// An update may start and end between two observations.
#[test]
fn a_machine_that_was_updated_is_ready_since_then() {
    let project = Project::new(SMALL);
    let status = || project.run(&["status", "--simulate", "-o", "json"]).json()["clusters"][0].clone();
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let before = status();
    project.write("nix8s.yaml", SMALL.replace("1.34", "1.35").as_bytes());
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let since = |machine: &serde_json::Value| machine["since"].as_str().unwrap().to_owned();
    for (name, machine) in status()["machines"].as_object().unwrap() {
        assert!(since(machine).as_str() > before["at"].as_str().unwrap(), "{name}: {machine:#}");
    }
}

#[test]
fn a_single_machine_can_be_selected() {
    let project = Project::new(SMALL);
    project.run(&["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.replace("eth0", "eth1").as_bytes());
    let ran = project.run(&["apply", "--simulate", "--yes", "--node", "w2"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let events = project.run(&["events", "--simulate", "-o", "json"]);
    let switched: std::collections::BTreeSet<String> = events
        .stdout
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap())
        .filter_map(|event| event["what"]["done"]["effect"]["switch"]["machine"].as_str().map(str::to_owned))
        .collect();
    assert_eq!(switched.into_iter().collect::<Vec<_>>(), ["prod-w2"]);
}

#[test]
fn other_settings_of_kubernetes_are_not_called_a_new_version() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let other = SMALL.replace("    version:", "    k3s: { disable: [traefik] }\n    version:");
    project.write("nix8s.yaml", other.as_bytes());
    let plan = project.run(&["plan", "--simulate", "-v"]).stdout;
    assert!(
        plan.contains("(to update Kubernetes settings)") && !plan.contains("(to update Kubernetes)"),
        "{plan}"
    );
}

#[test]
fn a_machine_that_has_left_the_configuration_is_selected_by_its_short_name_too() {
    let project = Project::new(SMALL);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let without: String =
        SMALL.lines().filter(|line| !line.contains(" w2:")).map(|line| format!("{line}\n")).collect();
    assert_ne!(without, SMALL);
    project.write("nix8s.yaml", without.as_bytes());
    let [short, long] = ["w2", "prod-w2"].map(|name| project.run(&["plan", "--simulate", "--node", name]));
    assert_eq!((short.code, &short.stdout), (0, &long.stdout), "{}", short.all());
}

#[test]
fn a_similar_name_is_suggested_for_an_unknown_machine() {
    let project = Project::new(SMALL);
    for args in [["--node", "prod-w9"], ["--erase", "prod-w9:all"], ["--erase", "w1:everything"]] {
        let ran = project.run(&[&["apply", "--simulate", "--yes"], &args[..]].concat());
        assert_eq!(ran.code, 64, "{}", ran.all());
    }
    let ran = project.run(&["apply", "--simulate", "--yes", "--node", "prod-w9"]);
    assert!(
        ran.stderr.contains("Did you mean prod-w1?") || ran.stderr.contains("Did you mean prod-w2?"),
        "{}",
        ran.all()
    );
}

#[test]
fn one_of_several_clusters_can_be_named() {
    let project = Project::new(&two());
    assert_eq!(project.run(&["apply", "dev", "--simulate", "--yes"]).code, 0);
    let plan = project.run(&["plan", "--simulate"]);
    assert!(plan.stdout.contains("dev: nothing to do.") && plan.stdout.contains("prod: "), "{}", plan.all());
}

#[test]
fn faults_delay_convergence_but_do_not_prevent_it() {
    for seed in ["1", "2", "3"] {
        let project = Project::new(SMALL);
        let mut code = 1;
        // A run ends at once while a disk is full, so little simulated time passes in each run.
        for _ in 0..100 {
            code = project.run(&["apply", "--simulate", "--yes", "--faults", "many", "--seed", seed]).code;
            if code == 0 {
                break;
            }
        }
        assert_eq!(code, 0, "seed {seed}");
    }
}

/// The machines in `--node` are changed; steps for others are left out, and the output says so.
#[test]
fn only_the_machines_that_are_named_are_changed() {
    let changed = SMALL.replace("network: {", "boot: { kernelParams: [panic=30] }\n    network: {");
    let project = configured_again(&changed);
    for (node, left) in [("w1", "prod-cp1, prod-w2"), ("cp1", "prod-w2")] {
        let ran = project.run(&["apply", "--simulate", "--yes", "--node", node]);
        assert_eq!(ran.code, 0, "{}", ran.all());
        assert!(ran.stdout.contains("prod is up to date in the selected parts"), "{}", ran.all());
        assert!(ran.stdout.contains(&format!("not-named  {left}")), "{}", ran.all());
    }
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert!(ran.stdout.contains("prod is as configured"), "{}", ran.all());
}

/// A worker that is selected before there is a cluster is installed; nothing waits for the other machines, which are
/// not selected.
#[test]
fn a_worker_alone_does_not_wait_for_a_cluster_that_is_not_initialised() {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes", "--node", "w1"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stdout.contains("prod is up to date in the selected parts"), "{}", ran.all());
    assert!(ran.stdout.contains("but --node does not name prod-cp1"), "{}", ran.all());
    let events = project.run(&["events", "--simulate", "-o", "json"]);
    assert!(
        events.stdout.contains("install") && !events.stdout.contains(r#""cause":"unknown""#),
        "{}",
        events.all()
    );
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert!(ran.stdout.contains("prod is as configured"), "{}", ran.all());
}

/// The plan for a change can be shown without access to the machines, based on their last observation.
#[test]
fn a_plan_is_made_offline_from_what_was_last_seen() {
    let project = Project::new(SMALL);
    let ran = project.run(&["plan", "--simulate", "--offline"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.stderr.contains("prod has not been checked yet"), "{}", ran.all());

    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let ran = project.run(&["plan", "--simulate", "--offline"]);
    assert!(ran.stdout.contains("prod: nothing to do."), "{}", ran.all());
    let changed = SMALL.replace("network: {", "boot: { kernelParams: [panic=30] }\n    network: {");
    project.write("nix8s.yaml", changed.as_bytes());
    let offline = project.run(&["plan", "--simulate", "--offline", "-v"]);
    assert!(offline.stderr.contains("prod as observed at 2"), "{}", offline.all());
    let asked = project.run(&["plan", "--simulate", "-v"]);
    assert!(asked.stdout.contains("switch:prod-w1"), "{}", asked.all());
    assert_eq!(offline.stdout, asked.stdout);

    // A skipped machine is not observed; a new one is named.
    let other = "      w2: { skip: true, ";
    let more = "      w3: { node: metal, role: worker, ip: 10.0.0.99 }\n";
    let changed = SMALL.replace("      w2: { ", &format!("{more}{other}"));
    assert!(changed.contains(other), "{changed}");
    project.write("nix8s.yaml", changed.as_bytes());
    let offline = project.run(&["plan", "--simulate", "--offline", "-q"]);
    assert_eq!(offline.stderr.trim(), "warning: prod-w3 has not been checked yet.", "{}", offline.all());
}

/// A renamed machine is still the same machine.
#[test]
fn a_renamed_machine_is_removed_and_installed_again_when_it_is_named() {
    let renamed = SMALL.replace("      w1: ", "      web1: ") + "policy: { remove: true }\n";
    let project = configured_again(&renamed);
    let left = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(left.code, 1, "{}", left.all());
    assert!(left.all().contains("installed as prod/prod-w1"), "{}", left.all());
    let again = project.run(&["apply", "--simulate", "--yes", "--erase", "web1"]);
    assert_eq!(again.code, 0, "{}", again.all());
    assert!(again.all().contains("prod is as configured"), "{}", again.all());
}

#[test]
fn a_running_cluster_keeps_its_distribution_and_networks() {
    let other = SMALL.replace("    members:", "    network: { podCidr: 10.99.0.0/16 }\n    members:");
    let project = configured_again(&other);
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.all().contains("other-cluster") && ran.all().contains("10.42.0.0/16"), "{}", ran.all());
}

#[test]
fn its_networks_are_not_changed_by_the_settings_of_the_distribution_either() {
    for own in [
        "config: { cluster-cidr: 10.99.0.0/16 }",
        "config: { cluster-domain: lab.local }",
        "extraArgs: { control-plane: [--service-cidr, 10.99.0.0/16] }",
        "config: { cluster-cidr: '10.42.0.0/16,fd00:42::/56', service-cidr: '10.43.0.0/16,fd00:43::/112' }",
    ] {
        let other = SMALL.replace("    members:", &format!("    k3s: {{ {own} }}\n    members:"));
        let ran = configured_again(&other).run(&["plan", "--simulate"]);
        assert!(ran.all().contains("other-cluster"), "{own}: {}", ran.all());
    }
}

#[test]
fn one_apply_covers_all_clusters_and_each_has_its_summary() {
    let project = Project::new(&two());
    let unattended = project.run(&["apply", "--simulate"]);
    assert_eq!(unattended.code, 4, "{}", unattended.all());
    assert!(
        unattended.stdout.contains("prod: 4 steps") && unattended.stdout.contains("dev: 3 steps"),
        "{}",
        unattended.all()
    );
    assert_eq!(
        unattended.stderr.matches("there is no terminal to ask for approval").count(),
        1,
        "{}",
        unattended.all()
    );
    let ran = project.run(&["apply", "--simulate", "--yes", "-q"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let at = |text: &str| ran.stdout.find(text).unwrap_or_else(|| panic!("{text}: {}", ran.all()));
    assert!(at("dev is as configured") < at("prod is as configured"));
    let named = project.run(&["apply", "prod", "dev", "prod", "--simulate", "--yes"]);
    assert_eq!((named.code, named.stdout.matches("is as configured").count()), (0, 2), "{}", named.all());
}

/// The phase limits the printed plan, the question and the steps.
#[test]
fn a_phase_limits_what_is_shown_of_one_cluster_and_of_several() {
    let project = Project::new(&two());
    for clusters in [&["dev"][..], &["dev", "prod"]] {
        let ran =
            project.run(&[&["apply"], clusters, &["--simulate", "--phase", "provisioning", "-v"]].concat());
        assert_eq!(ran.code, 4, "{}", ran.all());
        assert!(ran.stdout.contains("install:dev-w1"), "{}", ran.all());
        assert!(!ran.stdout.contains("join") && !ran.stdout.contains("init"), "{}", ran.all());
        let hint = "hint: With `--yes`, nix8s runs the steps that `policy` in the configuration allows.";
        assert!(ran.stderr.contains(hint), "{}", ran.all());
    }
}

/// After the allowed steps, `apply` asks about the steps that policy does not allow, which are limited to the same
/// phase.
#[test]
fn a_phase_limits_the_second_question_too() {
    let limited = format!("{SMALL}policy: {{ maxAffected: 1 }}\n");
    let project = Project::new(&limited);
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    let changed = limited
        .replace("eth0 }", "eth0 }\n    boot: { kernelParams: [panic=30] }")
        .replace("10.0.0.22 }", "10.0.0.22 }\n      w3: { node: metal, role: worker, ip: 10.0.0.23 }");
    project.write("nix8s.yaml", changed.as_bytes());
    let args = ["apply", "--simulate", "--phase", "kubernetes"];
    let Some(shown) = project.at_a_terminal(&args, "y\nn\n") else {
        nix8s_lab::report_skipped("there is no script(1) to make a terminal");
        return;
    };
    assert_eq!(shown.matches("Apply this plan?").count(), 2, "{shown}");
    assert!(shown.contains("updates 3 machines") && !shown.contains("install:prod-w3"), "{shown}");
}

#[test]
fn a_locked_cluster_does_not_block_others_and_determines_the_exit_code() {
    let project = Project::new(&two());
    assert_eq!(project.run(&["apply", "dev", "--simulate", "--yes"]).code, 0);
    let lock = std::fs::File::open(project.path().join("state/dev.sim/lock")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("another nix8s is working on this cluster"), "{}", ran.all());
    assert!(ran.stdout.contains("prod is as configured"), "{}", ran.all());
}

#[test]
fn machines_are_named_in_one_cluster() {
    let project = Project::new(&two());
    for args in [&["apply", "--node", "w1"][..], &["apply", "prod", "dev", "--erase", "w1"]] {
        let ran = project.run(&[args, &["--simulate", "--yes"]].concat());
        assert_eq!(ran.code, 64, "{}", ran.all());
    }
}
