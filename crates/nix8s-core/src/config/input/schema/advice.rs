//! Suggestions for keys and values that do not match the schema: where a key belongs, and how to write a value.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::PoisonError;

use super::DOCUMENT;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// How many levels of a table are searched for a misplaced key.
const DEPTH_MAX: usize = 4;

/// How many paths a suggestion may list. For a key that occurs at more paths, a suggestion would not help.
const PLACES_MAX: usize = 3;

/// The placeholder for a name in a suggested path.
pub const NAME: &str = "NAME";

/// The paths of each key.
type Places = BTreeMap<&'static str, Vec<String>>;

/// Finds the right path of a key that is written a level too high, such as `ha.vip`.
pub fn find_place_below(key: &str, tables: &[&'static [Key]]) -> Option<String> {
    find_paths_below(&tables.iter().flat_map(|table| table.iter()).collect::<Vec<_>>(), key)
}

/// Finds the right path of a key that is written a level too low or in the wrong map, such as `clusters.prod.version`.
pub fn find_place_above(key: &str, path: &Path<'_>) -> Option<String> {
    let names = list_path_keys(path);
    (0..names.len()).rev().find_map(|length| {
        let kind = names[..length].iter().try_fold(&DOCUMENT, |kind, name| kind.find_value_kind(name))?;
        let is_it = |known: &&Key| known.name == key && !matches!(known.note, KeyStatus::Older(_));
        let keys = kind.keys();
        let found = match keys.iter().any(is_it) {
            true => key.to_owned(),
            false => find_paths_below(&keys, key)?,
        };
        let above = names[..length].iter().map(|name| (*name).to_owned());
        Some(above.chain([found]).collect::<Vec<_>>().join("."))
    })
}

/// Finds the shortest paths of the key `wanted` below `keys`. Returns `None` if there are too many paths.
fn find_paths_below(keys: &[&'static Key], wanted: &str) -> Option<String> {
    /// A cache, indexed by the address and length of the table. Tables never change, and thousands of keys may be wrong.
    static CACHE: Mutex<BTreeMap<(usize, usize), Places>> = Mutex::new(BTreeMap::new());
    let table = (std::ptr::from_ref::<Key>(keys.first()?).addr(), keys.len());
    let mut known = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let places = known.entry(table).or_insert_with(|| index_key_paths(keys)).get(wanted)?;
    (places.len() <= PLACES_MAX).then(|| places.join(" or "))
}

/// The keys of a path. Empty below lists, for which there are no suggestions.
pub fn list_path_keys<'a>(path: &Path<'a>) -> Vec<&'a str> {
    match path {
        Path::Key(above, key) => {
            let mut names = list_path_keys(above);
            names.push(key);
            names
        }
        Path::Root | Path::Printed(_) | Path::Item(..) => Vec::new(),
    }
}

