//! All output for people and programs.

pub mod change;
pub mod changed;
pub mod diagnostic;
pub mod drill;
mod elapsed;
pub mod event;
pub mod failure;
pub mod findings;
pub mod gates;
pub mod graph;
pub mod headline;
pub mod history;
pub mod html;
pub mod impact;
pub mod json;
pub mod lines;
pub mod live;
pub mod markdown;
pub mod markup;
pub mod names;
pub mod note;
pub mod objects;
pub mod phases;
pub mod plan;
pub mod plans;
pub mod rehearsal;
#[cfg(test)]
pub mod sample;
pub mod screen;
pub mod status;
pub mod summary;
mod systems;
pub mod table;
pub mod view;
pub mod waits;
pub mod words;
