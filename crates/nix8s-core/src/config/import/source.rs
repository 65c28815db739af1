//! The document to import. Importers take settings out of the document, and the keys that remain at the end are reported.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::SourceFormat;
use super::draft::DuplicateSetting;
use super::note::Note;
use super::note::Why;
use super::secret::is_secret;
use crate::value::syntax::Diagnostic;
use crate::value::syntax::Severity;
use crate::value::syntax::code;
use crate::value::syntax::parse::parse_source;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The key with which the Nix side marks values that JSON cannot express.
const MARK: &str = "_nix8s";

/// A document, and the notes about it.
#[derive(Debug)]
pub struct Source {
    root: Tree,
    notes: Vec<Note>,
    /// The paths of the maps and lists that were empty in the original. Any other map or list that ends up empty was emptied by
    /// the importer.
    empty: BTreeSet<String>,
}

/// The error for a document that is already a configuration of nix8s.
pub fn build_already_imported_error() -> Diagnostic {
    Diagnostic {
        code: code::KIND,
        severity: Severity::Error,
        place: None,
        path: String::new(),
        message: "this is already a nix8s configuration, and needs no import".to_owned(),
        help: Some("pass the file to nix8s with `--config`".to_owned()),
    }
}

impl Source {
    /// Reads a document in JSON.
    ///
    /// # Errors
    /// If the document is not JSON, not a map, or empty.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Self, Vec<Diagnostic>> {
        let mut report = Report::for_files(vec![Some(name.to_owned())]);
        let Some(root) = parse_source(0, bytes, &mut report) else { return Err(report.into_diagnostics()) };
        let wrong = if !matches!(root.value, Value::Map(_)) {
            Some(format!("must be a map, not {}", root.describe_type()))
        } else if root.entries().is_empty() {
            Some("contains nothing to import".to_owned())
        } else {
            None
        };
        if let Some(message) = wrong {
            let problem =
                Problem { code: code::KIND, span: root.span, path: &Path::Root, message, help: None };
            report.add_error(problem);
        }
        if !report.is_clean() {
            return Err(report.into_diagnostics());
        }
        let mut empty = BTreeSet::new();
        collect_empty_paths(&root, "", &mut empty);
        Ok(Self { root, notes: Vec::new(), empty })
    }

    /// The error for a document that is in another format than the user named.
    pub fn build_wrong_format_error(&self, is: SourceFormat, expected: SourceFormat) -> Diagnostic {
        let (is, expected) = (is.as_str(), expected.as_str());
        Diagnostic {
            code: code::KIND,
            severity: Severity::Error,
            place: None,
            path: String::new(),
            message: format!("this is a configuration of {is}, not of {expected}"),
            help: Some(format!("use `--from {is}`")),
        }
    }

    /// The whole document.
    pub fn root_part(&mut self) -> Part<'_> {
        Part { source: self, path: Vec::new() }
    }

    /// Notes a setting that the document contains twice.
    pub fn note_duplicate(&mut self, twice: DuplicateSetting) {
        let DuplicateSetting { path, first, last } = twice;
        let message = format!("is set twice, as {first} and as {last}; the last value is used");
        let help = "check which of the two was meant".to_owned();
        self.notes.push(Note { path, why: Why::Changed, message, help });
    }

    /// Returns the notes, including a note for every key that no importer has taken.
    pub fn finish(mut self) -> Vec<Note> {
        let mut left = Vec::new();
        collect_leftovers(&self.root, "", &self.empty, &mut left);
        for path in left {
            let message = "the import does not know this key".to_owned();
            let help =
                "check whether you still need the key; NixOS options go under a template's `nixos` key"
                    .to_owned();
            self.notes.push(Note { path, why: Why::Left, message, help });
        }
        self.notes.sort();
        self.notes.dedup();
        self.notes
    }
}

/// The paths of empty maps and lists.
fn collect_empty_paths(tree: &Tree, path: &str, all: &mut BTreeSet<String>) {
    match &tree.value {
        Value::Map(entries) if !entries.is_empty() => {
            for entry in entries {
                collect_empty_paths(&entry.tree, &join_path(path, &entry.key), all);
            }
        }
        Value::Map(_) => {
            all.insert(path.to_owned());
        }
        Value::List(items) if items.is_empty() => {
            all.insert(path.to_owned());
        }
        Value::Null
        | Value::Bool(_)
        | Value::Integer(_)
        | Value::Float(..)
        | Value::Text(_)
        | Value::List(_) => {}
    }
}

