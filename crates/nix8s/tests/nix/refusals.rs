//! Every error message in the Nix sources has a case that causes it, with its path and its sentence.
//!
//! The list comes from the sources: a new assertion or `throw` without a case fails here.

use std::path::Path;
use std::path::PathBuf;

use serde_json::Value;
use serde_json::json;

use super::ROOT;
use super::command;
use super::evaluate;

/// A sentence in the sources: the parts between the inserted values.
#[derive(Debug, PartialEq)]
struct Sentence {
    file: String,
    parts: Vec<String>,
}

impl Sentence {
    fn is_in(&self, text: &str) -> bool {
        let mut rest = text;
        self.parts.iter().all(|part| {
            let found = rest.find(part.as_str());
            if let Some(at) = found {
                rest = &rest[at + part.len()..];
            }
            found.is_some()
        })
    }
}

/// The string literal that starts at a quote: its parts, and the text after it.
fn literal(text: &str) -> (Vec<String>, &str) {
    let mut parts = vec![String::new()];
    let mut rest = &text[1..];
    while !rest.starts_with('"') {
        if let Some(value) = rest.strip_prefix("${") {
            rest = &value[braces(value)..];
            parts.push(String::new());
            continue;
        }
        let mut letters = rest.chars();
        let letter = match letters.next() {
            Some('\\') => letters.next(),
            letter => letter,
        };
        parts.last_mut().expect("there is one").push(letter.expect("the literal ends"));
        rest = letters.as_str();
    }
    (parts, &rest[1..])
}

/// The length of an inserted value, including the closing brace.
fn braces(value: &str) -> usize {
    let mut depth = 1;
    let mut rest = value;
    while depth > 0 {
        match rest.as_bytes()[0] {
            b'"' => {
                rest = literal(rest).1;
                continue;
            }
            b'{' => depth += 1,
            b'}' => depth -= 1,
            _ => {}
        }
        let next = rest.char_indices().nth(1).map_or(rest.len(), |(at, _)| at);
        rest = &rest[next..];
    }
    value.len() - rest.len()
}

/// The text after the first argument of a function: a name, or an expression in parentheses.
fn after_argument(text: &str) -> &str {
    let mut rest = text.trim_start();
    if !rest.starts_with('(') {
        return rest.split_once(char::is_whitespace).map_or("", |(_, rest)| rest);
    }
    let mut depth = 0;
    loop {
        match rest.as_bytes()[0] {
            b'"' => {
                rest = literal(rest).1;
                continue;
            }
            b'(' => depth += 1,
            b')' => depth -= 1,
            _ => {}
        }
        let next = rest.char_indices().nth(1).map_or(rest.len(), |(at, _)| at);
        rest = &rest[next..];
        if depth == 0 {
            return rest;
        }
    }
}

/// The sentences after a word in the sources.
fn sentences(word: &str, file: &str, text: &str) -> Vec<Sentence> {
    let mut all = Vec::new();
    for (at, _) in text.match_indices(word) {
        let mut rest = &text[at + word.len()..];
        // It must not be part of a longer word.
        let is_letter = |letter: char| letter.is_alphanumeric();
        if text[..at].ends_with(is_letter) || rest.starts_with(is_letter) {
            continue;
        }
        match word {
            "message =" => {
                // Up to the end of the definition, which may contain alternative sentences.
                while let Some(next) = rest.find(['"', ';']).filter(|next| rest.as_bytes()[*next] == b'"') {
                    let (parts, after) = literal(&rest[next..]);
                    all.push(parts);
                    rest = after;
                }
            }
            "refuse" => {
                // An equals sign follows the word where it is defined.
                if rest.trim_start().starts_with('=') {
                    continue;
                }
                let rest = after_argument(rest).trim_start();
                assert!(
                    rest.starts_with('"'),
                    "{file}: refuse without a sentence: {}",
                    &rest[..40.min(rest.len())]
                );
                all.push(literal(rest).0);
            }
            _ => {
                let rest = rest.trim_start();
                if rest.starts_with('"') {
                    all.push(literal(rest).0);
                }
            }
        }
    }
    let says = |parts: &Vec<String>| parts.iter().any(|part| part.len() > 3);
    all.into_iter().filter(says).map(|parts| Sentence { file: file.to_owned(), parts }).collect()
}

