//! Suggestions for unknown keys: the correct spelling, or the place where the key belongs.

use super::DOCUMENT;
use super::advice;
use super::advice::NAME;
use super::advice::list_path_keys;
use super::matching::find_nearest;
use super::matching::is_extension;
use super::matching::is_meant_for;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::model::setting::form;
use crate::value::syntax::report::Path;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Names that other tools have for the machines of a cluster.
const MEMBERS_SYNONYMS: &[&str] = &[
    "agents",
    "controlplane",
    "controlplanes",
    "hosts",
    "machines",
    "masters",
    "nodes",
    "servers",
    "workers",
];

/// Keys that users expect for a machine, with the NixOS options that do the job.
const NIXOS_OPTIONS: &[(&str, &str)] = &[
    ("sysctl", "boot: { kernel: { sysctl: … } }"),
    ("sysctls", "boot: { kernel: { sysctl: … } }"),
    ("time", "time: { timeZone: … }"),
    ("timezone", "time: { timeZone: … }"),
    ("services", "services: …"),
    ("users", "users: …"),
];

/// Shows how to write a dotted key as nested YAML. Users copy dotted keys from messages and from the docs.
pub fn advise_nesting(key: &str) -> String {
    let nested = key.rsplit('.').fold(String::new(), |inner, key| match inner.as_str() {
        "" => format!("{key}: …"),
        inner => format!("{key}: {{ {inner} }}"),
    });
    format!("nest the keys: {nested}")
}

