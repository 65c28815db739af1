//! `plan --out`, `apply --plan` and `plan --markdown` on simulated machines.

use crate::project::Project;
use crate::project::SMALL;
use crate::recover::copy_project;
use crate::recover::run;
use crate::recover::run_checked;

const SAVE: &str = "plan --simulate --out saved.plan";
const APPLY: &str = "apply --simulate --yes --plan saved.plan";
const IS_CONVERGED: &str = "plan --simulate --detailed-exitcode";

/// The small cluster with a kernel parameter, and with a ConfigMap that has the same value.
fn configure(project: &Project, value: u32) {
    let object =
        format!("{{ apiVersion: v1, kind: ConfigMap, metadata: {{ name: a }}, data: {{ a: '{value}' }} }}");
    let yaml = SMALL
        .replace("    network:", &format!("    boot: {{ kernelParams: [panic={value}] }}\n    network:"))
        .replace(
            "    members:",
            &format!("    manifests: {{ resources: {{ a: {{ content: {object} }} }} }}\n    members:"),
        );
    project.write("nix8s.yaml", format!("{yaml}policy: {{ interrupt: true, remove: true }}\n").as_bytes());
}

/// An installed cluster with the saved plan of an update.
fn save_update() -> Project {
    let project = Project::new("");
    configure(&project, 1);
    run_checked(&project, SAVE);
    run_checked(&project, APPLY);
    configure(&project, 2);
    run_checked(&project, SAVE);
    project
}

#[track_caller]
fn assert_refused(project: &Project, line: &str, message: &str) {
    let ran = run(project, line);
    assert!(
        ran.code == 4 && ran.stderr.contains("N8S-0220") && ran.stderr.contains(message),
        "{}",
        ran.all()
    );
    assert!(!ran.stdout.contains(" done  "), "no step has run: {}", ran.stdout);
}

#[test]
fn a_saved_plan_is_continued_after_two_kills_and_does_nothing_the_second_time() {
    let project = save_update();
    for moment in [30, 70, 110] {
        let copy = copy_project(&project);
        let kill = || {
            let mut command = copy.command(&APPLY.split(' ').collect::<Vec<_>>());
            command.env("NIX8S_SIM_KILL_AT", moment.to_string()).output().unwrap().status.code()
        };
        assert_eq!(kill(), None, "{moment}");
        assert!(matches!(kill(), None | Some(0)), "{moment}");
        run_checked(&copy, APPLY);
        run_checked(&copy, IS_CONVERGED);
        assert!(run_checked(&copy, APPLY).contains("nothing was done"));
    }
}

#[test]
fn a_plan_is_refused_after_the_project_or_the_cluster_has_changed() {
    let project = save_update();
    let [newer, switched, removal] = [(); 3].map(|()| copy_project(&project));
    configure(&newer, 3);
    assert_refused(&newer, APPLY, "`members.w1` has changed in the configuration");
    run_checked(&newer, "apply --simulate --yes");
    configure(&newer, 2);
    assert_refused(&newer, APPLY, "a different version of manifests.a has been applied");

    configure(&switched, 1);
    let before = std::fs::read_to_string(switched.path().join("nix8s.yaml")).unwrap();
    switched.write("nix8s.yaml", before.replace("panic=1", "panic=3").as_bytes());
    run_checked(&switched, "apply --simulate --yes");
    configure(&switched, 2);
    assert_refused(&switched, APPLY, "prod-w1 has been switched from");

    run_checked(&removal, "node delete w2 --simulate");
    assert_refused(&removal, APPLY, "the step forget:prod-w2 is not in the saved plan");
}

#[test]
fn a_plan_erases_a_machine_only_once_and_only_with_its_flags() {
    let project = save_update();
    run_checked(&project, "node reinstall w1 --simulate");
    assert!(run_checked(&project, &format!("{SAVE} --erase w1")).contains("--plan saved.plan --erase w1"));
    assert_refused(&project, APPLY, "--erase w1");
    let line = format!("{APPLY} --erase w1");
    run_checked(&project, &line);
    run_checked(&project, "node reinstall w1 --simulate");
    assert_refused(&project, &line, "prod-w1 has been reinstalled");
}

#[test]
fn an_upgrade_over_two_minor_releases_needs_two_plans() {
    let project = Project::new(SMALL);
    run_checked(&project, "apply --simulate --yes");
    project.write(
        "nix8s.yaml",
        format!("{}policy: {{ interrupt: true }}\n", SMALL.replace("1.34", "1.36")).as_bytes(),
    );
    assert!(run_checked(&project, SAVE).contains("Each further minor release needs a new plan"));
    let ran = run(&project, APPLY);
    assert!(ran.code == 4 && ran.stderr.contains("the next steps need 1.36"), "{}", ran.all());
    for line in [SAVE, APPLY, IS_CONVERGED] {
        run_checked(&project, line);
    }
}

#[test]
fn an_api_server_that_is_briefly_away_does_not_outdate_a_plan() {
    let project = save_update();
    run_checked(&project, APPLY);
    run_checked(&project, SAVE);
    run_checked(&project, "simulate power-off cp1");
    run_checked(&project, "simulate power-on cp1");
    run_checked(&project, APPLY);
}

#[test]
fn other_files_are_neither_applied_nor_overwritten() {
    let project = Project::new(SMALL);
    run_checked(&project, SAVE);
    assert_refused(&project, "apply --simulate --plan nix8s.yaml", "is not a plan");
    assert_refused(&project, "apply --plan saved.plan", "is a plan for simulated machines");
    assert_refused(&project, "apply other --simulate --plan saved.plan", "has no plan for other");
    assert_eq!(run(&project, "plan --simulate --out nix8s.yaml").code, 4);
    project.write("nix8s.yaml", SMALL.replace("prod", "test").as_bytes());
    assert_refused(&project, APPLY, "the cluster prod, which this project does not have");
}

#[test]
fn markdown_contains_the_whole_text_of_the_plan_without_colour() {
    let project = Project::new(SMALL);
    let markdown = run(&project, "plan --simulate --markdown --color always").stdout;
    assert!(
        markdown.contains(&format!("````text\n{}````", run(&project, "plan --simulate").stdout)),
        "{markdown}"
    );
}
