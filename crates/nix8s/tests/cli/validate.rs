//! `validate` and `config show`.

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// Three mistakes, and one setting that may be intended.
const MISTAKES: &str = "\
nodes:
  metal:
    instal: { disk: /dev/sda }
clusters:
  prod:
    version: '1.34'
    provisioner: manual
    members:
      cp1: { node: metal, role: control-plane, ip: 10.0.0.300 }
      w1: { node: metl, role: worker, ip: 10.0.0.21 }
";

#[test]
fn a_good_configuration_is_valid() {
    insta::assert_snapshot!(Project::new(SMALL).run(&["validate"]).all());
}

#[test]
fn a_mistake_next_to_a_password_does_not_show_the_password() {
    for setting in [
        "proxy: { url: 'http://ci:hun/ter2@proxy.example.com:3128' }",
        "proxy: { url: 'ci:hunter2@proxy.example.com:3128' }",
        "registries: { docker.io: { username: ci, pasword: hunter2 } }",
    ] {
        let project = Project::new(&format!("clusters:\n  prod:\n    {setting}\n"));
        for arguments in [&["validate"][..], &["validate", "--output", "json"]] {
            let ran = project.run(arguments);
            assert!(ran.all().contains("N8S-002") && !ran.all().contains("ter2"), "{}", ran.all());
        }
    }
}

#[test]
fn every_mistake_is_shown_at_once_with_its_place_and_what_would_be_right() {
    let project = Project::new(MISTAKES);
    let ran = project.run(&["validate"]);
    insta::assert_snapshot!(ran.all());
    let json = project.run(&["validate", "-o", "json"]);
    assert_eq!(json.code, 3);
    let document = json.json();
    assert_eq!(document["valid"], false);
    let lines: Vec<_> =
        document["problems"].as_array().unwrap().iter().map(|p| p["place"]["line"].as_u64()).collect();
    for line in [3, 9, 10] {
        assert!(lines.contains(&Some(line)), "{document:#}");
    }
}

#[test]
fn other_commands_show_the_errors_too_and_exit_with_3() {
    let project = Project::new(MISTAKES);
    for args in [&["plan", "--simulate"][..], &["config", "show"], &["apply", "--simulate", "--yes"]] {
        let ran = project.run(args);
        assert_eq!((ran.code, ran.stdout.as_str()), (3, ""), "{args:?}: {}", ran.all());
        assert!(ran.stderr.contains("10.0.0.300"), "{args:?}: {}", ran.all());
    }
    let error = project.run(&["plan", "--simulate", "-o", "json"]).json();
    assert_eq!(error["error"]["kind"], "configuration");
    assert!(error["error"]["problems"].as_array().is_some_and(|problems| problems.len() >= 3), "{error:#}");
}

#[test]
fn a_missing_configuration_is_reported_with_the_places_that_were_searched() {
    let project = Project::new(SMALL);
    std::fs::remove_file(project.path().join("nix8s.yaml")).unwrap();
    let ran = project.run(&["validate"]);
    assert_eq!(ran.code, 3);
    assert!(ran.stderr.contains("nix8s.yaml") && ran.stderr.contains("--config"), "{}", ran.all());
    let ran = project.run(&["validate", "--config", "nowhere.yaml"]);
    assert_eq!(ran.code, 3);
    assert!(ran.stderr.contains("nowhere.yaml"), "{}", ran.all());
}

