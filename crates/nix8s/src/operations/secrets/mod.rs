//! Edits the secrets of a cluster, and prepares them for machines.

pub mod editor;
pub mod files;
pub mod first_boot;
pub mod generate;
pub mod rotate;
pub mod select;
pub mod user;