/// Maps the name of each key below `keys` to its shortest paths.
fn index_key_paths(keys: &[&'static Key]) -> Places {
    let inside = |(path, key): &(String, &'static Key)| {
        let own = key.kind.keys().into_iter().map(|below| (format!("{path}.{}", below.name), below));
        let named = key.kind.list_element_kinds().into_iter().filter(|(mark, _)| *mark == ".*");
        let named = named.flat_map(|(_, kind)| kind.keys());
        own.chain(named.map(|below| (format!("{path}.{NAME}.{}", below.name), below))).collect::<Vec<_>>()
    };
    let today = |(_, key): &(String, &'static Key)| !matches!(key.note, KeyStatus::Older(_));
    let mut all = Places::new();
    let mut level: Vec<(String, &'static Key)> =
        keys.iter().map(|key| (key.name.to_owned(), *key)).filter(today).collect();
    for _ in 1..DEPTH_MAX {
        level = level.iter().flat_map(inside).filter(today).collect();
        let mut found = Places::new();
        level.iter().for_each(|(path, key)| found.entry(key.name).or_default().push(path.clone()));
        for (name, places) in found {
            all.entry(name).or_insert(places);
        }
    }
    all
}

/// Keys of other tools, in lower case without separators, and the matching keys of nix8s.
const FOREIGN_KEYS: &[(&str, &str)] = &[
    ("address", "ip"),
    ("certsans", "apiServerAddresses"),
    ("clustercidr", "podCidr"),
    ("controlplaneendpoint", "vip"),
    ("distro", "distribution"),
    ("dns", "nameservers"),
    ("dnsdomain", "clusterDomain"),
    ("hostname", "name"),
    ("iface", "interface"),
    ("ipaddress", "ip"),
    ("kubernetesversion", "version"),
    ("netmask", "prefixLength"),
    ("nic", "interface"),
    ("nodelabel", "labels"),
    ("nodelabels", "labels"),
    ("nodetaint", "taints"),
    ("nodetaints", "taints"),
    ("podcidr", "podCidr"),
    ("podnetworkcidr", "podCidr"),
    ("podsubnet", "podCidr"),
    ("prefix", "prefixLength"),
    ("privatekey", "keyFile"),
    ("servicecidr", "serviceCidr"),
    ("servicenetwork", "serviceCidr"),
    ("servicesubnet", "serviceCidr"),
    ("sshkey", "keyFile"),
    ("sshport", "port"),
    ("sshuser", "user"),
    ("swap", "swapSize"),
    ("template", "node"),
    ("tlssan", "apiServerAddresses"),
];

/// Translates another tool's key to the matching key of nix8s.
pub fn translate_key(letters: &str) -> Option<&'static str> {
    FOREIGN_KEYS.iter().find(|(theirs, _)| *theirs == letters).map(|(_, managed)| *managed)
}

/// Translates another tool's term, such as `master`, to the term of nix8s, if the result is in `words`.
pub fn translate_word(word: &str, words: &[&'static str]) -> Option<&'static str> {
    let managed = match word.to_ascii_lowercase().as_str() {
        "master" | "controlplane" | "control_plane" | "control plane" | "server" | "controller"
        | "manager" => "control-plane",
        "agent" | "node" | "minion" | "slave" | "compute" => "worker",
        "k8s" | "kubernetes" | "vanilla" => "kubeadm",
        _ => return None,
    };
    words.iter().find(|known| **known == managed).copied()
}

/// The length of a network's prefix from `/24` or `255.255.255.0`.
pub fn parse_prefix_length(tree: &Tree) -> Option<u8> {
    let text = tree.text()?;
    let length = text.trim_start_matches('/').parse().ok().filter(|length| (1..=128).contains(length));
    length.or_else(|| ipnet::ipv4_mask_to_prefix(text.parse().ok()?).ok())
}

/// Suggests how to write a value as the map that is expected.
pub fn suggest_map_form(tree: &Tree, kind: &Kind, path: &Path<'_>) -> Option<String> {
    let key = match path {
        Path::Key(_, key) => *key,
        Path::Root | Path::Printed(_) | Path::Item(..) => return None,
    };
    let inside = match (kind, &tree.value) {
        (Kind::Table(_), Value::List(items))
            if items.iter().all(|item| matches!(item.value, Value::Map(_))) =>
        {
            return Some("write the nested keys without dashes".to_owned());
        }
        (Kind::Table(_), Value::List(items)) if key == "disks" => {
            let names: Vec<String> = items.iter().filter_map(format_scalar).collect();
            let (main, data) = names.split_first()?;
            match data {
                [] => format!("main: {main}"),
                _ => format!("main: {main}, data: [{}]", data.join(", ")),
            }
        }
        (Kind::Table(_), Value::Text(text)) if kind.keys().iter().any(|known| *known.name == **text) => {
            format!("{text}: {{}}")
        }
        (Kind::Table(_), _) => {
            let known = kind.keys().into_iter().find(|known| accepts_value(&known.kind, known.name, tree))?;
            format!("{}: {}", known.name, format_scalar(tree)?)
        }
        (Kind::Named(form, _), value) => {
            let first = match value {
                Value::List(items) => items.first()?,
                _ => tree,
            };
            let name = first.get("name").unwrap_or(first).text().filter(|name| (form.check)(name).is_ok());
            format!("{}: {{ … }}", name.as_deref().unwrap_or(NAME))
        }
        _ => return None,
    };
    Some(format!("write {key}: {{ {inside} }}"))
}

/// Whether a single value in the place of a map is probably meant for this key of the map.
fn accepts_value(kind: &Kind, name: &str, tree: &Tree) -> bool {
    match (kind, &tree.value) {
        (Kind::Flag, Value::Bool(_)) => name == "enable",
        (Kind::Words(words, _), Value::Text(text)) => words.contains(&&**text),
        (Kind::Int(..), Value::Integer(_)) => true,
        // Words that are true or false in YAML 1.1.
        (_, Value::Text(text)) if matches!(&**text, "yes" | "no" | "on" | "off") => false,
        (Kind::Text(form), Value::Text(text)) => (form.check)(text).is_ok(),
        (Kind::Either(kinds), _) => kinds.iter().any(|kind| accepts_value(kind, name, tree)),
        _ => false,
    }
}

fn format_scalar(tree: &Tree) -> Option<String> {
    let text = match &tree.value {
        Value::Bool(truth) => return Some(truth.to_string()),
        _ => tree.text()?,
    };
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte));
    Some(if is_plain && text.len() <= 80 { text.into_owned() } else { quote_for_message(&text) })
}
