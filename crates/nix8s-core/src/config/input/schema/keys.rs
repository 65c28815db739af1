//! All keys with their paths, for `nix8s explain`, editors and the reference.

use super::DOCUMENT;
use super::node::SETTINGS;
use super::node::SSH;
use super::script::SCRIPT;
use super::validate::NestedKeys;
use super::validate::visit_keys;
use crate::model::distribution::FLAGS;
use crate::model::distribution::k3s::DEPRECATED;
use crate::model::provision;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::value::syntax::report::Path;
use crate::value::syntax::tree::Tree;

/// Tables of keys that occur at several paths but are documented once. Each entry has the path prefix in the documentation, the
/// real paths (`*` is any name), and the keys.
const SHARED: &[(&str, &[&str], Kind)] = &[
    ("ssh", &["provisioning.*.ssh", "machine.ssh"], SSH),
    ("lima", &["provisioning.lima", "machine.lima"], Kind::Table(&[provision::lima::MACHINE])),
    (
        "script",
        &[
            "bootstrap.phases.*.activationScripts.*",
            "bootstrap.activationScripts.*",
            "clusters.*.members.*.scripts[]",
            "clusters.*.scripts[]",
        ],
        Kind::Table(&[SCRIPT]),
    ),
    ("machine", &["clusters.*.members.*.node", "clusters.*.members.*", "nodes.*"], Kind::Table(&[SETTINGS])),
    ("distribution", &["clusters.*.*"], Kind::Table(&[FLAGS])),
    ("distribution", &["clusters.*.k3s"], Kind::Table(&[DEPRECATED])),
    ("provisioner", &["provisioning.*"], Kind::Table(&[provision::COMMON_SETTINGS])),
];

/// A key and its path.
#[derive(Debug)]
pub struct KeyAtPath {
    /// The path of the key, in the notation of [`super::validate::list_known_paths`].
    pub path: String,
    /// The key.
    pub key: &'static Key,
    /// The key's description. `None` for deprecated keys and the keys below them, because only current keys are described.
    pub about: Option<&'static str>,
}

/// All keys in the order of the schema, including deprecated ones.
pub fn list_keys() -> Vec<KeyAtPath> {
    let mut all: Vec<KeyAtPath> = Vec::new();
    let mut older: Option<String> = None;
    visit_keys(&DOCUMENT, "", &mut |path, key| {
        let is_below = |above: &String| {
            path.strip_prefix(above.as_str()).is_some_and(|rest| rest.starts_with(['.', '[']))
        };
        if !older.as_ref().is_some_and(is_below) {
            older = matches!(key.note, KeyStatus::Older(_)).then(|| path.to_owned());
        }
        let about = older.is_none().then_some(key.about);
        all.push(KeyAtPath { path: path.to_owned(), key, about });
        NestedKeys::Visit
    });
    all
}

/// Lists the names of a table's keys, without deprecated keys. The table may be inside a list or a map with user-defined names.
pub fn list_keys_below(kind: &'static Kind) -> Vec<&'static str> {
    let insides = kind.list_element_kinds().into_iter().flat_map(|(_, below)| list_keys_below(below));
    let today = kind.keys().into_iter().filter(|key| !matches!(key.note, KeyStatus::Older(_)));
    today.map(|key| key.name).chain(insides).collect()
}

/// The path under which a key is documented: the key's own path, or its path in a shared table.
pub fn resolve_documented_path(path: &str) -> String {
    let shared = SHARED.iter().find_map(|(name, places, kind)| {
        let below = places.iter().find_map(|place| strip_path_prefix(path, place))?;
        let first = below.split(['.', '[']).next()?;
        kind.keys().iter().any(|key| key.name == first).then(|| format!("{name}.{below}"))
    });
    shared.map_or_else(|| path.to_owned(), |path| resolve_documented_path(&path))
}

/// The rest of a path after a prefix, in which `*` matches any one part.
fn strip_path_prefix<'p>(path: &'p str, place: &str) -> Option<&'p str> {
    let mut rest = path;
    for part in place.split('.') {
        let (first, below) = rest.split_once('.')?;
        if part != "*" && part != first {
            return None;
        }
        rest = below;
    }
    Some(rest)
}

/// Visits every setting of a document with its row.
pub fn visit_settings(
    tree: &Tree,
    kind: &Kind,
    path: &Path<'_>,
    visit: &mut impl FnMut(&Key, &Tree, &Path<'_>),
) {
    for entry in tree.entries() {
        let path = path.key(&entry.key);
        let key = kind.key(&entry.key).inspect(|key| visit(key, &entry.tree, &path));
        if let Some(below) = key.map(|key| &key.kind).or_else(|| kind.find_value_kind(&entry.key)) {
            visit_settings(&entry.tree, below, &path, visit);
        }
    }
    if let Some(below) = kind.find_item_kind() {
        for (index, item) in tree.items().iter().enumerate() {
            visit_settings(item, below, &path.item(index), visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_says_what_it_is_for() {
        for KeyAtPath { path, about, .. } in list_keys() {
            assert!(about.is_none_or(|about| about.ends_with('.')), "{path}: {about:?}");
        }
    }

    #[test]
    fn a_key_in_several_places_is_described_once() {
        assert_eq!(resolve_documented_path("clusters.*.members.*.ssh.port"), "ssh.port");
        assert_eq!(
            resolve_documented_path("clusters.*.members.*.node.network.vlans.*.id"),
            "machine.network.vlans.*.id"
        );
        assert_eq!(
            resolve_documented_path("clusters.*.members.*.node.role"),
            "clusters.*.members.*.node.role"
        );
        assert_eq!(resolve_documented_path("provisioning.pxe.dhcp"), "provisioning.pxe.dhcp");
    }
}
