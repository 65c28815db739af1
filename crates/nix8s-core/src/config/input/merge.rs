//! Merges sources into one document. A key that is given twice is an error, which names both positions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::DocumentPart;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Merges several trees into one document.
pub fn merge_trees(parts: Vec<(DocumentPart, Tree)>, report: &mut Report) -> Tree {
    let mut document = Tree::empty(Span::default());
    let mut derived = None;
    for (at, tree) in parts {
        let span = tree.span;
        if document.span == Span::default() {
            document.span = span;
        }
        let tree = match at {
            DocumentPart::Document | DocumentPart::Flake => tree,
            DocumentPart::Derived(notes) => {
                for [path, message, help] in notes {
                    report.add_warning(Problem {
                        code: code::NO_EFFECT,
                        span,
                        path: &Path::Printed(&path),
                        message,
                        help: Some(help),
                    });
                }
                derived = Some(tree);
                continue;
            }
            DocumentPart::Key(key) => nest_under_keys(&[&key], tree),
            DocumentPart::Node(name) => nest_under_keys(&["nodes", &name], tree),
            DocumentPart::Cluster(name) => nest_under_keys(&["clusters", &name], tree),
        };
        match &tree.value {
            Value::Null => {}
            Value::Map(_) => merge_entries(&mut document, tree, &Path::Root, &MergeLevel::Document, report),
            _ => {
                let message = format!(
                    "must be a map with nodes, clusters and provisioning, not {}",
                    tree.describe_type()
                );
                report.add_error(Problem { code: code::KIND, span, path: &Path::Root, message, help: None });
            }
        }
    }
    derived.into_iter().for_each(|defaults| fill_in_defaults(&mut document, defaults));
    document
}

/// Adds the keys that a tree does not have, at every depth.
fn fill_in_defaults(tree: &mut Tree, defaults: Tree) {
    let (Some(entries), Value::Map(defaults)) = (tree.entries_mut(), defaults.value) else { return };
    for default in defaults {
        match entries.iter_mut().find(|entry| entry.key == default.key) {
            Some(entry) => fill_in_defaults(&mut entry.tree, default.tree),
            None => entries.push(default),
        }
    }
}

fn nest_under_keys(keys: &[&str], tree: Tree) -> Tree {
    keys.iter().rev().fold(tree, |tree, key| {
        let span = tree.span;
        let entry = Entry { key: Arc::from(*key), key_span: span, tree };
        Tree { value: Value::Map(vec![entry]), span }
    })
}

/// Maps that are merged across sources. Every other key must be in one source only.
enum MergeLevel {
    /// The document and its top-level keys.
    Document,
    /// `clusters`: a fragment may add members to a cluster.
    Clusters,
    /// A cluster.
    Cluster,
    /// `nodes`, `members`, `policy` and the like: each entry must be in one source only.
    Entries,
}

impl MergeLevel {
    fn find_child_level(&self, key: &str) -> Option<Self> {
        match self {
            Self::Document if key == "clusters" => Some(Self::Clusters),
            Self::Document => Some(Self::Entries),
            Self::Clusters => Some(Self::Cluster),
            Self::Cluster if key == "members" => Some(Self::Entries),
            Self::Cluster | Self::Entries => None,
        }
    }
}

fn merge_entries(into: &mut Tree, from: Tree, path: &Path<'_>, here: &MergeLevel, report: &mut Report) {
    let Value::Map(new) = from.value else { return };
    let Some(entries) = into.entries_mut() else { return };
    if entries.is_empty() {
        *entries = new;
        return;
    }
    let mut places: BTreeMap<Arc<str>, usize> =
        entries.iter().enumerate().map(|(at, entry)| (Arc::clone(&entry.key), at)).collect();
    for entry in new {
        let Some(at) = places.get(&entry.key).copied() else {
            places.insert(Arc::clone(&entry.key), entries.len());
            entries.push(entry);
            continue;
        };
        let path = &path.key(&entry.key);
        let maps = matches!((&entries[at].tree.value, &entry.tree.value), (Value::Map(_), Value::Map(_)));
        if let Some(below) = here.find_child_level(&entry.key).filter(|_| maps) {
            merge_entries(&mut entries[at].tree, entry.tree, path, &below, report);
        } else {
            let first = report.format_span(entries[at].key_span);
            let message = format!("{} is set both here and {first}", quote_for_message(&entry.key));
            let help = Some("remove the key from one of the two files".to_owned());
            report.add_error(Problem { code: code::GIVEN_TWICE, span: entry.key_span, path, message, help });
        }
    }
}
