//! Parses YAML and JSON into a tree that records the source position of each value, and reports problems at those positions.

pub mod code;
pub mod diagnostic;
pub mod json;
pub mod parse;
pub mod report;
pub mod text;
pub mod tree;

pub use diagnostic::Diagnostic;
pub use diagnostic::Place;
pub use diagnostic::Severity;
