//! docs/reference/keys.md: every key with its type, its default and its description.

use std::collections::BTreeSet;
use std::fmt::Write;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::input::schema::keys;
use nix8s_core::config::input::schema::keys::KeyAtPath;
use nix8s_core::config::input::schema::validate;
use nix8s_core::model::setting::KeyStatus;

use super::GENERATED_NOTICE;
use super::escape_table_cell;
use crate::explain::Defaults;

/// A section of the page.
#[derive(Default)]
struct Section {
    title: &'static str,
    /// The path prefixes of the section's keys. The section without prefixes takes the remaining keys.
    prefixes: Vec<&'static str>,
    introduction: String,
    /// An example in YAML. The examples of all sections together are a valid configuration.
    example: String,
}

/// Reads key_sections.txt: `## TITLE`, `keys: PREFIX...`, an introduction, and example lines that start with `|`.
fn parse_sections() -> Vec<Section> {
    let mut parts: Vec<Section> = Vec::new();
    for line in include_str!("key_sections.txt").lines().filter(|line| !line.is_empty()) {
        if let Some(title) = line.strip_prefix("## ") {
            parts.push(Section { title, ..Section::default() });
            continue;
        }
        let part = parts.last_mut().expect("the file starts with a heading");
        if let Some(prefixes) = line.strip_prefix("keys:") {
            part.prefixes = prefixes.split_whitespace().collect();
        } else if let Some(yaml) = line.strip_prefix('|') {
            part.example.extend([yaml, "\n"]);
        } else {
            part.introduction.extend([line, "\n"]);
        }
    }
    parts
}

/// A key, with the path under which it is documented.
type Row = (String, KeyAtPath);

pub fn render_page() -> String {
    let mut out = format!(
        "# Configuration keys\n\n{GENERATED_NOTICE} [Configuration](../concepts/configuration.md) explains files, templates and \
         merging, and [examples/every-key.yaml](../../examples/every-key.yaml) uses every key.\n\nIn a key, `*` is \
         a name that you choose, and `[]` is each item of a list. A default applies if neither the member nor a \
         template sets the key. If the default column is empty, the description gives the default, or the key is \
         unset. A duration looks like `90s` or `1h30m`. nix8s ignores keys that begin with `x-`.\n\nEach section has an example. The examples are parts of \
         one valid configuration.\n"
    );
    let defaults = Defaults::resolve();
    let (now, older): (Vec<Row>, Vec<Row>) =
        list_rows().into_iter().partition(|(_, known)| !matches!(known.key.note, KeyStatus::Older(_)));
    let parts = parse_sections();
    for Section { title, introduction, example, .. } in &parts {
        let gap = if introduction.is_empty() { "" } else { "\n" };
        write!(out, "\n## {title}\n\n{introduction}{gap}```yaml\n{example}```\n\n")
            .expect("a string can be written to");
        out.push_str("| key | value | default | description |\n|---|---|---|---|\n");
        for (name, known) in now.iter().filter(|(name, _)| find_section_title(&parts, name) == *title) {
            write_row(&mut out, name, known, &defaults);
        }
    }
    write_older_spellings(&mut out, &older);
    out
}

/// Lists every key once, with one of the paths at which it is allowed.
fn list_rows() -> Vec<Row> {
    let mut seen = BTreeSet::new();
    let mut rows = Vec::new();
    for known in keys::list_keys() {
        let name = keys::resolve_documented_path(&known.path);
        let is_older = matches!(known.key.note, KeyStatus::Older(_));
        // Keys below an older spelling have a description only at their current path.
        if (is_older || known.about.is_some()) && seen.insert(name.clone()) {
            rows.push((name, known));
        }
    }
    rows
}

/// The title of the section with the longest prefix of this key.
fn find_section_title(parts: &[Section], name: &str) -> &'static str {
    let matched_length = |part: &&Section| {
        let matching = part.prefixes.iter().filter(|prefix| name.starts_with(**prefix));
        matching.map(|prefix| prefix.len()).max().or(part.prefixes.is_empty().then_some(0))
    };
    parts.iter().max_by_key(matched_length).expect("the page has sections").title
}

fn write_row(out: &mut String, name: &str, KeyAtPath { path, key, about }: &KeyAtPath, defaults: &Defaults) {
    let kind = validate::describe_kind(&key.kind);
    // The rows of its keys follow, so a map needs a row only if it has more than a title to say.
    if kind == "a map" && !key.kind.keys().is_empty() && !about.is_some_and(|text| text.contains(". ")) {
        return;
    }
    let kind = shorten_kind(&kind);
    // Resolution moves the settings of templates into the members, so the default is looked up there.
    let asked = path.replacen("nodes.*.", "clusters.*.members.*.", 1);
    let default = defaults.find_default(&asked, key).map(|value| format!("`{value}`")).unwrap_or_default();
    let mut what = about.unwrap_or_default().to_owned();
    match key.note {
        KeyStatus::Secret => what.push_str(" nix8s never prints this value."),
        KeyStatus::Now | KeyStatus::Older(_) => {}
    }
    writeln!(
        out,
        "| `{}` | {} | {default} | {} |",
        escape_table_cell(name),
        escape_table_cell(&kind),
        escape_table_cell(&what)
    )
    .expect("a string can be written to");
}

/// Drops the examples from the description of a type, because each section has its own.
fn shorten_kind(kind: &str) -> String {
    if let Some((_, value)) = kind.split_once(", and each value is ") {
        return format!("a map, each value {}", shorten_kind(value));
    }
    let common = [
        "a duration such as 90s, 5m or 1h30m",
        "a path such as ./keys/deploy or /etc/key",
        "an absolute path such as /var/backups",
        "an IP address such as 192.168.1.10",
        "a user name such as root",
        "an SSH public key such as ssh-ed25519 AAAA…",
    ];
    common
        .iter()
        .fold(kind.to_owned(), |kind, long| kind.replace(long, long.split(" such as").next().unwrap_or(long)))
}

fn write_older_spellings(out: &mut String, older: &[Row]) {
    out.push_str(
        "\n## Older spellings\n\nnix8s still accepts these older keys. If both spellings are set, nix8s uses the current key and warns \
         ([N8S-0106](messages.md#n8s-0106)).\n\n| older key | current key |\n|---|---|\n",
    );
    for (name, known) in older {
        if let KeyStatus::Older(now) = known.key.note {
            let replacement =
                now.map_or_else(|| format!("no effect: {}", known.key.about), |now| format!("`{now}`"));
            writeln!(out, "| `{}` | {} |", escape_table_cell(name), escape_table_cell(&replacement))
                .expect("a string can be written to");
        }
    }
}

#[test]
fn every_section_has_keys_and_an_example() {
    let (parts, rows) = (parse_sections(), list_rows());
    for part in &parts {
        assert!(!part.example.is_empty(), "{}", part.title);
        assert!(
            rows.iter().any(|(name, _)| find_section_title(&parts, name) == part.title),
            "{}",
            part.title
        );
    }
}

#[test]
fn the_examples_together_are_a_valid_configuration() {
    let to_source = |part: Section| Source {
        name: part.title.to_owned(),
        at: DocumentPart::Document,
        bytes: part.example.into_bytes(),
    };
    let loaded = load(&parse_sections().into_iter().map(to_source).collect::<Vec<_>>());
    assert!(loaded.diagnostics.is_empty() && loaded.fleet.is_some(), "{:#?}", loaded.diagnostics);
}
