//! The cache of evaluated systems: a change evaluates only the machines that it affects, and a reused system is never wrong.

use std::fs;
use std::path::PathBuf;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::Value;
use serde_json::json;

use crate::project::STAND_IN;
use crate::project::YamlProject;
use crate::project::configure_cluster;
use crate::project::describe_worker;

#[test]
fn a_change_evaluates_only_the_machines_that_it_affects() {
    let Some(project) = YamlProject::create() else { return };
    let mut document = configure_cluster(2);
    project.write("modules/small.nix", "{ imports = [ ./imported.nix ]; }");
    project.write("modules/imported.nix", "{ }");
    document["nodes"]["small"]["nixosModules"] = json!([STAND_IN, "./modules/small.nix"]);
    assert_eq!(project.plan(&document), 3);
    assert_eq!(project.plan(&document), 0);

    let cluster = &mut document["clusters"]["prod"];
    cluster["members"]["w1"]["kubernetes"] =
        json!({ "labels": { "rack": "r1" }, "annotations": { "owner": "a" } });
    cluster["gates"] = json!({ "units": ["sshd.service"] });
    cluster["backup"] = json!({ "keep": 3 });
    assert_eq!(project.plan(&document), 0, "labels, annotations, health checks and backups are in no system");

    document["clusters"]["prod"]["members"]["w3"] = describe_worker(3);
    project.write("hardware/prod-w3.nix", "{ boot.kernelModules = [ \"kvm-amd\" ]; }");
    assert_eq!(project.plan(&document), 1, "a new machine");
    document["clusters"]["prod"]["members"].as_object_mut().expect("a map").remove("w1");
    assert_eq!(project.plan(&document), 0, "a removed machine");

    project.write("modules/large.nix", "{ environment.etc.size.text = \"large\"; }");
    document["nodes"]["large"]["nixosModules"] = json!([STAND_IN, "./modules/large.nix"]);
    assert_eq!(project.plan(&document), 1, "a template of one machine");
    project.write("modules/imported.nix", "{ environment.etc.size.text = \"small\"; }");
    assert_eq!(project.plan(&document), 2, "a file that two machines import");
    assert_eq!(project.read_planned_systems(), project.evaluate_afresh());
}

#[test]
fn modules_keep_their_identity_in_the_copy_of_the_project() {
    let Some(project) = YamlProject::create() else { return };
    let mut document = configure_cluster(0);
    let modules = [
        ("common", "{ lib, ... }: { options.site.rack = lib.mkOption { default = \"a\"; }; }"),
        ("broken", "{ assertions = [ { assertion = false; message = \"this module is disabled\"; } ]; }"),
        (
            "user",
            "{ config, options, lib, ... }: { imports = [ ./common.nix ]; disabledModules = [ ./broken.nix ];
            environment.etc.rack.text = config.site.rack + toString options.nix8s.tunnel.port.declarations;
            systemd.services.backup.name = lib.mkForce \"renamed.service\"; }",
        ),
    ];
    let mut paths = vec![STAND_IN.to_owned()];
    for (name, text) in modules {
        paths.push(format!("./modules/{name}.nix"));
        project.write(&format!("modules/{name}.nix"), text);
    }
    document["nodes"]["small"]["nixosModules"] = paths.into();
    assert_eq!(project.plan(&document), 1);
    document["nodes"]["small"]["kubernetes"] = json!({ "labels": { "rack": "r1" } });
    assert_eq!(project.plan(&document), 0);
    assert_eq!(project.read_planned_systems(), project.evaluate_afresh());
}

/// Bodies of a module that depend on something outside of the module's own text.
const MODULES: [&str; 9] = [
    "\"plain\"",
    "builtins.toJSON node.kubernetes.labels",
    "toString (builtins.attrNames cluster.machines)",
    "builtins.toJSON (builtins.mapAttrs (_: it: it.kubernetes) nix8s.cluster.members)",
    "toString (builtins.attrNames node.kubernetes.labels) + toString fleet.document.clusters.prod.backup.keep or 0",
    "builtins.readFile ../data/value.txt",
    "toString ../data",
    "builtins.readFile (../. + \"/data/value.txt\")",
    "toString (builtins.pathExists ./optional.nix)",
];

