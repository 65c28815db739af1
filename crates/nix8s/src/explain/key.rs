//! Pages of configuration keys: generated from the schema, and from the example with every key.

use nix8s_core::config::input::schema::keys;
use nix8s_core::config::input::schema::keys::KeyAtPath;
use nix8s_core::config::input::schema::validate;
use nix8s_core::model::setting::KeyStatus;
use nix8s_core::value::syntax::parse::parse_source;
use nix8s_core::value::syntax::report::Report;
use nix8s_core::value::syntax::tree::Tree;

use super::DEPRECATED_KEY_TITLE;
use super::Defaults;
use super::Example;
use super::Page;
use super::PageKind;

/// The example that contains every key at least once, which a test checks.
const EVERY_KEY: &str = include_str!("../../../../examples/every-key.yaml");

/// The first provisioner in the example.
const FIRST_PROVISIONER: &str = "nixos-anywhere";

/// The start of the sentence about a default.
const DEFAULT_PREFIX: &str = "Default:";

/// How many lines of an excerpt are printed after its key before it is cut off.
const LINES_MAX: usize = 8;

/// A page for each key.
pub fn build_pages() -> Vec<Page> {
    let mut report = Report::for_files(vec![Some(String::new())]);
    let tree = parse_source(0, EVERY_KEY.as_bytes(), &mut report);
    let defaults = Defaults::resolve();
    keys::list_keys().into_iter().map(|known| build_page(&known, tree.as_ref(), &defaults)).collect()
}

/// The pages of the keys whose path ends with `word`. Names that users choose match the schema's wildcards.
pub fn find_pages(word: &str) -> Vec<Page> {
    let wanted: Vec<&str> = word.split('.').collect();
    let mut found: Vec<Page> =
        build_pages().into_iter().filter(|page| has_path_suffix(&page.id, &wanted)).collect();
    // For a single word, prefer the keys of clusters and machines, and among those the least nested key: `version` means a
    // cluster's version rather than a chart's.
    let rank = |page: &Page| {
        let is_usual = ["clusters.", "nodes."].iter().any(|section| page.id.starts_with(section));
        (!is_usual, page.id.matches('.').count())
    };
    let first = found.iter().map(rank).min();
    if wanted.len() == 1 {
        found.retain(|page| Some(rank(page)) == first);
    }
    merge_pages(found)
}

/// Merges the pages of keys that the schema uses in several places.
fn merge_pages(found: Vec<Page>) -> Vec<Page> {
    // The same key may have a default in one place and none in another.
    let says = |page: &Page| -> Vec<String> {
        page.text.iter().filter(|text| !text.starts_with(DEFAULT_PREFIX)).cloned().collect()
    };
    let mut pages: Vec<Page> = Vec::new();
    for page in found {
        match pages.iter_mut().find(|known| known.title == page.title && says(known) == says(&page)) {
            Some(known) => {
                known.see.push(page.id);
                if page.text.len() > known.text.len() {
                    known.text = page.text;
                }
            }
            None => pages.push(page),
        }
    }
    pages
}

/// The last parts of each key's path, as many as the user typed.
pub fn list_path_suffixes(parts: usize) -> impl Iterator<Item = String> {
    keys::list_keys().into_iter().map(move |KeyAtPath { path, .. }| {
        let all: Vec<&str> = path.split('.').collect();
        all[all.len().saturating_sub(parts)..].join(".")
    })
}

fn has_path_suffix(path: &str, wanted: &[&str]) -> bool {
    let parts: Vec<String> = path.split('.').map(|part| part.trim_end_matches("[]").to_lowercase()).collect();
    let Some(start) = parts.len().checked_sub(wanted.len()) else { return false };
    // A whole path starts with a top-level key; a part of one must end with the key itself.
    parts[start..].iter().zip(wanted).all(|(part, word)| part == "*" || part == word.trim_end_matches("[]"))
        && parts.last().is_some_and(|last| last != "*")
}

