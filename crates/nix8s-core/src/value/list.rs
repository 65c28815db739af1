//! Enumerations in sentences: `a`, `a and b`, `a, b and c`.

use std::fmt;

use serde::Serialize;

/// A list that is printed as part of a sentence; in JSON it is an array.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct List(Vec<String>);

impl List {
    /// Makes a list from an iterator, in its order.
    pub fn new<T: fmt::Display>(items: impl IntoIterator<Item = T>) -> Self {
        Self(items.into_iter().map(|item| item.to_string()).collect())
    }

    /// Whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<T: fmt::Display> FromIterator<T> for List {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self::new(items)
    }
}

impl fmt::Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [] => Ok(()),
            [one] => f.write_str(one),
            [most @ .., last] => write!(f, "{} and {last}", most.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::List;

    #[test]
    fn the_last_one_comes_after_an_and() {
        let text = |items: &[&str]| List::new(items).to_string();
        assert_eq!(
            [text(&[]), text(&["a"]), text(&["a", "b"]), text(&["a", "b", "c"])],
            ["", "a", "a and b", "a, b and c"]
        );
    }
}
