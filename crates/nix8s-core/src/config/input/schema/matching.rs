//! Compares keys and values loosely with the schema, to find out what the user meant.

use crate::model::setting::Kind;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Whether a key belongs to a third-party module. Such keys are not checked.
pub fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

/// The known word with the smallest edit distance, if it is similar enough.
pub fn find_nearest<'w>(word: &str, known: impl Iterator<Item = &'w str>) -> Option<&'w str> {
    let word: String = word.chars().take(64).flat_map(char::to_lowercase).collect();
    let far = (word.chars().count() / 3).max(1) + 1;
    known
        .map(|name| (strsim::damerau_levenshtein(&word, &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance < far.max(2))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// Whether a value is probably meant for this kind: the type is right, and a map has at least one known key.
pub fn is_meant_for(kind: &Kind, tree: &Tree) -> bool {
    match kind {
        Kind::Either(kinds) => kinds.iter().any(|kind| is_meant_for(kind, tree)),
        Kind::Any => true,
        Kind::Table(_) => {
            let is_known = |entry: &Entry| kind.key(&entry.key).is_some();
            matches!(tree.value, Value::Map(_))
                && (tree.entries().is_empty() || tree.entries().iter().any(is_known))
        }
        _ => expected_shape(kind) == shape_of(tree),
    }
}

/// The type of a value, without its content.
#[derive(PartialEq)]
pub enum Shape {
    Map,
    List,
    Flag,
    Scalar,
}

/// The shape that values of this kind have.
pub fn expected_shape(kind: &Kind) -> Shape {
    match kind {
        Kind::AnyMap | Kind::Table(_) | Kind::Named(..) => Shape::Map,
        Kind::List(_) => Shape::List,
        Kind::Flag => Shape::Flag,
        Kind::Any | Kind::Int(..) | Kind::Number(..) | Kind::Text(_) | Kind::Words(..) | Kind::Either(_) => {
            Shape::Scalar
        }
    }
}

/// The shape of a value.
pub fn shape_of(tree: &Tree) -> Shape {
    match tree.value {
        Value::Map(_) => Shape::Map,
        Value::List(_) => Shape::List,
        Value::Bool(_) => Shape::Flag,
        Value::Null | Value::Integer(_) | Value::Float(..) | Value::Text(_) => Shape::Scalar,
    }
}