fn build_page(KeyAtPath { path, key, about }: &KeyAtPath, tree: Option<&Tree>, defaults: &Defaults) -> Page {
    let mut text = Vec::new();
    let mut see = Vec::new();
    match key.note {
        KeyStatus::Older(None) => text.push(format!("The key has no effect: {}.", key.about)),
        KeyStatus::Older(Some(now)) => {
            text.push(format!(
                "An older spelling of `{now}`. If both keys are set, nix8s uses the current key (N8S-0106)."
            ));
            see.push(now.to_owned());
        }
        KeyStatus::Secret => text.push("nix8s never prints this value or writes it to a file.".to_owned()),
        KeyStatus::Now => {}
    }
    text.push(format!("Value: {}.", validate::describe_kind(&key.kind)));
    text.extend(defaults.find_default(path, key).map(|value| format!("{DEFAULT_PREFIX} {value}.")));
    let keys = keys::list_keys_below(&key.kind);
    if !keys.is_empty() {
        text.push(format!("Nested keys: {}.", keys.join(", ")));
    }
    let title = about.unwrap_or(DEPRECATED_KEY_TITLE).to_owned();
    let example = tree.and_then(|tree| extract_excerpt(tree, path)).map(Example::Excerpt);
    Page { kind: PageKind::Key, id: path.clone(), title, text, example, see }
}

/// The lines of the example with a key, after the lines of its parents.
fn extract_excerpt(tree: &Tree, path: &str) -> Option<Vec<String>> {
    // The example uses an alias for the `ssh` of all provisioners but the first, which would be unreadable in an
    // excerpt.
    if let Some((kind, rest)) = path.strip_prefix("provisioning.").and_then(|rest| rest.split_once(".ssh."))
        && kind != FIRST_PROVISIONER
    {
        let lines = extract_excerpt(tree, &format!("provisioning.{FIRST_PROVISIONER}.ssh.{rest}"))?;
        return Some(lines.into_iter().map(|line| line.replace(FIRST_PROVISIONER, kind)).collect());
    }
    let lines: Vec<&str> = EVERY_KEY.lines().collect();
    let parts: Vec<&str> = path.split('.').collect();
    let mut at = find_key_lines(tree, &parts)?;
    let last = at.pop()?;
    let mut out: Vec<String> = Vec::new();
    at.dedup();
    for line in at.into_iter().filter(|line| *line < last) {
        // Only the parent's key is printed, without the rest of its line.
        let text = lines.get(line)?;
        let ends = [": {", ": [", ": &"].iter().find_map(|more| text.find(more));
        let head = ends.map_or(*text, |end| &text[..=end]);
        out.push(head.to_owned());
    }
    let first = lines.get(last)?;
    out.push((*first).to_owned());
    let indent = |line: &str| line.len() - line.trim_start().len();
    let below = lines[last + 1..].iter().take_while(|line| indent(line) > indent(first));
    let below: Vec<&&str> = below.collect();
    out.extend(below.iter().take(LINES_MAX).map(|line| (**line).to_owned()));
    if below.len() > LINES_MAX {
        out.push(format!("{}…", " ".repeat(indent(below[LINES_MAX]))));
    }
    Some(out)
}

/// The line numbers, from 0, of the keys along a path.
fn find_key_lines(tree: &Tree, parts: &[&str]) -> Option<Vec<usize>> {
    let Some((first, rest)) = parts.split_first() else { return Some(Vec::new()) };
    let (name, is_list) = first.strip_suffix("[]").map_or((*first, false), |name| (name, true));
    for entry in tree.entries().iter().filter(|entry| name == "*" || *entry.key == *name) {
        let items: Vec<&Tree> = if is_list { entry.tree.items().iter().collect() } else { vec![&entry.tree] };
        for item in items {
            if let Some(mut below) = find_key_lines(item, rest) {
                below.insert(0, usize::try_from(entry.key_span.line).ok()?.checked_sub(1)?);
                return Some(below);
            }
        }
    }
    None
}
