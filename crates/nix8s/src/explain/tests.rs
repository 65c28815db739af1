//! Every code, rule, cause, stage and exit code has a page, and the examples produce the codes that their pages
//! describe.

use std::collections::BTreeSet;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::input::load_in_project;
use nix8s_core::planner::plan::Reason;

use super::*;

/// The codes that a set of sources produces, in a directory that contains `modules/`.
fn codes_of(sources: &[Source]) -> BTreeSet<&'static str> {
    let loaded = load_in_project(sources, |_, name| {
        (!name.starts_with("./modules/")).then(|| "does not exist".to_owned())
    });
    loaded.diagnostics.iter().map(|problem| problem.code).collect()
}

fn source(bytes: impl Into<Vec<u8>>) -> Vec<Source> {
    vec![Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes: bytes.into() }]
}

/// The files that the commands in the examples of these codes create: too large for a page, or not text.
fn made(code: &str) -> Option<Vec<Source>> {
    Some(match code {
        "N8S-0001" => source(b"nodes: {} # caf\xe9\n".to_vec()),
        "N8S-0002" => source(b"backup\0\0\0".to_vec()),
        "N8S-0003" => source(vec![b'a'; 65 << 20]),
        "N8S-0007" => source("[".repeat(200) + &"]".repeat(200)),
        "N8S-0008" => {
            let mut text = String::from("x-0: &a0 [lol, lol, lol, lol]\n");
            for level in 1..30 {
                let below = format!("*a{}", level - 1);
                text.push_str(&format!("x-{level}: &a{level} [{}]\n", [below.as_str(); 4].join(", ")));
            }
            source(text)
        }
        "N8S-0012" => {
            let members: String = (0..4999).map(|i| format!("      m{i}: {{ wrong: 1 }}\n")).collect();
            source(format!("clusters:\n  c:\n    version: \"1.34\"\n    members:\n{members}"))
        }
        _ => return None,
    })
}

#[test]
fn the_wrong_example_of_each_code_has_the_problem_and_the_fixed_one_has_none() {
    for page in build_code_pages() {
        let example = page.example.as_ref().unwrap_or_else(|| panic!("{} has no example", page.id));
        match example {
            Example::Documents(_) => {
                let wrong = codes_of(&example.build_sources(Side::Wrong));
                assert!(wrong.contains(page.id.as_str()), "{}: the wrong one has {wrong:?}", page.id);
                assert!(
                    !codes_of(&example.build_sources(Side::Right)).contains(page.id.as_str()),
                    "{}",
                    page.id
                );
                let right = load(&example.build_sources(Side::Right));
                assert!(right.diagnostics.is_empty(), "{}: {:#?}", page.id, right.diagnostics);
                assert!(right.fleet.is_some(), "{}", page.id);
            }
            Example::Scene { .. } => {
                let sources =
                    made(&page.id).unwrap_or_else(|| panic!("{}: nothing makes its scene", page.id));
                assert!(codes_of(&sources).contains(page.id.as_str()), "{}", page.id);
            }
            Example::Excerpt(_) => panic!("{}: a code's example is a document or a scene", page.id),
        }
    }
}

#[test]
fn every_page_says_why_and_has_an_example() {
    for page in build_all_pages() {
        assert!(!page.title.is_empty() && !page.text.is_empty(), "{}", page.id);
        let words: usize = page.text.iter().map(|text| text.split(' ').count()).sum();
        assert!(words > 1, "{}: {:?}", page.id, page.text);
        let older = page.kind == PageKind::Key && !page.see.is_empty();
        let inline = page.id.starts_with("clusters.*.members.*.node.");
        let elsewhere = ["provisioning.terraform.dir"].contains(&page.id.as_str());
        let below_older = page.title == DEPRECATED_KEY_TITLE;
        assert!(page.example.is_some() || older || inline || elsewhere || below_older, "{}", page.id);
    }
}