fn collect_leftovers(tree: &Tree, path: &str, empty: &BTreeSet<String>, all: &mut Vec<String>) {
    match &tree.value {
        Value::Null => {}
        Value::Map(entries) if entries.is_empty() && empty.contains(path) => all.push(path.to_owned()),
        Value::Map(entries) => {
            for entry in entries {
                collect_leftovers(&entry.tree, &join_path(path, &entry.key), empty, all);
            }
        }
        Value::List(items) if items.is_empty() && !empty.contains(path) => {}
        Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_) | Value::List(_) => {
            all.push(path.to_owned());
        }
    }
}

/// Appends a key to a path, in the notation of diagnostics.
fn join_path(path: &str, key: &str) -> String {
    // A list item that was put back has a key such as `name[0]`, whose index is not part of the name.
    let (name, index) = match key.split_once('[') {
        Some((name, index)) if index.strip_suffix(']').is_some_and(|n| n.parse::<usize>().is_ok()) => {
            (name, Some(index))
        }
        _ => (key, None),
    };
    let name = Path::Root.key(name).to_string();
    let name = if path.is_empty() { name } else { format!("{path}.{name}") };
    index.map_or(name.clone(), |index| format!("{name}[{index}"))
}

/// A map inside the document, from which settings are taken.
#[derive(Debug)]
pub struct Part<'s> {
    source: &'s mut Source,
    path: Vec<String>,
}

