//! The schema of documents: tables of keys and the kinds of their values.

mod advice;
pub mod coerce;
pub mod json_schema;
pub mod keys;
pub(super) mod matching;
pub(super) mod misplaced;
pub mod validate;

// One line per key, however long.
#[rustfmt::skip]
pub mod access;
#[rustfmt::skip]
pub mod bootstrap;
#[rustfmt::skip]
pub mod cluster;
#[rustfmt::skip]
pub mod document;
#[rustfmt::skip]
pub mod node;
#[rustfmt::skip]
pub mod platform;
#[rustfmt::skip]
pub mod script;
pub mod upkeep;

pub use document::DOCUMENT;
