//! Exports: YAML has the same meaning as the original, and other tools get the settings that they support.

#![expect(clippy::disallowed_methods, reason = "tests read their cases from files")]

use nix8s_core::config::export::cluster_nix;
use nix8s_core::config::export::colmena;
use nix8s_core::config::import::SourceFormat;
use nix8s_core::config::import::import_document;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::input::load_resolved_document;
use nix8s_core::config::input::load_written_document;
use serde_json::Value;
use serde_json::json;

fn source(name: &str, bytes: Vec<u8>) -> [Source; 1] {
    [Source { name: name.to_owned(), at: DocumentPart::Document, bytes }]
}

fn example(name: &str) -> [Source; 1] {
    let path = format!("{}/../../examples/{name}", env!("CARGO_MANIFEST_DIR"));
    source(name, std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}")))
}

fn fleet(sources: &[Source]) -> Value {
    let loaded = load(sources);
    let fleet = loaded.fleet.unwrap_or_else(|| panic!("{:#?}", loaded.diagnostics));
    let mut fleet = serde_json::to_value(fleet).expect("a fleet can be written");
    for cluster in fleet["clusters"].as_object_mut().into_iter().flat_map(|clusters| clusters.values_mut()) {
        for later in cluster["later"].as_array_mut().into_iter().flatten() {
            // The order of members determines where a feature is named first, and has no meaning.
            later["path"] = Value::Null;
        }
    }
    fleet
}

/// The resolved original, and the exported document.
fn both(sources: &[Source]) -> (Value, Value) {
    let resolved = load_resolved_document(sources).0.expect("the example has no errors");
    (resolved, load_written_document(sources).0.expect("the example has no errors").document)
}

#[test]
fn a_written_document_means_the_same_fleet() {
    let directory = format!("{}/../../examples", env!("CARGO_MANIFEST_DIR"));
    let mut names: Vec<String> = std::fs::read_dir(directory)
        .expect("there are examples")
        .map(|entry| entry.expect("the directory can be read").file_name().to_string_lossy().into_owned())
        .filter(|name| name.ends_with(".yaml"))
        .collect();
    names.sort();
    assert!(names.len() >= 9, "{names:?}");
    for name in names {
        let before = example(&name);
        let written = load_written_document(&before).0.expect("the example has no errors");
        let after = source(&name, written.document.to_string().into_bytes());
        // Exports omit secrets: the result must equal the example without them.
        let open = |line: &&str| {
            ["token:", "agentToken:", "accessKey:", "secretKey:"]
                .iter()
                .any(|key| line.trim().starts_with(key) && !line.contains("${secret:"))
        };
        let text = String::from_utf8(before[0].bytes.clone()).expect("the example is UTF-8");
        let closed: Vec<&str> = text.lines().filter(|line| !open(line)).collect();
        assert_eq!(text.lines().count() - closed.len(), written.secrets.len(), "{name}");
        let closed = source(&name, closed.join("\n").into_bytes());
        assert!(fleet(&after) == fleet(&closed), "{name} means something else");
        let again = load_written_document(&after).0.expect("it has none now");
        assert_eq!(again.document, written.document, "{name}");
    }
}

#[test]
fn null_and_versions_that_look_like_numbers_are_kept() {
    let text = b"nodes: { a: { boot: { kernelParams: [quiet] } } }\n\
        clusters: { c: { provisioner: manual, version: 1.30, x-y: 1.50, gates: { promql: [{ url: 'http://a', query: b, below: 1.50 }] },\
        members: { m: { node: a, boot: null, role: none, ip: 10.0.0.1 } } } }\n";
    let written = load_written_document(&source("x.yaml", text.to_vec())).0;
    let document = written.map(|written| written.document);
    let Some(document) = document else {
        panic!("{:#?}", load_written_document(&source("x.yaml", text.to_vec())).1);
    };
    let cluster = &document["clusters"]["c"];
    assert_eq!(cluster["version"], "1.30");
    assert_eq!(cluster["gates"]["promql"][0]["below"], json!(1.5));
    assert_eq!(cluster["members"]["m"].get("boot"), Some(&Value::Null));
}