/// Every Nix file except those of tests, without comments.
fn sources() -> Vec<(String, String)> {
    let mut left = vec![PathBuf::from(ROOT).join("nix")];
    let mut all = Vec::new();
    while let Some(directory) = left.pop() {
        for entry in std::fs::read_dir(directory).expect("it can be listed") {
            let path = entry.expect("it can be listed").path();
            // designs.rs has the cases for the user's own flakes.
            let is_test = ["nix/tests", "nix/own"]
                .iter()
                .any(|left_out| path.starts_with(Path::new(ROOT).join(left_out)));
            if path.is_dir() && !is_test {
                left.push(path);
            } else if path.extension().is_some_and(|ending| ending == "nix") {
                let text = std::fs::read_to_string(&path).expect("it can be read");
                let code = text.lines().filter(|line| !line.trim_start().starts_with('#'));
                let name = path.strip_prefix(ROOT).expect("it is below").display().to_string();
                all.push((name, code.collect::<Vec<_>>().join("\n")));
            }
        }
    }
    all
}

fn of_sources(words: &[&str]) -> Vec<Sentence> {
    let all = sources();
    let of = |(file, text): &(String, String)| {
        words.iter().flat_map(|word| sentences(word, file, text)).collect::<Vec<_>>()
    };
    all.iter().flat_map(of).collect()
}

fn without_case<'a>(sentences: &'a [Sentence], messages: &[String]) -> Vec<&'a Sentence> {
    sentences.iter().filter(|sentence| !messages.iter().any(|text| sentence.is_in(text))).collect()
}

#[test]
fn sentences_are_found_in_sources() {
    let source = r#"
      { assertion = a == "x"; message = if b then "${path}.a: no ${f "q" { c = 1; }} here" else "other \"word\""; }
      (refuse (a == (b ")")) "some ${text}")
      x = y or (throw "${path}: never");
    "#;
    let of =
        |word| sentences(word, "f", source).into_iter().map(|sentence| sentence.parts).collect::<Vec<_>>();
    assert_eq!(of("message ="), [vec!["", ".a: no ", " here"], vec!["other \"word\""]]);
    assert_eq!(of("refuse"), [vec!["some ", ""]]);
    assert_eq!(of("throw"), [vec!["", ": never"]]);
    let sentence = Sentence {
        file: String::new(),
        parts: vec![String::new(), ".a: no ".to_owned(), " here".to_owned()],
    };
    assert!(sentence.is_in("clusters.c.a: no 3 here, and more"));
    assert!(!sentence.is_in("clusters.c.a: no"));
}

#[test]
fn every_assertion_fires() {
    let expression = r#"
      let t = import (root + "/nix/tests/harness.nix") { inherit nixpkgs lib disko; }; in
      builtins.mapAttrs (_: t.refusals) (import (root + "/nix/tests/refusals.nix"))
    "#;
    let Some(fired) = evaluate(&json!({}), expression) else { return };
    let wanted = of_sources(&["message =", "refuse"]);
    assert!(wanted.len() > 40, "{}", wanted.len());
    let mut all_messages = Vec::new();
    for (case, messages) in fired.as_object().expect("a map") {
        let messages = messages
            .as_array()
            .expect("a list")
            .iter()
            .map(|text| text.as_str().expect("a string").to_owned());
        let messages = messages.collect::<Vec<_>>();
        assert!(
            without_case(&wanted, &messages).len() < wanted.len(),
            "{case}: no assertion of nix8s: {messages:?}"
        );
        all_messages.extend(messages);
    }
    let without = without_case(&wanted, &all_messages);
    assert!(without.is_empty(), "nothing makes these fire; add to nix/tests/refusals.nix: {without:#?}");
}

