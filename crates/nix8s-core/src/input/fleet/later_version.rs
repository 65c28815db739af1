//! Features in a document that a later version of nix8s will support: checked now, and listed in the plan.

use super::super::get;
use crate::model::Provisioner;
use crate::model::Unimplemented;
use crate::setting::Key;
use crate::setting::Kind;
use crate::setting::Note;
use crate::syntax::json;
use crate::syntax::report::Path;
use crate::syntax::tree::Tree;

/// Collects features. Each is listed once, with the first path that uses it.
#[derive(Debug, Default)]
pub struct Features {
    found: Vec<Unimplemented>,
}

impl Features {
    /// Adds a feature.
    pub fn note(&mut self, path: &Path<'_>, what: &str) {
        if !self.found.iter().any(|known| known.what == what) {
            self.found.push(Unimplemented { path: path.to_string(), what: what.to_owned() });
        }
    }

    /// Adds the features that the keys of a map use, at any depth.
    pub fn in_tables(&mut self, tree: &Tree, tables: &[&[Key]], path: &Path<'_>) {
        for entry in tree.entries().iter().filter(|entry| &*entry.key != "members") {
            let Some(key) = tables.iter().flat_map(|t| t.iter()).find(|key| *key.name == *entry.key) else {
                continue;
            };
            let path = &path.key(&entry.key);
            let is_usual = || key.default_value().is_some_and(|usual| usual == json::value(&entry.tree));
            if let Note::Later(what) = key.note
                && is_asked_for(&entry.tree)
                && !is_usual()
            {
                self.note(path, what);
            } else if let Kind::Table(below) = key.kind {
                self.in_tables(&entry.tree, below, path);
            }
        }
    }

    /// Adds the settings of a provisioner that are not supported yet.
    pub fn of_provisioning(&mut self, document: &Tree, kind: Provisioner) {
        let row = kind.row();
        if let Some(settings) = document.at(&["provisioning", row.name]) {
            self.in_tables(settings, row.settings, &Path::Root.key("provisioning").key(row.name));
        }
    }

    /// Adds unsupported values of supported keys.
    pub fn of_values(&mut self, cluster: &Tree, path: &Path<'_>) {
        if get::text(cluster, &["build"]).as_deref() == Some("remote") {
            self.note(&path.key("build"), "building updates on the machines");
        }
    }

    /// All features, by path.
    pub fn all(mut self) -> Vec<Unimplemented> {
        self.found.sort_by(|a, b| a.path.cmp(&b.path));
        self.found
    }
}

/// Whether a feature is configured: anything but `null`, an empty map or list, or `enable: false`.
pub fn is_asked_for(tree: &Tree) -> bool {
    use crate::syntax::tree::Value;
    match &tree.value {
        Value::Null => false,
        Value::Map(entries) => !entries.is_empty() && get::flag(tree, &["enable"]) != Some(false),
        Value::List(items) => !items.is_empty(),
        Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_) => true,
    }
}
