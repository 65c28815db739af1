//! The context of a command: its flags, project, state, secrets and machines.

pub mod access;
pub mod approval;
pub mod changed;
pub mod complete;
pub mod confirmation;
pub mod environment;
pub mod file_tree;
pub mod flake_files;
pub mod handover;
pub mod host_key;
pub mod known_clusters;
pub mod known_hosts;
pub mod member_file;
pub mod object_files;
pub mod own_authority;
pub mod owner;
pub mod parallel;
pub mod project;
pub mod read_once;
pub mod selection;
mod simulated_members;
pub mod snapshot;
pub mod sources;
pub mod state_dir;
pub mod suggest;
pub mod systems;
pub mod unconfigured;
pub mod vault;
pub mod vm_records;
pub mod watch;

use std::sync::Arc;

use self::read_once::Project;
use crate::global::Global;
use crate::output::Output;

/// The context of every command.
pub struct Cx<'a> {
    /// The global flags.
    pub global: &'a Global,
    /// The output streams.
    pub out: &'a Output,
    /// What the command has read from the user's project.
    pub project: Arc<Project>,
}

impl<'a> Cx<'a> {
    /// Creates a context that has not read the project yet.
    pub fn new(global: &'a Global, out: &'a Output) -> Self {
        Self { global, out, project: Arc::default() }
    }

    /// Returns a context that reads the project again.
    pub fn reload(&self) -> Self {
        Self::new(self.global, self.out)
    }
}