/// Makes one change. `value` has few values, so earlier states come back and are found in the cache.
fn change_project(project: &mut YamlProject, document: &mut Value, kind: u8, value: u8) {
    let members = &mut document["clusters"]["prod"]["members"];
    match kind {
        0 => {
            members["w1"]["kubernetes"]["labels"] = json!({ format!("key{}", value % 2): value.to_string() });
        }
        1 => members["w1"]["kubernetes"]["taints"] = json!([format!("a={}:NoSchedule", value % 2)]),
        2 if members["w2"].is_null() => members["w2"] = describe_worker(2),
        2 => drop(members.as_object_mut().expect("a map").remove("w2")),
        // This changes the firewall of the other machines.
        3 => {
            members["cp1"]["network"] =
                if value.is_multiple_of(2) { json!({}) } else { json!({ "interface": null, "dhcp": true }) }
        }
        4 => document["nodes"]["large"]["boot"] = json!({ "kernelParams": [format!("panic={}", value % 2)] }),
        5 => document["clusters"]["prod"]["backup"] = json!({ "keep": value + 1 }),
        6 => project.write("data/value.txt", &value.to_string()),
        7 => drop(
            fs::remove_file(project.path("modules/optional.nix"))
                .map_err(|_| project.write("modules/optional.nix", "{ }")),
        ),
        8 => project.write(
            "hardware/prod-w1.nix",
            &format!("{{ environment.etc.hardware.text = \"{}\"; }}", value % 2),
        ),
        9 => project.lock_disko(value % 2),
        10 => project.binary = make_other_version(project, value % 2),
        _ => {
            let body = MODULES[usize::from(value)];
            project.write(
                "modules/imported.nix",
                &format!("{{ fleet, cluster, node, nix8s, ... }}: {{ environment.etc.a.text = {body}; }}"),
            );
        }
    }
}

/// A copy of the binary in which one of nix8s's own Nix files differs.
fn make_other_version(project: &YamlProject, version: u8) -> PathBuf {
    const SETTING: &[u8] = b"SystemMaxUse = \"1G\"";
    let path = project.path(&format!("nix8s-{version}"));
    if !path.exists() {
        let (original, unpatched) = (env!("CARGO_BIN_EXE_nix8s"), project.path("unpatched"));
        let mut bytes = fs::read(original).expect("the binary exists");
        let at = bytes
            .windows(SETTING.len())
            .position(|it| it == SETTING)
            .expect("nix/nixos/base.nix has the setting");
        bytes[at + SETTING.len() - 3] = b'2' + version;
        fs::write(&unpatched, bytes).expect("the copy can be written");
        // A file that this process has written may still be open in a child of another test, and could not be run.
        let installed = std::process::Command::new("install").arg(&unpatched).arg(&path).status();
        assert!(installed.expect("install can be started").success());
    }
    path
}

/// `NIX8S_CHANGES` is the number of changes, and `PROPTEST_RNG_SEED` chooses them.
#[test]
fn after_random_changes_the_cache_agrees_with_a_fresh_evaluation() {
    let Some(mut project) = YamlProject::create() else { return };
    let mut document = configure_cluster(1);
    project.write("modules/worker.nix", "{ imports = [ ./imported.nix ]; }");
    project.write("data/default.nix", "{ }");
    project.write("data/value.txt", "");
    document["clusters"]["prod"]["members"]["w1"]["nixosModules"] = json!([STAND_IN, "./modules/worker.nix"]);
    document["clusters"]["prod"]["members"]["cp1"]["nixosModules"] = json!([STAND_IN, "./data"]);
    let count =
        std::env::var("NIX8S_CHANGES").map_or(20, |count| count.parse().expect("NIX8S_CHANGES is a number"));
    let changes = prop::collection::vec((0..13_u8, 0..9_u8), count)
        .new_tree(&mut TestRunner::default())
        .expect("any list will do");
    let changes = [vec![(12, 1)], changes.current()].concat();
    for (done, (kind, value)) in changes.iter().enumerate() {
        change_project(&mut project, &mut document, *kind, *value);
        let evaluated = project.plan(&document);
        println!("change {kind} with the value {value} has evaluated {evaluated} systems");
        assert_eq!(
            project.read_planned_systems(),
            project.evaluate_afresh(),
            "after {:?}",
            &changes[..=done]
        );
    }
}
