//! Checks a document against the schema and reports everything that does not match.

use super::advice;
use super::matching::Shape;
use super::matching::expected_shape;
use super::matching::find_nearest;
use super::matching::is_extension;
use super::matching::shape_of;
use super::misplaced;
use crate::model::setting::Key;
use crate::model::setting::KeyStatus;
use crate::model::setting::Kind;
use crate::model::setting::form::Form;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Checks the value at a path. `null` is always valid: it counts as absent.
pub fn check_value(tree: &Tree, kind: &Kind, path: &Path<'_>, report: &mut Report) {
    if tree.value == Value::Null {
        return;
    }
    match kind {
        Kind::Any => {}
        Kind::AnyMap => require_kind(matches!(tree.value, Value::Map(_)), tree, kind, path, report),
        Kind::Flag => check_flag(tree, path, report),
        Kind::Int(least, most) => check_integer(tree, *least, *most, path, report),
        Kind::Number(least, most) => check_number(tree, *least, *most, path, report),
        Kind::Text(form) => check_text(tree, form, path, report),
        Kind::Words(words, older) => check_word(tree, words, older, path, report),
        Kind::List(item) => match &tree.value {
            Value::List(items) => {
                for (index, tree) in items.iter().enumerate() {
                    if tree.value == Value::Null {
                        report_wrong_kind(tree, item, &path.item(index), report);
                    }
                    check_value(tree, item, &path.item(index), report);
                }
            }
            _ => report_wrong_kind(tree, kind, path, report),
        },
        Kind::Table(tables) => match &tree.value {
            Value::Map(entries) => check_table(entries, tables, path, report),
            _ => report_wrong_kind(tree, kind, path, report),
        },
        Kind::Named(name, kind_below) => match &tree.value {
            Value::Map(entries) => {
                for entry in entries.iter().filter(|entry| !is_extension(&entry.key)) {
                    if let Some(help) = misplaced::advise_on_misplaced_setting(entry, kind_below, path) {
                        report_setting_among_names(entry, help, path, report);
                        continue;
                    }
                    let path = &path.key(&entry.key);
                    if let Err(help) = (name.check)(&entry.key) {
                        let message =
                            format!("the name {} is not {}", quote_for_message(&entry.key), name.what);
                        report.add_error(Problem {
                            code: code::NAME,
                            span: entry.key_span,
                            path,
                            message,
                            help,
                        });
                    }
                    check_value(&entry.tree, kind_below, path, report);
                }
            }
            _ => report_wrong_kind(tree, kind, path, report),
        },
        Kind::Either(kinds) => match find_intended_kind(kinds, tree) {
            Some(kind) => check_value(tree, kind, path, report),
            None => report_wrong_kind(tree, kind, path, report),
        },
    }
}

/// Reports a setting in a map that has names as keys.
fn report_setting_among_names(entry: &Entry, help: String, path: &Path<'_>, report: &mut Report) {
    let message = match &*entry.key {
        "<<" => "unknown key \"<<\"".to_owned(),
        key => format!("the keys of {path} must be names, but {key} is a setting"),
    };
    let table = &path.key(&entry.key);
    let problem =
        Problem { code: code::UNKNOWN_KEY, span: entry.key_span, path: table, message, help: Some(help) };
    report.add_unknown_key(path, problem);
    report.mark_misplaced_keys(table);
}

