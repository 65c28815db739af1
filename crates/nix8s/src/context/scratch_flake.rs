//! The flake with a cluster's systems, for commands that only check it and leave the project and its state unchanged.

use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::tool::nix;
use tempfile::TempDir;

use crate::context::Cx;
use crate::context::systems;
use crate::error::CliError;

/// The user's own flake, or a generated flake in a temporary directory.
pub struct ScratchFlake {
    /// The flake reference for Nix.
    pub reference: String,
    /// The generated flake is removed when this value is dropped.
    _directory: Option<TempDir>,
}

impl ScratchFlake {
    /// Finds or generates the flake. Without state, a generated flake describes the machines as if they were new.
    pub fn create(cx: &Cx<'_>, cluster: &Cluster) -> Result<Self, CliError> {
        if !systems::is_flake_generated(cx, cluster) && cluster.systems_from.is_none() {
            // For the user's own flake, this call writes nothing. It only refuses private keys that Nix would copy to its store.
            systems::prepare_flake(cx, cluster, &History::default())?;
            return Ok(Self { reference: systems::find_flake_reference(cx, cluster)?, _directory: None });
        }
        let not_created =
            |error| systems::explain_file_error("could not create a temporary directory", error);
        let directory = tempfile::Builder::new().prefix("nix8s-").tempdir().map_err(not_created)?;
        // Nix refuses a path with a symbolic link in it, such as /tmp on macOS.
        let flake = directory.path().canonicalize().map_err(not_created)?.join("flake");
        match cluster.systems_from {
            Some(_) => systems::wrap_own_flake(cx, cluster, &flake)?,
            None => systems::write_flake(
                cx,
                cluster,
                &History::default(),
                &systems::require_project_directory(cx)?,
                &flake,
            )?,
        }
        Ok(Self {
            reference: nix::format_directory_url(&flake.display().to_string()),
            _directory: Some(directory),
        })
    }
}