#[test]
fn every_wait_and_stage_has_a_page_and_no_section_is_unused() {
    let source = include_str!("../../../nix8s-core/src/state/effect/cause.rs");
    let list = source.split("pub enum Cause {").nth(1).and_then(|rest| rest.split("\n}\n").next()).unwrap();
    let variants = list.lines().filter(|line| line.trim_start().starts_with(char::is_uppercase)).count();
    assert_eq!(build_wait_pages().len(), variants);
    for name in section::list_ids(include_str!("waits.txt")) {
        let cause: Cause = serde_json::from_value(name.into()).unwrap();
        // A cause is found by the name that it has in text, and by the one in JSON.
        let page = find_pages(&format_cause(cause)).remove(0);
        assert_eq!((page.kind, page.id), (PageKind::Wait, find_pages(name).remove(0).id));
    }
    let source = include_str!("../../../nix8s-core/src/state/effect/stage.rs");
    let list = source.split("pub enum Stage {").nth(1).and_then(|rest| rest.split("\n}\n").next()).unwrap();
    let variants = list.lines().filter(|line| line.trim_start().starts_with(char::is_uppercase)).count();
    assert_eq!(build_stage_pages().len(), variants);
    let codes: Vec<&str> = code::ALL.iter().map(|code| code.id).collect();
    assert_eq!(section::list_ids(include_str!("codes.txt")), codes);
    let errors: Vec<&str> = ErrorKind::ALL.iter().map(|kind| kind.code()).collect();
    assert_eq!(section::list_ids(include_str!("errors.txt")), errors);
    let rules: Vec<String> = RULES.iter().map(|row| row.number.to_string()).collect();
    assert_eq!(section::list_ids(include_str!("rules.txt")), rules);
    let exits: Vec<String> = Exit::ALL.iter().map(|exit| exit.code().to_string()).collect();
    assert_eq!(section::list_ids(include_str!("exits.txt")), exits);
}

/// Whether a sentence has this form, with anything in place of the names in braces.
fn has_form(sentence: &str, form: &str) -> bool {
    let mut literals = form.split('{').enumerate().map(|(at, part)| match at {
        0 => part,
        _ => part.split_once('}').unwrap().1,
    });
    let Some(mut rest) = sentence.strip_prefix(literals.next().unwrap()) else { return false };
    for literal in literals {
        let found = if literal.is_empty() { Some(rest.len()) } else { rest.find(literal) };
        let Some(at) = found else { return false };
        rest = &rest[(at + literal.len()).min(rest.len())..];
    }
    rest.is_empty() || form.ends_with('}')
}

#[test]
fn examples_of_waits_are_sentences_of_plans() {
    let causes: Vec<String> = build_wait_pages().into_iter().map(|page| page.id).collect();
    let texts = [include_str!("waits.txt"), include_str!("rules.txt")];
    let examples = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.strip_prefix("|!- "));
    let examples_of_causes = examples
        .filter_map(|line| line.split_once("  "))
        .filter(|(cause, _)| causes.iter().any(|it| it == cause));
    let mut count = 0;
    for (cause, sentence) in examples_of_causes {
        // Objects are reported with the words of the API server.
        let mut forms =
            Reason::SENTENCES.iter().filter(|form| cause == "refused" || !form.starts_with("{set}: {"));
        let is_explained = forms.any(|form| has_form(sentence, form));
        assert!(is_explained, "no plan says this any more: {cause}  {sentence}");
        count += 1;
    }
    assert!(count > causes.len(), "{count}");
}

#[test]
fn pages_are_found_by_the_words_that_users_type() {
    let ids = |word: &str| find_pages(word).into_iter().map(|page| page.id).collect::<Vec<_>>();
    assert_eq!(ids("n8s-0030"), ["N8S-0030"]);
    assert_eq!(ids("0030"), ["N8S-0030"]);
    assert_eq!(ids("N8S-30"), ["N8S-0030"]);
    assert_eq!(ids("rule 4"), ["rule 4"]);
    assert_eq!(ids("rule-4"), ["rule 4"]);
    assert_eq!(ids("R4"), ["rule 4"]);
    assert_eq!(ids("etcd keeps its majority"), ["rule 4"]);
    assert_eq!(ids("64"), ["exit 64"]);
    assert_eq!(ids("usage"), ["exit 64"]);
    assert_eq!(ids("not-ready"), ["not-ready"]);
    assert_eq!(ids("Stale"), ["stale"]);
    assert_eq!(ids("clusters.prod.ha.vip"), ["clusters.*.ha.vip"]);
    assert_eq!(ids("ha.vip"), ["clusters.*.ha.vip"]);
    assert_eq!(ids("maxAffected"), ["policy.maxAffected"]);
    assert_eq!(ids("version"), ["clusters.*.version"]);
    assert_eq!(ids("ip"), ["clusters.*.members.*.ip"]);
    assert_eq!(ids("disk")[0], "nodes.*.install.disk");
    assert_eq!(ids("upgrade.maxParallel"), ["clusters.*.upgrade.maxParallel"]);
    assert_eq!(ids("ssh.user").len(), 1, "a table that is used in several places has one page");
    assert_eq!(ids("nonsense"), Vec::<String>::new());
}
