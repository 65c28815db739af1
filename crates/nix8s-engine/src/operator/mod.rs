//! The access of `nix8s operator` to the cluster that it runs in: custom resources, leader election, and storage for state.

pub mod lease;
pub mod mirrored;
pub mod requests;
pub mod resources;
mod retry;
pub mod state;
mod watch;