#[test]
fn a_module_that_is_not_there_is_shown_with_its_place() {
    let text = SMALL.replacen("role: control-plane", "role: control-plane, nixosModules: [./gpu.nix]", 1);
    assert_ne!(text, SMALL);
    let project = Project::new(&text);
    let ran = project.run(&["validate"]);
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(ran.stdout.contains("N8S-0074") && ran.stdout.contains("nix8s.yaml:10:"), "{}", ran.all());
    std::fs::write(project.path().join("gpu.nix"), "{ }").unwrap();
    let ran = project.run(&["validate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
}

#[test]
fn a_file_that_does_not_exist_is_a_warning() {
    let project = Project::new(&format!("{SMALL}  terraform: {{ dir: ./machnes }}\n"));
    let ran = project.run(&["validate"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(
        ran.stdout.contains("N8S-0121") && ran.stdout.contains("\"./machnes\" does not exist"),
        "{}",
        ran.all()
    );
    std::fs::create_dir(project.path().join("machnes")).unwrap();
    assert!(!project.run(&["validate"]).stdout.contains("N8S-0121"));
}

#[test]
fn stdin_is_a_configuration_too() {
    let ran = Project::new("").run_reading(&["validate", "--config", "-"], SMALL.as_bytes());
    assert_eq!(ran.code, 0, "{}", ran.all());
    let ran = Project::new("").run_reading(&["validate", "--config", "-"], MISTAKES.as_bytes());
    assert!(ran.stdout.contains("<stdin>:9:"), "{}", ran.all());
}

#[test]
fn config_show_fills_in_templates_and_defaults() {
    let project = Project::new(SMALL);
    insta::assert_snapshot!(project.run(&["config", "show"]).all());
    let json = project.run(&["config", "show", "prod", "-o", "json"]).json();
    assert!(json["config"]["clusters"]["prod"].is_object(), "{json:#}");
}

#[test]
fn config_show_reads_back_as_the_same_configuration() {
    let project = Project::new(SMALL);
    let shown = project.run(&["config", "show"]);
    let again = project.run_reading(&["config", "show", "--config", "-"], shown.stdout.as_bytes());
    assert_eq!(again.all(), shown.all());
}

#[test]
fn a_similar_name_is_suggested_for_an_unknown_cluster() {
    let ran = Project::new(SMALL).run(&["config", "show", "pord"]);
    assert_eq!(ran.code, 64);
    assert!(ran.stderr.contains("Did you mean prod?"), "{}", ran.all());
}

/// Refuses every evaluation that includes prod-w1, as Nix does.
const NIX: &str = r#"case "$*" in
  --version) echo 'nix (Nix) 2.26.3' ;;
  *prod-w1*) [ ! -e "${0%/*}/broken" ] || { echo "error: The option 'services.nope' does not exist." >&2; exit 1; }; echo '{}' ;;
  *) echo '{}' ;;
esac"#;

fn validate_fully(project: &Project, more: &[&str]) -> Ran {
    let mut command = project.command(&[&["validate", "--full"], more].concat());
    Ran::from(command.env("PATH", project.path().join("bin")).output().unwrap())
}

fn project_with(objects: &str) -> Project {
    let project = Project::new(&SMALL.replace("    members:", &format!("    {objects}\n    members:")));
    project.programs(&[("nix", NIX)]);
    project
}

#[test]
fn a_full_validation_names_each_system_and_set_that_fails() {
    let project =
        project_with("manifests: { resources: { good: { file: good.yaml }, bad: { file: bad.yaml } } }");
    project.write("good.yaml", b"{ apiVersion: v1, kind: Namespace, metadata: { name: web } }");
    project.write("bad.yaml", b"{ apiVersion: v1, kind: Namespace }");
    project.write("bin/broken", b"");
    insta::assert_snapshot!(validate_fully(&project, &[]).all());
    let ran = validate_fully(&project, &["-o", "json"]);
    let document = ran.json();
    let checks = document["checks"].as_array().unwrap().iter();
    let failed: Vec<_> =
        checks.filter(|check| check["result"] == "failed").map(|check| &check["name"]).collect();
    assert_eq!(failed, ["prod-w1", "manifests.bad"]);
    assert_eq!((ran.code, &document["valid"]), (3, &false.into()));
}

#[test]
fn a_full_validation_needs_no_key_and_writes_nothing() {
    let project = project_with("manifests: { resources: { login: { file: login.yaml.age } } }");
    project.write("login.yaml.age", b"-----BEGIN AGE ENCRYPTED FILE-----");
    let ran = validate_fully(&project, &[]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert!(ran.stdout.ends_with("3 checks passed, 0 failed, 1 skipped.\n"), "{}", ran.all());
    assert!(!project.path().join("state").exists() && !project.path().join("nix8s.lock").exists());
    assert_eq!(validate_fully(&project, &["--simulate"]).code, 64);
}

#[test]
fn a_chart_that_does_not_exist_is_a_warning_and_fails_the_full_validation() {
    let project = project_with("helm: { charts: { web: { chart: ./charts/web } } }");
    let plain = project.run(&["validate"]);
    assert!(plain.code == 0 && plain.stdout.contains("\"./charts/web\" does not exist"), "{}", plain.all());
    let full = validate_fully(&project, &[]);
    assert!(full.code == 3 && full.stdout.contains("charts/web does not exist\n"), "{}", full.all());
    project.write("charts/web/Chart.yaml", b"");
    assert_eq!(validate_fully(&project, &[]).code, 5, "Helm is not installed");
}

#[test]
fn an_unusable_certificate_authority_stops_a_new_cluster_before_any_machine_is_asked() {
    let project = Project::new(
        "clusters: { prod: { version: '1.34', distribution: kubeadm, provisioner: manual, pki: { caCert: nix8s.yaml, caKey: nix8s.yaml },
           members: { cp1: { role: control-plane, ip: 127.0.0.2 } } } }",
    );
    for args in [&["plan"][..], &["apply", "--yes"]] {
        let ran = project.run(args);
        assert!(ran.code == 3 && ran.all().contains("pki.caCert must be a PEM certificate"), "{}", ran.all());
    }
}
