//! A string that is never shown by accident: printing, logging and serialising it show only that it exists.

pub mod credential;
pub mod redactor;
pub mod reference;
mod shapes;
pub mod word;

use std::fmt;

use serde::Serialize;
use serde::Serializer;
use zeroize::Zeroizing;

/// A secret. [`Redacted::expose`] is the only way to read it, so that a search for that word finds every use.
///
/// The type of the crate `secrecy` is not used, because commands that contain secrets must be comparable, in
/// tests and in the simulation, and must be serialisable as a placeholder.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Redacted(Zeroizing<String>);

/// The placeholder that is shown instead of a secret.
pub const MARK: &str = "(redacted)";

/// The placeholder in text for other people, from which anything that looks like a secret is removed.
pub const REMOVED: &str = "(removed)";

/// The minimum length of a secret that is replaced. A shorter value would match everywhere.
const VALUE_MIN: usize = 6;

impl Redacted {
    /// Wraps a string, which is overwritten when this value is dropped.
    pub fn new(text: impl Into<String>) -> Self {
        Self(Zeroizing::new(text.into()))
    }

    /// The string itself.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for Redacted {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<&str> for Redacted {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl fmt::Debug for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MARK)
    }
}

impl fmt::Display for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MARK)
    }
}

impl Serialize for Redacted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(MARK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_way_of_printing_shows_the_text() {
        let secret = Redacted::new("hunter2");
        let shown =
            [format!("{secret}"), format!("{secret:#?}"), serde_json::to_string(&vec![&secret]).unwrap()];
        assert!(shown.iter().all(|text| text.contains(MARK) && !text.contains("hunter2")), "{shown:?}");
        assert_eq!(secret.expose(), "hunter2");
    }

    #[test]
    fn a_command_is_printed_without_its_secrets() {
        let mut command =
            crate::tool::Command::local(["cat"], crate::tool::SHORT_TIMEOUT).with_stdin("hunter2");
        command.files.insert("key".to_owned(), crate::secret::delivery::File::private("hunter3"));
        assert!(!format!("{command:?}").contains("hunter"), "{command:?}");
    }
}