/// Documents that do not evaluate at all, with the path at the start of the sentence.
fn thrown() -> Vec<(Value, &'static str)> {
    let of = |cluster: Value, member: Value| {
        let members = json!({ "m": { "role": "worker" } });
        let mut all = json!({ "clusters": { "c": {
            "version": "1.32", "provisioner": "manual", "members": members
        } } });
        let into = |at: &mut Value, from: Value| {
            let from = from.as_object().expect("a map").clone();
            at.as_object_mut().expect("a map").extend(from);
        };
        into(&mut all["clusters"]["c"], cluster);
        into(&mut all["clusters"]["c"]["members"]["m"], member);
        all
    };
    let with = |mut all: Value, key: &str, value: Value| {
        all[key] = value;
        all
    };
    vec![
        (
            of(json!({ "network": { "serviceCidr": "fd00::5:0/112" } }), json!({})),
            "clusters.c.network.clusterDns: fd00::5:0/112",
        ),
        (of(json!({ "version": "latest" }), json!({})), "clusters.c.version: \"latest\""),
        (
            with(
                of(json!({ "provisioner": null }), json!({})),
                "provisioning",
                json!({ "iso": {}, "lima": {} }),
            ),
            "clusters.c.members.m: several",
        ),
        (
            of(json!({}), json!({ "nixosModules": ["rack.nix"] })),
            "clusters.c.members.m.nixosModules: rack.nix",
        ),
        (
            with(
                of(json!({}), json!({ "install": { "disk": "/dev/sda" } })),
                "root",
                json!(
                    Path::new(ROOT)
                        .join("crates/nix8s-core/tests/found")
                        .canonicalize()
                        .expect("it is there")
                ),
            ),
            "clusters.c.members.m.install: nix8s partitions",
        ),
        (
            of(json!({}), json!({ "install": { "disk": "/dev/sda" }, "disko": { "devices": {} } })),
            "clusters.c.members.m: install and disko",
        ),
        (of(json!({}), json!({ "role": null })), "clusters.c.members.m: no role"),
        (
            with(of(json!({}), json!({})), "modulesFor", json!({ "gone": [] })),
            "nixosModulesFor.gone: there is no machine",
        ),
        (
            with(of(json!({}), json!({ "node": "gone" })), "nodes", json!({ "standard": {} })),
            "clusters.c.members.m.node: there is no template \"gone\"",
        ),
        (
            with(
                of(json!({}), json!({ "node": "a" })),
                "nodes",
                json!({ "a": { "extends": "b" }, "b": { "extends": "a" } }),
            ),
            "nodes.a.extends: templates extend each other in a circle: a → b → a",
        ),
    ]
}

#[test]
fn every_throw_names_a_path_and_a_reason() {
    let wanted = of_sources(&["throw"]);
    assert!(wanted.len() >= 8, "{wanted:?}");
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("cluster.nix"), "{ config, ... }: { name = \"c\"; }")
        .expect("it can be written");
    let mut cases = thrown();
    // The path as the operator wrote it.
    cases.push((json!({ "dir": directory.path() }), "cluster.nix: it is a function"));
    cases.push((json!({ "own": "gone" }), "the flake has no nixosConfigurations.gone; it has: there"));
    let mut messages = Vec::new();
    for (document, begins) in cases {
        let expression = r#"
          let
            of = nix8sLib.systems {
              document = removeAttrs given [ "modulesFor" "root" ];
              modulesFor = given.modulesFor or { };
              root = if given ? root then /. + given.root else null;
            };
          in
          if given ? dir then nix8sLib.fromClusterNix { dir = /. + given.dir; } else
          if given ? own then (import (root + "/nix/lib/configuration.nix") {
            nixosConfigurations.there = { };
            name = given.own;
            cluster = "c";
            machine = "m";
            version = "1.32";
            provisioner = "manual";
          }).nix8sBuilds.c."1.32".m else
          builtins.deepSeq (removeAttrs of.fleet [ "document" ]) of.nixosConfigurations.c-m.config.networking.hostName
        "#;
        let Some((mut nix, _directory)) = command(&document, expression) else { return };
        let output = nix.output().expect("nix can be started");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success(), "{document} evaluates");
        assert!(stderr.contains(begins), "{document}: {stderr}");
        messages.push(stderr);
    }
    let without = without_case(&wanted, &messages);
    assert!(without.is_empty(), "nothing makes these be thrown; add to `thrown`: {without:#?}");
}
