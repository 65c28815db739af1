//! Tests the plans for small clusters in known states.

#![expect(clippy::unwrap_used, reason = "test helpers are tests")]

mod actions;
mod alone;
mod backup;
mod beginning;
mod changes;
mod copies;
mod creation;
mod departures;
mod destroy;
mod doubt;
mod encryption;
mod etcd;
mod faults;
mod hardware;
mod objects;
mod outcome;
mod peers;
mod reboots;
mod recovery;
mod reinstallations;
mod removals;
mod replacements;
mod requests;
mod rotation;
mod rules;
mod scripts;
mod table;
mod upkeep;
mod workloads;
mod world;
