//! Reads the parts of the fleet from a document, with one module for each feature. `build` puts the parts together.

pub mod access;
pub mod anywhere;
pub mod chart;
pub mod cni;
pub mod cozystack;
pub mod distribution_setting;
pub mod gpu;
pub mod linstor;
pub mod local_storage;
pub mod member;
pub mod metallb;
pub mod monitoring;
pub mod network;
pub mod objects;
pub mod parts;
pub mod passed_flags;
pub mod pxe;
mod requirements;
pub mod script;
pub mod secret_files;
pub mod settings;
pub mod terraform;
pub(super) mod upkeep;
pub mod watched;
