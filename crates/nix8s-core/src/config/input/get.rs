//! Reads settings from a checked tree. Values of the wrong type have already been reported, and count as absent.

use std::str::FromStr;
use std::time::Duration;

use super::schema::DOCUMENT;
use crate::model::provision::Provisioner;
use crate::model::setting::Kind;
use crate::value::size::parse_duration;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The string at a path.
pub fn text(tree: &Tree, path: &[&str]) -> Option<String> {
    tree.get_path(path)?.text().map(std::borrow::Cow::into_owned)
}

/// The string at a path, parsed as `T`.
pub fn parsed<T: FromStr>(tree: &Tree, path: &[&str]) -> Option<T> {
    tree.get_path(path)?.text()?.parse().ok()
}

/// The boolean at a path.
pub fn flag(tree: &Tree, path: &[&str]) -> Option<bool> {
    tree.get_path(path)?.as_bool()
}

/// The integer at a path, if it fits `T`.
pub fn number<T: TryFrom<i64>>(tree: &Tree, path: &[&str]) -> Option<T> {
    T::try_from(tree.get_path(path)?.integer()?).ok()
}

/// The duration at a path.
pub fn duration(tree: &Tree, path: &[&str]) -> Option<Duration> {
    parse_duration(&tree.get_path(path)?.text()?).ok()
}

/// The strings of the list at a path.
pub fn texts(tree: &Tree, path: &[&str]) -> Vec<String> {
    let items = tree.get_path(path).map(Tree::items).unwrap_or_default();
    items.iter().filter_map(|item| item.text().map(std::borrow::Cow::into_owned)).collect()
}

/// The value that `words` maps the string at a path to.
pub fn word<T: Copy>(tree: &Tree, path: &[&str], words: &[(&str, T)]) -> Option<T> {
    let text = tree.get_path(path)?.text()?;
    words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value)
}

/// A table of the document. Its missing keys have the defaults of the schema.
#[derive(Clone, Copy)]
pub struct Table<'a> {
    written: Option<&'a Tree>,
    schema: &'static Kind,
}

impl<'a> Table<'a> {
    /// The settings of a provisioner in a document.
    pub fn for_provisioner(document: &'a Tree, provisioner: Provisioner) -> Self {
        Self::new(Some(document), &DOCUMENT).subtable("provisioning").subtable(provisioner.as_str())
    }

    /// Pairs a table of the document, which may be absent, with its schema.
    pub const fn new(written: Option<&'a Tree>, schema: &'static Kind) -> Self {
        Self { written, schema }
    }

    /// The nested table under a key.
    pub fn subtable(self, key: &str) -> Self {
        let schema = self.schema.find_value_kind(key).expect("the schema has this table");
        Self { written: self.written.and_then(|tree| tree.get(key)), schema }
    }

    /// The boolean under a key, or its default.
    pub fn flag(self, key: &str) -> bool {
        self.read_or_default(key, Tree::as_bool, |default| default.parse().ok())
    }

    /// The integer under a key if it fits `T`, or else its default.
    pub fn number<T: TryFrom<i64>>(self, key: &str) -> T {
        let fitting = |number: i64| T::try_from(number).ok();
        self.read_or_default(key, |tree| fitting(tree.integer()?), |default| fitting(default.parse().ok()?))
    }

    /// The duration under a key, or its default.
    pub fn duration(self, key: &str) -> Duration {
        let parse = |text: &str| parse_duration(text).ok();
        self.read_or_default(key, |tree| parse(&tree.text()?), parse)
    }

    /// The string under a key, or its default, parsed as `T`.
    pub fn parsed<T: FromStr>(self, key: &str) -> T {
        self.read_or_default(key, |tree| tree.text()?.parse().ok(), |default| default.parse().ok())
    }

    /// The value in `words` for the string under a key, or for its default.
    pub fn word<T: Copy>(self, key: &str, words: &[(&str, T)]) -> T {
        let find = |text: &str| words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
        self.read_or_default(key, |tree| find(&tree.text()?), find)
    }

    fn read_or_default<T>(
        self,
        key: &str,
        written: impl Fn(&Tree) -> Option<T>,
        default: impl Fn(&'static str) -> Option<T>,
    ) -> T {
        let own = self.written.and_then(|tree| written(tree.get(key)?));
        own.or_else(|| default(self.schema.default_of(key))).expect("the defaults of the schema are valid")
    }
}

/// Whether a feature is configured: anything but `null`, an empty map or list, or `enable: false`.
pub fn is_feature_enabled(tree: &Tree) -> bool {
    match &tree.value {
        Value::Null => false,
        Value::Map(entries) => !entries.is_empty() && flag(tree, &["enable"]) != Some(false),
        Value::List(items) => !items.is_empty(),
        Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_) => true,
    }
}