#[test]
fn quotes_around_a_number_change_nothing() {
    let text = |version: &str, host: &str, release: &str| {
        let text = format!(
            "nodes: {{ a: {{ install: {{ disk: /dev/sda }}, extensions: {{ zfs: {{ hostId: {host} }} }}, stateVersion: {release} }} }}\n\
             clusters: {{ c: {{ provisioner: nixos-anywhere, version: {version},\n\
             members: {{ m: {{ node: a, role: control-plane, ip: 10.0.0.1 }} }} }} }}\nprovisioning: {{ nixos-anywhere: {{}} }}\n"
        );
        source("x.yaml", text.into_bytes())
    };
    let bare = text("1.30", "8425e349", "26.10");
    assert_eq!(fleet(&bare), fleet(&text("'1.30'", "'8425e349'", "'26.10'")));
    assert_eq!(both(&bare).0["clusters"]["c"]["members"]["m"]["stateVersion"], "26.10");
}

#[test]
fn secrets_are_left_out_and_listed() {
    let written = load_written_document(&example("every-key.yaml")).0.expect("the example has no errors");
    assert_eq!(
        written.secrets,
        [
            "clusters.full.secrets.token",
            "clusters.full.secrets.agentToken",
            "clusters.full.etcd.snapshot.s3.accessKey",
            "clusters.full.etcd.snapshot.s3.secretKey",
        ]
    );
    assert!(!written.document.to_string().contains("inline-secrets-are-a-warning"));
}

#[test]
fn a_cluster_is_written_as_cluster_nix() {
    let (resolved, written) = both(&example("ha.yaml"));
    let exported = cluster_nix::export_cluster("prod", &resolved["clusters"]["prod"], &written);
    insta::assert_snapshot!(exported.text);
    let paths: Vec<&str> = exported.notes.iter().map(|note| note.path.as_str()).collect();
    for path in ["nodes.agent-gpu.extensions", "clusters.prod.version", "provisioning"] {
        assert!(paths.contains(&path), "{path}: {paths:#?}");
    }
}

#[test]
fn the_written_cluster_nix_is_an_attribute_set_and_comes_back_the_same() {
    let path = format!("{}/tests/import/cluster-nix/ha.json", env!("CARGO_MANIFEST_DIR"));
    let bytes = std::fs::read(path).expect("the fixture is there");
    let imported = import_document(SourceFormat::ClusterNix, "cluster.nix", &bytes).expect("it is JSON");
    let document = source("x.json", imported.document.to_string().into_bytes());
    let (resolved, written) = both(&document);
    let name = "production-cluster";
    let exported = cluster_nix::export_cluster(name, &resolved["clusters"][name], &written);
    let nix =
        std::fs::read_to_string(format!("{}/tests/import/cluster-nix/ha.nix", env!("CARGO_MANIFEST_DIR")));
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(words(&exported.text), words(&nix.expect("the fixture is there")));
}

#[test]
fn names_cannot_inject_code_into_cluster_nix() {
    let cluster = json!({
        "distribution": "k3s",
        "ha": { "vip": "\"; abort ${x}" },
        "members": { "a": { "role": "control-plane", "name": "a\"; b", "ip": "${builtins.abort 1}" } },
    });
    let text = cluster_nix::export_cluster("${x}", &cluster, &json!({})).text;
    insta::assert_snapshot!(text, @r#"
    {
      name = "\${x}";
      vip = "\"; abort \${x}";

      controlPlane = [
        { name = "a\"; b"; ip = "\${builtins.abort 1}"; }
      ];

      workers = [
      ];
    }
    "#);
}

#[test]
fn a_cluster_is_written_as_a_hive() {
    let (resolved, written) = both(&example("ha.yaml"));
    let exported = colmena::export_hive("prod", &resolved["clusters"]["prod"], &written);
    insta::assert_snapshot!(exported.text);
    let paths: Vec<&str> = exported.notes.iter().map(|note| note.path.as_str()).collect();
    assert!(paths.contains(&"clusters.prod.ha") && paths.contains(&"nodes.agent-gpu.install"), "{paths:#?}");
}
