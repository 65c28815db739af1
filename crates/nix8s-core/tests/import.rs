//! Runs the importers on examples of other tools: each key is used, is reported as unsupported, or has a
//! note.

#![expect(clippy::disallowed_methods, reason = "tests read their cases from files")]

use nix8s_core::config::import::Imported;
use nix8s_core::config::import::Note;
use nix8s_core::config::import::SourceFormat;
use nix8s_core::config::import::Why;
use nix8s_core::config::import::import_document;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use serde_json::Value;
use serde_json::json;

fn fixture(design: SourceFormat, name: &str) -> Value {
    let path = format!("{}/tests/import/{}/{name}.json", env!("CARGO_MANIFEST_DIR"), design.as_str());
    let bytes = std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    serde_json::from_slice(&bytes).expect("the fixture is JSON")
}

fn imported(design: SourceFormat, document: &Value) -> Imported {
    import_document(design, "earlier.json", document.to_string().as_bytes())
        .expect("the document can be read")
}

fn show(notes: &[Note]) -> String {
    let line = |n: &Note| format!("{} {}: {}\n    {}\n", n.why.as_str(), n.path, n.message, n.help);
    notes.iter().map(line).collect()
}

const FIXTURES: &[(SourceFormat, &str)] = &[
    (SourceFormat::ClusterConfig, "minimal"),
    (SourceFormat::ClusterConfig, "full"),
    (SourceFormat::ClusterConfig, "hybrid"),
    (SourceFormat::ClusterConfig, "every-key"),
    (SourceFormat::ClusterNix, "ha"),
    (SourceFormat::ClusterNix, "function"),
    (SourceFormat::Hive, "hive"),
    (SourceFormat::Hive, "folder"),
];

#[test]
fn every_example_of_another_tool_imports_without_errors() {
    for (design, name) in FIXTURES {
        let imported = imported(*design, &fixture(*design, name));
        assert_eq!(imported.problems, [], "{name}: {:#}", imported.document);
        insta::assert_snapshot!(format!("{}__{name}", design.as_str()), show(&imported.notes));
    }
}

/// A path in a document: keys and indices.
type Place = Vec<Result<String, usize>>;

/// Every path with a value: leaves, and empty lists.
fn leaves(value: &Value, at: &Place, all: &mut Vec<Place>) {
    let mut below = |step, value| leaves(value, &[at.as_slice(), &[step]].concat(), all);
    match value {
        Value::Object(map) => map.iter().for_each(|(key, value)| below(Ok(key.clone()), value)),
        Value::Array(items) => items.iter().enumerate().for_each(|(index, value)| below(Err(index), value)),
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => all.push(at.clone()),
    }
}

fn without(document: &Value, place: &[Result<String, usize>]) -> Value {
    let mut document = document.clone();
    let (last, above) = place.split_last().expect("the document is a map");
    let at = place_in(&mut document, above);
    match (at, last) {
        (Value::Object(map), Ok(key)) => drop(map.remove(key)),
        (Value::Array(items), Err(index)) => drop(items.remove(*index)),
        (at, last) => panic!("{last:?} in {at}"),
    }
    document
}

/// A machine with a file of its own keeps it as a module: keys that are not imported are still in there.
fn stays_in_its_file(path: &str) -> bool {
    path.contains("._value")
}

fn altered(document: &Value, place: &[Result<String, usize>]) -> Value {
    let mut document = document.clone();
    let at = place_in(&mut document, place);
    *at = match &*at {
        Value::Bool(truth) => json!(!truth),
        Value::Number(_) => json!(4711),
        Value::String(text) => json!(format!("{text}x")),
        other => other.clone(),
    };
    document
}

fn format_path(place: &[Result<String, usize>]) -> String {
    place.iter().fold(String::new(), |path, step| {
        let plain = |key: &str| key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
        match step {
            Err(index) => format!("{path}[{index}]"),
            Ok(key) if path.is_empty() => key.clone(),
            Ok(key) if plain(key) => format!("{path}.{key}"),
            Ok(key) => format!("{path}.{key:?}"),
        }
    })
}

