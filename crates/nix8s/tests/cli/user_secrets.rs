//! The user's own secrets: storing them, referring to them, and delivering them as files.

use crate::desk::Desk;
use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

fn add_setting(yaml: &str, setting: &str) -> String {
    yaml.replace("    members:\n", &format!("    {setting}\n    members:\n"))
}

const MANIFEST: &str = "manifests: { resources: { db: { content: { apiVersion: v1, kind: ConfigMap, metadata: { name: db }, data: { a: '${secret:db}' } } } } }";

#[test]
fn a_reference_is_never_used_without_its_secret() {
    let desk = Desk::new("");
    desk.project.write("nix8s.yaml", add_setting(SMALL, MANIFEST).as_bytes());
    desk.well(&["secrets", "generate"]);
    let missing = desk.run(&["objects"]);
    assert!(missing.code == 1 && missing.stderr.contains("`nix8s secrets set db`"), "{}", missing.all());
    assert_eq!(desk.run(&["secrets", "check", "--detailed-exitcode"]).code, 2);

    desk.set_secret("db", "a: 'b\" #c\n");
    desk.well(&["secrets", "check", "--detailed-exitcode"]);
    assert_eq!(
        desk.well(&["objects", "--reveal", "-o", "json"]).json()["sets"][0]["objects"][0]["data"]["a"],
        "a: 'b\" #c"
    );
    assert_eq!(
        desk.well(&["secrets", "show", "--reveal", "--only", "user/db"]).stdout,
        "user/db: a: 'b\" #c\n"
    );
    assert_eq!(desk.run(&["secrets", "remove", "db"]).code, 64, "the configuration needs the secret");
    desk.project.write("nix8s.yaml", SMALL.as_bytes());
    desk.well(&["secrets", "remove", "db"]);
    assert!(!desk.well(&["secrets", "show"]).stdout.contains("user/db"));
}

#[test]
fn a_secret_can_come_from_the_environment() {
    let project = Project::new(&add_setting(&add_setting(SMALL, MANIFEST), "secrets: { provider: env }"));
    let ran = Ran::from(
        project
            .command(&["objects", "--reveal"])
            .env("NIX8S_SECRET_PROD_USER_DB", "from-ci")
            .output()
            .unwrap(),
    );
    assert!(ran.stdout.contains("a: from-ci"), "{}", ran.all());
}

#[test]
fn files_arrive_before_kubernetes_starts_and_control_planes_restart_one_at_a_time() {
    let configure = |secret: &str| {
        let file = format!(
            "secrets: {{ files: {{ env: {{ content: '${{secret:{secret}}}', restartUnits: [k3s.service] }} }} }}"
        );
        add_setting(&SMALL.replace("role: worker", "role: control-plane"), &file)
    };
    let project = Project::new(&configure("first"));
    let list_steps = |ran: &Ran, words: &[&str]| -> Vec<String> {
        assert_eq!(ran.code, 0, "{}", ran.all());
        let lines = ran
            .stdout
            .lines()
            .filter(|line| line.contains("\"step-") && words.iter().any(|word| line.contains(word)));
        lines
            .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["type"].to_string())
            .collect()
    };
    let (apply, one_step) =
        (["apply", "--simulate", "--yes", "-o", "json"], ["\"step-started\"", "\"step-done\""]);
    let installed = project.run(&apply);
    assert_eq!(
        list_steps(
            &installed,
            &["\"id\":\"write-secret-files:prod-cp1", "\"id\":\"init", "\"id\":\"restart"]
        ),
        one_step.repeat(2)
    );

    project.write("nix8s.yaml", configure("second").as_bytes());
    let plan = project.run(&["plan", "--simulate"]);
    assert!(plan.stdout.contains("restart k3s.service"), "{}", plan.all());
    assert_eq!(list_steps(&project.run(&apply), &["\"id\":\"restart"]), one_step.repeat(3));
    assert_eq!(project.run(&["plan", "--simulate", "--detailed-exitcode"]).code, 0);
}

#[test]
fn references_in_manifest_files_and_values_files_count() {
    let sets = "    manifests: { resources: { a: { dir: ./a } } }\n    helm: { charts: { b: { chart: ./a, valuesFile: ./b.yaml } } }\n    members:";
    let desk = Desk::new("");
    desk.project.write("nix8s.yaml", SMALL.replace("    members:", sets).as_bytes());
    desk.project
        .write("a/secret.yaml", b"stringData: { key: '${secret:in-manifest}' } # ${secret:in-comment}\n");
    desk.project.write("b.yaml", b"password: ${secret:in-values}\n");
    desk.set_secret("in-manifest", "value");
    assert_eq!(desk.run(&["secrets", "remove", "in-manifest"]).code, 64);
    assert_eq!(desk.run(&["secrets", "check", "--detailed-exitcode"]).code, 2);
    desk.set_secret("in-values", "value");
    desk.well(&["secrets", "check", "--detailed-exitcode"]);
}