fn check_table(entries: &[Entry], tables: &[&'static [Key]], path: &Path<'_>, report: &mut Report) {
    for entry in entries {
        let known = tables.iter().flat_map(|table| table.iter()).find(|key| *key.name == *entry.key);
        match known {
            Some(key) => check_value(&entry.tree, &key.kind, &path.key(&entry.key), report),
            None if is_extension(&entry.key) => {}
            None if is_free_form(entries, &entry.key) => {
                let message =
                    "is not a nix8s key, so it has no effect unless a module of your flake reads it"
                        .to_owned();
                let help = Some(format!("rename the key to x-{} to silence this warning", entry.key));
                report.add_warning(Problem {
                    code: code::NO_EFFECT,
                    span: entry.key_span,
                    path: &path.key(&entry.key),
                    message,
                    help,
                });
            }
            None => report_unknown_key(entry, tables, path, report),
        }
    }
}

/// Whether `nix/lib/schema.nix` has accepted this key for an extension module.
fn is_free_form(entries: &[Entry], key: &str) -> bool {
    let mut names =
        entries.iter().filter(|entry| &*entry.key == "x-free-form").flat_map(|entry| entry.tree.items());
    names.any(|name| name.text().as_deref() == Some(key))
}

fn report_unknown_key(entry: &Entry, tables: &[&'static [Key]], path: &Path<'_>, report: &mut Report) {
    let help = Some(misplaced::advise_on_unknown_key(entry, tables, path));
    let message = format!("unknown key {}", quote_for_message(&entry.key));
    let (table, path) = (path, &path.key(&entry.key));
    report.add_unknown_key(
        table,
        Problem { code: code::UNKNOWN_KEY, span: entry.key_span, path, message, help },
    );
}

fn check_flag(tree: &Tree, path: &Path<'_>, report: &mut Report) {
    if tree.as_bool().is_some() {
        return;
    }
    let help = match tree.text().as_deref() {
        Some("yes" | "Yes" | "on" | "On" | "y" | "1") => Some("write true".to_owned()),
        Some("no" | "No" | "off" | "Off" | "n" | "0") => Some("write false".to_owned()),
        Some("true" | "false") => Some("remove the quotes".to_owned()),
        _ => None,
    };
    report_mismatch(tree, "true or false", help, path, report);
}

fn check_integer(tree: &Tree, least: i64, most: i64, path: &Path<'_>, report: &mut Report) {
    let Some(number) = tree.integer() else {
        let is_length = matches!(path, Path::Key(_, "prefixLength"));
        let length = is_length.then(|| advice::parse_prefix_length(tree)).flatten();
        let help = length.map(|length| format!("write {length}"));
        return report_mismatch(tree, "a whole number", help, path, report);
    };
    if !(least..=most).contains(&number) {
        let message = format!("{number} is not between {least} and {most}");
        report.add_error(Problem { code: code::RANGE, span: tree.span, path, message, help: None });
    }
}

fn check_number(tree: &Tree, least: f64, most: f64, path: &Path<'_>, report: &mut Report) {
    let good = match &tree.value {
        Value::Integer(_) => true,
        Value::Float(number, _) => (least..=most).contains(number),
        Value::Text(text) => text.parse().is_ok_and(|number: f64| (least..=most).contains(&number)),
        Value::Null | Value::Bool(_) | Value::List(_) | Value::Map(_) => false,
    };
    if !good {
        report_mismatch(tree, "a number", None, path, report);
    }
}

fn check_text(tree: &Tree, form: &Form, path: &Path<'_>, report: &mut Report) {
    let Some(text) = tree.text() else {
        // Label values are strings, but YAML reads `true` as a boolean.
        let quoted = tree.as_bool().map(|truth| truth.to_string()).filter(|word| (form.check)(word).is_ok());
        let help = quoted.map(|word| format!("put the value in quotes: \"{word}\""));
        return report_mismatch(tree, form.what, help, path, report);
    };
    if let Err(help) = (form.check)(&text) {
        let bare = text.trim();
        let is_bare = bare.len() < text.len() && (form.check)(bare).is_ok();
        let help =
            help.or_else(|| is_bare.then(|| "remove the spaces and line breaks around the value".to_owned()));
        let message = format!("{} is not {}", quote_for_message(&text), form.what);
        report.add_error(Problem { code: code::FORM, span: tree.span, path, message, help });
    }
}

fn check_word(tree: &Tree, words: &[&'static str], older: &[&str], path: &Path<'_>, report: &mut Report) {
    let word = match tree.value {
        Value::Bool(true) => "true".into(),
        Value::Bool(false) => "false".into(),
        _ => match tree.text() {
            Some(text) => text,
            None => return report_mismatch(tree, &format_alternatives(words), None, path, report),
        },
    };
    if words.contains(&&*word) || older.contains(&&*word) {
        return;
    }
    let near = || find_nearest(&word, words.iter().copied());
    let help = advice::translate_word(&word, words).or_else(near).map(|near| format!("did you mean {near}?"));
    let message = format!("{} is not {}", quote_for_message(&word), format_alternatives(words));
    report.add_error(Problem { code: code::WORD, span: tree.span, path, message, help });
}

/// Words as a phrase: `a, b or c`.
pub fn format_alternatives(words: &[&str]) -> String {
    match words {
        [] => "anything known".to_owned(),
        [only] => (*only).to_owned(),
        [first @ .., last] => format!("{} or {last}", first.join(", ")),
    }
}

/// Describes a kind of value for users, with its bounds, allowed words and nested kinds.
pub fn describe_kind(kind: &Kind) -> String {
    match kind {
        Kind::Int(least, most) => format!("a whole number from {least} to {most}"),
        Kind::List(item) => format!("a list, each item {}", describe_kind(item)),
        Kind::Named(form, below) => {
            format!("a map; each key is {}, and each value is {}", form.what, describe_kind(below))
        }
        Kind::Either(kinds) => kinds.iter().map(describe_kind).collect::<Vec<_>>().join(", or "),
        Kind::Any | Kind::AnyMap => format!("{}, passed on unchanged", name_kind(kind)),
        Kind::Flag | Kind::Number(..) | Kind::Text(_) | Kind::Words(..) | Kind::Table(_) => name_kind(kind),
    }
}

/// Finds the alternative that a value is meant for: the only kind with the value's shape, or else the first kind with that shape
/// that accepts the value.
pub fn find_intended_kind<'k>(kinds: &'k [Kind], tree: &Tree) -> Option<&'k Kind> {
    let mut alike = kinds.iter().filter(|kind| expected_shape(kind) == shape_of(tree));
    let takes = |kind: &&Kind| match kind {
        Kind::Int(..) => tree.integer().is_some(),
        Kind::Text(form) => tree.text().is_some_and(|text| (form.check)(&text).is_ok()),
        _ => true,
    };
    match (alike.clone().count(), alike.clone().find(takes)) {
        (1, _) => alike.next(),
        (_, taken) => taken,
    }
}

/// The name of a kind in messages.
fn name_kind(kind: &Kind) -> String {
    match kind {
        Kind::Any => "anything".to_owned(),
        Kind::AnyMap | Kind::Table(_) | Kind::Named(..) => "a map".to_owned(),
        Kind::Flag => "true or false".to_owned(),
        Kind::Int(..) => "a whole number".to_owned(),
        Kind::Number(..) => "a number".to_owned(),
        Kind::Text(form) => form.what.to_owned(),
        Kind::Words(words, _) => format_alternatives(words),
        Kind::List(_) => "a list".to_owned(),
        Kind::Either(kinds) => kinds.iter().map(name_kind).collect::<Vec<_>>().join(", or "),
    }
}

fn require_kind(good: bool, tree: &Tree, kind: &Kind, path: &Path<'_>, report: &mut Report) {
    if !good {
        report_wrong_kind(tree, kind, path, report);
    }
}

fn report_wrong_kind(tree: &Tree, kind: &Kind, path: &Path<'_>, report: &mut Report) {
    let help = match kind {
        Kind::List(item) if shape_of(tree) == Shape::Scalar => Some(suggest_list_form(tree, item, path)),
        _ => advice::suggest_map_form(tree, kind, path),
    };
    report_mismatch(tree, &name_kind(kind), help, path, report);
}

fn suggest_list_form(tree: &Tree, item: &Kind, path: &Path<'_>) -> String {
    if let (Kind::Text(form), Some(text)) = (item, tree.text())
        && let Err(Some(help)) = (form.check)(&text)
    {
        return help;
    }
    match tree.text() {
        Some(line) if path.to_string().ends_with(".run") => {
            let words: Vec<&str> = line.split_whitespace().collect();
            format!("write the program and its arguments as a list: {}", serde_json::json!(words))
        }
        _ => "write the value as a list with one item: [ … ]".to_owned(),
    }
}

fn report_mismatch(tree: &Tree, wanted: &str, help: Option<String>, path: &Path<'_>, report: &mut Report) {
    let message = match path {
        Path::Key(_, key) => {
            format!("{} must be {wanted}, not {}", Path::Root.key(key), tree.describe_type())
        }
        Path::Root | Path::Printed(_) | Path::Item(..) => {
            format!("must be {wanted}, not {}", tree.describe_type())
        }
    };
    report.add_error(Problem { code: code::KIND, span: tree.span, path, message, help });
}

/// The paths of all keys, such as `clusters.*.ha.vip`, without deprecated ones.
pub fn list_known_paths(kind: &'static Kind) -> Vec<String> {
    let mut all = Vec::new();
    visit_keys(kind, "", &mut |path, key| {
        if matches!(key.note, KeyStatus::Older(_)) {
            return NestedKeys::Leave;
        }
        all.push(path.to_owned());
        NestedKeys::Visit
    });
    all
}

/// Whether to visit the keys below a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NestedKeys {
    /// Visit the nested keys.
    Visit,
    /// Skip the nested keys.
    Leave,
}

