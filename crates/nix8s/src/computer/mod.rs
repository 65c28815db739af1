//! This computer and this process: signals, programs, the user's files and keys. Nothing here knows a project.

pub mod askpass;
pub mod identity;
pub mod mdns;
pub mod memory;
pub mod nix_failure;
pub mod reachability;
pub mod real_time;
pub mod signal;
pub mod user_file;
