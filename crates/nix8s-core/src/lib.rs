//! Decides what nix8s does: reads documents into a [`model::Fleet`], compares the fleet with the observed state, and returns a
//! [`planner::plan::Plan`].
//!
//! Nothing here reads a clock, a file, the environment, a socket or a random number. The same input gives the
//! same plan, byte for byte; `clippy.toml` next to this crate and `cargo xtask tidy` enforce that.

pub mod config;
pub mod doctor;
pub mod health;
pub mod model;
pub mod objects;
pub mod operator;
pub mod planner;
pub mod secret;
pub mod state;
pub mod tool;
pub mod value;