/// Visits every key of the schema with its path, parents first.
pub fn visit_keys(kind: &'static Kind, prefix: &str, see: &mut dyn FnMut(&str, &'static Key) -> NestedKeys) {
    for key in kind.keys() {
        let path = join_path(prefix, key.name);
        if see(&path, key) == NestedKeys::Visit {
            visit_keys(&key.kind, &path, see);
        }
    }
    for (mark, below) in kind.list_element_kinds() {
        visit_keys(below, &format!("{prefix}{mark}"), see);
    }
}

fn join_path(prefix: &str, name: &str) -> String {
    if prefix.is_empty() { name.to_owned() } else { format!("{prefix}.{name}") }
}

/// The paths of all keys that a document uses, in the notation of [`list_known_paths`].
pub fn list_used_paths(tree: &Tree, kind: &Kind) -> std::collections::BTreeSet<String> {
    let mut all = std::collections::BTreeSet::new();
    collect_used_paths(tree, kind, "", &mut all);
    all
}

fn collect_used_paths(tree: &Tree, kind: &Kind, prefix: &str, all: &mut std::collections::BTreeSet<String>) {
    match kind {
        Kind::Table(tables) => {
            for key in tables.iter().flat_map(|table| table.iter()) {
                if let Some(below) = tree.get(key.name) {
                    let path = join_path(prefix, key.name);
                    collect_used_paths(below, &key.kind, &path, all);
                    all.insert(path);
                }
            }
        }
        Kind::Named(_, below) => {
            let path = format!("{prefix}.*");
            tree.entries().iter().for_each(|entry| collect_used_paths(&entry.tree, below, &path, all));
        }
        Kind::List(below) => {
            let path = format!("{prefix}[]");
            tree.items().iter().for_each(|item| collect_used_paths(item, below, &path, all));
        }
        Kind::Either(kinds) => {
            if let Some(kind) = find_intended_kind(kinds, tree) {
                collect_used_paths(tree, kind, prefix, all);
            }
        }
        Kind::Any
        | Kind::AnyMap
        | Kind::Flag
        | Kind::Int(..)
        | Kind::Number(..)
        | Kind::Text(_)
        | Kind::Words(..) => {}
    }
}
