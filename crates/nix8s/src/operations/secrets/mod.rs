//! Edits the secrets of a cluster, and prepares them for machines.

pub mod editor;
pub mod files;
pub mod first_boot;
