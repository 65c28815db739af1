//! Malicious and broken sources: each results in a clear error, never in a panic or a hang.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;

fn source(name: &str, at: DocumentPart, bytes: impl Into<Vec<u8>>) -> Source {
    Source { name: name.to_owned(), at, bytes: bytes.into() }
}

/// The problems of one source: `line:column code message`.
fn problems(bytes: impl Into<Vec<u8>>) -> Vec<String> {
    problems_of(&[source("x.yaml", DocumentPart::Document, bytes)])
}

fn problems_of(sources: &[Source]) -> Vec<String> {
    let loaded = load(sources);
    let line = |d: nix8s_core::value::syntax::Diagnostic| {
        let place = d.place.map_or_else(String::new, |p| format!("{}:{}:{} ", p.file, p.line, p.column));
        format!("{place}{} {}", d.code, d.message)
    };
    loaded.diagnostics.into_iter().map(line).collect()
}

#[test]
fn a_file_of_100_mb_is_refused_at_once() {
    assert_eq!(problems(vec![b'a'; 100_000_000]), ["x.yaml:1:1 N8S-0003 is 95 MiB; the limit is 64 MiB"]);
}

#[test]
fn more_sources_than_can_be_numbered_are_refused_and_none_is_ignored() {
    let many = vec![source("x.yaml", DocumentPart::Document, "nodes: {}\n"); 65_536];
    assert_eq!(problems_of(&many)[0], "N8S-0003 there are 65536 sources; the limit is 65535");
}

#[test]
fn nesting_10_000_deep_is_refused_in_every_style() {
    let flow = "[".repeat(10_000);
    let maps = "{a: ".repeat(10_000);
    let json = "{\"a\":".repeat(10_000);
    let dashes = "- ".repeat(10_000);
    let blocks: String = (0..10_000).map(|level| format!("{}a:\n", " ".repeat(level))).collect();
    let closed = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
    for text in [flow, maps, json, dashes, blocks, closed] {
        let messages = problems(text.clone());
        assert_eq!(messages.len(), 1, "{messages:?}");
        assert!(messages[0].contains("N8S-0007"), "{text:.20}: {messages:?}");
    }
}

#[test]
fn nesting_through_aliases_is_limited() {
    let mut text = String::from("x-0: &a0 [1]\n");
    for level in 1..200 {
        text.push_str(&format!("x-{level}: &a{level} [*a{}]\n", level - 1));
    }
    let messages = problems(text);
    assert!(messages[0].contains("N8S-0007"), "{messages:?}");
}

#[test]
fn alias_bombs_are_refused() {
    let mut text = String::from("x-0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n");
    for level in 1..40 {
        let below = format!("*a{}", level - 1);
        text.push_str(&format!("x-{level}: &a{level} [{}]\n", [below.as_str(); 9].join(", ")));
    }
    let messages = problems(text);
    assert!(messages[0].contains("N8S-0008 aliases copy more than 1000000 values"), "{messages:?}");
}

/// Strings are shared while a document is parsed, but not in the result.
#[test]
fn strings_copied_by_aliases_are_limited() {
    let text = "x".repeat(8192);
    let list = |name: &str| vec![name; 400].join(", ");
    let messages = problems(format!("x-t: &t {text}\nx-l: &l [{}]\nx-m: [{}]\n", list("*t"), list("*l")));
    assert!(messages[0].contains("N8S-0008 aliases copy more than 32 MiB of text"), "{messages:?}");
}

#[test]
fn utf_16_is_read_as_powershell_writes_it() {
    let text = "nodes: {}\r\nnodez: ä\r\n".encode_utf16();
    let marked = || [0xfeff].into_iter().chain(text.clone());
    for bytes in [
        marked().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
        marked().flat_map(u16::to_be_bytes).collect(),
    ] {
        assert!(problems(bytes)[0].contains("x.yaml:2:1 N8S-0020 unknown key \"nodez\""));
    }
}

#[test]
fn too_many_values_are_refused() {
    let messages = problems(format!("x-a: [{}]", "0,".repeat(9_000_000)));
    assert!(messages[0].contains("N8S-0008"), "{messages:?}");
}

#[test]
fn an_alias_inside_its_own_anchor_is_refused() {
    let messages = problems("x-a: &a [*a]\n");
    assert_eq!(messages, ["x.yaml:1:10 N8S-0004 refers to a value that contains itself"]);
}

