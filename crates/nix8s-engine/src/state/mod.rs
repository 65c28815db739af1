//! The state directory: what nix8s stores between runs, on disk or in memory.

pub mod copy;
pub mod created;
pub mod dir;
pub mod evaluations;
pub mod export;
pub mod file;
pub mod forget;
pub mod journal;
pub mod last_observation;
pub mod layout;
pub mod lock;
pub mod log;
pub mod marker;
pub mod memory;
pub mod newest_events;
pub mod older;
pub mod overview;
pub mod reconciler_status;
pub mod snapshot;
pub mod truncation;

#[cfg(test)]
mod export_tests;
#[cfg(test)]
mod tests;
