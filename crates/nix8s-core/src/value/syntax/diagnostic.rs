//! Problems in the input, each with a code and a place. All of them are reported at once.

use schemars::JsonSchema;
use serde::Serialize;

/// A problem in the input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Diagnostic {
    /// Whether it is an error or a warning.
    pub severity: Severity,
    /// Its code, such as `N8S-0123`. A kind of problem keeps its code for ever.
    pub code: &'static str,
    /// Where it is; `None` when the document has no places (a flake).
    pub place: Option<Place>,
    /// The key, for example `clusters.prod.members.cp1.ip`.
    pub path: String,
    /// What is wrong.
    pub message: String,
    /// How to correct it.
    pub help: Option<String>,
}

/// The severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The configuration cannot work.
    Error,
    /// The configuration works, but is probably not what was meant.
    Warning,
}

/// A place in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct Place {
    /// The file as the user named it; `<stdin>` for standard input.
    pub file: String,
    /// Counts from 1.
    pub line: u32,
    /// Counts from 1, in characters.
    pub column: u32,
}
