//! Notes of an import about keys that were not converted as written.

use schemars::JsonSchema;
use serde::Serialize;

/// A key of the imported document and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct Note {
    /// The key in the imported document, for example `provisioners.pxe.callback.port`.
    pub path: String,
    /// What kind of note it is.
    pub why: Why,
    /// What became of it.
    pub message: String,
    /// What to do.
    pub help: String,
}

/// Why a note was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Why {
    /// The key was not imported.
    Left,
    /// The key was imported with another meaning or value.
    Changed,
    /// The key contains a secret, and its value was not imported.
    Secret,
    /// The imported document does not contain something that nix8s needs.
    Missing,
    /// The imported document does not contain it: the value is what its tool does by default.
    Added,
}

impl Why {
    /// Its name in messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Left => "left out",
            Self::Changed => "changed",
            Self::Secret => "secret",
            Self::Missing => "missing",
            Self::Added => "added",
        }
    }
}