impl Part<'_> {
    /// The map under a path.
    pub fn below(&mut self, path: &[&str]) -> Part<'_> {
        // An importer that asks for this path knows the key.
        let known = self.format_path(path);
        self.source.empty.remove(&known);
        let path = self.path.iter().cloned().chain(path.iter().map(|key| (*key).to_owned())).collect();
        Part { source: self.source, path }
    }

    /// The value at a path, without taking it.
    pub fn peek(&self, path: &[&str]) -> Option<&Tree> {
        let at = self.path.iter().try_fold(&self.source.root, |tree, key| tree.get(key));
        path.iter().try_fold(at?, |tree, key| tree.get(key))
    }

    /// The keys of the map.
    pub fn keys(&self) -> Vec<String> {
        let entries = self.peek(&[]).map(Tree::entries).unwrap_or_default();
        entries.iter().map(|entry| entry.key.to_string()).collect()
    }

    /// Takes the value at a path, which counts as imported.
    pub fn take(&mut self, path: &[&str]) -> Option<Tree> {
        let (last, above) = path.split_last()?;
        let mut keys = self.path.iter().map(String::as_str).chain(above.iter().copied());
        let parent = keys.try_fold(&mut self.source.root, |tree, key| {
            tree.entries_mut()?.iter_mut().find(|entry| &*entry.key == key).map(|entry| &mut entry.tree)
        })?;
        parent.take(last).map(|entry| entry.tree).filter(|tree| tree.value != Value::Null)
    }

    /// Whether there is nothing at a path.
    pub fn is_empty(&self, path: &[&str]) -> bool {
        self.peek(path).is_none_or(is_empty)
    }

    /// Takes all remaining keys of this map.
    pub fn take_all(&mut self) {
        for key in self.keys() {
            self.take(&[&key]);
        }
    }

    /// Takes a string.
    pub fn take_text(&mut self, path: &[&str]) -> Option<String> {
        self.peek(path)?.text()?;
        self.take(path)?.text().map(std::borrow::Cow::into_owned)
    }

    /// Takes a boolean.
    pub fn take_bool(&mut self, path: &[&str]) -> Option<bool> {
        self.peek(path)?.as_bool()?;
        self.take(path)?.as_bool()
    }

    /// Takes the items of a list. Notes refer to the items as `key[0]`, `key[1]`, and so on.
    pub fn take_items(&mut self, path: &[&str]) -> Vec<Tree> {
        if self.peek(path).is_none_or(|tree| !matches!(tree.value, Value::List(_))) {
            return Vec::new();
        }
        self.take(path).map(|tree| tree.items().to_vec()).unwrap_or_default()
    }

    /// Takes the strings of a list with their indices; other items stay, and are reported.
    pub fn take_texts(&mut self, path: &[&str]) -> Vec<(usize, String)> {
        let Some((last, above)) = path.split_last() else { return Vec::new() };
        let mut texts = Vec::new();
        for (index, item) in self.take_items(path).into_iter().enumerate() {
            match item.text() {
                Some(text) => texts.push((index, text.into_owned())),
                None => self.below(above).put_back(&format!("{last}[{index}]"), item),
            }
        }
        texts
    }

    /// Takes the value at a path as JSON. Parts that cannot or must not be imported are removed, with a note.
    pub fn take_value(&mut self, path: &[&str]) -> Option<Json> {
        let tree = self.take(path)?;
        self.convert_to_json(path, &tree)
    }

    /// Converts a value that was taken from a path to JSON.
    pub fn convert_to_json(&mut self, path: &[&str], tree: &Tree) -> Option<Json> {
        let at = self.format_path(path);
        let key = path.last().copied().unwrap_or_default();
        convert_tree(tree, key, &at, &mut self.source.notes)
    }

    /// Puts a value back under a key, so that the value can be imported as a separate `Part`.
    pub fn put_back(&mut self, key: &str, tree: Tree) {
        let at = self.path.iter().try_fold(&mut self.source.root, |tree, key| {
            let entries = tree.entries_mut()?;
            entries.iter_mut().find(|entry| *entry.key == **key).map(|entry| &mut entry.tree)
        });
        if let Some(entries) = at.and_then(Tree::entries_mut) {
            entries.push(Entry { key: key.into(), key_span: tree.span, tree });
        }
    }

    /// The path of a key, as notes print it.
    pub fn format_path(&self, path: &[&str]) -> String {
        let keys = self.path.iter().map(String::as_str).chain(path.iter().copied());
        keys.fold(String::new(), |path, key| join_path(&path, key))
    }

    /// Adds a note about a key.
    pub fn add_note(&mut self, why: Why, path: &[&str], message: impl Into<String>, help: impl Into<String>) {
        let path = self.format_path(path);
        self.source.notes.push(Note { path, why, message: message.into(), help: help.into() });
    }

    /// Removes the items of a list for which `gone` returns a reason, and notes that reason.
    pub fn discard_items(&mut self, path: &[&str], gone: impl Fn(&Tree) -> Option<String>) {
        let Some((last, above)) = path.split_last() else { return };
        let Some(Tree { value: Value::List(items), span }) = self.peek(path).cloned() else { return };
        let mut kept = Vec::new();
        for (index, item) in items.into_iter().enumerate() {
            match gone(&item) {
                None => kept.push(item),
                Some(why) => {
                    let key = format!("{last}[{index}]");
                    self.add_note(
                        Why::Left,
                        &[above, &[&key]].concat(),
                        why,
                        "add a valid value if you need one",
                    );
                }
            }
        }
        self.take(path);
        if !kept.is_empty() {
            self.below(above).put_back(last, Tree { value: Value::List(kept), span });
        }
    }

    /// Removes a key, if it is there, and notes why it is not imported.
    pub fn discard_with_note(&mut self, path: &[&str], message: &str, help: &str) {
        if self.take(path).is_some_and(|tree| !is_empty(&tree)) {
            self.add_note(Why::Left, path, message, help);
        }
    }
}

fn is_empty(tree: &Tree) -> bool {
    match &tree.value {
        Value::Null => true,
        Value::List(items) => items.is_empty(),
        Value::Map(entries) => entries.iter().all(|entry| is_empty(&entry.tree)),
        Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_) => false,
    }
}

/// The type and name that the Nix code reports for a value that JSON cannot express.
pub fn read_mark(tree: &Tree) -> Option<String> {
    tree.get(MARK)?.text().map(std::borrow::Cow::into_owned)
}

