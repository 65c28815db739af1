//! `-o json` against the published schema. `Project::run` and `Desk::run` check the output of all other tests too.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::OnceLock;

use jsonschema::Validator;
use serde_json::Value;
use serde_json::json;

use crate::desk::Desk;
use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/output.schema.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
});

/// Panics if a command was asked for JSON, and its output differs from its definition. Returns the number of checked documents.
pub fn check_output(args: &[&str], ran: &Ran) -> usize {
    let Some(at) = args.windows(2).position(|pair| pair == ["-o", "json"]) else { return 0 };
    let args = [&args[..at], &args[at + 2..]].concat();
    let is_called = |command: &str| {
        command.split(' ').next() == args.first().copied()
            && command.split(' ').all(|word| args.contains(&word))
    };
    // The keys are sorted, so `status --probe` is after `status`.
    let mut commands = SCHEMA["x-commands"].as_object().unwrap().iter();
    let Some((_, names)) = commands.rfind(|(command, _)| is_called(command)) else { return 0 };
    let documents: Vec<Value> =
        serde_json::Deserializer::from_str(&ran.stdout).into_iter().map(Result::unwrap).collect();
    for document in &documents {
        let names = if document["type"] == "error" { &json!(["Message"]) } else { names };
        let errors: Option<Vec<String>> = names
            .as_array()
            .unwrap()
            .iter()
            .map(|name| find_error(name.as_str().unwrap(), document))
            .collect();
        assert_eq!(errors, None, "{args:?}");
    }
    documents.len()
}

fn find_error(name: &str, document: &Value) -> Option<String> {
    static VALIDATORS: LazyLock<BTreeMap<&str, OnceLock<Validator>>> = LazyLock::new(|| {
        SCHEMA["$defs"].as_object().unwrap().keys().map(|name| (name.as_str(), OnceLock::new())).collect()
    });
    let validator = VALIDATORS[name].get_or_init(|| {
        let schema = json!({ "$ref": format!("#/$defs/{name}"), "$defs": SCHEMA["$defs"] });
        jsonschema::validator_for(&schema).unwrap()
    });
    validator.validate(document).err().map(|error| format!("{name}{}: {error}", error.instance_path()))
}

fn check_success(line: &str, run: impl Fn(&[&str]) -> Ran) {
    let args: Vec<&str> = line.split(' ').chain(["-o", "json"]).collect();
    let ran = run(&args);
    assert!(ran.code == 0 && check_output(&args, &ran) > 0, "{line}: {}", ran.all());
}

#[test]
fn output_matches_the_schema_from_installation_to_removal() {
    let project = Project::new(SMALL);
    for line in [
        "doctor",
        "plan",
        "apply --yes --faults some",
        "status",
        "status --probe",
        "events",
        "report",
        "graph",
        "backup now",
        "backup list",
        "backup show",
        "backup check",
        "rehearse --runs 2",
        "secrets rotate --only agent-token",
        "secrets deliver --plan",
        "secrets deliver --yes",
        "certs check",
        "certs renew",
        "node list",
        "node drain w1",
        "node undrain w1",
        "node rebuild --all",
        "node delete w2",
        "node show w2",
        "plan",
        "simulate power-on w1",
        "simulate new-machine",
        "discover",
        "node approve 52:54:00:5e:00:01 --template metal --print",
        "rollback --cancel",
        "reboot w1 --later",
        "reboot w1 --cancel",
        "destroy prod --confirm prod",
    ] {
        check_success(&format!("{line} --simulate"), |args| project.run(args));
    }
}

#[test]
fn output_about_a_project_matches_the_schema() {
    let desk = Desk::new("provider: age");
    for line in [
        "version",
        "validate",
        "explain",
        "explain N8S-0030",
        "explain rule 4",
        "explain ha.vip",
        "config show",
        "config export --to yaml",
        "config export --to cluster-nix",
        "objects",
        "secrets generate",
        "secrets check",
        "secrets rotate --all",
        "secrets show",
        "secrets show --reveal",
        "kubeconfig --check",
        "init other",
        "completions bash",
        "run --unit",
        "state clean",
    ] {
        check_success(line, |args| desk.run(args));
    }
}

#[test]
fn the_schema_refuses_a_missing_field_and_a_wrong_type() {
    let plan = Project::new(SMALL).run(&["plan", "--simulate", "-o", "json"]).json();
    assert!(jsonschema::is_valid(&SCHEMA, &plan));
    let (mut incomplete, mut mistyped) = (plan.clone(), plan);
    incomplete["plans"][0]["steps"][0].as_object_mut().unwrap().remove("reason").unwrap();
    mistyped["plans"][0]["cluster"] = Value::Null;
    assert!(find_error("PlanOutput", &incomplete).is_some());
    assert!(find_error("PlanOutput", &mistyped).is_some());
}

#[test]
fn a_command_without_json_output_refuses_the_flag_in_json() {
    let project = Project::new(SMALL);
    for line in ["ssh w1", "logs w1", "hive build", "operator run"] {
        let ran = project.run(&["-o", "json"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
        assert_eq!((ran.code, ran.json()["type"].as_str()), (64, Some("error")), "{line}");
    }
}
