//! Decides when an evaluated system can be reused, and describes how a new system differs from the running system.

pub mod difference;
pub mod module_files;
pub mod origin;
pub mod sources;
pub mod warnings;
