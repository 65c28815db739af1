//! What `nix8s operator` needs of the cluster that it runs in: its resources, a lease, and a place for state.

pub mod lease;
pub mod mirrored;
pub mod requests;
pub mod resources;
mod retry;
pub mod state;
mod watch;