fn convert_tree(tree: &Tree, key: &str, path: &str, notes: &mut Vec<Note>) -> Option<Json> {
    if let Some(what) = read_mark(tree) {
        let message = format!("is {what}, which YAML cannot represent");
        let help = "move the value to a Nix module, and list the module under nixosModules".to_owned();
        notes.push(Note { path: path.to_owned(), why: Why::Left, message, help });
        return None;
    }
    match &tree.value {
        Value::Null => None,
        Value::Bool(truth) => Some((*truth).into()),
        Value::Integer(number) => Some((*number).into()),
        Value::Float(number, text) => Some(
            serde_json::Number::from_f64(*number)
                .filter(|number| number.to_string() == **text)
                .map_or_else(|| (**text).into(), Json::Number),
        ),
        Value::Text(text) => convert_text(text, key, path, notes),
        Value::List(items) => {
            let one = |(index, item)| convert_tree(item, key, &format!("{path}[{index}]"), notes);
            let carried: Vec<Json> = items.iter().enumerate().filter_map(one).collect();
            (items.is_empty() || !carried.is_empty()).then_some(Json::Array(carried))
        }
        Value::Map(entries) => {
            let one = |entry: &Entry| {
                let below = join_path(path, &entry.key);
                Some((entry.key.to_string(), convert_tree(&entry.tree, &entry.key, &below, notes)?))
            };
            Some(Json::Object(entries.iter().filter_map(one).collect()))
        }
    }
}

fn convert_text(text: &str, key: &str, path: &str, notes: &mut Vec<Note>) -> Option<Json> {
    let mut note = |why, message: &str, help: &str| {
        let (message, help) = (message.to_owned(), help.to_owned());
        notes.push(Note { path: path.to_owned(), why, message, help });
    };
    if is_secret(key, text) {
        note(
            Why::Secret,
            "is a secret in the configuration; its value was not imported",
            "everyone who can read the source file knows this secret: put a new secret in a separate file, and refer to that file",
        );
        return None;
    }
    // With a chroot store, Nix puts the store's root before the paths of a flake.
    let is_root = |root: &str| root.is_empty() || root.starts_with('/') && !root.contains([' ', '\n']);
    let Some((_, stored)) = text.split_once("/nix/store/").filter(|(root, _)| is_root(root)) else {
        return Some(text.into());
    };
    if let Some((root, rest)) = stored.split_once('/')
        && root.ends_with("-source")
    {
        return Some(format!("./{rest}").into());
    }
    note(
        Why::Left,
        "Nix has copied this file to the Nix store, which every user of that computer can read",
        "use the path of the original file; if the file is a private key, replace the key",
    );
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notes(source: Source) -> Vec<String> {
        source.finish().into_iter().map(|note| format!("{}: {}", note.path, note.why.as_str())).collect()
    }

    #[test]
    fn keys_that_are_not_imported_are_reported() {
        let text = br#"{"a": {"b": 1, "c": {"d": [1]}, "e": {}, "f": [], "g": null}, "x.y": 2}"#;
        let mut source = Source::parse("x", text).expect("it is JSON");
        assert_eq!(source.root_part().below(&["a"]).take(&["b"]).and_then(|tree| tree.integer()), Some(1));
        let left = ["\"x.y\": left out", "a.c.d: left out", "a.e: left out", "a.f: left out"];
        assert_eq!(notes(source), left);
    }

    #[test]
    fn secrets_and_functions_and_store_paths_are_not_imported() {
        let text = br#"{"a": {"token": "abc", "f": {"_nix8s": "a function"}, "k": "/nix/store/abc-deploy",
                        "p": "/nix/store/abc-source/keys/deploy", "l": [{"password": "x"}, 2]}}"#;
        let mut source = Source::parse("x", text).expect("it is JSON");
        let value = source.root_part().take_value(&["a"]).expect("it is there");
        assert_eq!(value, serde_json::json!({ "p": "./keys/deploy", "l": [{}, 2] }));
        assert_eq!(
            notes(source),
            ["a.f: left out", "a.k: left out", "a.l[0].password: secret", "a.token: secret"]
        );
    }

    #[test]
    fn documents_that_are_not_a_map_are_refused() {
        let problems = Source::parse("x.json", b"[1]").expect_err("a list");
        assert_eq!(problems[0].message, "must be a map, not a list");
        assert!(Source::parse("x.json", b"{").is_err());
    }
}