/// What to do about an unknown key.
pub fn advise_on_unknown_key(entry: &Entry, tables: &[&'static [Key]], path: &Path<'_>) -> String {
    let keys = || tables.iter().flat_map(|table| table.iter());
    let key = &*entry.key;
    if key == "<<" {
        return advise_on_merge_key(&entry.tree, path);
    }
    if matches!(key, "apiVersion" | "kind") && list_path_keys(path).len() < 3 {
        return "this key belongs in Kubernetes manifests, not in a nix8s configuration: remove the line"
            .to_owned();
    }
    if let Some(help) = advise_on_cluster_name(entry, path) {
        return help;
    }
    if let Some((name, _)) = key.split_once(':')
        && keys().any(|known| known.name == name)
    {
        return format!("write a space after {name}:");
    }
    if let Some((name, _)) = key.split_once('.')
        && keys().any(|known| known.name == name)
    {
        return advise_nesting(key);
    }
    let singular = || {
        let plural = |known: &&Key| normalize_key(known.name).eq(normalize_key(key).chain(['s']));
        keys().find(plural).filter(|known| is_meant_for(&known.kind, &entry.tree))
    };
    if let Some(same) =
        keys().find(|known| normalize_key(known.name).eq(normalize_key(key))).or_else(singular)
    {
        return format!("did you mean {}?", same.name);
    }
    if let Some(help) = advise_on_machines(entry, path) {
        return help;
    }
    let synonym = advice::translate_key(&normalize_key(key).collect::<String>());
    // A member's `address` more likely means `ip` than `power.address`.
    let below =
        advice::find_place_below(key, tables).filter(|_| !keys().any(|known| Some(known.name) == synonym));
    if let Some(place) = below.or_else(|| guess_place_from_keys(entry, path)) {
        return format!("did you mean {place}?");
    }
    if let Some(managed) = synonym {
        let here = keys().any(|known| known.name == managed).then(|| managed.to_owned());
        let place = here
            .or_else(|| advice::find_place_below(managed, tables))
            .or_else(|| advice::find_place_above(managed, path));
        if let Some(place) = place {
            let length =
                (managed == "prefixLength").then(|| advice::parse_prefix_length(&entry.tree)).flatten();
            let value = length.map_or(String::new(), |length| format!(": {length}"));
            return format!("did you mean {place}{value}?");
        }
    }
    if let Some((_, option)) =
        NIXOS_OPTIONS.iter().find(|(name, _)| *name == key && keys().any(|known| known.name == "nixos"))
    {
        return format!("this is a NixOS option, so write it under nixos: nixos: {{ {option} }}");
    }
    let near = find_nearest(key, keys().map(|known| known.name));
    let near = near.and_then(|name| keys().find(|known| known.name == name));
    let above = find_key_above(key, path);
    // A key that exists at a higher level is a better guess than a similar key of this level with another kind of value.
    let is_near = near.is_some_and(|near| above.is_none() || is_meant_for(&near.kind, &entry.tree));
    if let Some(near) = near.filter(|_| is_near) {
        return format!("did you mean {}?", near.name);
    }
    match above.or_else(|| advice::find_place_above(key, path)) {
        Some(place) => suggest_place(key, &place),
        None => {
            let today = keys().filter(|key| !matches!(key.note, KeyStatus::Older(_))).map(|key| key.name);
            format!("valid keys here: {}", today.collect::<Vec<_>>().join(", "))
        }
    }
}

/// Suggests the right path for a setting that is written where a name is expected, probably a level too high or too low.
pub fn advise_on_misplaced_setting(entry: &Entry, below: &Kind, path: &Path<'_>) -> Option<String> {
    if &*entry.key == "<<" {
        return Some(advise_on_merge_key(&entry.tree, path));
    }
    let Kind::Table(_) = below else { return None };
    let is_one = match &entry.tree.value {
        Value::Null => true,
        Value::Map(entries) => {
            let is_known = |entry: &Entry| is_extension(&entry.key) || below.key(&entry.key).is_some();
            entries.is_empty() || entries.iter().any(is_known)
        }
        _ => false,
    };
    if is_one {
        return None;
    }
    if below.key(&entry.key).is_some_and(|known| is_meant_for(&known.kind, &entry.tree)) {
        return Some(suggest_place(&entry.key, &format!("{path}.{NAME}.{}", entry.key)));
    }
    find_key_above(&entry.key, path).map(|place| suggest_place(&entry.key, &place))
}

fn suggest_place(key: &str, place: &str) -> String {
    if place == key {
        return format!("{key} belongs at the top of the document");
    }
    format!("did you mean {place}?")
}

/// Finds the path of this key at the nearest higher level that has the key.
fn find_key_above(key: &str, path: &Path<'_>) -> Option<String> {
    let names = list_path_keys(path);
    (0..names.len()).rev().find_map(|length| {
        let kind = names[..length].iter().try_fold(&DOCUMENT, |kind, name| kind.find_value_kind(name))?;
        let is_it = |known: &&Key| known.name == key && !matches!(known.note, KeyStatus::Older(_));
        kind.keys().iter().any(is_it).then(|| {
            let above = names[..length].iter().copied();
            above.chain([key]).collect::<Vec<_>>().join(".")
        })
    })
}

/// Returns advice for machines that are listed under a key other than `members`, in a cluster or at the top level.
fn advise_on_machines(entry: &Entry, path: &Path<'_>) -> Option<String> {
    let word: String = normalize_key(&entry.key).collect();
    let cluster = match list_path_keys(path).as_slice() {
        [] => format!("clusters.{NAME}"),
        ["clusters", name] => format!("clusters.{name}"),
        _ => return None,
    };
    if !MEMBERS_SYNONYMS.contains(&word.as_str()) {
        return None;
    }
    let first = match &entry.tree.value {
        Value::List(items) => items.first().and_then(|item| item.get("name").unwrap_or(item).text()),
        Value::Map(entries) => entries.first().map(|entry| (&*entry.key).into()),
        _ => None,
    };
    let first = first.filter(|name| (form::LABEL.check)(name).is_ok()).unwrap_or_else(|| NAME.into());
    let templates = if &*entry.key == "nodes" { "; the top-level key nodes is for templates" } else { "" };
    Some(format!(
        "machines belong under {cluster}.members: {{ {first}: {{ node: TEMPLATE, ip: … }} }}{templates}"
    ))
}

/// Returns advice for a cluster name that is not written as a key: `cluster: { name: prod }`, or `name` in a cluster.
fn advise_on_cluster_name(entry: &Entry, path: &Path<'_>) -> Option<String> {
    match (list_path_keys(path).as_slice(), &*entry.key) {
        ([], "cluster") if matches!(entry.tree.value, Value::Map(_)) => {
            let name = entry.tree.get("name").and_then(Tree::text);
            let name = name.filter(|name| (form::LABEL.check)(name).is_ok());
            Some(format!("write clusters: {{ {}: {{ … }} }}", name.as_deref().unwrap_or(NAME)))
        }
        (["clusters", name], "name") => {
            Some(format!("the cluster is named after its key, {name}: remove this line"))
        }
        _ => None,
    }
}

/// Guesses the place of a map from its keys: users often forget the level with the names.
fn guess_place_from_keys(entry: &Entry, path: &Path<'_>) -> Option<String> {
    let has = |keys: &[&str]| keys.iter().any(|key| entry.tree.get(key).is_some());
    let above = match list_path_keys(path).as_slice() {
        // Also look one level down: a map that follows `provisioning:` is easily indented below that key by mistake.
        [] | [_] if has(&["members", "distribution"]) => "clusters".to_owned(),
        [] if has(&["node", "ip"]) => format!("clusters.{NAME}.members"),
        [] if has(&["role", "install", "extends"]) => "nodes".to_owned(),
        ["clusters", _] if has(&["node", "ip", "role"]) => "members".to_owned(),
        _ => return None,
    };
    (form::LABEL.check)(&entry.key).is_ok().then(|| format!("{above}.{}", entry.key))
}

/// Returns advice for the merge key `<<`, which YAML 1.2 lacks. Machines can use templates; other settings must be written out.
fn advise_on_merge_key(merged: &Tree, path: &Path<'_>) -> String {
    let why = "YAML 1.2 has no merge keys";
    match list_path_keys(path).as_slice() {
        ["nodes", _] => {
            return format!("{why}: to inherit from another template, write extends: {NAME}");
        }
        ["clusters", _, "members", _] => {
            return format!(
                "{why}: put the shared settings into a template under nodes, and refer to it with node: {NAME}"
            );
        }
        _ => {}
    }
    let keys: Vec<&str> = merged.entries().iter().take(10).map(|entry| &*entry.key).collect();
    let is_map = |entry: &&Entry| matches!(entry.tree.value, Value::Map(_));
    let whole =
        merged.entries().iter().find(is_map).map(|entry| {
            format!("; an alias can replace a whole value, as in {}: *{}", entry.key, entry.key)
        });
    match keys.as_slice() {
        [] => format!("{why}: write the merged keys here"),
        [only] => format!("{why}: write {only} here{}", whole.unwrap_or_default()),
        [first @ .., last] => {
            format!("{why}: write {} and {last} here{}", first.join(", "), whole.unwrap_or_default())
        }
    }
}

/// A key in lower case, without separators.
fn normalize_key(word: &str) -> impl Iterator<Item = char> {
    word.chars().filter(|c| !matches!(c, '-' | '_' | ' ')).flat_map(char::to_lowercase)
}
