//! Inspects new machines and writes their configuration, for `nix8s init` and `nix8s node add`. No machine is changed.

pub mod cluster;
pub mod inspect;
pub mod member;
mod questions;
