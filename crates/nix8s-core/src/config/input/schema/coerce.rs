//! Converts numbers to strings where the schema has strings, and the other way round. In digests and output, `26.10`
//! without quotes is the release 26.10, and `"24"` the number 24.

use std::sync::Arc;

use super::validate::find_intended_kind;
use crate::model::setting::Kind;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Converts the values of a checked document.
pub fn coerce_values(tree: &mut Tree, kind: &Kind) {
    if let Kind::Either(kinds) = kind {
        if let Some(kind) = find_intended_kind(kinds, tree) {
            coerce_values(tree, kind);
        }
        return;
    }
    if let (Value::Text(text) | Value::Float(_, text), Kind::Int(..) | Kind::Number(..)) = (&tree.value, kind)
    {
        let number = text.parse().map(|number| Value::Float(number, Arc::clone(text)));
        if let Some(number) = tree.integer().map(Value::Integer).or(number.ok()) {
            tree.value = number;
        }
        return;
    }
    match (&mut tree.value, kind) {
        (Value::Integer(number), Kind::Text(_)) => tree.value = Value::Text(number.to_string().into()),
        (Value::Float(_, text), Kind::Text(_)) => tree.value = Value::Text(Arc::clone(text)),
        (Value::Map(entries), _) => {
            for entry in entries {
                if let Some(kind) = kind.find_value_kind(&entry.key) {
                    coerce_values(&mut entry.tree, kind);
                }
            }
        }
        (Value::List(items), _) => {
            if let Some(kind) = kind.find_item_kind() {
                items.iter_mut().for_each(|item| coerce_values(item, kind));
            }
        }
        (Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_), _) => {}
    }
}
