//! The path to a field of an object.

/// A part of the path to a field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// A key of a map.
    Key(String),
    /// The item with this name in a list.
    Named(String),
    /// The item at this index, in a list whose items have no unique names.
    Item(usize),
}