#[test]
fn every_key_of_an_imported_document_is_used_or_has_a_note() {
    let mut forgotten = Vec::new();
    for (design, name) in FIXTURES {
        let document = fixture(*design, name);
        let whole = imported(*design, &document);
        let mut all = Vec::new();
        leaves(&document, &Vec::new(), &mut all);
        assert!(all.len() > 3, "{name} has {} leaves", all.len());
        for place in all {
            let path = format_path(&place);
            // A marker of the Nix side belongs to the key above it.
            let path = path.strip_suffix("._nix8s").unwrap_or(&path);
            if stays_in_its_file(path) {
                continue;
            }
            // A flag with the default value has no effect; changing it to the opposite shows whether it is
            // read.
            let changed = [without(&document, &place), altered(&document, &place)];
            let honoured = changed.iter().any(|changed| {
                let after = imported(*design, changed);
                after.document != whole.document || after.notes != whole.notes
            });
            let named = |note: &Note| {
                note.path == path
                    || path.strip_prefix(&note.path).is_some_and(|rest| rest.starts_with(['.', '[']))
            };
            if !honoured && !whole.notes.iter().any(named) {
                forgotten.push(format!("{name}: {path}"));
            }
        }
    }
    assert!(forgotten.is_empty(), "neither honoured nor named: {forgotten:#?}");
}

#[test]
fn unknown_keys_are_reported_at_any_path() {
    let mut lost = Vec::new();
    for (design, name) in FIXTURES {
        let document = fixture(*design, name);
        let mut places = Vec::new();
        maps(&document, &Vec::new(), &mut places);
        for place in places {
            let mut changed = document.clone();
            let at = place_in(&mut changed, &place);
            at["brandNewKey"] = json!("never seen");
            let after = imported(*design, &changed);
            let path = format_path(&place);
            let has_note = after.notes.iter().any(|note| {
                let above = path == note.path || path.starts_with(&format!("{}.", note.path));
                note.path.contains("brandNewKey") || (above && matches!(note.why, Why::Left | Why::Secret))
            });
            let kept = after.document.to_string().contains("brandNewKey");
            if !has_note && !kept && !stays_in_its_file(&path) {
                lost.push(format!("{name}: {path}"));
            }
        }
    }
    assert!(lost.is_empty(), "a new key is lost in {lost:#?}");
}

/// A value of the wrong type is imported, causes an error in the result, or has a note.
#[test]
fn values_of_the_wrong_type_are_not_lost() {
    let mut lost = Vec::new();
    for (design, name) in FIXTURES {
        let document = fixture(*design, name);
        let mut places = Vec::new();
        leaves(&document, &Vec::new(), &mut places);
        maps(&document, &Vec::new(), &mut places);
        // Neighbours get different ones, so that every map sees every type.
        let values = [json!("brand-new"), json!(["brand-new"]), json!({ "brand-new": 4711 })];
        let places = places.iter().filter(|place| !place.is_empty());
        for (place, value) in places.zip(values.iter().cycle()) {
            let path = format_path(place);
            let mut changed = document.clone();
            *place_in(&mut changed, place) = value.clone();
            let Ok(after) = import_document(*design, "earlier.json", changed.to_string().as_bytes()) else {
                continue;
            };
            let has_note = after.notes.iter().any(|note| {
                note.path == path
                    || note.message.contains("brand-new")
                    || note.path.starts_with(&format!("{path}."))
                    || note.path.starts_with(&format!("{path}["))
                    || path.starts_with(&format!("{}.", note.path))
                    || path.starts_with(&format!("{}[", note.path))
            });
            let kept = after.document.to_string().contains("brand-new");
            if !has_note && !kept && !stays_in_its_file(&path) {
                lost.push(format!("{name}: {path}: {value}"));
            }
        }
    }
    assert!(lost.is_empty(), "lost without a word: {lost:#?}");
}

fn place_in<'d>(document: &'d mut Value, place: &[Result<String, usize>]) -> &'d mut Value {
    place.iter().fold(document, |at, step| match step {
        Ok(key) => &mut at[key.as_str()],
        Err(index) => &mut at[*index],
    })
}

