//! A document as a tree in which every key and value has its place in the source.

use std::sync::Arc;

/// A value and its place.
#[derive(Debug, Clone, PartialEq)]
pub struct Tree {
    /// The value.
    pub value: Value,
    /// Where the value begins.
    pub span: Span,
}

/// A place in a source. Small, because there are many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Span {
    /// The index of the source.
    pub file: u16,
    /// The line, from 1; 0 if unknown.
    pub line: u32,
    /// The column, in characters, from 1.
    pub column: u32,
}

/// A value of the JSON data model.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// `null`: removes the setting of a higher level.
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Integer(i64),
    /// Any other number, and how it was written: the version `1.30` is not `1.3`.
    Float(f64, Arc<str>),
    /// A string.
    Text(Arc<str>),
    /// A list.
    List(Vec<Tree>),
    /// A map, in the order of the document; keys are unique.
    Map(Vec<Entry>),
}

/// A key of a map and its value.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The key.
    pub key: Arc<str>,
    /// The place of the key.
    pub key_span: Span,
    /// The value.
    pub tree: Tree,
}

impl Tree {
    /// A map without entries.
    pub fn empty(span: Span) -> Self {
        Self { value: Value::Map(Vec::new()), span }
    }

    /// The entries of a map; empty for any other value.
    pub fn entries(&self) -> &[Entry] {
        match &self.value {
            Value::Map(entries) => entries,
            Value::Null
            | Value::Bool(_)
            | Value::Integer(_)
            | Value::Float(..)
            | Value::Text(_)
            | Value::List(_) => &[],
        }
    }

    /// The items of a list; empty for any other value.
    pub fn items(&self) -> &[Self] {
        match &self.value {
            Value::List(items) => items,
            Value::Null
            | Value::Bool(_)
            | Value::Integer(_)
            | Value::Float(..)
            | Value::Text(_)
            | Value::Map(_) => &[],
        }
    }

    /// The entry of a map with this key, also if its value is `null`.
    pub fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries().iter().find(|entry| &*entry.key == key)
    }

    /// The value of a key; `None` for `null`.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|entry| &entry.tree).filter(|tree| tree.value != Value::Null)
    }

    /// The value at a path of keys.
    pub fn get_path(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |tree, key| tree.get(key))
    }

    /// Removes an entry from a map and returns it.
    pub fn take(&mut self, key: &str) -> Option<Entry> {
        let entries = self.entries_mut()?;
        let at = entries.iter().position(|entry| &*entry.key == key)?;
        Some(entries.remove(at))
    }

    /// The entries of a map, mutable.
    pub fn entries_mut(&mut self) -> Option<&mut Vec<Entry>> {
        match &mut self.value {
            Value::Map(entries) => Some(entries),
            Value::Null
            | Value::Bool(_)
            | Value::Integer(_)
            | Value::Float(..)
            | Value::Text(_)
            | Value::List(_) => None,
        }
    }

    /// A string, or a number as it was written, because an unquoted `1.30` may be meant as a string.
    pub fn text(&self) -> Option<std::borrow::Cow<'_, str>> {
        match &self.value {
            Value::Text(text) | Value::Float(_, text) => Some(std::borrow::Cow::Borrowed(text)),
            Value::Integer(number) => Some(std::borrow::Cow::Owned(number.to_string())),
            Value::Null | Value::Bool(_) | Value::List(_) | Value::Map(_) => None,
        }
    }

    /// A boolean.
    pub fn as_bool(&self) -> Option<bool> {
        match self.value {
            Value::Bool(truth) => Some(truth),
            Value::Null
            | Value::Integer(_)
            | Value::Float(..)
            | Value::Text(_)
            | Value::List(_)
            | Value::Map(_) => None,
        }
    }

    /// An integer, also written as `24.0` or in quotes, as generators and templates often do.
    pub fn integer(&self) -> Option<i64> {
        let digits = |text: &str| {
            let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-' || byte == b'+');
            text.parse().ok().filter(|_| is_plain)
        };
        match &self.value {
            Value::Integer(number) => Some(*number),
            Value::Float(_, text) => digits(text.trim_end_matches('0').strip_suffix('.')?),
            Value::Text(text) => digits(text),
            Value::Null | Value::Bool(_) | Value::List(_) | Value::Map(_) => None,
        }
    }

    /// The name of the value's type in messages.
    pub fn describe_type(&self) -> &'static str {
        match self.value {
            Value::Null => "nothing",
            Value::Bool(_) => "true or false",
            Value::Integer(_) => "a whole number",
            Value::Float(..) => "a number",
            Value::Text(_) => "a string",
            Value::List(_) => "a list",
            Value::Map(_) => "a map",
        }
    }
}
