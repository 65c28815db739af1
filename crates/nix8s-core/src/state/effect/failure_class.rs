//! The two ways in which an effect can fail.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// Whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FailureClass {
    /// It may succeed next time: retried after a delay.
    Transient,
    /// It will fail until the user changes something: not retried before `node retry`.
    Permanent,
}