/// Every map, except markers of the Nix side.
fn maps(value: &Value, at: &Place, all: &mut Vec<Place>) {
    let mut below = |step, value| maps(value, &[at.as_slice(), &[step]].concat(), all);
    match value {
        Value::Object(map) if map.contains_key("_nix8s") => {}
        Value::Object(map) => {
            map.iter().for_each(|(key, value)| below(Ok(key.clone()), value));
            all.push(at.clone());
        }
        Value::Array(items) => items.iter().enumerate().for_each(|(index, value)| below(Err(index), value)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[test]
fn no_secret_is_imported() {
    let document = fixture(SourceFormat::ClusterConfig, "every-key");
    let imported = imported(SourceFormat::ClusterConfig, &document);
    let text = imported.document.to_string();
    assert!(!text.contains("not-a-real-secret") && !text.contains("$6$"), "{text}");
    let secrets = imported.notes.iter().filter(|note| note.why == Why::Secret);
    let paths: Vec<&str> = secrets.map(|note| note.path.as_str()).collect();
    assert_eq!(
        paths,
        [
            "clusterConfig.provisioners.nixos-anywhere.nodes.worker1.nixos.users.users.ops.hashedPassword",
            "clusterConfig.provisioners.terraform.backend.secret_key",
        ]
    );
}

/// The notes for paths with this suffix.
fn note_at<'n>(imported: &'n Imported, end: &str) -> &'n Note {
    let mut notes = imported.notes.iter().filter(|note| note.path.ends_with(end));
    notes.next().unwrap_or_else(|| panic!("nothing about {end}: {:#?}", imported.notes))
}

#[test]
fn cluster_nix_as_a_function_without_vip_has_its_machines() {
    let imported = imported(SourceFormat::ClusterNix, &fixture(SourceFormat::ClusterNix, "function"));
    assert_eq!(imported.document["clusters"]["home"]["members"]["cp-01"]["ip"], "10.0.0.11");
    assert_eq!(note_at(&imported, "vip").why, Why::Missing);
}

#[test]
fn the_ssh_key_has_the_file_name_that_the_flake_reads() {
    let imported = imported(SourceFormat::ClusterNix, &fixture(SourceFormat::ClusterNix, "ha"));
    let ssh = &imported.document["provisioning"]["nixos-anywhere"]["ssh"];
    assert_eq!(ssh["keyFile"], "./machine-ssh-private-key");
}

#[test]
fn the_vrrp_router_of_a_running_cluster_is_kept_and_its_token_is_not() {
    let ha = imported(SourceFormat::ClusterNix, &fixture(SourceFormat::ClusterNix, "ha"));
    assert_eq!(ha.document["clusters"]["production-cluster"]["ha"]["vrrpId"], 51);
    let function = imported(SourceFormat::ClusterNix, &fixture(SourceFormat::ClusterNix, "function"));
    assert_eq!(note_at(&function, "clusterToken").why, Why::Secret);
    assert!(!function.document.to_string().contains("not-a-real-token"));
}

#[test]
fn kexec_and_building_are_settings_and_no_flags() {
    let full = imported(SourceFormat::ClusterConfig, &fixture(SourceFormat::ClusterConfig, "full"));
    let kind = &full.document["provisioning"]["nixos-anywhere"];
    assert_eq!((&kind["kexec"], &kind["buildOnRemote"]), (&json!(true), &json!(true)));
    assert_eq!(kind.get("extraFlags"), None);
}

#[test]
fn scripts_do_not_wait_for_steps_that_are_not_there() {
    let every = imported(SourceFormat::ClusterConfig, &fixture(SourceFormat::ClusterConfig, "every-key"));
    let script = &every.document["bootstrap"]["phases"]["custom-setup"]["activationScripts"]["setup-storage"];
    assert_eq!(script["deps"], json!(["check-network"]));
    assert_eq!(note_at(&every, "setup-storage.deps[1]").why, Why::Left);
}

#[test]
fn swap_and_mount_options_that_cannot_work_are_named() {
    let every = imported(SourceFormat::ClusterConfig, &fixture(SourceFormat::ClusterConfig, "every-key"));
    assert_eq!(every.document["nodes"]["worker"]["install"]["filesystem"]["options"], json!(["noatime"]));
    assert_eq!(every.document["nodes"]["worker"]["install"].get("swapSize"), None);
    assert_eq!(note_at(&every, "nodeConfigurations.worker.disko.partitions.swap").why, Why::Changed);
    assert_eq!(note_at(&every, "nodeConfigurations.worker.disko.filesystems.root.options[1]").why, Why::Left);
}

#[test]
fn an_invalid_address_has_a_note() {
    let every = imported(SourceFormat::ClusterConfig, &fixture(SourceFormat::ClusterConfig, "every-key"));
    let note = note_at(&every, "networking.interfaces.kubernetes.ipv4.addresses[0]");
    assert_eq!((note.why, note.message.as_str()), (Why::Left, "10.0.300.10 is not an IP address"));
    assert!(!every.document.to_string().contains("10.0.300.10"));
}

/// Found by a fuzzer.
#[test]
fn an_empty_document_is_refused() {
    for design in SourceFormat::ALL {
        let problems = import_document(design, "earlier.json", b"{}").expect_err("there is nothing in it");
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert_eq!(problems[0].message, "contains nothing to import");
    }
}

#[test]
fn conditions_that_are_not_a_map_have_a_note() {
    let mut document = fixture(SourceFormat::ClusterConfig, "minimal");
    let found = json!({ "hardware": "large", "gpu": true });
    let rules = json!([{ "match": found, "assign": "worker" }]);
    document["clusterConfig"]["nodeConfigurations"]["worker"] = json!({});
    document["clusterConfig"]["provisioners"]["pxe"] = json!({});
    document["clusterConfig"]["reconciler"]["discovery"]["autoConfiguration"]["rules"] = rules;
    let imported = imported(SourceFormat::ClusterConfig, &document);
    assert_eq!(note_at(&imported, "rules[0].match.hardware").why, Why::Left);
    let rule = &imported.document["provisioning"]["pxe"]["discovery"]["rules"][0];
    assert_eq!(rule["match"], json!({ "gpu": true }));
}

#[test]
fn a_private_key_inside_a_document_is_not_imported() {
    let mut document = fixture(SourceFormat::ClusterConfig, "minimal");
    let key = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3Blbn\n-----END OPENSSH PRIVATE KEY-----\n";
    document["clusterConfig"]["provisioners"]["nixos-anywhere"]["defaults"]["ssh"]["keyFile"] = json!(key);
    let imported = imported(SourceFormat::ClusterConfig, &document);
    assert_eq!(note_at(&imported, "defaults.ssh.keyFile").why, Why::Secret);
    assert!(!imported.document.to_string().contains("PRIVATE KEY"));
}

#[test]
fn a_private_key_in_the_nix_store_has_a_note() {
    let mut document = fixture(SourceFormat::ClusterConfig, "minimal");
    let stored = "/nix/store/4wm5rgmx1vgrqmvjb8j0xnjrnzllbk8q-deploy";
    document["clusterConfig"]["provisioners"]["nixos-anywhere"]["defaults"]["ssh"]["keyFile"] = json!(stored);
    let imported = imported(SourceFormat::ClusterConfig, &document);
    let note = note_at(&imported, "defaults.ssh.keyFile");
    assert!(note.message.contains("every user of that computer can read"), "{}", note.message);
    assert!(!imported.document.to_string().contains("/nix/store"));
}

#[test]
fn machines_keep_the_names_that_a_running_cluster_knows_them_by() {
    for (design, name, cluster, machine) in [
        (SourceFormat::ClusterConfig, "full", "prod-cluster", "worker-gpu-01"),
        (SourceFormat::ClusterNix, "ha", "production-cluster", "cp-02"),
        (SourceFormat::Hive, "hive", "hive", "beta"),
    ] {
        let imported = imported(design, &fixture(design, name));
        let member = &imported.document["clusters"][cluster]["members"][machine];
        assert_eq!(member["name"], machine, "{name}");
    }
}

/// Every imported setting ends up in the fleet or in a problem. None is accepted and ignored.
#[test]
fn every_imported_key_is_used_or_reported() {
    for name in ["full", "minimal", "hybrid", "every-key"] {
        let document =
            imported(SourceFormat::ClusterConfig, &fixture(SourceFormat::ClusterConfig, name)).document;
        let whole = meaning(&document);
        let mut all = Vec::new();
        leaves(&document, &Vec::new(), &mut all);
        let mut ignored = Vec::new();
        for place in all {
            let path = format_path(&place);
            let changed = [without(&document, &place), altered(&document, &place)];
            let honoured = changed.iter().any(|changed| meaning(changed) != whole);
            if !honoured && !is_of_unused_provisioner(&document, &place) {
                ignored.push(path);
            }
        }
        // The machine with this template has a list of its own.
        ignored.retain(|path| path != "nodes.control-plane.nixos.boot.kernelParams[0]");
        assert!(ignored.is_empty(), "{name}: not honoured: {ignored:#?}");
    }
}

/// Whether a setting belongs to a provisioner that no machine uses.
fn is_of_unused_provisioner(document: &Value, place: &[Result<String, usize>]) -> bool {
    let steps: Vec<&str> = place.iter().filter_map(|step| step.as_deref().ok()).collect();
    let ["provisioning", kind, ..] = steps.as_slice() else { return false };
    !document["clusters"].to_string().contains(&format!("\"provisioner\":\"{kind}\""))
}

/// The meaning of a document.
fn meaning(document: &Value) -> String {
    let bytes = document.to_string().into_bytes();
    let source = Source { name: "nix8s.json".to_owned(), at: DocumentPart::Document, bytes };
    let loaded = load(&[source]);
    let problems: Vec<_> = loaded.diagnostics.iter().map(|problem| (problem.code, &problem.path)).collect();
    format!("{:?} {problems:?}", loaded.fleet)
}

#[test]
fn settings_of_one_machine_in_a_hive_stay_with_that_machine() {
    let server = |ip: &str, more: &str| {
        let flags =
            format!("--node-ip={ip} --advertise-address={ip} --cluster-cidr 10.99.0.0/16 --v=2 {more}");
        json!({ "deployment": { "targetHost": ip, "targetUser": "deploy" },
                "services": { "k3s": { "enable": true, "role": "server", "extraFlags": flags } } })
    };
    let hive = json!({
        "axa": server("10.8.0.11", "--node-label gpu=amd --cluster-init --node-external-ip=198.51.100.1"),
        "bob": server("10.8.0.12", "--disable servicelb --token=hunter2"),
        "cyd": { "deployment": { "targetHost": "198.51.100.21" }, "services": { "k3s": {
            "enable": true, "role": "agent", "extraFlags": ["--node-ip 10.8.0.21", "--kubelet-arg max-pods=50"] } } },
    });
    let imported = imported(SourceFormat::Hive, &hive);
    assert_eq!(imported.problems, []);
    let cluster = &imported.document["clusters"]["hive"];
    assert_eq!(cluster["k3s"]["extraArgs"]["control-plane"], json!(["--v=2"]));
    assert_eq!(cluster["k3s"]["disable"], json!(["servicelb"]));
    assert_eq!(cluster["network"]["podCidr"], "10.99.0.0/16");
    assert_eq!(cluster["ha"]["firstServer"], "axa");
    let member = |key: &str| &cluster["members"][key];
    assert_eq!(member("axa")["kubernetes"]["labels"], json!({ "gpu": "amd" }));
    let own = &member("axa")["nixos"]["services"]["k3s"]["extraFlags"];
    assert_eq!(*own, json!(["--node-external-ip=198.51.100.1"]));
    assert_eq!(member("axa")["ssh"], json!({ "user": "deploy", "sudo": "passwordless" }));
    assert_eq!(member("bob")["nixos"], Value::Null);
    assert_eq!(
        (&member("cyd")["ip"], &member("cyd")["ssh"]["host"]),
        (&json!("10.8.0.21"), &json!("198.51.100.21"))
    );
    let notes = show(&imported.notes);
    assert!(!notes.contains("hunter2") && notes.contains("nix8s secrets edit"), "{notes}");
}

#[test]
fn machines_of_every_provisioner_are_imported_or_have_a_note() {
    let document = json!({ "name": "lab", "nodeConfigurations": { "cp": { "role": "control-plane" } }, "provisioners": {
        "lima": { "nodes": { "cp1": { "configuration": "cp", "cpus": 2, "memory": "4GiB" } } },
        "libvirt": { "nodes": { "w1": { "configuration": "cp" } } },
    } });
    let imported = imported(SourceFormat::ClusterConfig, &document);
    let members = &imported.document["clusters"]["lab"]["members"];
    assert_eq!(members["cp1"]["lima"], json!({ "cpus": 2, "memory": "4GiB" }));
    let notes = show(&imported.notes);
    assert!(notes.contains("provisioners.libvirt.nodes.w1: the machine is not imported"), "{notes}");
}