#[test]
fn nul_bytes_and_other_encodings_are_refused_with_their_place() {
    assert_eq!(problems(b"nodes: {}\n  \0".to_vec()), ["x.yaml:2:3 N8S-0002 contains a NUL byte"]);
    assert_eq!(
        problems("ä: \u{e4}\nb: ".bytes().chain([0xff]).collect::<Vec<u8>>()),
        ["x.yaml:2:4 N8S-0001 is not UTF-8"]
    );
    assert!(problems(b"n\0o\0:\0".to_vec())[0].contains("N8S-0002"));
    assert_eq!(problems("x-a:\n  b: \"c\\0\"\n"), ["x.yaml:2:6 N8S-0002 contains a NUL character"]);
}

#[test]
fn keys_that_are_not_strings_are_refused() {
    for text in ["? [a, b]\n: c\n", "{[a]: b}", "{{a: b}: c}", "x-a: &a b\n*a : c\n"] {
        let messages = problems(text);
        assert!(messages[0].contains("N8S-0009"), "{text}: {messages:?}");
    }
}

#[test]
fn json_with_tabs_and_escapes_is_parsed() {
    let text = "{\r\n\t\"nodes\":\t{\"w\": {\"role\": \"worker\", \"nixos\": {\"a\": \"\\u00e4\\/\\n\\\"\"}}},\n\t\"nodez\": 1\n}";
    let messages = problems(text);
    assert!(messages.iter().any(|line| line == "x.yaml:3:2 N8S-0020 unknown key \"nodez\""), "{messages:?}");
}

#[test]
fn a_byte_order_mark_is_not_part_of_the_first_key() {
    assert!(problems("\u{feff}nodes: {}\n")[0].contains("N8S-0109"));
}

#[test]
fn more_than_1000_problems_are_counted() {
    let members: String = (0..5000).map(|i| format!("      m{i}: {{ wrong: 1 }}\n")).collect();
    let messages = problems(format!("clusters:\n  c:\n    version: \"1.34\"\n    members:\n{members}"));
    assert_eq!(messages.len(), 1001);
    assert!(messages[1000].contains("N8S-0012"), "{}", messages[1000]);
}

#[test]
fn a_chain_of_10_000_templates_is_resolved_without_recursion() {
    let mut text = String::from("nodes:\n  t0: { role: worker }\n");
    for i in 1..10_000 {
        text.push_str(&format!("  t{i}: {{ extends: t{} }}\n", i - 1));
    }
    assert_eq!(problems(text).len(), 1, "only that there are no clusters");
}

#[test]
fn a_key_in_two_sources_is_refused_and_both_places_are_named() {
    let sources = [
        source("nodes/a.yaml", DocumentPart::Node("a".to_owned()), "role: worker\n"),
        source("clusters/c.yaml", DocumentPart::Cluster("c".to_owned()), "version: '1.34'\nmembers: {}\n"),
        source(
            "nix8s.d/more.yaml",
            DocumentPart::Document,
            "nodes:\n  a: { role: none }\n  b: { role: none }\nclusters: { c: { members: { x: { node: b, ip: 10.0.0.1, provisioner: manual } } } }\n",
        ),
        source("policy.yaml", DocumentPart::Key("policy".to_owned()), "erase: false\n"),
        source("nix8s.d/policy.yaml", DocumentPart::Document, "policy: { erase: false, remove: true }\n"),
    ];
    insta::assert_snapshot!(problems_of(&sources).join("\n"), @r#"
    nix8s.d/more.yaml:2:3 N8S-0011 "a" is set both here and at nodes/a.yaml:1:1
    nix8s.d/policy.yaml:1:11 N8S-0011 "erase" is set both here and at policy.yaml:1:1
    "#);
}

#[test]
fn a_directory_of_sources_is_one_document() {
    let sources = [
        source("nodes/a.yaml", DocumentPart::Node("a".to_owned()), "role: control-plane\n"),
        source(
            "clusters/c.yaml",
            DocumentPart::Cluster("c".to_owned()),
            "version: '1.34'\nmembers: { cp: { node: a, ip: 10.0.0.1 } }\n",
        ),
        source(
            "nix8s.d/more.yaml",
            DocumentPart::Document,
            "clusters: { c: { members: { w: { node: a, role: worker, ip: 10.0.0.2 } } } }\n",
        ),
        source("provisioning.yaml", DocumentPart::Key("provisioning".to_owned()), "manual: {}\n"),
    ];
    let loaded = load(&sources);
    assert_eq!(loaded.diagnostics, []);
    let fleet = loaded.fleet.expect("nothing was reported");
    let names: Vec<&str> =
        fleet.clusters.values().flat_map(|c| c.machines.keys()).map(|name| name.as_str()).collect();
    assert_eq!(names, ["c-cp", "c-w"]);
}
